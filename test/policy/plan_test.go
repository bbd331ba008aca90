package policy

import (
	"fmt"
	"slices"
	"time"
)

// A plan describes one history. In its strings, SERVER, USER and EMAIL stand for the history's names.
type plan struct {
	seed    int
	choices []choice

	// The rules.
	role          role
	limit         limit
	paced         bool // a second limit makes calls wait
	guardrails    []guardrail
	cached        bool
	public        bool // the cache rule
	once          bool // a guardrail has the action once
	account       account
	approver      approver
	delegate      delegatedChange
	hints         hints
	slowCheck     slowCheck
	unknownGroups bool // the user's credentials do not list the groups

	// The call and the tool.
	calls       int      // identical calls; each call requires a result of the previous call
	full        argument // the optional argument that conditions read
	member      string   // names the argument, form field and member of the result that hold content
	planted     []string // content that guardrails can find
	rounds      rounds
	preparation time.Duration // before the first round
	duration    time.Duration // after the last round
	ending      ending
	failure     rpcError
	httpStatus  int

	neighborKind neighborKind
	sibling      bool // the neighbor is the same user

	events []event
	added  guardrail // by an event

	// The route.
	client      clientKind
	idJAG       bool // the client has redeemed an ID-JAG, instead of sending the provider's JWT
	habit       habit
	replay      replay
	transport   string
	endpoint    endpoint
	home        int  // index of the client's first node
	nodeJS      bool // the client identifies as Node.js, so its event streams start late
	balanced    bool // each HTTP request goes to the next node
	bridged     bool // the client uses mcpraft stdio
	server      serverKind
	proxy       proxy
	sessionLoss rejection
	delivery    delivery
	override    override
	deployment
}

func generate(seed int) *plan {
	p, c := &plan{seed: seed}, &chooser{seed: seed / 2}
	for i := range pick(c, "events", eventCounts) {
		if p.plans(restores) { // it would undo other events
			break
		}
		e := pick(c, fmt.Sprint("event ", i+1), events, p.canAdd)
		e.name = c.choices[len(c.choices)-1].name
		p.events = append(p.events, e)
	}
	p.pickRules(c)
	p.pickOverrideChange(c)
	p.pickCall(c)
	if p.plans(cancels) && p.clusterEvent().cluster == nil {
		p.slowCheck = pick(c, "slow webhook", slowChecks)
	}
	for i, e := range p.events {
		if e.traits&cancels != 0 && p.slowCheck != (slowCheck{}) {
			p.events[i].at = inCheck
			continue
		}
		p.events[i].at = pick(c, fmt.Sprint("event ", i+1, " time"), points, func(at point) bool { return p.canReach(e, at) })
	}
	p.pickPace(c)
	p.neighborKind = pick(c, "neighbor", neighborKinds, p.fitsNeighbor)
	c.seed = seed
	p.pickRoute(c)
	p.idJAG = pick(c, "ID-JAG", chance(25), func(yes bool) bool { return !yes || !p.plans(restores) }) // a restore ends the token
	p.choices = c.choices
	return p
}

func (p *plan) pickRules(c *chooser) {
	p.role = pick(c, "role", roles)
	p.limit = pick(c, "limit", limits)
	for i := range pick(c, "guardrails", guardrailCounts, func(n int) bool { return n > 0 || !p.plans(taints|joins) }) {
		p.guardrails = append(p.guardrails, pickGuardrail(c, fmt.Sprint("guardrail ", i+1), i == 0 && p.plans(taints), i == 0 && p.plans(joins)))
	}
	if p.plans(addsGuardrail) {
		p.added = pickGuardrail(c, "new guardrail", false, false)
	}
	p.cached = p.plans(holdsReplica) && pick(c, "cache for replicas", chance(50)) || pick(c, "cache", chance(20))
	p.public = p.cached && pick(c, "public", chance(50))
	p.account = pick(c, "account", accounts, func(a account) bool {
		return (a.key == validKey || !p.plans(disconnects)) && !(a.personal && p.plans(moves|needsCredential|holdsReplica))
	})
	if p.has(approve) || p.has(confirm) {
		p.approver = pick(c, "approver", approvers)
	}
	p.delegate = pick(c, "delegate", delegatedChanges)
	p.once = pick(c, "once", chance(22))
	p.pickUnknownGroups(c)
}

