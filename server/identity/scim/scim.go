// Package scim serves SCIM 2.0 (RFC 7643 and RFC 7644), with which identity providers provision users and
// groups. Call New, and pass requests to Server.Serve. The package stores the directory, and enforces nothing.
//
// A deactivation commits before the rest of its request is validated, and shares no slot with other
// requests. See docs/guides/scim.md.
package scim

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
)

// Limits on requests.
const (
	maxBody   = 16 << 20
	smallBody = 64 << 10 // a larger body needs one of the heavy slots
	maxBodies = 64 << 20 // bytes of the larger bodies in memory, for each issuer and resource type
	maxDepth  = 32       // of a body

	lightSlots = 64 // for each issuer and resource type
	heavySlots = 2  // likewise; scans have as many

	queueTimeout = 10 * time.Second
	readTimeout  = 10 * time.Second // for the leader's confirmation
	maxAttempts  = 8                // of a write that races with another

	// recordInterval is how often requests that change nothing update the time of the last request.
	recordInterval = 5 * time.Minute
)

// Timeout limits the work on a request.
const Timeout = 2 * time.Minute

// An Issuer is an identity provider that can provision.
type Issuer struct {
	Name string // in the URL
	ID   string // in users' IDs

	// Tokens returns the accepted bearer tokens. It is called for each request.
	Tokens func() ([]string, error)

	// InvalidGroupReason returns why a group cannot have a name, or "".
	InvalidGroupReason func(name string) string

	// Entra requires each externalId of a user to be an object ID.
	Entra bool

	// SharedGroupNames allows one displayName for groups with different externalIds. Rules must not use it then.
	SharedGroupNames bool
}

// Config holds the dependencies of a Server.
type Config struct {
	Issuers   []Issuer
	PublicURL string
	Logger    *slog.Logger
}

// A Server serves the directories of all issuers. It starts no goroutines.
type Server struct {
	directories map[string]*directory
	log         *slog.Logger

	failureLog, rejectionLog *rate.Limiter
	rejected                 atomic.Pointer[time.Time] // of a request with a wrong token, until a request succeeds
	successes                atomic.Uint64             // increases with each successful change
}

// A directory is the state of one issuer on this node.
type directory struct {
	Issuer
	replica raftnode.Replica
	log     *slog.Logger
	base    string // URL

	users, groups        limits
	scans, deactivations slots
	addresses            addressIndex

	recording  atomic.Bool // a request is committing the time of the last request
	unreadable rate.Sometimes
	failure    atomic.Pointer[failure]
}

// limits holds the limits on the requests for one resource type.
type limits struct {
	light, heavy slots
	bodies       atomic.Int64 // bytes
}

// slots is a semaphore that serves its waiters in order.
type slots chan struct{}

// New returns a Server.
func New(replica raftnode.Replica, c Config) *Server {
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	s := &Server{directories: make(map[string]*directory), log: c.Logger, failureLog: rate.NewLimiter(1, logBurst), rejectionLog: rate.NewLimiter(1, logBurst)}
	for _, i := range c.Issuers {
		d := &directory{
			Issuer: i, replica: replica, log: c.Logger.With("issuer", i.Name), base: c.PublicURL + "/scim/" + url.PathEscape(i.Name) + "/v2",
			scans: make(slots, heavySlots), deactivations: make(slots, lightSlots), unreadable: rate.Sometimes{Interval: time.Minute},
		}
		d.users.light, d.users.heavy = make(slots, lightSlots), make(slots, heavySlots)
		d.groups.light, d.groups.heavy = make(slots, lightSlots), make(slots, heavySlots)
		s.directories[i.Name] = d
	}
	return s
}

// A Call is an HTTP request for a path below /scim.
type Call struct {
	Writer    http.ResponseWriter
	Request   *http.Request
	Path      string // without the prefix of the public URL
	RequestID string
	Origin    record.Origin

	// Authenticated is called when the request has presented a valid token.
	Authenticated func(actor record.Principal)
}

// A request is a Call for a known directory.
type request struct {
	*directory
	Call
	ctx   context.Context
	query url.Values // with names in lowercase
	body  []byte
	held  slots // nil if the request has no slot

	offsets record.ClockOffsets // of the latest read

	limits  *limits
	charged int64 // bytes in limits.bodies

	externalID  string // of a request for a user
	deactivates bool

	recorded bool // the stored time of the last request is recent
}

