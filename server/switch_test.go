package server

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/pipe"
)

// A scriptedSwitch is a configgate.Source that starts a switch directly after a chosen read of its
// count. The node has a mixture of two configurations until the next read.
type scriptedSwitch struct {
	applied atomic.Uint64
	rose    chan struct{}

	mu          sync.Mutex
	count       uint64
	reads       int // until the switch starts
	mix, finish func()
}

func newScriptedSwitch() *scriptedSwitch {
	s := &scriptedSwitch{count: 1, rose: make(chan struct{}, 1)}
	s.applied.Store(1)
	return s
}

func (s *scriptedSwitch) AppliedSwitches() (uint64, <-chan struct{}) { return s.applied.Load(), s.rose }

func (s *scriptedSwitch) Switches() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	seen := s.count
	if s.applied.Load() != s.count {
		s.finish()
		s.applied.Store(s.count)
		s.rose <- struct{}{}
	}
	if s.reads--; s.reads == 0 {
		s.count++
		s.mix()
	}
	return seen
}

// during runs send with a switch after the given read, and reports whether send read that often.
func (s *scriptedSwitch) during(read int, mix, finish, send func()) bool {
	s.mu.Lock()
	s.reads, s.mix, s.finish = read, mix, finish
	s.mu.Unlock()
	send()
	s.mu.Lock()
	started := s.reads <= 0
	s.reads = 0
	s.mu.Unlock()
	s.Switches()
	return started
}

// A switchNode is a matrix node whose configuration a test changes step by step.
type switchNode struct {
	*instance
	t        *testing.T
	tcp, dir string
	source   *scriptedSwitch
	upstream recordingUpstream
	moved    atomic.Int32 // tool calls at the path /moved
}

func startSwitchNode(t *testing.T) *switchNode {
	n := &switchNode{t: t, dir: t.TempDir(), source: newScriptedSwitch()}
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if r.URL.Path == "/moved" && bytes.Contains(body, []byte(mcp.ToolsCall)) {
			n.moved.Add(1)
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		n.upstream.ServeHTTP(w, r)
	})
	n.instance, n.tcp = startMatrixNode(t, n.dir, handler, func(s *Server) { s.gate.Source = n.source })
	return n
}

// change applies the command that build returns, and waits until every part of the node has it.
func (n *switchNode) change(build func(*fsm.View) fsm.Command) {
	ctx := n.t.Context()
	view, _, err := n.server.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err == nil {
		c := build(view)
		view.Close()
		_, err = n.server.node.Propose(ctx, raftnode.Request{Actor: record.Principal{Issuer: "test", Subject: "admin"}, Command: c})
	}
	if err == nil {
		err = n.server.rules.Load(ctx)
	}
	if err != nil {
		n.t.Error(err)
	}
}

func (n *switchNode) hide(tool string, hidden bool) {
	n.change(func(*fsm.View) fsm.Command { return &fsm.HideTools{Of: []string{"tool/crm/" + tool}, Show: !hidden} })
}

// permit sets whether the role of the caller "denied" allows its tool.
func (n *switchNode) permit(permitted bool) {
	role := record.Role{Name: "narrow", Permissions: []string{record.MayCallTools}, Resources: []string{"server/crm", "server/desk"}}
	if !permitted {
		role.Resources = append(role.Resources, "!tool/crm/denied*")
	}
	n.change(func(*fsm.View) fsm.Command {
		return &fsm.ChangeAccess{IfRevision: n.server.access.Now().Revision, PutRoles: []record.Role{role}}
	})
}

func (n *switchNode) move(moved bool) {
	n.change(func(v *fsm.View) fsm.Command {
		u, _ := v.Upstream(0, "crm")
		next := record.Upstream{Alias: u.Alias, Transport: u.Transport, URL: strings.TrimSuffix(u.URL, "/moved")}
		if moved {
			next.URL += "/moved"
		}
		return &fsm.PutUpstream{Upstream: next, IfRevision: u.Revision}
	})
}

// allowOneCall replaces the rate limit of the tool "allowed" with an unused limit of one call.
func (n *switchNode) allowOneCall() {
	name := ""
	n.change(func(v *fsm.View) fsm.Command {
		for l := range v.Limits(0, "") {
			name = l.Name
		}
		return &fsm.RemoveLimit{Name: name}
	})
	n.change(func(v *fsm.View) fsm.Command {
		return &fsm.PutLimit{Limit: record.Limit{
			Name: fmt.Sprint("once", n.server.node.Status().AppliedIndex), Limit: 1, Window: 60_000, Algorithm: record.FixedWindow, Resources: []string{"tool/crm/allowed"},
		}}
	})
}