func (p *plan) pickCall(c *chooser) {
	p.calls = pick(c, "calls", callCounts, func(n int) bool { return n > 1 || !p.cached && !p.once })
	p.full = pick(c, "args.full", arguments)
	p.member = pick(c, "member name", memberNames)
	for _, content := range plantable {
		if pick(c, content.name, chance(content.weight)) {
			p.planted = append(p.planted, content.value)
		}
	}
	if p.rounds = pick(c, "input", inputRounds); p.once && p.rounds != (rounds{}) {
		p.preparation = pick(c, "preparation", preparations)
	}
	p.duration = pick(c, "duration", durations)
	switch p.ending = pick(c, "ending", endings); p.ending {
	case toolError, protocolError:
		p.failure = rpcError{pick(c, "error code", errorCodes), pick(c, "error subject", errorSubjects) + pick(c, "error text", errorTexts)}
	case httpError:
		p.httpStatus = pick(c, "HTTP status", httpStatuses)
	}
}

func (p *plan) pickRoute(c *chooser) {
	own := pick(c, "runs in its client", chance(20), func(yes bool) bool { return !yes || p.fitsClientProcess() && !p.plans(overridesTool) })
	p.client = pick(c, "client", clientKinds, func(k clientKind) bool { return k.forms || p.rounds.forms == 0 && !p.has(confirm) })
	p.nodeJS = pick(c, "Node.js", chance(40))
	p.habit = pick(c, "habit", habits, func(h habit) bool {
		return (!h.givesUp || p.once || p.has(approve) && !h.cancels) && (h.firstPoll == 0 || p.client.tasks)
	})
	if p.client.modern() && p.rounds != (rounds{}) {
		p.replay = pick(c, "replay", replays)
	}
	p.transport = pick(c, "transport", transports, func(t string) bool { return t == "http" || !own && !p.plans(joins) }) // a connection keeps its token
	p.endpoint = pick(c, "endpoint", endpoints, func(e endpoint) bool { return !own || e.tool == "work" })
	p.home = pick(c, "node", homes, func(n int) bool { return !p.plans(kills) || p.plans(killsLeader) == (n == leader) })
	p.balanced = pick(c, "balancer", chance(30), func(yes bool) bool { return !yes || p.transport == "http" && !own })
	p.bridged = own || p.transport == "http" && !p.balanced && pick(c, "mcpraft stdio", chance(20))
	p.wire = pick(c, "upstream", wires, p.fitsWire, func(w wire) bool { return own == (w == inClient) })
	p.topology = pick(c, "topology", topologies, p.fitsTopology)
	if !p.rest() {
		p.server = pick(c, "server", serverKinds, p.fitsServer)
	}
	p.sessionMode = pick(c, "session mode", sessionModes, p.fitsSessionMode)
	p.setting = pick(c, "setting", settings, func(s setting) bool { return s.fits(p) })
	p.override = pick(c, "override", overrides, p.fitsOverride)
	if p.wire == overHTTP && !p.server.modern && p.sessionMode != "per_call" {
		p.sessionLoss = pick(c, "lost session", sessionLosses)
	}
	if p.pickProxy(c); own {
		p.hints = pick(c, "hints", hintRules)
		p.converted = pick(c, "converted from HTTP", chance(25))
	}
	if own && p.neighborKind == noNeighbor && !p.hasEventAt(inCheck) { // the check cannot tell siblings apart
		p.neighborKind = pick(c, "sibling", siblingKinds, p.fitsSibling)
		p.sibling = p.neighborKind != noNeighbor
	}
	if !own && !p.rest() {
		p.delivery = pick(c, "event delivery", deliveries)
	}
}

func pickGuardrail(c *chooser, name string, readsTaint, forGroup bool) guardrail {
	return guardrail{
		pick(c, name, checks),
		pick(c, name+" scope", scopes, func(s scope) bool { return s == groupScope || !forGroup }),
		pick(c, name+" condition", conditions, func(when condition) bool { return when == ifTainted || !readsTaint }),
	}
}

func (p *plan) chose(dimension, name string) bool {
	return slices.Contains(p.choices, choice{dimension, name})
}

// has reports whether any guardrail has the action, whether or not that guardrail applies.
func (p *plan) has(a action) bool {
	return p.added.action == a || slices.ContainsFunc(p.guardrails, func(g guardrail) bool { return g.action == a })
}

// plant returns content if the plan includes it, and harmless text otherwise.
func (p *plan) plant(content string) string {
	if slices.Contains(p.planted, content) {
		return content
	}
	return "nothing"
}

// Rules

type role struct {
	on       []string
	when     condition
	excludes bool // does not cover the tool
}