type response struct {
	status int
	body   any // nil if there is none
}

// Serve responds to c, and returns the HTTP status.
func (s *Server) Serve(c Call) int {
	name, rest, _ := strings.Cut(strings.TrimPrefix(c.Path, "/scim/"), "/")
	ctx, cancel := context.WithTimeout(c.Request.Context(), Timeout)
	defer cancel()
	q := &request{directory: s.directories[name], Call: c, ctx: ctx}
	defer q.end()
	res, err := q.serve(strings.FieldsFunc(strings.TrimPrefix(rest, "v2"), func(r rune) bool { return r == '/' }))
	if err != nil {
		res = errorResponse(c.Writer.Header(), c.Request, err)
	}
	s.recordOutcome(q, res, err != nil)
	res.write(c.Writer)
	if q.end(); err == nil {
		q.recordRequest()
	}
	return res.status
}

func (q *request) serve(path []string) (response, error) {
	if err := q.authenticate(); err != nil {
		return response{}, err
	}
	q.Authenticated(q.actor())
	values, err := url.ParseQuery(strings.ReplaceAll(q.Request.URL.RawQuery, ";", "%3B"))
	if q.query = make(url.Values); err != nil && q.Request.Method == http.MethodGet { // a dropped filter would match every resource
		return response{}, invalid(invalidSyntax, "invalid query: must be percent-encoded")
	}
	for name, value := range values {
		q.query[strings.ToLower(name)] = value
	}
	if len(path) == 0 || len(path) > 2 {
		return response{}, errNoEndpoint
	}
	endpoint, id := strings.ToLower(path[0]), strings.Join(path[1:], "")
	switch endpoint {
	case "users":
		return q.serveResource(users, id, &q.users, q.changeUser)
	case "groups":
		return q.serveResource(groups, id, &q.groups, q.changeGroup)
	case ".search":
		if err := q.receive(&q.groups, http.MethodPost); err != nil {
			return response{}, err
		}
		return q.search(users, groups)
	case "bulk", "me":
		return response{}, &scimError{status: http.StatusNotImplemented, detail: "this endpoint is not supported; use /Users and /Groups"}
	}
	return q.discover(endpoint, id)
}

func (q *request) serveResource(t *resourceType, id string, l *limits, change func(id string) (response, error)) (response, error) {
	methods := []string{http.MethodGet, http.MethodPut, http.MethodPatch, http.MethodDelete}
	switch id {
	case "":
		methods = []string{http.MethodGet, http.MethodPost}
	case ".search":
		methods = []string{http.MethodPost}
	}
	switch err := q.receive(l, methods...); {
	case err != nil:
		return response{}, err
	case id == ".search", id == "" && q.Request.Method == http.MethodGet:
		return q.search(t)
	case q.Request.Method == http.MethodGet:
		parsed, _ := record.ParseID(id) // no resource has the zero ID
		return q.get(t, parsed, http.StatusOK)
	}
	return change(id)
}

func (d *directory) actor() record.Principal {
	return record.Principal{Issuer: record.SCIMIssuer, Subject: d.Name}
}

// authenticate responds to an unknown issuer as to a wrong token.
func (q *request) authenticate() error {
	scheme, token, _ := strings.Cut(q.Request.Header.Get("Authorization"), " ")
	if q.directory != nil && strings.EqualFold(scheme, "Bearer") {
		tokens, err := q.Tokens()
		if err != nil {
			q.unreadable.Do(func() { q.log.Error("cannot read the SCIM token", "error", err) })
			return &scimError{status: http.StatusServiceUnavailable, detail: "cannot read scim.token_file; an administrator can find the reason in this node's log"}
		}
		presented := sha256.Sum256([]byte(strings.TrimSpace(token)))
		for _, t := range tokens {
			if accepted := sha256.Sum256([]byte(t)); subtle.ConstantTimeCompare(presented[:], accepted[:]) == 1 {
				return nil
			}
		}
	}
	q.Writer.Header().Set("WWW-Authenticate", `Bearer realm="scim"`)
	return &scimError{status: http.StatusUnauthorized, detail: "invalid token or issuer name: send a line of auth.issuers.NAME.scim.token_file as a bearer token to /scim/NAME/v2"}
}

