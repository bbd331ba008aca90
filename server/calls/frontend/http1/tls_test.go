package http1

import (
	"bufio"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"
)

// tlsConfig returns a server configuration for the host gw. Its RootCAs trust that server.
func tlsConfig(t *testing.T) *tls.Config {
	public, key, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{DNSNames: []string{"gw"}, NotAfter: time.Now().AddDate(1, 0, 0)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, key)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AddCert(leaf)
	return &tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}},
		RootCAs:      roots, NextProtos: []string{"h2", "http/1.1"},
	}
}

// describe responds with the protocol, whether the fast path served it, and whether TLS is visible.
func describe(w http.ResponseWriter, r *http.Request) {
	_, fast := w.(*response)
	fmt.Fprint(w, r.Proto, " ", fast, " ", r.TLS != nil && r.TLS.ServerName == "gw")
}

func TestTheHandlerSeesTLSOnEveryPath(t *testing.T) {
	runLane(t, true, describe, func(t *testing.T, l *lane) {
		for _, c := range []struct {
			method string
			http2  bool
			want   string
		}{
			{http.MethodPost, false, "HTTP/1.1 true true"},
			{http.MethodPut, false, "HTTP/1.1 false true"},
			{http.MethodPost, true, "HTTP/2.0 false true"},
		} {
			transport := &http.Transport{
				DialContext:       func(context.Context, string, string) (net.Conn, error) { return l.dialPlain(), nil },
				TLSClientConfig:   &tls.Config{RootCAs: l.tls.RootCAs},
				ForceAttemptHTTP2: c.http2,
			}
			r, _ := http.NewRequest(c.method, "https://gw/mcp", strings.NewReader("x"))
			resp, err := transport.RoundTrip(r)
			if err != nil {
				t.Fatal(err)
			}
			if got, _ := io.ReadAll(resp.Body); string(got) != c.want {
				t.Errorf("%s: %s, want %s", c.method, got, c.want)
			}
			resp.Body.Close()
			transport.CloseIdleConnections()
		}
	})
}

func TestPlainHTTPOnATLSPortIsExplained(t *testing.T) {
	runLane(t, true, echo, func(t *testing.T, l *lane) {
		nc := l.dialPlain()
		send(t, nc, post("x"))
		if resp, text := receive(t, bufio.NewReader(nc)); resp.StatusCode != http.StatusBadRequest || !strings.Contains(text, "HTTPS") {
			t.Errorf("response = %d %q", resp.StatusCode, text)
		}
	})
}

func TestAStalledHandshakeIsClosed(t *testing.T) {
	runLane(t, true, echo, func(t *testing.T, l *lane) {
		nc, begun := l.dialPlain(), time.Now()
		send(t, nc, "\x16\x03\x01")
		if _, err := nc.Read(make([]byte, 1)); !errors.Is(err, io.EOF) || time.Since(begun) != 5*time.Second {
			t.Errorf("after %v: %v", time.Since(begun), err)
		}
	})
}

func TestShutdownDoesNotWaitForAHandshake(t *testing.T) {
	runLane(t, true, echo, func(t *testing.T, l *lane) {
		send(t, l.dialPlain(), "\x16\x03\x01")
		time.Sleep(time.Second)
		begun := time.Now()
		if err := l.server.Shutdown(t.Context()); err != nil || time.Since(begun) != 0 {
			t.Errorf("after %v: %v", time.Since(begun), err)
		}
	})
}
