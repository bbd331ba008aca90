package frontend

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/weburl"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/requestid"
	"github.com/mcpraft/mcpraft/server/identity/auth"
)

// A Frontend is the http.Handler of the MCP port. A custom http.Server must not set WriteTimeout or
// ReadTimeout, because the Frontend sets its own deadlines.
type Frontend struct {
	handler  exchange.Handler
	auth     Authenticator
	metadata http.Handler
	guard    Guard
	audit    Auditor
	host     Host
	capacity *capacity.Node
	budget   Budget

	c           Config
	log         *slog.Logger
	origins     atomic.Pointer[origins]
	proxies     atomic.Pointer[auth.Proxies]
	prefix      string // path of the public URL
	ids         *requestid.Source
	running     *requests
	streams     *streams
	connections *connections
	events      eventStreams
	metrics     *metrics
	operations  *operations
	epoch       atomic.Uint64 // incremented by Recheck
	recheck     chan struct{} // capacity 1; wakes Run

	forwardedPosts  *capacity.Limiter
	unauthenticated *unauthenticatedConns
	draining        atomic.Bool
}

// New validates c and returns a Frontend.
func New(handler exchange.Handler, authenticator Authenticator, guard Guard, audit Auditor, host Host, limits *capacity.Node, budget Budget, c Config) (*Frontend, error) {
	if err := c.Validate(); err != nil {
		return nil, fault.New(fault.Invalid, "mcp: %w", err)
	}
	c = c.withDefaults()
	f := &Frontend{
		handler: handler, auth: authenticator, metadata: authenticator.Metadata(), guard: guard, audit: audit, host: host, capacity: limits, budget: budget,

		c:       c,
		log:     c.Logger,
		prefix:  weburl.Prefix(c.PublicURL),
		ids:     requestid.NewSource(),
		running: newRequests(limits),
		streams: newStreams(limits, &c),
		recheck: make(chan struct{}, 1),

		forwardedPosts:  limits.NewLimiter(capacity.Bounds{Limit: capacity.ForwardedPosts, Common: maxForwardedPosts, Reserve: maxForwardedPosts}),
		unauthenticated: newUnauthenticatedConns(),
		connections:     newConnections(),
	}
	f.metrics = newMetrics(c.Registerer, f)
	f.operations = newOperations(c.Registerer, audit.Lists)
	f.SetTrust(c.Origins, c.Proxies)
	return f, nil
}

// SetTrust replaces Config.Origins and Config.Proxies for later requests. Open connections remain.
func (f *Frontend) SetTrust(origins []string, proxies auth.Proxies) {
	f.origins.Store(newOrigins(&Config{Origins: origins, Loopback: f.c.Loopback, PublicURL: f.c.PublicURL}))
	f.proxies.Store(&proxies)
}

// EndStreams cancels the context of every current and future GET stream and subscription during
// shutdown. Requests continue, even if their response is a stream. EndStreams does not wait;
// http.Server.Shutdown does.
func (f *Frontend) EndStreams() { f.streams.end(errStopping()) }

// GiveUp cancels all running requests and rejects new ones when the shutdown deadline has passed.
// Clients of canceled requests are told that the outcome is unknown.
func (f *Frontend) GiveUp() {
	for _, c := range f.connections.close() {
		c.end(errStopping())
	}
	f.running.cancelAll()
}

// LetGo starts a graceful shutdown. Every later HTTP response closes its connection, so that
// clients move to another node. Connections of the other transports finish their running requests,
// send the reason and close.
func (f *Frontend) LetGo() {
	f.draining.Store(true)
	for _, c := range f.connections.close() {
		c.cancelStreams(errStopping())
	}
}

func (f *Frontend) closesConnections() bool {
	return f.draining.Load() || f.host.Sheds()
}

// Running returns the number of requests in flight, excluding subscriptions.
func (f *Frontend) Running() int { return f.running.count() }

