package outbound

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
)

func TestATunnelLosesNoDataAndReportsRejections(t *testing.T) {
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodConnect || r.Host != "mail.example:25" || r.Header.Get("Proxy-Authorization") != "Basic dTpw" {
			w.WriteHeader(http.StatusProxyAuthRequired)
			return
		}
		conn, _, _ := http.NewResponseController(w).Hijack()
		defer conn.Close()
		_, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\n\r\n220 the server speaks first")
	}))
	defer proxy.Close()
	via := parse(t, proxy.URL)
	if _, err := dialTunnel(t.Context(), via, "mail.example:25"); err == nil || !strings.Contains(err.Error(), "HTTP 407") {
		t.Errorf("without a password: got %v", err)
	}
	via.User = url.UserPassword("u", "p")
	conn, err := dialTunnel(t.Context(), via, "mail.example:25")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if got, _ := io.ReadAll(conn); string(got) != "220 the server speaks first" {
		t.Errorf("got %q", got)
	}
}
