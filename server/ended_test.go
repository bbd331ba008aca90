package server

import (
	"bufio"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// startHolding is a node with an upstream "holds" that opens the session "up-1" and
// says which ones it is told to end.
func startHolding(t *testing.T) (p *instance, ended chan string) {
	ended = make(chan string, 16)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		m, err := mcp.Parse(body, mcp.Inbound)
		switch {
		case r.Method == http.MethodDelete:
			ended <- r.Header.Get(mcp.HeaderSession)
		case err != nil:
			w.WriteHeader(http.StatusMethodNotAllowed)
		case m.Method() == mcp.Initialize:
			w.Header().Set(mcp.HeaderSession, "up-1")
			w.Header().Set("Content-Type", "application/json")
			_, _ = w.Write(mcp.Answer(m.ID(), []byte(`{"protocolVersion":"2025-11-25","capabilities":{"tools":{}},"serverInfo":{"name":"holds","version":"1"}}`)).Bytes())
		case m.Kind() == mcp.KindRequest:
			w.Header().Set("Content-Type", "application/json")
			_, _ = w.Write(mcp.Answer(m.ID(), []byte(`{"tools":[{"name":"hold","inputSchema":{"type":"object"}}]}`)).Bytes())
		default:
			w.WriteHeader(http.StatusAccepted)
		}
	}))
	t.Cleanup(s.Close)
	c := testConfig(t, t.TempDir())
	c.Gateway.AllowPrivate = true
	p = start(t, c)
	put := &adminapi.PutUpstreamRequest{Alias: "holds", Transport: "http", URL: s.URL + "/mcp"}
	listed := make(chan struct{})
	p.server.catalog.Watch(func(before, now *catalog.Snapshot) {
		if len(before.All.Items(catalog.Tool)) == 0 && len(now.All.Items(catalog.Tool)) == 1 {
			close(listed)
		}
	})
	if _, _, err := p.client(t, false).PutUpstream(t.Context(), put); err != nil {
		t.Fatal(err)
	}
	<-listed
	return p, ended
}

