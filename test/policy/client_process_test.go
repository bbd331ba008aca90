package policy

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/server/base/pipe"
	"github.com/mcpraft/mcpraft/server/upstreams/process/processrelay"
)

// With the transport client, each client runs a separate process of the server, and uses mcpraft stdio:
// it reaches one node over loopback, and waits for that node.

const (
	processHeader = "Mcpraft-Process"
	senderMeta    = "example.org/sender" // holds the mark of a request's client
	strayMark     = "(from a stray request)"

	nodeOutage = 2 * time.Second // before a killed node starts again
)

func (p *plan) inClient() bool { return p.wire == inClient }

func (p *plan) fitsClientProcess() bool {
	restarts := slices.ContainsFunc(p.events, func(e event) bool { return e.name == upstreamRestarted }) // only a client can
	return !restarts && !p.account.personal && !p.cached && p.ending != httpError && !p.plans(needsCredential|needsURL|needsReplicas)
}

// hints describes rules that read the tool's annotations. Every process but the user's, and an earlier
// listing in the catalog, has the opposite annotations.
type hints struct {
	readOnly        bool      // at the user's process; otherwise the tool is destructive
	role, guardrail condition // added to their conditions
	denies          bool      // role is false at the user's process
}

var hintRules = table[hints]{
	{8, "none", hints{}},
	{2, "role needs read-only", hints{readOnly: true, role: "tool.read_only"}},
	{1, "role excludes destructive", hints{role: "!tool.destructive", denies: true}},
	{2, "guardrails for destructive", hints{guardrail: "tool.destructive"}},
	{2, "guardrails for read-only", hints{readOnly: true, guardrail: "tool.read_only"}},
}

func (h hints) differ() bool { return h != hints{} }

func (c condition) and(other condition) condition {
	if c == always || other == always {
		return c + other
	}
	return "(" + c + ") && " + other
}

// readOnly returns the annotation of the instance's tools.
func (u *upstream) readOnly() bool {
	if !u.hints.differ() {
		return u.cached
	}
	return u.hints.readOnly == (u.owner == u.scenario)
}

// A process is an instance of the server that a client has started.
type process struct {
	*upstream
	id string
}

// startProcess returns the client's process, and starts it unless it is running. It returns nil for other
// transports.
func (s *scenario) startProcess() *process {
	if old := s.process.Load(); !s.inClient() || old != nil && !old.exited() {
		return old
	}
	relayEnd, serverEnd := net.Pipe()
	p := &process{s.sites[0].connect(s.ctx, pipe.Accept(serverEnd)), processrelay.NewID()}
	p.owner = s
	s.process.Store(p)
	attach := func(ctx context.Context, o pipe.Options) (*pipe.Pipe, error) {
		o.Endpoint, o.Dial, o.Header = "ws://"+s.homeNode().MCP+s.expand(s.endpoint.path), dialFrom(s.host), pipe.Bearer(s.currentToken())
		o.Header.Set(processHeader, p.id)
		return pipe.WebSocket{}.Open(ctx, o)
	}
	s.background.Go(p.serve)
	s.background.Go(func() {
		processrelay.Run(s.ctx, processrelay.Config{
			Stdin: relayEnd, Stdout: relayEnd, Noise: io.Discard, Logger: slog.New(slog.DiscardHandler),
			Connect: func(ctx context.Context, o pipe.Options) (*pipe.Pipe, error) {
				attached, err := attach(ctx, o)
				p.attachment.Store(attached)
				return attached, err
			},
		})
	})
	return p
}

func (p *process) exited() bool { return p != nil && p.alive.Err() != nil }

// detach breaks the connection to the node. The process continues.
func (p *process) detach() {
	if p != nil {
		if attached := p.attachment.Load(); attached != nil {
			_ = attached.Close(nil)
		}
	}
}

// inspect records the messages that a client's process must not receive. Only serve calls it.
func (u *upstream) inspect(m message) {
	sender := m.Params.Meta.Sender
	switch handshake := m.Method == "initialize" || m.Method == "notifications/initialized"; {
	case sender != u.owner.mark && (sender != "" || m.Method == "tools/call"):
		u.record(foreignRequest, fmt.Sprint(m.Method, " ", sender, " at ", u.name, " ", u.owner.mark))
	case handshake && u.server.modern, m.Method == "server/discover" && !u.server.modern:
		u.record(badHandshake, m.Method+" in the other era")
	case handshake && u.handshakes[m.Method]:
		u.record(badHandshake, m.Method+" again")
	case handshake:
		u.handshakes[m.Method] = true
	case !u.server.modern && m.Method != "ping" && len(u.handshakes) < 2:
		u.record(badHandshake, m.Method+" before the handshake")
	}
}

// convert makes a server that the node has listed run in its clients, as mcpraft setup does.
func (s *scenario) convert() {
	if s.converted {
		s.editUpstream(func(s *scenario, u *upstreamSpec) { *u = s.upstreamSpec() })
	}
}

// reverted reports whether a restore can have undone convert. The node then rejects the client's process.
func (p *plan) reverted() bool { return p.converted && p.plans(restores) }

