package main

import (
	"context"
	"time"
)

// A soakWorkload is an operation that clients repeat throughout a soak.
type soakWorkload struct {
	name    string
	every   time.Duration // for each client; at most minSoak
	clients int           // each runs one operation at a time; 0 means 1
	setup   []string      // CLI commands, with the variables of soakServers
	run     step
}

// An operation is one run of a workload, with a new client.
type operation struct {
	*mcpClient
	servers *soakServers
	n       int // counts the operations of the workload
}

// A step performs an operation or a part of it, and verifies the responses.
type step func(operation, context.Context) error

// soakSetup has the commands that several workloads need. The upstreams native, personal and rest
// also exist, and users are allowed to call every tool that is not named erase.
var soakSetup = []string{
	"sessions settings set --tombstone-ttl 10s",
	"upstreams add legacy $legacy/mcp --health-interval 5s",
	"upstreams add modern $modern/mcp --identity-header X-Caller",
	"upstreams add plain $plain/mcp --session-mode per_session",
}

var (
	echo  = calls("native__echo", redactedToken)
	greet = calls("plain__greet", "Hello")
)

// soakWorkloads use about half a core in all, including the nodes.
var soakWorkloads = []soakWorkload{
	{name: "modern-calls", every: 100 * time.Millisecond, clients: 2, run: echo},
	{name: "sessions", every: time.Second, clients: 2, run: inSession(operation.list, greet, echo, echo, echo, calls("modern__greet", "Hello"))},
	{name: "abandoned-sessions", every: 500 * time.Millisecond, run: steps(operation.initialize, greet)},
	{name: "personal-logins", every: 500 * time.Millisecond, run: operation.whoami},
	{name: "rest", every: 200 * time.Millisecond, run: calls("rest__echo", nativeText)},
	{
		name: "stdio", every: 200 * time.Millisecond, run: calls("child__echo", nativeText),
		setup: []string{"upstreams add child --command child --isolation shared"},
	},
	{
		name: "stdio-processes", every: 5 * time.Second, run: inSession(calls("isolated__echo", nativeText)),
		setup: []string{"upstreams add isolated --command child --isolation per_session"},
	},
	{
		name: "cache", every: 500 * time.Millisecond, run: repeat(nodes+1, calls("cached__echo", redactedToken)),
		setup: []string{"upstreams add cached $native/mcp", "upstreams cache cached --tool echo --ttl 20s --allow-mutating"},
	},
	{
		name: "virtual-server", every: time.Second, run: steps(at("/servers/view/mcp"), operation.list, calls("echo", redactedToken)),
		setup: []string{"virtual put view --tools native__echo"},
	},
	{
		name: "replicas", every: time.Second, run: inSession(repeat(nodes, calls("balanced__echo", redactedToken))),
		setup: []string{"upstreams add balanced $native/a/mcp $native/b/mcp --balance urls"},
	},
	{
		name: "once", every: time.Second, run: steps(calls("single__echo", redactedToken), calls("single__echo", "your identical call")),
		setup: []string{"upstreams add single $native/mcp", "guardrails put once --on tool/single/echo --action once --for 30s"},
	},
	{name: "tool-search", every: time.Second, run: operation.search},

	{name: "get-streams", every: 3 * time.Second, clients: 4, run: steps(at("/servers/personal/mcp"), inSession(operation.subscribe))},
	{name: "listen-streams", every: 3 * time.Second, clients: 4, run: steps(at("/servers/personal/mcp"), operation.listen)},
	{name: "tcp", every: 3 * time.Second, clients: 4, run: operation.overTCP},
	{name: "websocket", every: 3 * time.Second, clients: 4, run: operation.overWebSocket},
	{name: "http-sse", every: time.Second, run: operation.overSSE},

	{name: "canceled-calls", every: time.Second, run: inSession(operation.cancelCall)},
	{name: "disconnected-calls", every: time.Second, run: operation.cancelCall},
	{name: "failing-calls", every: 3 * time.Second, clients: 3, run: calls("plain__protocol_error_job", "the job crashed")},
	{name: "denied-calls", every: time.Second, run: calls("personal__erase", "not found")},
	{
		name: "lost-calls", every: time.Second, run: calls("broken__greet", "outcome_unknown"),
		setup: []string{"upstreams add broken $broken/mcp"},
	},
	{
		name: "limited-calls", every: time.Second, run: calls("legacy__greet", "rate_limited"),
		setup: []string{"limits put none --limit 0 --window 1m --on legacy__greet"},
	},

	{name: "tasks", every: 3 * time.Second, clients: 4, run: operation.completeTask},
	{name: "canceled-tasks", every: time.Second, run: operation.cancelTask},
	{name: "modern-elicitation", every: 500 * time.Millisecond, run: operation.elicitModern},
	{name: "legacy-elicitation", every: time.Second, run: inSession(operation.elicitLegacy)},
	{name: "abandoned-elicitation", every: time.Second, run: operation.abandonElicitation},
	{
		name: "approvals", every: time.Second, run: operation.approve,
		setup: []string{"upstreams add held $native/mcp", "guardrails put held --on server/held --action approve --notify $collector"},
	},

	{name: "token-refreshes", every: 500 * time.Millisecond, run: operation.refresh},
	{name: "sign-ins", every: 5 * time.Second, run: operation.signInAndOut},
	{
		name: "portal", every: 3 * time.Second, run: operation.browse,
		setup: []string{"listings put native --server native --description Echoes --public"},
	},
	{name: "registry-api", every: 500 * time.Millisecond, run: operation.readRegistry},
	{name: "queries", every: 5 * time.Second, run: operation.query},
	{name: "configuration", every: 10 * time.Second, run: operation.reconfigure},
	{name: "backups", every: 30 * time.Second, run: retryOn("has been running a backup", commands("backup run"))},
}