func TestAKilledSessionEndsItsUpstreamSessionOnce(t *testing.T) {
	t.Parallel()
	p, ended := startHolding(t)
	admin := p.client(t, false)
	settings, _, err := admin.SessionSettings(t.Context(), &adminapi.SessionSettingsRequest{})
	if err != nil {
		t.Fatal(err)
	}
	settings.CleanupInterval = adminapi.DurationOf(100 * time.Millisecond)
	if _, _, err := admin.PutSessionSettings(t.Context(), &adminapi.PutSessionSettingsRequest{SessionSettings: settings}); err != nil {
		t.Fatal(err)
	}
	client := p.mcpClient("holds", secret, nil)
	if _, err := client.Open(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := client.Call(t.Context(), mcp.ToolsList, nil); err != nil {
		t.Fatal(err)
	}
	list, _, err := admin.Sessions(t.Context(), &adminapi.SessionsRequest{})
	if err != nil || len(list.Items) != 1 || list.Items[0].OwnerNode != "n1" {
		t.Fatalf("sessions = %+v, %v", list, err)
	}
	if kept := p.server.upstreams.Stats()[0].Sessions; kept != 2 {
		t.Errorf("%d upstream sessions are kept, want the one that initialize opened and that of the catalogue", kept)
	}
	if _, _, err := admin.KillSession(t.Context(), &adminapi.KillSessionRequest{ID: list.Items[0].ID}); err != nil {
		t.Fatal(err)
	}
	select {
	case id := <-ended:
		if id != "up-1" {
			t.Errorf("the upstream was told to end %q, want up-1", id)
		}
	case <-time.After(20 * time.Second):
		t.Fatal("the upstream was told nothing")
	}
	if kept := p.server.upstreams.Stats()[0].Sessions; kept != 1 {
		t.Errorf("%d upstream sessions are kept, want that of the catalogue", kept)
	}
	select {
	case id := <-ended:
		t.Errorf("the upstream was told to end %q again", id)
	case <-time.After(time.Second): // ten rounds
	}
}

func TestAStreamEndsWhenItsTokenIsRevokedOrItsPersonBlocked(t *testing.T) {
	t.Parallel()
	p, _ := startHolding(t)
	admin := p.client(t, false)
	node := record.Principal{Issuer: record.NodeIssuer, Subject: "n1"}
	for name, change := range map[string]func() error{
		"revoked": func() error {
			_, _, err := admin.RevokeToken(t.Context(), &adminapi.RevokeTokenRequest{Name: "revoked"})
			return err
		},
		"blocked": func() error {
			block := record.Block{Subject: "user:https://idp.example#blocked"}
			_, err := p.server.node.Propose(t.Context(), raftnode.Request{Actor: node, Command: &fsm.ChangeAccess{PutBlocks: []record.Block{block}}})
			return err
		},
	} {
		token, _, err := admin.CreateToken(t.Context(), &adminapi.CreateTokenRequest{
			Name: name, User: &adminapi.Principal{Issuer: "https://idp.example", Subject: name},
		})
		if err != nil {
			t.Fatal(err)
		}
		ended := p.listen(t, token.Token)
		if err := change(); err != nil {
			t.Fatal(err)
		}
		changed := time.Now()
		select {
		case at := <-ended:
			t.Logf("%s: the stream ended after %v", name, at.Sub(changed))
		case <-time.After(5 * time.Second):
			t.Fatalf("%s: the stream goes on", name)
		}
	}
}

// Each connection would pay for it.
func TestAGrantHasNobodyAuthenticateAgain(t *testing.T) {
	t.Parallel()
	p := start(t, testConfig(t, t.TempDir()))
	var told atomic.Int32
	p.server.auth.Watch(func() { told.Add(1) })
	eve, blocked := exchange.Caller{Principal: record.Principal{Issuer: "https://idp.example", Subject: "eve"}}, make(chan struct{}, 1)
	p.server.access.Watch(func() { // the last to be told
		if p.server.access.Now().Blocked(&eve) != nil {
			select {
			case blocked <- struct{}{}:
			default:
			}
		}
	})
	node := record.Principal{Issuer: record.NodeIssuer, Subject: "n1"}
	rules := func(c *fsm.ChangeAccess) {
		t.Helper()
		c.IfRevision = p.server.access.Now().Revision
		if _, err := p.server.node.Propose(t.Context(), raftnode.Request{Actor: node, Command: c}); err != nil {
			t.Fatal(err)
		}
		if _, err := p.server.access.Current(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	rules(&fsm.ChangeAccess{PutGrants: []record.Grant{{Subject: "anyone", Role: record.RoleUser}}})
	rules(&fsm.ChangeAccess{PutBlocks: []record.Block{{Subject: "user:https://idp.example#eve"}}})
	<-blocked
	if n := told.Load(); n != 2 {
		t.Errorf("callers were checked %d times for a grant and a block, want once each for the block and its sign-out", n)
	}
}

// listen opens a session with its stream, and says when that has ended.
func (p *instance) listen(t *testing.T, token string) (ended chan time.Time) {
	send := func(method, session, body string) *http.Response {
		q, err := http.NewRequestWithContext(t.Context(), method, "http://"+p.mcp+"/servers/holds/mcp", strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		q.Header.Set("Authorization", "Bearer "+token)
		q.Header.Set("Accept", "application/json, text/event-stream")
		if body != "" {
			q.Header.Set("Content-Type", "application/json")
		}
		if session != "" {
			q.Header.Set(mcp.HeaderSession, session)
		}
		resp, err := http.DefaultClient.Do(q)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { resp.Body.Close() })
		return resp
	}
	opened := send(http.MethodPost, "", `{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-11-25","capabilities":{}}}`)
	stream := send(http.MethodGet, opened.Header.Get(mcp.HeaderSession), "")
	events := bufio.NewReader(stream.Body)
	if _, err := events.ReadString('\n'); err != nil || stream.StatusCode != http.StatusOK {
		t.Fatalf("GET = %d, %v", stream.StatusCode, err)
	}
	ended = make(chan time.Time, 1)
	go func() { // ends with the stream
		_, _ = io.Copy(io.Discard, events)
		ended <- time.Now()
	}()
	return ended
}