// RecentMessages returns the number of client messages handled in the last ten whole seconds. A
// batch counts as one.
func (f *Frontend) RecentMessages() uint64 { return f.metrics.recent.recent(time.Now()) }

// ServeHTTP admits a request, passes it to the handler and writes the response.
func (f *Frontend) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.ProtoMajor == 2 && r.Method == http.MethodPost {
		f.postHTTP2(w, r)
		return
	}
	f.serve(w, r, false)
}

// ServeKnown is like ServeHTTP for a request whose origin and client address the caller has already
// checked.
func (f *Frontend) ServeKnown(w http.ResponseWriter, r *http.Request) { f.serve(w, r, true) }

func (f *Frontend) serve(w http.ResponseWriter, r *http.Request, seen bool) {
	v := f.newRequestState(w, r, seen)
	defer func() {
		p := recover()
		if p != nil && p != http.ErrAbortHandler {
			v.reject(f.panicError(v.logContext(), &v.request, v.label, supervise.Caught(p)))
		}
		v.end()
		v.conn.End()
		if !v.probed {
			f.recordRequest(v)
		}
		if p == http.ErrAbortHandler {
			panic(p)
		}
	}()
	switch err := v.serve(); {
	case err == nil:
	case fault.Of(err) == fault.TooLarge && r.ProtoMajor == 1 && v.received == 0:
		v.rejectOversized(err)
	default:
		v.reject(err)
	}
	if fault.Of(v.err) == fault.TooLarge {
		v.nameSender()
	}
}

// newRequestState parses the request headers and sets the common response headers. It is a separate
// function so that its frame is off the stack while a stream waits.
func (f *Frontend) newRequestState(w http.ResponseWriter, r *http.Request, seen bool) *requestState {
	v := &requestState{f: f, w: w, r: r, seen: seen, rc: http.NewResponseController(w), startedAt: time.Now(), label: labelOf(r.Method, nil)}
	limitBody(r, v.rc)
	if !v.reuseAdmission() {
		path := f.route(r.URL.Path)
		place, alias, find := f.resourceKindOf(path)
		if place == readiness && len(path) <= len("/") && isNavigation(r) {
			place = pages
		}
		v.resource, v.path, v.request = place, path, f.requestOf(r, alias, find)
		v.request.Only, v.request.Stateless = optionsOf(path)
		if place == events || place == messages {
			v.path = pathOf(endpoint, &v.request)
		}
	}
	v.request.ID = f.ids.Of(r.Header.Get(HeaderRequestID))
	h := w.Header()
	h[HeaderRequestID] = []string{v.request.ID}
	h["Cache-Control"] = noStore
	h["X-Content-Type-Options"] = noSniff
	if r.ProtoMajor == 1 && !v.known || f.closesConnections() {
		h["Connection"] = connectionClose // until authenticated, so that idle connections cannot fill the port
	}
	return v
}

var (
	noStore = []string{"no-store"}
	noSniff = []string{"nosniff"}

	connectionClose = []string{"close"}
)

