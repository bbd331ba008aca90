package upstream

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/awsauth"
	"github.com/mcpraft/mcpraft/server/base/receipt"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/httpclient"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/stdio"
)

// maxAttempts is the maximum number of attempts per request. A request is retried only after a
// failure that makes it safe to resend; see delivery.maySend.
const maxAttempts = 4

// common holds the state that a root upstream shares with the upstreams that derive from it.
type common struct {
	traits
	ups       *Upstreams
	rec       record.Upstream // at creation; see settings
	latest    atomic.Pointer[settings]
	updating  sync.Mutex // serializes update
	limiter   *callLimiter
	balancer  *balancer // nil unless the record has a balancing mode
	drainer   httpclient.Drainer
	metrics   upstreamMetrics
	log       *slog.Logger
	warnLimit rate.Sometimes // see warnLimited

	// command is the node's definition of a stdio upstream's command at creation. startedOther is set
	// once a process has started from a different definition.
	command      process.Command
	startedOther atomic.Bool
	variables    sealedVariables

	outdated atomic.Bool // a process has an old command, secret or sandbox, so the upstream must be replaced

	lastCredential   atomic.Pointer[credential] // the last value of a credential that is not an account
	lastHeaders      atomic.Pointer[credential] // the last value of the fixed headers
	secretRejections secretRejections
	sessionLosses    sessionLosses
	identityID       uint64          // see receipt.IdentityID
	signer           *awsauth.Signer // nil unless the upstream's secret signs requests
	agentCore        bool            // see agentcore.go

	certificate      clientCertificate
	dialedHeaders    handshakeHeaders
	rest             restState
	connectionsClaim string // name of the claim on the connections of a dialed upstream

	// foundSSE is set while the latest probe or handshake, for any user, has found HTTP+SSE.
	foundSSE atomic.Bool
}

// An upstream is the client for one registered server, with one identity; see account.go. A
// change to the record either updates or replaces it; see record.UpstreamChange.
type upstream struct {
	*common
	userState
	root  *upstream // up itself, unless it is derived
	users users     // empty unless up is the root
	sites *sites
	tools toolHeaderCache

	eventTypes toolHeaderCache

	restKeys atomic.Pointer[restKeys] // of the latest call to a REST upstream
	recent   recentCredentials

	era     atomic.Pointer[era] // nil if unknown
	probing singleFlight[*era]

	// discoverFirst is set if the next process of a stdio upstream of unknown era should receive
	// server/discover first; see initializeProcess.
	discoverFirst atomic.Bool

	// lastFailedSlot is the slot of the last process that was unusable or exited unexpectedly.
	// Errors refer to its log, so it is retained even after its claim is released.
	lastFailedSlot atomic.Pointer[stdio.Slot]

	// noSessions is set once the upstream has opened a session without an ID, which means that it
	// has no per-caller state, unless hadSessions is also set.
	noSessions  atomic.Bool
	hadSessions atomic.Bool

	resourceListeners atomic.Int32 // listeners that watch a resource of a process; see drainIfIdle

	processChecks processChecks

	progress      progressMode
	streams       sessionStreams
	sessionChecks sessionChecks // rate-limits checks for lost sessions; see renewIfLost
	subscribers   sync.Map      // set of *subscriber in shared sessions

	mu        sync.Mutex // never held while blocking
	sessions  map[sessionKey]*session
	listeners map[*listener]context.CancelFunc
	retired   bool

	ctx    context.Context // ends when retired is set
	cancel context.CancelFunc
}

func newUpstream(u *Upstreams, rec record.Upstream) (*upstream, error) {
	if traitsOf(&rec).transport == nil {
		return nil, fault.New(fault.Unsupported, "upstream %q has the transport %q, which this node does not support", rec.Alias, rec.Transport)
	}
	up := &upstream{
		common: &common{
			traits: traitsOf(&rec), ups: u, rec: rec, limiter: u.newLimiter(&rec), identityID: receipt.IdentityID(&rec),
			signer:    u.config.Secrets.signer(rec.SecretRef),
			agentCore: agentCoreURL.MatchString(rec.URL),
			metrics:   u.config.Metrics.upstream(rec.Alias),
			log:       u.config.Logger.With("upstream", rec.Alias),
			warnLimit: rate.Sometimes{First: 10, Interval: time.Minute},
		},
		sessions: make(map[sessionKey]*session), listeners: make(map[*listener]context.CancelFunc),
	}
	up.root, up.users.byUser = up, make(map[record.Principal]*upstream)
	up.ctx, up.cancel = context.WithCancel(context.Background())
	up.latest.Store(u.newSettings(&rec))
	if up.stdio() {
		up.command, _ = u.hosting.programs.Command(&up.rec)
		up.sites = &sites{all: []*site{{siteState: &siteState{address: receipt.AddressID(rec.Addresses()[0])}, up: up}}}
		return up, nil
	}
	up.connectionsClaim = record.ChildClaim(rec.Alias, record.ConnectionsSlot)
	if rec.Balance != "" {
		up.sites, up.balancer = new(sites), newBalancer(up)
		return up, nil
	}
	var err error
	up.sites, err = newSites(up)
	return up, err
}

// retire closes the upstream's sessions and idle connections, and moves its listeners to its
// replacement. Running calls are allowed to finish.
func (up *upstream) retire() {
	up.mu.Lock()
	up.retired = true
	up.cancel()
	sessions := up.sessions
	up.sessions = make(map[sessionKey]*session)
	for _, leave := range up.listeners {
		leave()
	}
	up.mu.Unlock()
	for _, s := range sessions {
		s.drop()
	}
	if up.root != up {
		if up.unwatch != nil {
			up.unwatch()
		}
		return
	}
	for _, d := range up.allUsers() {
		up.removeUser(d)
	}
	for _, s := range up.allSites() {
		s.closeIdle()
	}
}

// openLocal implements Open for an upstream that this node reaches directly.
func (up *upstream) openLocal(ctx context.Context, c *Caller) (Opened, error) {
	slot := slotFor(c, nil)
	if err := up.limiter.acquire(ctx, &slot); err != nil {
		return Opened{}, up.recordOutcome(err)
	}
	defer slot.release()
	opened, err := withFailover(ctx, up, func() (Opened, error) { return up.openFor(ctx, c) })
	return opened, up.recordOutcome(err)
}

// recordOutcome records the outcome of an operation in the metrics, and returns err converted by
// toFault.
func (up *upstream) recordOutcome(err error) error {
	err = up.toFault(err)
	up.metrics.countOutcome(err)
	return err
}

// warnLimited logs a warning about a message from the upstream. It logs ten times and then once a
// minute, because the upstream may repeat the message indefinitely.
func (up *upstream) warnLimited(what string, args ...any) {
	up.warnLimit.Do(func() { up.log.Warn(what, args...) }) //nolint:sloglint // every caller passes a constant
}
