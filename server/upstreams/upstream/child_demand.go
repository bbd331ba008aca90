package upstream

import (
	"context"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/stdio"
)

// A client that only connects starts no process. The catalog responds to its initialize and its lists, and its
// listener waits for a call, unless the listener watches a resource. The catalog lists such an upstream with a
// process that exits afterward (record.Upstream.ListsOnDemand).

const (
	// listingLinger is how long a listing process stays idle. It covers the listing that follows if the server
	// reports a change as it starts, which would otherwise start it again and again.
	listingLinger = 3 * time.Second

	// listingPause is the idle time from which a listing is likely to have ended.
	listingPause = 250 * time.Millisecond
)

// errNoProcess ends a listener whose claim was released.
var errNoProcess = fault.New(fault.Unavailable, "the process has stopped")

// isListing reports whether the process for k only lists the upstream.
func (up *upstream) isListing(k sessionKey) bool {
	return k.principal == record.Catalog && up.settings().ListsOnDemand()
}

// awaitsCall reports whether only a request starts the process for k.
func (up *upstream) awaitsCall(k sessionKey) bool {
	return up.processes && (k.mode != modeShared && k.principal != record.Catalog || up.settings().StartsOnDemand())
}

// isUnclaimed reports whether k belongs to a user or a session that has no process on any node.
func (up *upstream) isUnclaimed(k sessionKey) bool {
	if k.mode == modeShared || !up.awaitsCall(k) {
		return false
	}
	_, err := up.ups.hosting.claims.Known(up.claimName(k))
	return fault.Of(err) == fault.NotFound
}

// listed returns the result that a new process of c would have for method, or nil if only the process knows it.
func (up *upstream) listed(c *Caller, method string) []byte {
	if !up.servesAllClients() || c.Principal == record.Catalog || c.account != nil {
		return nil
	}
	ownItems := method != mcp.Initialize && method != mcp.ToolsList && method != mcp.SetLevel
	if ownItems && up.filesNode(up.childKey(c).childSlot()) != "" { // prompts and resources can be files
		return nil
	}
	return up.ups.catalog.Listed(up.rec.Alias, method)
}

// respondWithoutProcess returns the response to d from the catalog, or nil. stopped reports whether d has no process.
func (up *upstream) respondWithoutProcess(d *delivery, stopped func() bool) *mcp.Message {
	m := d.message
	if method := m.Method(); method == mcp.ToolsCall || mcp.Field(m.Params(), "cursor") != nil || !up.servesAllClients() || !stopped() {
		return nil
	}
	if result := up.listed(&d.caller, m.Method()); result != nil {
		return mcp.Answer(m.ID(), result)
	}
	return nil
}

// hasProcess reports whether this node runs a process for k that accepts calls. The process of a retired upstream
// does not count, although its drain may not have begun. A listener would otherwise start its successor.
func (up *upstream) hasProcess(k sessionKey) bool {
	sl := up.ups.children.table.Slot(up.claimName(k))
	if owner, ok := sl.Owner().(*upstream); ok && owner.ctx.Err() != nil {
		return false
	}
	_, ok := sl.Accepting()
	return ok
}

// awaitWhile waits as long as waiting returns true, unless l watches a resource. The result of waiting can depend on
// the named claim, its process and the upstream's settings.
func (l *listener) awaitWhile(ctx context.Context, claim string, waiting func() bool) error {
	changed, unsubscribe := l.ups.children.demand.Subscribe(claim)
	defer unsubscribe()
	for {
		if len(l.watchedURIs()) > 0 || !waiting() {
			return nil
		}
		l.notifyBegun()
		if err := wait.For(ctx, changed); err != nil {
			return err
		}
	}
}

// awaitDemand waits until a request has started the process for k on this node.
func (l *listener) awaitDemand(ctx context.Context, up *upstream, k sessionKey) error {
	var lost error
	err := l.awaitWhile(ctx, up.claimName(k), func() bool {
		lost = up.checkHeld(k)
		return lost == nil && up.awaitsCall(k) && !up.hasProcess(k)
	})
	if lost != nil {
		return errNoProcess // route would acquire the claim again
	}
	return err
}

// listenForCatalog holds the claim of the listing process without that process, whose changes reach the catalog
// through its channel. When the claim moves or the upstream is replaced, the catalog sees a gap and lists again.
func (l *listener) listenForCatalog(ctx context.Context, up *upstream, k sessionKey) error {
	defer up.acquireSession(k).release()
	l.streamOpened(true)
	if err := wait.Sleep(ctx, time.Second); err != nil { // a listing may be about to begin
		return err
	}
	if table := up.ups.children.table; !table.HasRun(up.programName()) && table.Slot(up.claimName(k)).Starting() == nil {
		l.deliver(mcp.Notification(mcp.ToolsListChanged, nil)) // the node has restarted, possibly with another command
	}
	changed, unsubscribe := up.ups.children.demand.Subscribe(up.claimName(k))
	defer unsubscribe()
	for {
		if err := up.checkHeld(k); err != nil {
			return err
		}
		if err := wait.For(ctx, changed); err != nil {
			return err
		}
	}
}

// reportListChange passes a change from the process of ch to the catalog, if no listing process would report it.
func (ch *channel) reportListChange(m *mcp.Message) {
	method := m.Method()
	if (method == mcp.ToolsListChanged || method == mcp.PromptsListChanged || method == mcp.ResourcesListChanged) && ch.up.settings().ListsOnDemand() {
		ch.up.ups.catalog.ListChanged(ch.up.rec.Alias, method)
	}
}

// awaitListing delays the start of a user's process while the listing process can have locked a shared file.
func (up *upstream) awaitListing(ctx context.Context, k sessionKey) {
	if k.principal == record.Catalog || !up.settings().ListsOnDemand() || !up.writesSharedPath() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, restartTimeout)
	defer cancel()
	for _, sl := range up.ups.children.table.ListingSlots(up.rec.Alias) {
		for sl.StopIfIdle(listingPause) && wait.Sleep(ctx, handOffPollInterval) == nil {
		}
	}
}

// listingBlocked returns an error if the listing process of sl can have exited because a user's process has locked a
// shared file. That is no failure of the upstream.
func (up *upstream) listingBlocked(k sessionKey, sl *stdio.Slot) error {
	serves := func(other *stdio.Slot) bool { _, ok := other.Accepting(); return ok && other != sl }
	if !up.isListing(k) || !up.writesSharedPath() || !slices.ContainsFunc(up.ups.children.slotsOf(up.rec.Alias), serves) {
		return nil
	}
	sl.SetOwner(sl) // forgets the failure
	return fault.New(fault.Conflict, "cannot list upstream %q while a user's process runs: %s; if the server allows only one instance, set --isolation shared", up.rec.Alias, sl.LastExit())
}
