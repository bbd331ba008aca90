package upstream

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/httpclient"
)

// gatewayRequestTimeout is the timeout for the gateway's own requests and notifications, which are
// cheap for the upstream.
const gatewayRequestTimeout = time.Minute

// sweepInterval is how often Run looks for idle sessions.
const sweepInterval = time.Minute

// Upstreams is one node's client for all registered MCP servers. It is safe for concurrent use.
//
// Errors are *fault.Error: NotFound for an unknown alias, Unavailable for a disabled upstream,
// Overloaded if a pool or the budget is full, Unreachable if nothing reached the upstream,
// OutcomeUnknown if the request may have reached it, and Timeout if it timed out. A JSON-RPC error
// from an upstream is returned as a response, not as an error.
type Upstreams struct {
	records     Records
	sessions    Sessions
	catalog     Catalog
	credentials Credentials
	accounts    Accounts
	keys        Keys
	hosting     Hosting

	config  Config
	lastID  atomic.Uint32
	running atomic.Bool // Run has started, and will end the background tasks
	started time.Time
	info    []byte // the gateway's clientInfo

	mu      sync.Mutex // never held while blocking
	byAlias map[string]*upstream
	removed map[string]*upstream // for removedFor, so that their tasks can be canceled
	closed  bool

	changed chan string // aliases whose records have changed; see Changed
	extra   *httpclient.ConnLimit
	tasks   sync.WaitGroup // channel readers, supervisors and work started by other nodes

	clientProcesses clientProcesses

	children  *childManager
	forwarder *forwarder
	openCalls openCalls
	routes    progressRoutes
}

// New returns the Upstreams for a node. It dials nothing until needed.
func New(records Records, sessions Sessions, catalog Catalog, credentials Credentials, accounts Accounts, keys Keys, hosting Hosting, o Config) *Upstreams {
	u := &Upstreams{
		records: records, sessions: sessions, catalog: catalog, credentials: credentials, accounts: accounts, keys: keys, hosting: hosting,
		config: o.withDefaults(), started: time.Now(), byAlias: make(map[string]*upstream), removed: make(map[string]*upstream), changed: make(chan string, maxChanged),
	}
	u.lastID.Store(rand.Uint32()) // nodes that share an upstream session must not use the same IDs
	u.extra = httpclient.NewConnLimit(cmp.Or(o.ExtraConnections, defaultExtraConnections))
	u.openCalls.channels = make(map[uint64]*channelCalls)
	u.children = newChildManager(u)
	u.forwarder = newForwarder(u)
	info := mcp.WithField(nil, mcp.Quote(u.config.Name), "name")
	u.info = mcp.WithField(info, mcp.Quote(u.config.Version), "version")
	return u
}

// Run evicts idle upstream sessions until ctx ends. It then closes all connections and waits for
// their readers. No operation may start afterward.
func (u *Upstreams) Run(ctx context.Context) error {
	u.running.Store(true)
	tick := time.NewTicker(sweepInterval)
	defer tick.Stop()
	for _, task := range []func(context.Context){u.children.reconcileLoop, u.children.fenceLoop} {
		u.spawn(func() {
			supervise.Repeat(ctx, u.reportPanic, func(ctx context.Context) error { task(ctx); return nil })
		})
	}
	for name, signer := range cmp.Or(u.config.Secrets, new(Secrets)).signers {
		u.spawnLoop(ctx, func(ctx context.Context) { signer.Run(ctx, u.config.Logger.With("setting", "upstreams.secrets."+name)) })
	}
	for {
		select {
		case now := <-tick.C:
			for _, up := range u.all() {
				u.runRecovered(func() {
					u.Refresh(up.rec.Alias)
					up.sweep(ctx, now)
					up.sweepUsers(ctx, now)
				})
			}
		case alias := <-u.changed:
			u.runRecovered(func() {
				if u.watched(alias) != nil {
					u.Refresh(alias)
				}
			})
		case <-ctx.Done():
			u.close()
			return ctx.Err()
		}
	}
}

// spawn runs reader in a goroutine that Run waits for. It returns false after shutdown has begun.
func (u *Upstreams) spawn(reader func()) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.closed {
		return false
	}
	u.tasks.Go(func() { u.runRecovered(reader) })
	return true
}

// runRecovered runs f and recovers from panics, so that input from an upstream cannot crash the
// node.
func (u *Upstreams) runRecovered(f func()) {
	if err := supervise.Contain(func() error { f(); return nil }); err != nil {
		u.reportPanic(err)
	}
}

func (u *Upstreams) reportPanic(err error) {
	u.config.Metrics.panics.Inc()
	u.config.Logger.Error("serving an upstream panicked", "error", err)
}