// serve runs the admission steps; see the package comment.
func (v *requestState) serve() error {
	if v.known { // the same headers were admitted before, with any Content-Length
		share(v.w.Header(), v.r)
		if err := cmp.Or(v.f.checkSize(v.r), v.useConnection()); err != nil {
			return err
		}
		return v.post()
	}
	starting := v.f.guard.Starting() // first, because the firewall allows everything until it is loaded
	if err := v.checkSource(); err != nil {
		return err
	}
	switch {
	case v.isProbe():
		v.probe()
		return nil
	case starting != nil && v.resource == endpoint:
		return v.orReconnect(starting)
	case starting != nil:
		return starting
	case v.resource == pages && !v.seen:
		v.serveWith(v.f.host.Pages)
		return nil
	case v.resource == registry && !v.seen:
		return v.serveRegistry()
	case v.resource == provisioning && !v.seen:
		v.serveSCIM()
		return nil
	case v.r.Method == http.MethodOptions:
		v.deadline(responseTimeout)
		preflight(v.w, v.r)
		v.status = http.StatusNoContent
		return nil
	case v.resource == oauthEndpoint && !v.seen:
		v.serveWith(v.f.c.OAuth)
		return nil
	case v.resource == discovery:
		v.discover()
		return nil
	case (v.resource == events || v.resource == messages) && !v.seen:
		return v.serveEvents()
	case v.resource != endpoint:
		return v.f.noSuchResource(v.r.URL.EscapedPath())
	}
	if err := cmp.Or(checkMethod(v.r.Method), checkSelection(&v.request)); err != nil {
		return err
	}
	if err := v.authenticate(); err != nil {
		return v.orReconnect(err)
	}
	if err := v.admitProcess(); err != nil {
		return err
	}
	switch {
	case wantsWebSocket(v.r) && !v.seen && v.request.Process != "":
		return v.attach()
	case wantsWebSocket(v.r) && !v.seen:
		return v.upgrade()
	case v.r.Method == http.MethodGet:
		return v.listen()
	case v.r.Method == http.MethodDelete:
		return v.endSession()
	}
	if err := checkType(v.r.Header); err != nil {
		return err
	}
	if lane, ok := v.w.(fastPathWriter); ok && v.known {
		*lane.Memo() = new(v.admission)
	}
	return v.post()
}

// checkSource rejects addresses that the firewall denies, oversized bodies, and disallowed hosts
// and origins.
func (v *requestState) checkSource() error {
	v.epoch = v.f.epoch.Load()
	if v.seen {
		return v.f.checkSize(v.r)
	}
	denied := v.f.origins.Load().checkPage(v.r)
	switch {
	case v.resource == pages: // no other origin can read them, and their own can post to them
		denied = nil
	case v.resource == registry: // it ignores cookies, so a page learns only what any caller could
		denied = nil
		v.w.Header().Set("Access-Control-Allow-Origin", "*")
	case denied == nil:
		share(v.w.Header(), v.r) // first, so that an allowed page can read every error
	}
	if denied != nil || v.r.Method != http.MethodPost { // no cache stores the response to a POST
		v.w.Header()["Vary"] = varyOrigin
	}
	if err := v.f.checkFirewall(v.r, v.request.Remote); err != nil {
		return err
	}
	if err := v.f.checkSize(v.r); err != nil && v.resource != provisioning {
		return err
	}
	if v.isProbe() {
		return nil
	}
	return cmp.Or(v.f.origins.Load().checkHost(v.r), denied)
}

// authenticate identifies the caller. On success, the connection stays open after the response.
func (v *requestState) authenticate() error {
	token, err := tokenOf(v.r)
	if err != nil {
		if v.r.Header["Authorization"] == nil && v.r.Header[auth.HeaderAPIKey] == nil && !wantsWebSocket(v.r) && v.f.auth.Challenge(v.r, err) != auth.PlainChallenge {
			return callcause.With(callcause.Challenge, err)
		}
		return err
	}
	err = v.f.identify(v.r.Context(), &v.admission, token)
	if err != nil && v.request.Caller.Method != "" && v.r.Method == http.MethodPost {
		v.blockedErr = err
		return nil
	}
	if err != nil {
		return err
	}
	v.f.unauthenticated.markAuthenticated(v.r)
	if !v.f.closesConnections() {
		delete(v.w.Header(), "Connection")
	}
	return v.useConnection()
}

func tokenOf(r *http.Request) (string, error) {
	if wantsWebSocket(r) {
		return socketToken(r)
	}
	return auth.ClientToken(r.Header)
}

// discover passes the request to the metadata handler.
func (v *requestState) discover() {
	v.deadline(responseTimeout)
	v.w.Header().Del("Cache-Control")
	recorded := &recorder{ResponseWriter: v.w, status: http.StatusOK}
	v.f.metadata.ServeHTTP(recorded, v.r)
	v.status = recorded.status
}