// forEachSwitchPoint calls try for clients of every transport, endpoint and era, and for each read of
// the switch count, until try returns false. call sends one tool call and reports whether it
// succeeded.
func (n *switchNode) forEachSwitchPoint(caller string, try func(t *testing.T, c *matrixClient, read int, call func() bool) bool) {
	for i, cell := range []matrixCell{
		{"http", "/mcp", caller, mcp.V20251125},
		{"http", "/servers/crm/mcp", caller, mcp.V20260728},
		{"http", "/servers/desk/mcp/find", caller, mcp.V20250326},
		{"tcp", "/mcp/find", caller, mcp.V20260728},
		{"websocket", "/servers/desk/mcp", caller, mcp.V20251125},
		{"sse", "/servers/crm/mcp", caller, mcp.V20251125},
	} {
		user := record.Principal{Issuer: "https://" + caller + ".example", Subject: fmt.Sprint(cell.transport, cell.endpoint)}
		n.t.Run(user.Subject, func(t *testing.T) {
			c := openMatrixClient(t, n.instance, n.tcp, cell, matrixToken(t, n.instance, i, caller, user))
			params := `{"name":"crm__` + caller + `"}`
			if cell.has("single") {
				params = `{"name":"` + caller + `"}`
			} else if cell.has("search") {
				params = `{"name":"call_tool","arguments":{"tool_name":"crm__` + caller + `"}}`
			}
			call := func() bool {
				response := c.send(mcp.ToolsCall, params, false, cell.version.Batches())
				return response.Err() == nil && mcp.Field(response.Result(), "isError") == nil
			}
			read := 1
			for try(t, c, read, call) {
				read++
			}
			if read < 3 {
				t.Errorf("the message read the switch count only %d times", read-1)
			}
		})
	}
}

func TestSwitchNeverAllowsWhatBothConfigurationsForbid(t *testing.T) {
	t.Parallel()
	n := startSwitchNode(t)
	n.forEachSwitchPoint(denied, func(t *testing.T, c *matrixClient, read int, call func() bool) bool {
		switched := false
		for _, send := range []func(){
			func() {
				if call() {
					t.Errorf("switch after read %d: the call succeeded", read)
				}
			},
			func() {
				if list := c.send(mcp.ToolsList, "{}", false, false); list.Err() != nil || bytes.Contains(list.Result(), []byte(`denied"`)) {
					t.Errorf("switch after read %d: tools/list = %s", read, list.Bytes())
				}
			},
		} {
			if n.source.during(read, func() { n.permit(true) }, func() { n.hide(denied, true) }, send) {
				switched = true
				n.permit(false)
				n.hide(denied, false)
			}
		}
		return switched
	})
	if got := n.upstream.containing(mcp.ToolsCall); len(got) > 0 {
		t.Errorf("the upstream received %s", got[0])
	}
}

func TestSwitchNeverFailsOrRepeatsWhatBothConfigurationsAllow(t *testing.T) {
	t.Parallel()
	n, calls := startSwitchNode(t), 0
	n.forEachSwitchPoint(allowed, func(t *testing.T, _ *matrixClient, read int, call func() bool) bool {
		n.allowOneCall()
		calls++
		return n.source.during(read, func() { n.hide(allowed, true) }, func() { n.hide(allowed, false) }, func() {
			if !call() {
				t.Errorf("switch after read %d: the call failed", read)
			}
		})
	})
	n.end(t)
	events := 0
	_, rows := rowsOf(t, n.dir, "n1")
	for _, r := range rows {
		if r.Action == "tools.call" && r.Details.Outcome != "began" {
			if events++; r.Details.Outcome != "ok" || r.Resource != "crm/allowed" {
				t.Errorf("audit event of %s: %s", r.Resource, r.Details.Outcome)
			}
		}
	}
	if received := len(n.upstream.containing(mcp.ToolsCall)); received != calls || events != calls {
		t.Errorf("%d calls: the upstream received %d, and %d were audited", calls, received, events)
	}
}

func TestSwitchNeverSendsToTheNewUpstreamUnderTheOldRules(t *testing.T) {
	t.Parallel()
	n := startSwitchNode(t)
	n.forEachSwitchPoint(allowed, func(t *testing.T, _ *matrixClient, read int, call func() bool) bool {
		switched := n.source.during(read, func() { n.move(true) }, func() { n.hide(allowed, true) }, func() { call() })
		if n.moved.Swap(0) > 0 {
			t.Errorf("switch after read %d: the call reached the new URL", read)
		}
		if switched {
			n.move(false)
			n.hide(allowed, false)
		}
		return switched
	})
}

func TestSwitchAppliesTheNewFirewallToAnAdmittedRequest(t *testing.T) {
	t.Parallel()
	n := startSwitchNode(t)
	token := matrixToken(t, n.instance, 0, denied, record.Principal{Issuer: "https://denied.example", Subject: "eve"})
	deny := func() {
		n.change(func(v *fsm.View) fsm.Command {
			old, _ := v.Firewall(0)
			rule := record.FirewallRule{Protocol: record.ProtocolTCP, Port: record.PortMCP, Deny: true}
			return &fsm.PutFirewall{Firewall: record.Firewall{Rules: []record.FirewallRule{rule}}, IfRevision: old.Revision}
		})
	}
	const body = `{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-11-25"}}`
	ctx := context.WithValue(t.Context(), http.LocalAddrContextKey, n.server.c.MCP.Addr())
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, "http://"+n.mcp+"/mcp", strings.NewReader(body)) // not from loopback, which is exempt
	r.Header = pipe.Bearer(token)
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Accept", "application/json, text/event-stream")
	w := httptest.NewRecorder()
	n.source.during(1, func() {}, deny, func() { n.server.front.ServeHTTP(w, r) })
	if !strings.Contains(w.Body.String(), "firewall denies") {
		t.Errorf("response = %d %s", w.Code, w.Body)
	}
}