// withClusterName adds this cluster's name to the params of a first request to an upstream.
func (u *Upstreams) withClusterName(params []byte) []byte {
	if mark := u.catalog.Mark(); mark != nil {
		return mcp.WithField(params, mark, "_meta", mcp.MetaCluster)
	}
	return params
}

// maxChanged limits the queue of changed upstreams. Run's periodic sweep picks up any that do not
// fit.
const maxChanged = 256

// Changed asks Run to refresh an upstream immediately. It does not block.
func (u *Upstreams) Changed(alias string) {
	select {
	case u.changed <- alias:
	default:
	}
}

// Refresh rereads the record of an upstream. If it was disabled or removed, or a change affects its
// processes or connections, Refresh releases the resources of the old record, and listeners move to
// the new record. Every operation also does this, and Run does it once a minute.
func (u *Upstreams) Refresh(alias string) {
	_, _ = u.find(alias)
}

func (u *Upstreams) close() {
	u.mu.Lock()
	u.closed = true
	all := u.byAlias
	u.byAlias = make(map[string]*upstream)
	u.mu.Unlock()
	for _, up := range all {
		up.retire()
	}
	u.forwarder.stopServing()
	u.clientProcesses.disconnect()
	u.openCalls.endAll(func(*channel) bool { return true })
	u.tasks.Wait()
}

var errStopping = fault.New(fault.Unavailable, "this node is stopping")

// stopped reports whether shutdown has begun.
func (u *Upstreams) stopped() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.closed
}

func (u *Upstreams) all() []*upstream {
	u.mu.Lock()
	defer u.mu.Unlock()
	list := make([]*upstream, 0, len(u.byAlias))
	for _, up := range u.byAlias {
		list = append(list, up)
	}
	return list
}

// cached returns the cached upstream for alias, or nil if this node has not used it.
func (u *Upstreams) cached(alias string) *upstream {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.byAlias[alias]
}

// find returns the upstream for the current record of alias.
func (u *Upstreams) find(alias string) (*upstream, error) {
	u.mu.Lock()
	up, closed := u.byAlias[alias], u.closed
	u.mu.Unlock()
	var known *settings
	if up != nil {
		known = up.settings() // before the lookup, so that rec is not older
	}
	rec, err := u.records.Get(alias)
	if err != nil {
		if fault.Of(err) == fault.NotFound {
			u.replace(alias, up, nil)
		}
		return nil, err
	}
	if rec.Disabled {
		u.replace(alias, up, nil)
		return nil, fault.New(fault.Unavailable, "upstream %q is disabled", alias).
			WithHint("mcpraft upstreams enable %s", alias).WithDetail(callcause.Detail, callcause.Disabled).WithDetail("upstream", alias).WithDetail("state", "disabled")
	}
	if u.hosting.claims == nil && traitsOf(&rec).processes {
		return nil, fault.New(fault.Unsupported, "upstream %q is a stdio server, which this node does not support", alias).
			WithDetail("upstream", alias)
	}
	if closed {
		return nil, errStopping
	}
	if up != nil && !up.certificateReplaced() && !up.headersReplaced() && !up.outdated.Load() {
		if known.Revision == rec.Revision && known.URL == rec.URL {
			return up, nil
		}
		if known.Compare(new(rec)).InPlace && !up.commandChanged() { // the copy lets rec stay on the stack
			if !up.update(known, &rec) {
				return u.find(alias) // another caller was first
			}
			return up, nil
		}
	}
	fresh, err := newUpstream(u, rec)
	if err != nil {
		return nil, err
	}
	if !u.replace(alias, up, fresh) {
		return u.find(alias) // another caller was first
	}
	if up != nil && up.rec.Transport == rec.Transport {
		up.limiter.resize(fresh.limiter.limits()) // for the calls that still wait there
	}
	fresh.startProbes()
	return fresh, nil
}

// replace installs fresh under alias and retires old, which finishes its running calls. Either may be
// nil. It returns false, and does nothing, if old is no longer installed or shutdown has begun.
func (u *Upstreams) replace(alias string, old, fresh *upstream) bool {
	u.mu.Lock()
	switch {
	case u.closed || u.byAlias[alias] != old:
		u.mu.Unlock()
		return false
	case fresh != nil:
		u.byAlias[alias] = fresh
	case old != nil:
		delete(u.byAlias, alias)
		u.retainRemoved(old)
		u.config.Metrics.deleteSeries(alias)
	}
	u.mu.Unlock()
	if old != nil {
		old.retire()
	}
	if old != nil && fresh == nil {
		// A client's process outlives its upstream, so its tasks still need their cancellations.
		u.openCalls.endAll(func(ch *channel) bool { return ch.up.rec.Alias == alias && !ch.up.inClients })
	}
	return true
}

// nextID returns the ID for the next request to any upstream. IDs have 31 bits, because some
// servers cannot parse larger numbers.
func (u *Upstreams) nextID() mcp.ID {
	return mcp.NumberID(int64(u.lastID.Add(1) & 0x7fffffff))
}