// serveWith passes the request to Host.Pages, Host.Registry or Config.OAuth.
func (v *requestState) serveWith(handler func(http.ResponseWriter, *http.Request, string, *exchange.Request)) {
	// Anonymous requests have one share together, and a code or a refresh token must not lose its response.
	if v.conn == nil {
		if err := v.useConnection(); err != nil || v.conn.Assign(capacity.Holder{Separate: true}) != nil {
			v.reject(fault.New(fault.Overloaded, "this node has too many connections").WithHint(capacity.RetryHint).After(time.Second))
			return
		}
	}
	v.deadline(pageTimeout)
	recorded := &recorder{ResponseWriter: v.w, status: http.StatusOK}
	handler(recorded, v.r, v.path, &v.request)
	v.status = recorded.status
}

// pageTimeout leaves a page time to wait for an OAuth provider.
const pageTimeout = 30 * time.Second

// orReconnect returns err, which prevents authentication. If the error is temporary and the request is a
// session's GET, it instead sends a stream that tells the client to reconnect. Clients treat an
// error as the permanent end of the stream.
func (v *requestState) orReconnect(err error) error {
	q := &v.request
	if v.r.Method != http.MethodGet || !q.HasSession && q.LastEventID == "" || fault.Of(err) != fault.Unavailable && fault.Of(err) != fault.Stale {
		return err
	}
	_, cancel := v.context()
	defer cancel(nil)
	return v.Send(exchange.ComeBack(q.LastEventID))
}

// post passes one message or a batch to the handler.
func (v *requestState) post() error {
	ctx, cancel := v.context()
	defer cancel(nil)
	b, err := v.readBody(ctx)
	defer v.f.running.releaseSlot(&v.ticket)
	defer b.release()
	if err != nil {
		return err
	}
	v.received = len(b.data)
	batch, err := v.parse(b.data)
	if err != nil {
		return v.malformed(err)
	}
	ctx = v.f.traced(v.usage, v.r.Header, v.messages)
	if batch {
		v.label, v.usage.Batch = labelBatch, true
		if v.blockedErr != nil {
			return v.blockedErr
		}
		if err := v.enterUnlessControl(); err != nil {
			return err
		}
		answers, err := v.f.handler.Batch(ctx, &v.request, v.messages, v)
		if err != nil {
			return err
		}
		return v.respondBatch(answers)
	}
	return v.message(ctx, v.messages[0], &b)
}

// parse parses body into v.messages.
func (v *requestState) parse(body []byte) (batch bool, err error) {
	list, batch, err := mcp.ParseAny(body, mcp.Inbound.Relayed())
	if err != nil {
		return false, err
	}
	v.f.metrics.read(list)
	v.messages = make([]*exchange.Message, len(list))
	for i, m := range list {
		v.messages[i] = &exchange.Message{Message: m, Request: &v.request, Began: v.startedAt}
	}
	return batch, nil
}

// readBody takes a slot and reads the body. The caller must release both, even after an
// error.
func (v *requestState) readBody(ctx context.Context) (b body, err error) {
	if err := v.f.guard.Refuses(); err != nil {
		return b, err
	}
	if err := v.enter(ctx); err != nil {
		return b, err
	}
	v.expectContinue()
	b = body{limit: v.f.c.MaxRequestSize, budget: v.f.budget, usage: v.usage, declared: v.r.ContentLength}
	err = b.read(v.r, v.rc)
	return b, err
}

