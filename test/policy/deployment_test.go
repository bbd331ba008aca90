package policy

import (
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A deployment describes how the gateway reaches the tool.
type deployment struct {
	wire        wire
	topology    topology
	sessionMode string
	setting     setting
	converted   bool // the upstream had a URL before it ran in its clients
}

// A wire is the transport of the upstream.
type wire string

const (
	overHTTP      wire = "http"
	overREST      wire = "rest"
	overSSE       wire = "sse"
	overWebSocket wire = "websocket"
	overTCP       wire = "tcp"
	overStdio     wire = "stdio"
	inClient      wire = "client"
)

var wires = table[wire]{
	{10, "HTTP", overHTTP},
	{7, "REST", overREST},
	{3, "HTTP+SSE", overSSE},
	{2, "WebSocket", overWebSocket},
	{2, "TCP", overTCP},
	{5, "stdio", overStdio},
	{1, "client", inClient}, // the dimension "runs in its client" selects it
}

// connected reports whether an instance of the server lasts for one connection or process.
func (w wire) connected() bool { return w != overHTTP && w != overREST }

func (p *plan) rest() bool { return p.wire == overREST }

func (p *plan) fitsWire(w wire) bool {
	switch {
	case w == overREST:
		return p.fitsREST() && !p.plans(overridesTool)
	case w == overHTTP, w == inClient:
		return true
	case p.account.personal, p.plans(needsCredential) && (w == overTCP || w == overStdio):
		return false
	case p.ending == httpError:
		return w == overSSE && p.rounds.forms == 0 // the gateway relays no form until its POST has a response
	}
	return w != overStdio || !p.plans(needsURL|needsReplicas) && !p.hasEventAt(inQueue)
}

// A topology describes the URLs or the shared processes of the upstream. They share no state.
type topology struct {
	others    int // besides the first
	replicas  bool
	weights   []uint32
	firstDown bool // the first URL rejects connections
}

var topologies = table[topology]{
	{5, "none", topology{}},
	{5, "failover or pool", topology{others: 1}},
	{1, "on the fallback", topology{others: 2, firstDown: true}},
	{3, "three replicas", topology{others: 2, replicas: true}},
	{1, "canary and drained replica", topology{others: 2, replicas: true, weights: []uint32{0, 70, 30}}},
}

func (p *plan) fitsTopology(t topology) bool {
	if p.inClient() {
		return t.others == 0
	}
	if p.wire == overStdio {
		return !t.replicas && !t.firstDown
	}
	return t.replicas || !p.plans(needsReplicas)
}

func (p *plan) fitsServer(s serverKind) bool {
	switch {
	case p.inClient() && (s.modern != p.client.modern() || s.tasks && !p.client.tasks): // they work without a gateway
		return false
	case p.public && p.wire == overStdio && p.rounds.forms > 0 && !s.modern: // no session mode fits
		return false
	case s.modern && p.wire == overSSE, s.resumable && p.wire != overHTTP:
		return false
	case p.ending == httpError && (s.tasks || s.resumable): // they send the status before the tool ends
		return false
	}
	return p.client.supports(s)
}

var sessionModes = table[string]{
	{8, "none", ""},
	{3, "shared", "shared"},
	{2, "per_principal", "per_principal"},
	{2, "per_session", "per_session"},
	{1, "per_call", "per_call"},
}

// fitsSessionMode excludes the combinations that the gateway rejects or cannot support.
func (p *plan) fitsSessionMode(mode string) bool {
	switch {
	case p.rest(), p.inClient():
		return mode == ""
	case p.public && (mode == "per_principal" || mode == "per_session"):
		return false
	case mode == "per_call" && p.wire.connected(): // each request has a new connection, which has no state
		return p.wire != overStdio && !p.server.tasks && (!p.server.modern || p.rounds == rounds{})
	case mode == "per_call":
		return p.server.modern || !p.server.tasks
	case mode == "shared", mode == "" && p.wire == overStdio:
		return !p.account.personal && (p.server.modern || !p.wire.connected() || p.rounds.forms == 0)
	}
	return true
}

func (p *plan) sharesProcesses() bool {
	return p.wire == overStdio && (p.sessionMode == "" || p.sessionMode == "shared")
}

// A setting is a field of the upstream that must not affect any decision.
type setting struct {
	fits func(*plan) bool
	set  func(*plan, *upstreamSpec)
}

type upstreamSpec = adminapi.UpstreamSpec

// longFailover is the longest failover timeout of a plan.
const longFailover = 35 * time.Second

var settings = table[setting]{
	{10, "none", setting{anyPlan, func(*plan, *upstreamSpec) {}}},
	{1, "withholds tools", setting{func(p *plan) bool { return !p.inClient() }, func(_ *plan, u *upstreamSpec) { u.WithholdIncompatible = true }}},
	{1, "protocol version", setting{func(p *plan) bool { return !p.rest() && !p.inClient() }, func(p *plan, u *upstreamSpec) { u.ProtocolVersion = p.server.version() }}},
	{1, "Host header", setting{sendsHeaders, func(_ *plan, u *upstreamSpec) { u.HostHeader = "tools.example" }}},
	{1, "identity header", setting{sendsHeaders, func(_ *plan, u *upstreamSpec) { u.IdentityHeader = "X-Caller" }}},
	{1, "forwarded header", setting{sendsHeaders, func(_ *plan, u *upstreamSpec) { u.ForwardHeaders = []string{tenantHeader} }}},
	{1, "result limit", setting{(*plan).rest, func(_ *plan, u *upstreamSpec) { u.MaxResult = 32 << 10 }}},
	{2, "failover timeout", setting{func(p *plan) bool { return p.wire.connected() }, func(_ *plan, u *upstreamSpec) { u.Failover = adminapi.DurationOf(longFailover) }}},
	{2, "relocate", setting{(*plan).sharesProcesses, func(_ *plan, u *upstreamSpec) { u.Recovery = record.RecoverRelocate }}},
	{2, "takeover", setting{(*plan).sharesProcesses, func(_ *plan, u *upstreamSpec) { u.Recovery = record.RecoverTakeover }}},
	{1, "temporary homes", setting{func(p *plan) bool { return p.wire == overStdio }, func(_ *plan, u *upstreamSpec) { u.Files = record.FilesDiscard }}},
}

const tenantHeader = "X-Tenant"

func anyPlan(*plan) bool { return true }

func sendsHeaders(p *plan) bool {
	return !p.wire.connected() && p.sessionMode != "shared" && !p.account.personal
}

// upstreamSpec returns the initial settings of the upstream.
func (s *scenario) upstreamSpec() upstreamSpec {
	u := upstreamSpec{Transport: string(s.wire), SessionMode: s.sessionMode, Weights: slices.Clone(s.topology.weights)}
	if s.sharesProcesses() { // the default of a stored upstream
		u.SessionMode = record.ModeShared
	}
	u.EventWebhooks = s.delivery.allowsWebhooks
	u.Overrides = s.overrideRules(s.initialOwner())
	if !s.inClient() {
		s.pointAt(&u, 0)
	}
	s.setting.set(s.plan, &u)
	if s.topology.replicas {
		u.Balance = record.BalanceURLs
	}
	if len(u.FallbackURLs) > 0 {
		u.HealthCheck.Threshold = 1
	}
	if s.sharesProcesses() {
		u.Pool.Size = uint32(1 + s.topology.others)
	}
	if s.rest() {
		u.Operations = s.operations()
	}
	if s.hasEventAt(inQueue) {
		u.Pool = adminapi.Pool{Size: 1, Timeout: adminapi.DurationOf(callTimeout)}
	}
	if s.cached {
		u.Cache = []adminapi.CacheRule{{What: "tool", Name: "work", TTL: adminapi.DurationOf(time.Hour), Public: s.public}}
	}
	if s.account.personal || s.plans(needsCredential) {
		u.Credential = s.alias
	}
	if s.plans(holdsReplica) {
		u.Pin = "changes"
	}
	return u
}

// pointAt sets the command or the URLs of u to the sites from index first. An upstream that runs in its
// clients becomes an HTTP upstream.
func (s *scenario) pointAt(u *upstreamSpec, first int) {
	if s.inClient() {
		u.Transport, u.Failover = string(overHTTP), 0
	}
	if s.wire == overStdio {
		u.Command = s.sites[first].command()
		return
	}
	u.URL, u.FallbackURLs = s.sites[first].url(), nil
	for _, other := range s.sites[first+1:][:s.topology.others] {
		u.FallbackURLs = append(u.FallbackURLs, other.url())
	}
}
