// Package dispatch implements the dispatcher, the only path from the gateway's clients to its
// upstreams.
//
// Everything that the router or the catalog sends to an upstream goes through a [Dispatcher]: requests
// and notifications of both eras, listening streams, calls resumed from another node, and the
// gateway's own requests. Traffic within an admitted call or session bypasses it: cancellations,
// responses to server-to-client requests, and the keepalives of server/upstreams/upstream.
//
// A Dispatcher accepts only a [Target], which only this package can create. Use [Dispatcher.For] or [Dispatcher.Find]
// for a client message, and [ForUpstream] for an upstream as a whole. One place therefore knows the
// caller, the upstream, the item's upstream name and the outcome.
//
// shape.go classifies every client message by what an upstream does with it. The class determines
// the permission that the message needs and whether it counts against rate limits. A message that
// fits no class is denied.
//
// The dispatcher enforces access rules (server/policy/access). It creates a Target for a client message
// only if the message is authorized, based on the exact bytes that the upstream receives. A [Visibility]
// filters the lists that a client sees. Items that a client is not allowed to know about appear not
// to exist.
//
// Guardrails (server/policy/guardrail) then inspect the request, and can hold it for an approval
// (server/policy/approval). They also inspect everything that an upstream or the cache returns,
// before the router sees it.
//
// checks.go lists the checks of a call in their order. The admin API runs the same list to predict a call.
//
// Authorized requests can be served from the cache (server/calls/cache). The dispatcher notifies the
// cache of every writing tool call and every change that an upstream reports.
//
// The dispatcher also translates names. Clients of an aggregate use catalog names for tools,
// prompts and resources, and upstreams use their own names.
//
// The package does not handle sessions or eras (see server/calls/router) or connections to upstreams (see
// server/upstreams/upstream).
package dispatch
