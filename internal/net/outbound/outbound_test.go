package outbound

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"testing"
)

func parse(t *testing.T, text string) *url.URL {
	t.Helper()
	u, err := url.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return u
}

func TestAddressesNeverGoToAProxy(t *testing.T) {
	via := parse(t, "http://proxy.example:3128")
	everything := func(*http.Request) (*url.URL, error) { return via, nil }
	for host, proxied := range map[string]bool{
		"mcp.example": true, "mcp.example.": true, "7up.example": true, "1password": true, "example.x0": true,
		"127.0.0.1": false, "127.0.0.1.": false, "127.1": false, "0x7f000001": false, "0x7f.1": false, "2130706433": false, "0177.0.0.01": false, "169.254.169.254": false,
		"[::1]": false, "[fe80::1%25eth0]": false, "[::ffff:169.254.169.254]": false, "localhost": false, "LOCALHOST.": false, "a.localhost": false,
	} {
		if got, err := proxy(parse(t, "https://"+host+"/mcp"), everything); err != nil || (got != nil) != proxied {
			t.Errorf("%s goes by %v, %v", host, got, err)
		}
	}
}

// TestTheProxysAddressMayBeAny has a proxy on loopback, where the guard lets nobody go.
func TestTheProxysAddressMayBeAny(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.URL) }))
	defer s.Close()
	transport := NewTransport(&Guard{})
	defer transport.CloseIdleConnections()
	transport.proxy = func(u *url.URL) (*url.URL, error) {
		return proxy(u, func(*http.Request) (*url.URL, error) { return parse(t, s.URL), nil })
	}
	client := &http.Client{Transport: transport}
	answer, err := client.Get("http://keys.example/jwks")
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	if asked, _ := io.ReadAll(answer.Body); string(asked) != "http://keys.example/jwks" {
		t.Errorf("the proxy was asked for %s", asked)
	}
	if _, err := client.Get(s.URL); err == nil {
		t.Error("the proxy's address was dialled for itself")
	} else if _, ok := errors.AsType[*RefusedAddressError](err); !ok {
		t.Errorf("the proxy's address for itself: %v", err)
	}
}

func TestAPublicTransportSendsNoPrivateNameToAProxy(t *testing.T) {
	s := httptest.NewServer(http.NotFoundHandler())
	defer s.Close()
	transport := NewPublicTransport()
	defer transport.CloseIdleConnections()
	transport.proxy = func(*url.URL) (*url.URL, error) { return parse(t, s.URL), nil }
	transport.lookup = func(_ context.Context, _, host string) ([]netip.Addr, error) {
		if host == "wiki.example" {
			return []netip.Addr{netip.MustParseAddr("10.0.0.1")}, nil
		}
		return nil, errors.New("no such host")
	}
	for host, want := range map[string]bool{"wiki.example": true, "client.example": false} {
		res, err := (&http.Client{Transport: transport}).Get("http://" + host)
		if err == nil {
			res.Body.Close()
		}
		if _, refused := errors.AsType[*RefusedAddressError](err); refused != want {
			t.Errorf("%s: %v", host, err)
		}
	}
}

func TestAnUnrequestedUpgradeIsAnError(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Connection", "Upgrade")
		w.Header().Set("Upgrade", "x")
		w.WriteHeader(http.StatusSwitchingProtocols)
	}))
	defer s.Close()
	transport := NewTransport(&Guard{}).WithDial(new(net.Dialer).DialContext)
	res, err := (&http.Client{Transport: transport}).Get(s.URL)
	if err == nil {
		res.Body.Close()
		t.Error("got a response whose body no timeout ends")
	}
}
