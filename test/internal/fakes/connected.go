package fakes

import (
	"bufio"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/coder/websocket"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/demo"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// A Connected is the demo server behind TCP or WebSocket.
type Connected struct {
	Alias, URL string
	Only       string // the one revision that it speaks; "": both
	Demo       *demo.Server
	Cancelled  atomic.Int64 // calls that the client canceled
}

// serve serves one connection.
func (s *Connected) serve(next func() ([]byte, error), out io.WriteCloser) {
	lines, feed := io.Pipe()
	var serving sync.WaitGroup
	serving.Go(func() { _ = s.Demo.ServeLines(lines, out) })
	defer serving.Wait()
	defer feed.Close()
	unknown := map[string]string{goclient.LegacyEra: "server/discover", goclient.ModernEra: "initialize"}[s.Only]
	for data, err := next(); err == nil; data, err = next() {
		var m struct {
			ID     json.RawMessage
			Method string
		}
		if json.Unmarshal(data, &m) == nil && m.Method != "" && m.Method == unknown {
			fmt.Fprintf(out, `{"jsonrpc":"2.0","id":%s,"error":{"code":-32601,"message":"no such method"}}`+"\n", m.ID)
			continue
		}
		if m.Method == "notifications/cancelled" {
			s.Cancelled.Add(1)
		}
		fmt.Fprintf(feed, "%s\n", strings.TrimSpace(string(data)))
	}
}

func (s *Connected) writer(out io.WriteCloser) io.WriteCloser {
	if s.Only == goclient.ModernEra {
		return modernOnly{out}
	}
	return out
}

// ServeHTTP takes a WebSocket.
func (s *Connected) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ws, err := AcceptWebSocket(w, r)
	if err != nil {
		return
	}
	s.serve(func() ([]byte, error) {
		_, data, err := ws.Read(r.Context())
		return data, err
	}, s.writer(websocket.NetConn(r.Context(), ws, websocket.MessageText)))
}

// A modernOnly connection removes the older revisions from the SDK's response to server/discover.
type modernOnly struct{ io.WriteCloser }

func (w modernOnly) Write(p []byte) (int, error) {
	before, rest, found := strings.Cut(string(p), `"supportedVersions":[`)
	if !found {
		return w.WriteCloser.Write(p)
	}
	_, after, _ := strings.Cut(rest, "]")
	_, err := io.WriteString(w.WriteCloser, before+`"supportedVersions":["`+goclient.ModernEra+`"]`+after)
	return len(p), err
}

// StartConnected serves until the test ends, with a certificate from the cluster's CA. Call it
// before the nodes start, so that they are killed before the server waits for its connections.
func StartConnected(c *clustertest.Cluster, scheme, only string) *Connected {
	t := c.T
	t.Helper()
	s := &Connected{Alias: scheme + "-" + map[string]string{"": "both", goclient.LegacyEra: "legacy", goclient.ModernEra: "modern"}[only], Only: only, Demo: demo.New()}
	ln, err := clustertest.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s.URL = scheme + "://" + ln.Addr().String()
	if scheme == "tls" || scheme == "wss" {
		pair, err := c.CA.Issue("server", []string{"127.0.0.1"}, 0)
		certificate, unfit := tls.X509KeyPair(pair.Cert, pair.Key)
		if err = errors.Join(err, unfit); err != nil {
			t.Fatal(err)
		}
		ln = tls.NewListener(ln, &tls.Config{Certificates: []tls.Certificate{certificate}})
	}
	var serving sync.WaitGroup
	t.Cleanup(func() { ln.Close(); s.Demo.Close(); serving.Wait() })
	serving.Go(func() {
		if strings.HasPrefix(scheme, "ws") {
			_ = http.Serve(ln, s)
			return
		}
		for nc, err := ln.Accept(); err == nil; nc, err = ln.Accept() {
			r := bufio.NewReader(nc)
			serving.Go(func() { s.serve(func() ([]byte, error) { return r.ReadBytes('\n') }, s.writer(nc)) })
		}
	})
	return s
}