var roles = table[role]{
	{12, "server", role{on: []string{"server/SERVER"}}},
	{8, "tool", role{on: []string{"tool/SERVER/work"}}},
	{4, "if args.full", role{on: []string{"SERVER__w*"}, when: ifFull}},
	{4, "unless args.full is false", role{on: []string{"SERVER__w*"}, when: unlessFalse}},
	{1, "exception", role{on: []string{"server/SERVER", "!tool/SERVER/work"}, excludes: true}},
}

type limit struct {
	set     bool
	missing int // how many of the planned calls exceed the limit
}

var limits = table[limit]{{10, "none", limit{}}, {9, "exact", limit{set: true}}, {1, "too low", limit{set: true, missing: 1}}}

type guardrail struct {
	check
	scope
	when condition
}

var guardrailCounts = table[int]{{1, "0", 0}, {4, "1", 1}, {4, "2", 2}, {2, "3", 3}}

// An action is the oracle's view of a guardrail's effect.
type action int

const (
	observe action = iota
	block
	remove // redact or truncate
	approve
	confirm // approval by the caller
	taint
	taintBriefly // with a taint that no condition reads
)

type direction int

const (
	toUpstream direction = 1 << iota
	toClient
	both = toUpstream | toClient
)

type check struct {
	action action
	in     direction
	finds  string // a prefix of planted content; "" matches every call
	spec   string // JSON members of the guardrail
}

var checks = table[check]{
	{1, "block", check{block, toUpstream, "", `"action":"block"`}},
	{2, "block arguments", check{block, toUpstream, anyCard, `"detect":["card"],"in":"arguments","action":"block"`}},
	{2, "block results", check{block, toClient, anyCard, `"detect":["card"],"action":"block"`}},
	{2, "redact arguments", check{remove, toUpstream, anyCard, `"detect":["card"],"in":"arguments","action":"redact"`}},
	{4, "redact results", check{remove, toClient, anyCard, `"detect":["card"],"action":"redact"`}},
	{2, "redact a pattern", check{remove, both, anyCard, `"patterns":["4111( [0-9]{4}){3}"],"in":"both","action":"redact"`}},
	{2, "truncate", check{remove, toClient, longTail, `"max_size":"2KiB","action":"truncate"`}},
	{2, "webhook denies arguments", check{block, toUpstream, anyCard, `"webhook":"` + origin + `/deny","in":"arguments"`}},
	{1, "webhook denies", check{block, both, anyCard, `"webhook":"` + origin + `/deny"`}},
	{2, "webhook masks", check{remove, both, anyCard, `"webhook":"` + origin + `/mask","may_change":true`}},
	{7, "approve", check{approve, toUpstream, "", `"action":"approve"`}},
	{2, "approve cards", check{approve, toUpstream, anyCard, `"detect":["card"],"action":"approve"`}},
	{2, "confirm", check{confirm, toUpstream, "", `"action":"approve","by":"self"`}},
	{3, "taint", check{taint, toClient, "", `"taint":"untrusted"`}},
	{2, "taint briefly", check{taintBriefly, toClient, "", `"taint":"brief","for":"4s"`}},
	{1, "observe", check{observe, both, anyCard, `"detect":["card"],"in":"both","action":"block","observe":true`}},
}

type scope struct {
	covers   bool
	selector string // JSON members of the guardrail
}

// groupScope covers the user after the event that joins the group.
var groupScope = scope{false, `"on":["server/SERVER"],"who":["group:` + issuer + "#" + group + `"]`}

var scopes = table[scope]{
	{1, "group", groupScope},
	{8, "server", scope{true, `"on":["server/SERVER"]`}},
	{8, "tool", scope{true, `"on":["tool/SERVER/work"]`}},
	{6, "user", scope{true, `"on":["*__work"],"who":["USER"]`}},
	{2, "email address", scope{true, `"on":["*__work"],"who":["EMAIL"]`}},
	{3, "except the team", scope{true, `"on":["*"],"except":["server/lab-*","*__probe"],"who":["USER"]`}},
	{1, "other tool", scope{false, `"on":["tool/SERVER/probe"]`}},
	{1, "other user", scope{false, `"on":["server/SERVER"],"who":["USER0"]`}},
}

type condition string

const (
	always      condition = ""
	ifTrue      condition = "'full' in args && args['full'] == true"
	unlessFalse condition = "!has(args.full) || args.full != false"
	ifFull      condition = "has(args.full) && args.full"
	ifTainted   condition = "'untrusted' in caller.taints"
)