// receive checks the method, reads the body and takes a slot. A slow sender therefore holds no slot, and a
// waiting request holds no flow-control window of an HTTP/2 connection.
func (q *request) receive(l *limits, methods ...string) error {
	if err := q.allow(methods...); err != nil {
		return err
	}
	method := q.Request.Method
	if q.limits = l; method != http.MethodGet && method != http.MethodDelete {
		if err := q.readBody(); err != nil {
			if q.Request.ProtoMajor == 1 { // the body is not read to its end
				q.Writer.Header().Set("Connection", "close")
			}
			return err
		}
		if !json.Valid(q.body) || q.body[0] != '{' {
			return invalid(invalidSyntax, "invalid body: must be a JSON object")
		}
	}
	if l == &q.users {
		q.externalID, q.deactivates = intentOf(method, q.body)
	}
	switch {
	case q.deactivates, l == &q.users && method == http.MethodDelete:
		return q.acquire(q.deactivations)
	case q.charged > 0:
		return q.acquire(l.heavy)
	}
	return q.acquire(l.light)
}

// readBody charges a large body for the bytes that have arrived.
func (q *request) readBody() error {
	if q.Request.ContentLength > maxBody {
		return errBodyTooLarge
	}
	var body bytes.Buffer
	for {
		n, err := io.CopyN(&body, q.Request.Body, smallBody)
		if body.Len() > smallBody {
			if q.charged += n; q.limits.bodies.Add(n) > maxBodies {
				return errBusy
			}
		}
		switch {
		case body.Len() > maxBody:
			return errBodyTooLarge
		case err == io.EOF:
			q.body = bytes.TrimSpace(bytes.TrimPrefix(body.Bytes(), []byte("\ufeff")))
			return nil
		case err != nil:
			return &scimError{status: http.StatusRequestTimeout, detail: "cannot read the body: it is incomplete; send the request again"}
		}
	}
}

func (q *request) allow(methods ...string) error {
	if slices.Contains(methods, q.Request.Method) {
		return nil
	}
	list := strings.Join(methods, ", ")
	q.Writer.Header().Set("Allow", list)
	return &scimError{status: http.StatusMethodNotAllowed, detail: "this method is not allowed at this path; use " + list}
}

func (q *request) acquire(s slots) error {
	timer := time.NewTimer(queueTimeout)
	defer timer.Stop()
	select {
	case s <- struct{}{}:
		q.held = s
		return nil
	case <-timer.C:
	case <-q.ctx.Done():
	}
	return errBusy
}

// switchTo exchanges the request's light slot for a slot of s. A heavy slot covers everything.
func (q *request) switchTo(s slots) error {
	if cap(q.held) == heavySlots {
		return nil
	}
	q.release()
	return q.acquire(s)
}

func (q *request) release() {
	if q.held != nil {
		<-q.held
	}
	q.held = nil
}

// end releases the slot and the body.
func (q *request) end() {
	if q.release(); q.charged > 0 {
		q.limits.bodies.Add(-q.charged)
	}
	q.body, q.charged = nil, 0
}

// read calls f with a linearizable view.
func (q *request) read(f func(*fsm.View) error) error {
	ctx, cancel := context.WithTimeout(q.ctx, readTimeout)
	defer cancel()
	view, _, err := q.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Linearizable})
	if err != nil {
		return err
	}
	defer view.Close()
	d, err := view.Directory(0, q.ID)
	if err != nil {
		return err
	}
	q.offsets = view.Meta().ClockOffsets
	q.recorded = time.Since(view.Date(d.LastRequest).Time()) < recordInterval
	return f(view)
}

// commit returns nil only if c is committed and accepted.
func (q *request) commit(ctx context.Context, c fsm.Command) error {
	_, err := q.replica.Propose(ctx, raftnode.Request{Actor: q.actor(), RequestID: q.RequestID, Origin: q.Origin, Command: c})
	q.recorded = q.recorded || err == nil
	return err
}

// recordRequest commits the time of a successful request after its response, unless a recent one is stored.
func (q *request) recordRequest() {
	if q.recorded || !q.recording.CompareAndSwap(false, true) {
		return
	}
	defer q.recording.Store(false)
	_ = http.NewResponseController(q.Writer).Flush() // otherwise the response leaves after the commit
	ctx, cancel := context.WithTimeout(context.WithoutCancel(q.ctx), time.Second)
	defer cancel()
	_ = q.commit(ctx, &fsm.RecordDirectoryRequest{Issuer: q.ID}) // the next request tries again
}
