// Package transcripts tells, conversation by conversation, what passes between MCP
// clients, a cluster and MCP servers. Each file is one rule, in its first line, and what
// shows it. They are exact: the test plays every file and compares. Begin with
// sessions/any-node.txt.
//
//	alice -> n2: tools/call add {"a":1}
//	    n2 -> files: tools/call add {"a":1}
//	files -> n2: "2"
//	    n2 -> alice: "2"
//
// Read "->" as "to". A line at the margin is what the test does: a client (alice) or a
// server (files) says something, or something happens. The indented lines under it are
// what the cluster makes of it within a second. Its nodes n1, n2 and n3 are the real
// data plane, built by the same code as a server (server.Simulate). They run in virtual
// time, on a cluster that agrees without Raft (test/model/cluster). Tokens are not verified.
//
// # Messages
//
//	tools/call add {"a":1}        the method, what it is about, its arguments
//	tools/list {"cursor":"x"}     any other method: its params
//	… with {"_meta":{…}}          more members of params
//	"2"                           the result of a tool, if it is that text alone; tool error "2", if it is one
//	{"roots":[]}                  any other result
//	error -32602 "no tool" {…}    a JSON-RPC error, its message and data
//	tool error -32603 "…" {…}     the gateway's failure of a call: a tool error with that text, and the error in _meta
//	[404]                         the HTTP status, if it is not 200 or 202
//	[Mcp-Name: add]               a header
//	(the stream ends)             what is no message
//	STATE, TASK                   the latest request state or task ID that the cluster issued
//
// JSON-RPC ids match, or the test fails; they are not shown. Nor is what each request of
// 2026-07-28 says of its sender.
//
// # What the test does
//
//	files is a server of 2025-11-25 with tools add, subtract; resources note://a
//	alice is a client of 2025-11-25 at /servers/files/mcp with {"elicitation":{}}
//	alice has a session of 2025-11-25 at /mcp, opened on n1 with {"elicitation":{}}
//
// A server is registered with the cluster. An item of its lists can be JSON, and
// capabilities and instructions may stand beside them. At /mcp all servers are one. A
// client shows its capabilities; alice@mail would be another client of alice.
//
//	alice -> n1: GET                          she listens; DELETE ends her session
//	alice -> n1 [Mcp-Name: x]: …              with another header than usual; [Mcp-Name]: without it
//	alice -> n2 [Last-Event-ID]: GET          behind the last event that she got
//	alice -> n1: ping & tools/list            a batch
//	alice -> n1 (100 times): ping             at once
//	alice hangs up                            closes her newest connection
//	files -> n2: …                            in answer to the newest request of n2
//	files -> n2 (subtract): …                 in answer to the one that says "subtract"
//	files -> listeners: …                     to all who listen for what belongs to no call
//	files always answers prompts/get: …       as it does greetings, lists and subscriptions
//	files now lists tools add                 and says nothing of it
//	files lists one item at a time
//	files numbers its events                  so that streams can be resumed
//	files starts its streams at once          before it has an event
//	files sends progress on the GET stream    as the Python SDK 1.28 does
//	files also accepts initialize             as a server of the Python SDK 2 does
//	files is pinned to 2025-11-25, has a timeout of 3s, allows event webhooks
//	files goes down, is back, restarts, is disabled, is enabled, is removed
//	files is away for 10s                     and a minute passes until everybody has found it again
//	files is upgraded to 2026-07-28
//	tool/files/add is hidden, is shown again
//	changes of files are held                 everything of files is held
//	add of files is approved, is rejected     as it is listed now
//	desk is a virtual server of tool/files/add as plus, pinned tool/notes/* with {"title":"Desk"}
//	virtual server desk is removed
//	access is open, observed, enforced        and refusals say so
//	the role editor is tools.call on tool/files/*, !tool/files/remove when args.a < 5
//	alice has the role editor                 so can group sales and everybody: on server/files with the scopes x, y
//	alice has the role editor no more
//	the token of alice has groups sales       or scopes; with roles user@tool/files/add it is an API token
//	alice is blocked, is blocked no more
//	limit files-user is 3 in 1m per user on server/files for alice, group sales
//	limit files-user is 3 in 1s with a burst of 5 and a wait of 20s, is removed
//	tool search of crm is cached for 1m       so can a resource, or lists: for everybody
//	guardrail cards is {"on":["tool/crm/*"],"patterns":["[0-9]{16}"],"action":"redact"}
//	crm has a credential, has no credential   its value is key-0123456789
//	new sessions are node                     or memory; a node that starts has an empty disk
//	a caller may have 2 sessions
//	self leads to n2/mcp                      a server that is the cluster
//	n1 dies, stops, starts, is cut off, is back, falls behind, catches up
//	10s pass
//	lines are 50ms apart                      instead of a second
//	show handshakes, lists, listening         what is hidden, because every server sees it
//	show whole messages, Mcp-Session-Id       nothing left out; headers
//
// After a change: go test ./test/transcripts -rewrite, and read the diff.
package transcripts
