package server

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/mcpclient"
	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/operations/seed"
)

// The node runs without its seeds, as the nodes of a new cluster do while a member is missing.
func TestNodeServesNoMCPUntilItEnforcesItsSeeds(t *testing.T) {
	t.Parallel()
	c := testConfig(t, t.TempDir())
	wanted := Seed{
		Sessions: record.DefaultSessionSettings(),
		Access:   record.AccessSettings{Mode: record.AccessEnforce},
		Limits:   []record.Limit{{Name: "closed", Window: 1000, Algorithm: record.FixedWindow}},
	}
	s, err := New(t.Context(), c) // without a Seed, nothing stores one
	if err != nil {
		t.Fatal(err)
	}
	s.c.Seed = &wanted
	p := serve(t, s)
	if err := s.node.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := s.auth.Keys().Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	open := func() error {
		client := mcpclient.New(mcpclient.Config{URLs: []string{"http://" + p.mcp + "/mcp"}, Token: secret})
		defer client.Close(t.Context())
		_, err := client.Open(t.Context())
		return err
	}
	if err := open(); fault.Of(err) == 0 || !strings.Contains(err.Error(), "cannot serve MCP yet") {
		t.Errorf("initialize before the seeds: %v", err)
	}
	if health, err := p.client(t, false).Health(t.Context(), adminapi.Readyz); err != nil || health.Status == "ok" {
		t.Errorf("readiness before the seeds: %+v, %v", health, err)
	}

	now := s.node.Status()
	seeder := &seed.Seeder{Node: s.node, Actor: record.Principal{Issuer: record.NodeIssuer, Subject: "n1"}, Name: "n1", Process: now.Process, Seeds: wanted.seeds()}
	if err := seeder.Run(t.Context(), raftnode.Term(now.Term)); err != nil {
		t.Fatal(err)
	}
	if err := s.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	if mode := s.access.Now().Settings.Mode; mode != record.AccessEnforce {
		t.Errorf("the node is ready in mode %v", mode)
	}
	if err := open(); err != nil {
		t.Errorf("initialize after the seeds: %v", err)
	}
}

// The node restarts with another root key, so its keys cannot load until it has reread the key file.
func TestNodeServesNoMCPWhileItLoadsItsKeys(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	first := testConfig(t, dir)
	p := start(t, first)
	const initialize = `{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-11-25","capabilities":{},"clientInfo":{"name":"test","version":"1"}}}`
	const ping = `{"jsonrpc":"2.0","id":2,"method":"ping"}`
	send := func(method, session, body string) *http.Response {
		r, err := http.NewRequestWithContext(t.Context(), method, "http://"+p.mcp+"/mcp", strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		r.Header = http.Header{"Authorization": {"Bearer " + secret}, "Accept": {"application/json, text/event-stream"}, "Content-Type": {"application/json"}}
		if session != "" {
			r.Header.Set(mcp.HeaderSession, session)
		}
		res, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
		return res
	}
	session := send(http.MethodPost, "", initialize).Header.Get(mcp.HeaderSession)
	p.end(t)

	other, err := seal.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	reading, finishRead := context.WithCancel(t.Context())
	defer finishRead()
	c := testConfig(t, dir)
	c.Node.Credentials = first.Node.Credentials
	c.Auth.Root = seal.NewRing(other)
	c.Auth.Reread = func() (seal.Ring, error) {
		<-reading.Done()
		return rootKeys, nil
	}
	p = run(t, c)
	<-p.server.policyLoaded
	// HTTP 404 would tell the client that its session has ended.
	wantUnavailable := func(when string) {
		for _, r := range []struct{ method, session, body string }{
			{http.MethodPost, "", initialize}, {http.MethodPost, session, ping}, {http.MethodGet, session, ""}, {http.MethodDelete, session, ""},
		} {
			want := http.StatusServiceUnavailable
			if r.method == http.MethodGet { // a stream that only tells the client to reconnect
				want = http.StatusOK
			}
			if got := send(r.method, r.session, r.body).StatusCode; got != want {
				t.Errorf("%s %s %s: got HTTP %d, want %d", r.method, r.body, when, got, want)
			}
		}
	}
	wantUnavailable("before the keys")

	finishRead()
	if err := p.server.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := send(http.MethodPost, session, ping).StatusCode; got != http.StatusOK {
		t.Errorf("ping after the keys: got HTTP %d, want 200", got)
	}

	// A key ring that the node cannot open might have revoked the session.
	unreadable := &fsm.PutKeyRing{Ring: record.KeyRing{Sealed: []byte("damaged")}, IfRevision: p.server.auth.Keys().Revision()}
	if _, err := p.server.node.Propose(t.Context(), raftnode.Request{Actor: record.Principal{Issuer: "test", Subject: "admin"}, Command: unreadable}); err != nil {
		t.Fatal(err)
	}
	await(t, "the failed reload", func() bool { return p.server.auth.Keys().Err() != nil && !p.server.auth.Keys().Loaded() })
	wantUnavailable("with outdated keys")
}