// Open ensures that the caller can reach the upstream, and returns the upstream's description of
// itself. If the caller needs its own upstream session and has none open, Open creates it.
func (u *Upstreams) Open(ctx context.Context, alias string, c Caller) (Opened, error) {
	up, err := u.findFor(alias, &c)
	if err = cmp.Or(c.Ticket.Check(), err); err != nil {
		return Opened{}, err
	}
	var opened Opened
	routed := up.needsHolder()
	if !routed {
		opened, err = up.openLocal(ctx, &c)
	}
	if routed || misrouted(err) { // the latter if it was just found to need a holder
		opened, err = up.openRouted(ctx, &c)
	}
	if errors.Is(err, errRetired) { // it no longer needs a holder
		if up, err = u.findFor(alias, &c); err != nil || up.needsHolder() {
			return Opened{}, cmp.Or[error](err, errRetired)
		}
		if err = c.Ticket.Check(); err == nil {
			opened, err = up.openLocal(ctx, &c)
		}
	}
	_, opened.Personal, _ = up.mode() // findFor has succeeded
	return opened, attributeCancellation(ctx, err)
}

// Call is like Deliver, without the receipt.
func (u *Upstreams) Call(ctx context.Context, alias string, c Caller, m *mcp.Message, await Await) (*mcp.Message, error) {
	reply, sent, err := u.Deliver(ctx, alias, c, m, await)
	if sent.MayHaveRun() {
		err = markInterrupted(err)
	}
	return reply, err
}

// Notify sends a notification in the caller's upstream session. It sends nothing if there is no
// such session, or if the upstream uses the modern era, which has no client notifications.
func (u *Upstreams) Notify(ctx context.Context, alias string, c Caller, m *mcp.Message) error {
	up, err := u.findFor(alias, &c)
	if err = cmp.Or(c.Ticket.Check(), err); err != nil {
		return err
	}
	if up.needsHolder() {
		return up.notifyRouted(ctx, &c, m)
	}
	return up.recordOutcome(up.notify(ctx, &c, m))
}

// Resume takes over a call that another node started. It resumes the call's stream after
// lastEventID, without resending the request, and returns the response with the ID id. The caller's
// Attachment identifies the upstream session, and request is the call's ID in that session.
func (u *Upstreams) Resume(ctx context.Context, alias string, c Caller, lastEventID string, request, id mcp.ID, sink Sink) (*mcp.Message, error) {
	up, err := u.findFor(alias, &c)
	if err != nil {
		return nil, err
	}
	held := slotFor(&c, nil)
	if err := up.limiter.acquire(ctx, &held); err != nil {
		return nil, markInterrupted(attributeCancellation(ctx, up.recordOutcome(err)))
	}
	slot, sink := up.newCallSlot(&held, sink)
	defer slot.release()
	reply, err := up.resumeCall(ctx, &c, lastEventID, request, id, sink)
	return reply, markInterrupted(attributeCancellation(ctx, up.recordOutcome(err)))
}

// Listen passes the messages that the upstream sends outside calls to deliver, one at a time, until
// ctx ends. It reconnects automatically. It returns early only if the upstream is removed, disabled
// or otherwise unusable, if the node has too many listeners, or with ErrOtherAudience.
func (u *Upstreams) Listen(ctx context.Context, alias string, c Caller, w Watch, deliver func(*mcp.Message)) error {
	var one sync.Mutex
	l := &listener{ups: u, alias: alias, caller: &c, watch: w, deliver: func(m *mcp.Message) {
		one.Lock()
		defer one.Unlock()
		deliver(m)
	}}
	return l.run(ctx)
}

// Close asks the upstream to end the caller's unshared session, if any, and ignores the response.
// It takes at most a few seconds.
func (u *Upstreams) Close(ctx context.Context, alias string, c Caller) {
	c.closing = true
	up, err := u.findFor(alias, &c)
	if err != nil {
		return
	}
	if up.needsHolder() {
		up.endRouted(ctx, &c)
		return
	}
	up.endSession(ctx, &c)
}

// Release frees this node's upstream state for an ended gateway session, identified by its record
// ID. It does not block and does not notify upstreams; Close does that, on one node.
func (u *Upstreams) Release(session string) { u.ReleaseOf(record.Principal{}, session) }

// ReleaseOf is like Release, and also frees the state that is held for the session's user.
func (u *Upstreams) ReleaseOf(user record.Principal, session string) {
	for _, up := range u.all() {
		up.users.mu.RLock()
		holders := [...]*upstream{up, up.users.byUser[user], up.users.byUser[record.Principal{}]}
		up.users.mu.RUnlock()
		for _, holder := range holders {
			if holder != nil {
				holder.release(session)
			}
		}
	}
}
