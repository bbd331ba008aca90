package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"

	"github.com/mcpraft/mcpraft/test/internal/fakeserver"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

// soakServers are the servers to which the nodes of a soak connect.
type soakServers struct {
	tls       *tls.Config
	native    string                        // address of the native upstream, whose results contain a secret
	fakes     map[string]*fakeserver.Server // by mode
	variables map[string]string             // the origin of each server, and a temporary directory as "dir"
	stops     []func()
}

func startSoakServers(ctx context.Context, certs certificates) (*soakServers, error) {
	config, err := certs.serverConfig()
	if err != nil {
		return nil, err
	}
	native, stopNative, err := startNative(ctx, "-bytes=2048", "-text=secret", "-sse")
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	s := &soakServers{
		tls: config, native: native, fakes: make(map[string]*fakeserver.Server), stops: []func(){cancel, stopNative},
		variables: map[string]string{"native": "http://" + native, "dir": string(certs)},
	}
	for _, mode := range fakeserver.Modes {
		s.fakes[string(mode)] = fakeserver.New(ctx, mode)
		s.serve(string(mode), s.fakes[string(mode)])
	}
	s.serve("broken", dropCalls(fakeserver.New(ctx, fakeserver.Plain)))
	s.serve("collector", http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) }))
	return s, nil
}

// serve serves h over TLS. It returns the origin, which also becomes the variable name.
func (s *soakServers) serve(name string, h http.Handler) string {
	web := httptest.NewUnstartedServer(h)
	web.TLS = s.tls
	web.Config.ErrorLog = log.New(io.Discard, "", 0) // nodes abandon the handshakes of canceled calls
	web.StartTLS()
	s.variables[name], s.stops = web.URL, append(s.stops, web.Close)
	return web.URL
}

// servePersonal starts a server that requires the accounts of c's users, and returns its origin.
func (s *soakServers) servePersonal(c *company) string {
	mux := http.NewServeMux()
	origin := s.serve("personal", mux)
	mux.Handle("/", oauthtest.NewServer(origin, c.providerURL, c.provider.Verify, oauthtest.Streamable(false)))
	return origin
}

// expand replaces each $NAME in text with the value of that variable.
func (s *soakServers) expand(text string) string {
	return os.Expand(text, func(name string) string { return s.variables[name] })
}

func (s *soakServers) close() {
	for _, stop := range s.stops {
		stop()
	}
}

// dropCalls closes the connection of each tool call, and passes other requests to next.
func dropCalls(next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil || bytes.Contains(body, []byte(`"tools/call"`)) {
			panic(http.ErrAbortHandler)
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		next.ServeHTTP(w, r)
	}
}
