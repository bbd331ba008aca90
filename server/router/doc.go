// Package router decides where a message of a client goes: it is the
// exchange.Handler behind every carrier.
//
// It tells the era of each request, and answers by that era's rules: the sessions
// of the revisions up to 2025-11-25, the stateless requests of 2026-07-28. It
// finds the upstream, and where client and upstream are of different eras it
// translates. What one era cannot carry to the other
// gets an explicit error, never silence.
//
//	endpoint.go      what a client speaks to: one upstream (single.go), or all as one (aggregate.go)
//	find.go          the same with a search in the place of the list of tools    found.go   what that answers
//	classify.go      which era
//	legacy.go        a message in a session            initialize.go   its first
//	call.go          a request in a session, at work   subscribe.go    its subscriptions
//	modern.go        a stateless request               headers.go      the headers that mirror it
//	quick.go         what needs nobody else, by the block
//	discover.go      server/discover                   batch.go        several messages at once
//
// What clients hear outside their calls, on the GET stream of a session (stream.go) or by
// subscriptions/listen (listen.go), goes through one table (table.go):
//
//	subscription.go  what one client wants             place.go        where that is entered
//	source.go        who wants what of an upstream     notice.go       a change, encoded once
//	lanes.go         what the upstream is asked for    listener.go     one stream from it
//	outbox.go        what waits for a subscription     feed.go         the goroutine that sends it
//
// Between the eras:
//
//	answer.go        answers                           payload.go      content for older clients
//	ask.go           questions to older clients        absent.go       what servers write for nothing
//	bridge.go        requests of a server in the middle of a call
//	capabilities.go  what either side can be asked
//
// The aggregate's own answers come from the catalogue:
//
//	lists.go         lists                             merge.go        what it says of itself
//	moment.go        what each caller sees
//	events.go        what happens to resources         changes.go      that the catalogue has changed
//	first_use.go     what another node may have opened
//
// The router holds no state that a request needs on another node. It only remembers
// what upstreams said of themselves: that is bounded, and asked for again when it is
// not there.
//
// It knows neither HTTP (server/front does), nor how sessions survive a node
// (server/session), nor how an upstream is reached: what is for one goes through server/door.
package router
