// Package catalog holds the tools, resources, resource templates, prompts and skills of all
// upstreams, under their public names in the aggregate endpoint.
//
// Start with [New], which returns the node's [Catalog]. It follows the local replica and notifies
// watchers of each new [Snapshot] once that is visible. [Watchers] runs on the leader, lists the
// upstreams and writes the changes to the log.
//
// The replicated state has one slice per upstream. A slice is the upstream's listing, stored as
// pages of items that are staged one by one and then swapped in by a single command. Every node
// holds all slices in memory as an immutable Snapshot that is replaced on each change,
// and serves clients from it. Results do not depend on which node did the listing, and no list
// request waits for an upstream.
//
// A [View] is the part of a Snapshot that the clients of an endpoint see: everything except hidden
// tools, or a virtual server's selection from that. To exclude more, derive a smaller View with
// [View.Only]; all operations on that View respect the filter. Filtering, its cache and the
// comparison of views ([Difference]) all work on one upstream at a time.
//
// The package does not depend on how an upstream is reached, on who the caller is, or on each era's
// list format.
//
// # Listing
//
// The leader lists for the whole cluster, as a leader task with one watcher per enabled upstream.
// Spreading the watchers across nodes would require a lease for each and a way to detect failed
// holders. The leader's term already acts as a fencing token, since its commands are rejected in
// any other term, and an election takes less than a second. The limits below bound the leader's
// load. A new leader lists everything once, finds missed changes by comparing with the state, and
// writes only what differs.
//
// An upstream is listed when it is registered or its record changes, when it reports a list change,
// when its stream reconnects after a gap, after a failed listing (with a delay of 1 s to 30 s), and
// when the TTL of its lists expires (5 minutes if it gives none). A failed listing records the
// error and retains the previous lists, and clients are notified of the recovery as a change. If
// only one list fails, its previous items are retained and the other lists are updated. An
// upstream's change notification alone does not notify clients; the lists must actually differ.
//
// An upstream that rejects a listing gets a longer backoff (backoff.go), unless its record or
// credential changes. Lists that an upstream does not declare may still be requested
// (undeclared.go).
//
// # Names
//
// The public name of a tool or prompt is <alias>__<name>, in at most [MaxPublicName] bytes. URIs
// are wrapped by [PublicURI]. The original name is always looked up in the View, never parsed from
// the public name. The views of MCP Apps also call tools by their original names (apps.go).
//
// # Limits
//
// An upstream is listed at most once per second, and less often if its lists are large (256 KiB/s).
// Up to 16 upstreams are listed concurrently. The catalog retains at most 64 KiB per item, 10,000
// items or 8 MiB per upstream, and 128 MiB in total. Pages are written to the log at up to 4 MiB/s.
// Schema references are never fetched.
//
// # Invalid items
//
// A single invalid item can make clients reject a whole list. Null members are therefore removed.
// So are optional parts that clients would reject (shape.go, schema.go, validator.go), and those
// parts are reported as quarantined. An item is hidden from all clients if it cannot be repaired,
// contains invisible text, or would fail on every call. All other items are preserved byte for
// byte. Input schemas are also checked against the restrictions of model providers (restriction.go)
// when a node loads them.
//
// An upstream that is this cluster itself is not listed, and items that loop back through another
// gateway are omitted (loop.go). Otherwise the lists would grow without bound.
//
// # Definition changes
//
// Models follow the text of items, so changed definitions are detected (definition.go), reported
// and, if so configured, held for approval (review.go). A held item appears in no client's View.
// The state stores the approved texts as pages of a slice. The initial listing is retained for that
// purpose rather than copied. Unchanged upstreams and byte-identical items are not compared.
//
// In every mode but PinOff, a tool is also held if it could escape a restriction by a new name or a lost
// argument, or a rejection by any change. The leader finds such tools in each listing (waiting.go), also
// in PinOff. The review stores them, and outlasts its upstream (history.go, retained_reviews.go). A node
// that sees an unannounced change in a client's list has the leader list the upstream again (sighting.go).
// For an upstream that runs in its clients, the node records the lists of their processes (client_lists.go).
package catalog