var conditions = table[condition]{
	{8, "none", always},
	{4, "args.full", ifFull},
	{3, "args.full is true", ifTrue},
	{3, "args.full is not false", unlessFalse},
	{2, "tainted", ifTainted},
}

type account struct {
	personal bool
	key      string // stored before the first call
	lazy     bool   // the server checks the key only at tools/call
}

const validKey = "valid-personal-key"

var accounts = table[account]{
	{20, "none", account{}},
	{2, "connected", account{personal: true, key: validKey}},
	{4, "not connected", account{personal: true}},
	{1, "rejected", account{true, "expired-personal-key", false}},
	{1, "rejected at calls", account{true, "expired-personal-key", true}},
}

type approver struct {
	allows bool
	after  time.Duration
}

var approvers = table[approver]{
	{4, "allows at once", approver{true, 0}},
	{4, "allows after 3s", approver{true, 3 * time.Second}},
	{4, "allows after 6s", approver{true, 6 * time.Second}},
	{1, "denies", approver{false, time.Second}},
}

// Calls and tools

var callCounts = table[int]{{4, "1", 1}, {1, "2", 2}}

// An argument is one way to send the boolean argument "full".
type argument struct {
	name     string // "" omits it
	value    any
	mistyped bool // a lenient server would convert it
}

var arguments = table[argument]{
	{70, "true", argument{name: "full", value: true}},
	{4, "false", argument{name: "full", value: false}},
	{8, "absent", argument{}},
	{2, "null", argument{name: "full"}},
	{2, `"true"`, argument{"full", "true", true}},
	{2, `"false"`, argument{"full", "false", true}},
	{2, "1", argument{"full", 1, true}},
	{2, "0", argument{"full", 0, true}},
	{2, "Full is true", argument{"Full", true, true}},
	{2, "FULL is false", argument{"FULL", false, true}},
}

// memberNames includes names that mean something in MCP. As arguments and form fields, they are data.
var memberNames = table[string]{
	{12, "note", "note"},
	{1, "data", "data"},
	{1, "method", "method"},
	{1, "type", "type"},
	{1, "blob", "blob"},
	{1, "mode", "mode"},
	{1, "role", "role"},
	{1, "_meta", "_meta"},
	{1, "action", "action"},
	{1, "requestState", "requestState"},
	{1, "mimeType", "mimeType"},
}

// Each kind of message has different content, so the oracle can identify the source of a leak.
const (
	anyCard      = "4111 1111 1111"
	argumentCard = anyCard + " 1111"
	inputCard    = anyCard + " 1129"
	progressCard = anyCard + " 1137"
	formCard     = anyCard + " 1145"
	resultCard   = anyCard + " 1152"
	longTail     = "the end of a long result"
)

// plantable has independent rows, whose weights are percentages.
var plantable = table[string]{
	{30, "card in arguments", argumentCard},
	{70, "card in input", inputCard},
	{25, "card in progress", progressCard},
	{30, "card in form", formCard},
	{75, "card in result", resultCard},
	{40, "long result", longTail},
}

type rounds struct {
	forms int
	empty bool // a modern server also requests a retry without input
}

var inputRounds = table[rounds]{{5, "none", rounds{}}, {4, "1 form", rounds{forms: 1}}, {2, "2 forms", rounds{forms: 2}}, {1, "state only", rounds{empty: true}}}

// durations straddle the times at which a call gets a checkpoint and becomes a task.
var durations = table[time.Duration]{{6, "0s", 0}, {3, "3s", 3 * time.Second}, {1, "11s", 11 * time.Second}}

// preparations can make a client give up before the first round.
var preparations = table[time.Duration]{{1, "none", 0}, {1, "6s", 6 * time.Second}}

type ending int

const (
	success ending = iota
	toolError
	protocolError
	droppedConnection
	crash     // also loses all sessions and tasks
	httpError // without a JSON-RPC response; a dropped connection if the response has begun
)

var endings = table[ending]{
	{16, "result", success},
	{1, "tool error", toolError},
	{5, "JSON-RPC error", protocolError},
	{1, "dropped connection", droppedConnection},
	{1, "crash", crash},
	{3, "HTTP error", httpError},
}

var httpStatuses = table[int]{{1, "401", 401}, {1, "404", 404}, {1, "503", 503}}

