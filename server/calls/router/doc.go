// Package router routes client messages. Its [Router], created by [New], is the exchange.Handler
// behind every transport.
//
// The router determines the era of each request and applies that era's rules: sessions for protocol
// versions up to 2025-11-25, and stateless requests for 2026-07-28. It selects the upstream and
// translates if the client and the upstream are of different eras. A request that cannot be
// translated gets an explicit error.
//
// Request handling:
//
//	endpoint.go      endpoints: one upstream (single.go) or several combined (aggregate.go)
//	find.go          an aggregate with tool search; find_results.go builds the search results
//	classify.go      era detection
//	legacy.go        messages in a session; initialize.go opens the session
//	call.go          a session's request in flight
//	subscribe.go     a session's resource subscriptions
//	modern.go        stateless requests; headers.go checks their mirrored headers
//	modern_call.go   a stateless request in flight
//	fast_path.go     fast path for messages that need no upstream
//	discover.go      server/discover
//	batch.go         JSON-RPC batches
//	client_process.go  a stdio server that the client runs itself
//
// Every request to an upstream runs in one loop (call_loop.go):
//
//	login.go         the wait for a user who has not connected an account
//	limit_wait.go    the wait for a rate limit
//	approval.go      the wait for an approval
//	reauthorize.go   the check after each wait
//	revocation.go    the end of waiting calls that are no longer allowed
//	event_stream.go  the end of an events/stream request
//	call_resume.go   calls that another node has started
//
// Notifications outside calls are delivered on a session's GET stream (stream.go) or through
// subscriptions/listen (listen.go). Both use one subscription table (table.go):
//
//	subscription.go  one client's subscription
//	membership.go    its membership in sources
//	source.go        the subscribers that share an upstream, by topic
//	notice.go        a change, encoded once
//	topic_groups.go  assignment of topics to upstream streams
//	listener.go      one upstream stream
//	outbox.go        a subscription's pending notifications
//	feed.go          the goroutine that sends them
//
// Translation between eras:
//
//	response.go      responses
//	payload.go       content for older clients
//	downgrade.go     server-to-client requests for older clients
//	nulls.go         removal of null members
//	list_cache.go    the converted lists of upstreams
//	bridge.go        input requests of a modern upstream, for a session or a task
//	retry.go         requests of a legacy upstream, for a modern client; see request_state.go
//	capabilities.go  capability filtering
//
// A call can outlive its request:
//
//	detach.go        the call, and the recipient of its messages
//	background.go    the goroutines of such calls
//	suspend.go       a call between two retries of a modern client
//	task_content.go  stored results, input requests and status messages
//	task_run.go      calls that run as tasks
//	task_methods.go  tasks/get, tasks/update, tasks/result and tasks/cancel
//
// An aggregate serves its own responses from the catalog:
//
//	lists.go         lists
//	merge.go         capabilities and instructions
//	snapshot.go      each caller's view
//	events.go        resource events
//	changes.go       catalog change notifications
//	first_use.go     upstream sessions that another node may have opened
//
// The router holds no state that a request needs on another node, which reaches a running call through
// its session or its task. The router caches what upstreams report about themselves; that cache is
// bounded and is refilled on demand.
//
// HTTP is handled by server/calls/frontend and session durability by server/calls/session. All traffic to
// upstreams goes through server/calls/dispatch.
package router