// message passes m, which was read from b, to the handler and writes the response.
func (v *requestState) message(ctx context.Context, m *exchange.Message, b *body) error {
	v.label = labelOf("", m.Message)
	if m.Kind() == mcp.KindRequest {
		v.rpc, v.original = m.ID(), m.Message
	}
	if v.blockedErr != nil {
		return v.blockedErr
	}
	if v.label == mcp.Initialize {
		if err := v.f.streams.limiter.Admit(nil, v.holder()); err != nil {
			return err
		}
	}
	if mcp.IsSubscription(m.Method()) {
		if err := v.f.enterSubscription(&v.ticket, m.Method(), v.received); err != nil {
			return err
		}
		defer v.f.streams.releaseSlot(&v.ticket)
	}
	if v.label == mcp.SubscriptionsListen { // an event stream retains its request, which is charged for its events
		b.release()
		v.f.running.releaseSlot(&v.ticket)
	} else if err := v.enterUnlessControl(); err != nil {
		return err
	}
	answer, err := v.f.handler.Post(ctx, &v.request, m, v)
	if err == nil && answer.Message != nil {
		err = v.holdResponse(v.messages, answer.Message.Size())
	}
	if v.f.auditResponse(&v.request, m, answer.Message, err); err != nil {
		return err
	}
	m.Ended(answer.Message, nil)
	if result := mcp.ForModel(v.original, answer.Message); result != answer.Message {
		answer.Message, answer.Status = result, http.StatusOK // clients read no result under another status
	}
	return v.respond(answer)
}

// listen opens a session's stream or resumes an interrupted stream.
func (v *requestState) listen() error {
	if !v.request.HasSession && v.request.LastEventID == "" {
		return noMethod(http.MethodGet, "GET requires a session: send its Mcp-Session-Id, or POST a message; an HTTP+SSE client can connect through mcpraft stdio")
	}
	ctx, cancel := v.context()
	defer cancel(nil)
	if err := v.f.streams.enter(&v.ticket); err != nil {
		return err
	}
	defer v.f.streams.releaseSlot(&v.ticket)
	err := v.f.handler.Listen(ctx, &v.request, v)
	v.mu.Lock()
	ended := v.streamed && fault.Of(err) == fault.NotFound // with its session, as every stream does
	v.mu.Unlock()
	if err != nil && !ended {
		return err
	}
	v.open()
	return nil
}

// endSession ends a session.
func (v *requestState) endSession() error {
	if !v.request.HasSession {
		return fault.New(fault.Invalid, "DELETE ends a session, but the request does not specify a session").
			WithHint("send the Mcp-Session-Id that initialize returned")
	}
	ctx, cancel := v.context()
	defer cancel(nil)
	defer v.f.running.releaseSlot(&v.ticket)
	if err := v.enter(ctx); err != nil {
		return err
	}
	if err := v.f.handler.End(ctx, &v.request); err != nil {
		return err
	}
	v.respondEmpty(http.StatusNoContent)
	return nil
}

// recordRequest counts a finished request and reports each of its messages, or the request itself
// if no message was read.
func (f *Frontend) recordRequest(v *requestState) {
	f.metrics.count(v)
	if v.messages == nil {
		v.messages = []*exchange.Message{{Request: &v.request, Began: v.startedAt, Server: v.request.Alias}}
	}
	path := f.route(v.r.URL.Path) // one name per endpoint in the audit log, with or without the prefix
	for _, m := range v.messages {
		if v.err != nil || m.Message == nil {
			m.Ended(nil, v.err)
		}
		if f.log.Enabled(v.r.Context(), slog.LevelDebug) {
			f.report(v.r.Context(), m, v.r.Method, path, v.err, "status", v.status, "stream", v.streamed)
		} else {
			f.report(v.r.Context(), m, v.r.Method, path, v.err)
		}
	}
}

var errExpired = errors.New("the credentials have expired")

// A recorder records the status that another handler writes.
type recorder struct {
	http.ResponseWriter
	status int
}

// Unwrap lets a handler extend its write deadline.
func (r *recorder) Unwrap() http.ResponseWriter { return r.ResponseWriter }

func (r *recorder) WriteHeader(status int) {
	r.status = status
	r.ResponseWriter.WriteHeader(status)
}