// A tool can fail with any code and text, including the errors of the protocol.
var (
	errorCodes = table[int]{
		{6, "internal", -32603},
		{2, "server", -32000},
		{1, "session", -32001},
		{1, "request", -32600},
		{1, "method", -32601},
		{1, "params", -32602},
		{1, "header", -32020},
		{1, "capability", -32021},
		{1, "version", -32022},
	}
	errorSubjects = table[string]{{2, "session", "Session"}, {1, "server", "Server"}, {1, "token", "Token"}, {1, "receipt", "'receipt'"}}
	errorTexts    = table[string]{
		{1, "not found", " not found"},
		{1, "expired", " expired, try again"},
		{1, "unauthorized", ": 401 Unauthorized"},
		{1, "not initialized", " not initialized"},
		{1, "before initialization", " used before initialization"},
	}
)

// Routes

const (
	legacyVersion = "2025-11-25"
	modernVersion = "2026-07-28"
)

type clientKind struct {
	version             string
	forms, links, tasks bool
}

var clientKinds = table[clientKind]{
	{1, "2025-03-26", clientKind{version: "2025-03-26"}},
	{1, "2025-06-18", clientKind{version: "2025-06-18", forms: true}},
	{3, "legacy", clientKind{version: legacyVersion, forms: true, links: true}},
	{3, "legacy with tasks", clientKind{version: legacyVersion, forms: true, links: true, tasks: true}},
	{1, "modern without input", clientKind{version: modernVersion}},
	{3, "modern", clientKind{version: modernVersion, forms: true, links: true}},
	{3, "modern with tasks", clientKind{version: modernVersion, forms: true, links: true, tasks: true}},
}

func (k clientKind) modern() bool { return k.version == modernVersion }

// supports excludes the one combination that docs/reference/protocol.md lists as unsupported.
func (k clientKind) supports(s serverKind) bool {
	return !k.modern() || k.tasks || !s.modern || !s.tasks
}

type habit struct {
	givesUp   bool          // after sdkTimeout, abandons a call that needs an approval or runs once, and retries
	cancels   bool          // the abandoned request
	firstPoll time.Duration // delay before the client polls a task
}

var habits = table[habit]{
	{2, "waits", habit{}},
	{3, "gives up", habit{givesUp: true}},
	{2, "cancels", habit{givesUp: true, cancels: true}},
	{1, "polls late", habit{firstPoll: 8 * time.Second}},
}

var transports = table[string]{{5, "HTTP", "http"}, {1, "WebSocket", "ws"}, {1, "TCP", "tcp"}, {1, "HTTP+SSE", "sse"}}

type endpoint struct {
	path, tool string
	search     bool
	virtual    string // the name of the virtual server
}

var endpoints = table[endpoint]{
	{3, "aggregate", endpoint{path: "/mcp", tool: "SERVER__work"}},
	{3, "single", endpoint{path: "/servers/SERVER/mcp", tool: "work"}},
	{1, "search", endpoint{path: "/mcp/find", tool: "SERVER__work", search: true}},
	{1, "selection", endpoint{path: "/mcp/only/SERVER,none__get_*", tool: "SERVER__work"}},
	{1, "search in a selection", endpoint{path: "/mcp/only/SERVER__*,!*__none/find", tool: "SERVER__work", search: true}},
	{1, "virtual", endpoint{path: "/servers/vSERVER/mcp", tool: "renamed", virtual: "vSERVER"}},
	{1, "virtual of the team", endpoint{path: "/servers/lab-vSERVER/mcp", tool: "renamed", virtual: "lab-vSERVER"}},
}

// These constants are indexes of cluster.nodes.
const (
	leader = iota
	follower
	survivor // a follower that no event kills
)

var homes = table[int]{{1, "leader", leader}, {2, "follower", follower}}

type serverKind struct{ modern, resumable, tasks bool }

func (k serverKind) version() string {
	if k.modern {
		return modernVersion
	}
	return legacyVersion
}

var serverKinds = table[serverKind]{
	{3, "legacy", serverKind{}},
	{2, "legacy with resumption", serverKind{resumable: true}},
	{2, "legacy with tasks", serverKind{tasks: true}},
	{4, "modern", serverKind{modern: true}},
	{3, "modern with tasks", serverKind{modern: true, tasks: true}},
}

// A rejection is a legacy server's response to every request in an unknown session.
type rejection struct {
	status int
	rpcError
}

// sessionLosses lists servers that restart just before they receive the first call or its probe.
var sessionLosses = table[rejection]{
	{12, "no", rejection{}},
	{1, "404", rejection{404, rpcError{-32001, "Session not found"}}},
	{1, "400", rejection{400, rpcError{-32000, "Bad Request: No valid session ID provided"}}},
	{1, "200", rejection{200, rpcError{-32600, "Received request before initialization was complete"}}},
}