// listTools records the response to a request that the client's process must serve.
func (s *scenario) listTools() {
	if p := s.process.Load(); p != nil && !p.exited() {
		ctx, cancel := context.WithTimeout(s.ctx, sdkTimeout)
		defer cancel()
		c := &client{scenario: s}
		c.connect()
		s.record(listed, c.conn.request(ctx, "tools/list", nil).text)
	}
}

// sendStrays sends calls that lack the user, the ID or the upstream of the user's process.
func (s *scenario) sendStrays() {
	own := s.process.Load()
	if own == nil {
		return
	}
	send := func(token string, p *process, path, tool string) {
		ctx, cancel := context.WithTimeout(s.ctx, thinkingTime)
		defer cancel()
		sender := &scenario{plan: s.plan, cluster: s.cluster, alias: s.alias, http: s.http, token: token, mark: strayMark}
		conn := &connection{scenario: sender, kind: s.client, own: p, path: s.expand(path), receive: func(*connection, message) {}}
		conn.initialize(ctx)
		conn.request(ctx, "tools/call", object{"name": s.expand(tool)})
	}
	send(s.sign(teamLead, audience), own, s.endpoint.path, "probe")
	send(s.token, nil, s.endpoint.path, "probe")
	send(s.token, nil, "/mcp", "SERVER__probe")
	send(s.token, own, "/mcp", "SERVER__probe")
	send(s.token, own, "/servers/"+teamPrefix+"SERVER/mcp", "probe") // see delegatedChanges
}

// siblingKinds lists the neighbors that are the same user in another project, with a second process.
var siblingKinds = table[neighborKind]{
	{2, "none", noNeighbor},
	{2, "calls before", callsBefore},
	{6, "leaves an approval", leavesApproval},
	{2, "calls meanwhile", callsMeanwhile},
	{3, "repeats meanwhile", repeatsMeanwhile},
	{2, "calls after", callsAfter},
	{3, "borrows", borrows},
}

// fitsSibling excludes the siblings that would use the user's rate limit, taint the user or claim the user's
// call first. An approval does not name its process, so it must also be clear which client has requested it.
func (p *plan) fitsSibling(k neighborKind) bool {
	independent := !p.limit.set && !p.has(taint) && !p.has(taintBriefly)
	switch k {
	case callsBefore:
		return independent && !p.once
	case leavesApproval:
		return history{plan: p}.requires(approve, 0) && !p.client.tasks && !p.hints.differ()
	case callsMeanwhile:
		return independent && p.fitsNeighbor(k)
	case repeatsMeanwhile:
		return p.once || independent && !p.has(approve) && !p.has(confirm)
	case borrows:
		return p.client.tasks || p.client.modern() && p.rounds != rounds{}
	}
	return true
}

// awaitStart reports whether the tool starts before the user's first call ends.
func (s *scenario) awaitStart() bool {
	for !s.history().of(started, returned).exist() && sleep(s.ctx, thinkingTime/3) {
	}
	return s.history().of(started).exist()
}

// lostItsNode reports whether a started call needed another request while the client's only node was
// restarting. A node accepts no connections during its drain, and a call is bound to its connection to the process.
func (h history) lostItsNode() bool {
	if !h.happened(drainsNodes).exist() || h.rounds == (rounds{}) && !h.server.tasks {
		return false
	}
	return slices.ContainsFunc(h.of(delayed), func(e entry) bool { return h.inCall(e.call).until(e.at).of(started).exist() })
}

// processServesItsClient checks the messages that processes have received, and that the user's process is
// usable after every event that leaves the user and the upstream in place.
func processServesItsClient(h history, _ entries) string {
	all := append(h.of(foreignRequest, badHandshake), h.afterward...)
	blocked := h.happened(terminates).exist() && !h.plans(needsToken)
	gone := h.happened(removes|moves).exist() || h.reverted()
	switch list := h.afterward.of(listed); {
	case all.of(foreignRequest).exist():
		return "a process received a request of another client"
	case all.of(badHandshake).exist():
		return "a process was not initialized exactly once, in its era"
	case list.exist() && !blocked && !gone && !strings.Contains(list[0].text, `"probe"`):
		return "the process is no longer usable"
	}
	return ""
}

// otherProcessObeysRules checks the neighbor's call against the rules that no event can lift. The neighbor's
// process has separate annotations and approvals.
func otherProcessObeysRules(h history, _ entries) string {
	starts := h.neighbor.of(started)
	if !h.inClient() || !starts.exist() {
		return ""
	}
	before := h.neighbor.until(starts[0].at)
	rules := slices.DeleteFunc(h.applicable(0), func(g guardrail) bool {
		return h.hints.guardrail != always || !h.sibling && strings.Contains(g.selector, `"who"`)
	})
	switch {
	case h.hints.role != always && !h.hints.denies:
		return "another process ran with the annotations of the user's process"
	case appliesToAll(rules, approve) && !before.of(approved).exist(), appliesToAll(rules, confirm) && !before.of(confirmed).exist():
		return "another process ran without an approval for that process"
	case h.sibling && h.once && h.neighborKind != callsMeanwhile && h.of(started).exist():
		return "the tool started at a second process although it must run once"
	}
	return ""
}
