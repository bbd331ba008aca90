package upstream_test

import (
	"context"
	"crypto/ed25519"
	"crypto/fips140"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

func selfSigned(t *testing.T, name string) *tls.Certificate {
	public, key, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{DNSNames: []string{name}, NotAfter: time.Now().AddDate(1, 0, 0)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, key)
	if err != nil {
		t.Fatal(err)
	}
	leaf, _ := x509.ParseCertificate(der)
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}
}

// serveLines responds to each request on nc as a legacy server.
func serveLines(nc net.Conn) {
	defer nc.Close()
	for values := json.NewDecoder(nc); ; {
		var message json.RawMessage
		if values.Decode(&message) != nil {
			return
		}
		if m, err := mcp.Parse(message, mcp.Inbound); err == nil && m.Kind() == mcp.KindRequest {
			fmt.Fprintf(nc, "%s\n", mcp.Answer(m.ID(), []byte(`{"protocolVersion":"2025-11-25","capabilities":{}}`)).Bytes())
		}
	}
}

// serveTLS starts a server for the scheme, which accepts only the Host header mcp.internal.
func serveTLS(t *testing.T, scheme string, config *tls.Config) (address string) {
	if scheme == "tls" {
		ln, err := tls.Listen("tcp", "127.0.0.1:0", config)
		if err != nil {
			t.Fatal(err)
		}
		var running sync.WaitGroup
		running.Go(func() {
			for nc, err := ln.Accept(); err == nil; nc, err = ln.Accept() {
				running.Go(func() { serveLines(nc) })
			}
		})
		t.Cleanup(func() { ln.Close(); running.Wait() })
		return "tls://" + ln.Addr().String()
	}
	f := legacy()
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Host != "mcp.internal" {
			http.Error(w, "Invalid Host header", http.StatusMisdirectedRequest)
		} else if r.URL.Path == "/moved" {
			http.Redirect(w, r, "https://mcp.internal/mcp", http.StatusTemporaryRedirect)
		} else if scheme == "https" {
			f.ServeHTTP(w, r)
		} else if ws, err := acceptWebSocket(w, r); err == nil {
			serveLines(websocket.NetConn(r.Context(), ws, websocket.MessageText))
		}
	}))
	server.TLS, server.Config.ErrorLog = config, log.New(io.Discard, "", 0)
	server.StartTLS()
	t.Cleanup(server.Close)
	return scheme + "://" + server.Listener.Addr().String() + map[string]string{"https": "/moved", "wss": "/mcp"}[scheme]
}

// acceptWebSocket accepts a connection also in FIPS 140-only mode, which rejects the SHA-1 of the
// handshake.
func acceptWebSocket(w http.ResponseWriter, r *http.Request) (ws *websocket.Conn, err error) {
	fips140.WithoutEnforcement(func() { ws, err = websocket.Accept(w, r, &websocket.AcceptOptions{Subprotocols: []string{"mcp"}}) })
	return ws, err
}

func TestEachTLSErrorNamesTheFlagThatFixesIt(t *testing.T) {
	server := selfSigned(t, "mcp.internal")
	clients := map[string]*tls.Certificate{"right": selfSigned(t, "gateway"), "wrong": selfSigned(t, "other")}
	trusted := x509.NewCertPool()
	trusted.AddCert(clients["right"].Leaf)
	for _, scheme := range []string{"https", "wss", "tls"} {
		for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
			t.Run(scheme+" "+tls.VersionName(version), func(t *testing.T) {
				address := serveTLS(t, scheme, &tls.Config{
					Certificates: []tls.Certificate{*server}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: trusted, MaxVersion: version,
				})
				b := overSockets(t, nil, record.Upstream{URL: address}, upstream.TestConfig{
					Certificate: func(_ context.Context, name string) (*tls.Certificate, error) { return clients[name], nil },
				})
				step := func(reason, flag string, fix func(*record.Upstream)) {
					t.Helper()
					_, err := b.call(user("a"), nil)
					b.wantFault(err, fault.Unreachable, reason)
					if hint := fault.As(err).Hint; !strings.Contains(hint, flag) {
						t.Errorf("%v: the hint %q does not name %s", err, hint, flag)
					}
					b.change(fix)
				}
				step("not trusted", "--server-name", func(u *record.Upstream) { u.ServerName = "mcp.internal" })
				step("unknown authority", "--server-ca", func(u *record.Upstream) {
					u.ServerCA = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Leaf.Raw}))
				})
				step("requires a client certificate", "--client-cert", func(u *record.Upstream) { u.ClientCredential = "wrong" })
				step("rejected the client certificate", "--client-cert", func(u *record.Upstream) { u.ClientCredential = "right" })
				if scheme != "tls" {
					step("HTTP 421", "--host-header", func(u *record.Upstream) { u.HostHeader = "mcp.internal" })
				}
				b.ok(user("a"), nil)
			})
		}
	}
}

func TestReplacedCertificateClosesConnections(t *testing.T) {
	server := selfSigned(t, "mcp.internal")
	for _, scheme := range []string{"https", "wss", "tls"} {
		t.Run(scheme, func(t *testing.T) {
			var presented atomic.Value
			address := serveTLS(t, scheme, &tls.Config{
				Certificates: []tls.Certificate{*server}, ClientAuth: tls.RequireAnyClientCert,
				VerifyConnection: func(s tls.ConnectionState) error {
					presented.Store(s.PeerCertificates[0].DNSNames[0])
					return nil
				},
			})
			var stored atomic.Pointer[tls.Certificate]
			stored.Store(selfSigned(t, "old"))
			rec := record.Upstream{
				URL: address, ServerName: "mcp.internal", HostHeader: "mcp.internal", ClientCredential: "cert",
				ServerCA: string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Leaf.Raw})),
			}
			b := overSockets(t, nil, rec, upstream.TestConfig{
				Certificate: func(context.Context, string) (*tls.Certificate, error) { return stored.Load(), nil },
			})
			b.ok(plainUser("a"), nil)
			b.ok(plainUser("a"), nil)

			stored.Store(selfSigned(t, "new"))
			b.ups.CredentialChanged("cert")
			if b.ok(plainUser("a"), nil); presented.Load() != "new" {
				t.Errorf("the server still sees the certificate %q", presented.Load())
			}
		})
	}
}

func TestWebSocketRejectionHasReason(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "no quota", http.StatusTooManyRequests)
	}))
	defer server.Close()
	b := overSockets(t, nil, record.Upstream{URL: "ws://" + server.Listener.Addr().String()}, upstream.TestConfig{})
	_, err := b.call(user("a"), nil)
	b.wantFault(err, fault.Overloaded, "no quota")
}

func TestHostOverrideDoesNotChangeWhereAProxyConnects(t *testing.T) {
	f := legacy()
	inBubble(t, f, func(b *fixture) {
		b.change(func(u *record.Upstream) { u.URL, u.HostHeader = "http://far.example/mcp?a=1", "localhost:8000" })
		b.ok(user("a"), nil)
		if got := f.seen("tools/call")[0].in.RequestURI; got != "http://far.example/mcp?a=1" {
			b.Errorf("the proxy was asked for %q", got)
		}
	}, func(c *upstream.TestConfig) {
		c.Proxy = func(*url.URL) (*url.URL, error) { return url.Parse("http://" + address) }
	})
}
