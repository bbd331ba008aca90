package sessions

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"iter"
	"strings"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/calls/session"
)

const (
	maxPageScan = 10_000  // records scanned per page
	maxPageSkip = 100_000 // records that a page number can skip

	hashDigits    = 32   // length of a displayed session hash
	minHashDigits = 8    // shortest hash prefix that can identify a session
	maxCursors    = 4096 // recently shown session IDs that a node caches
)

// Sessions gives access to the sessions of all backends, wherever they are stored.
// *session.Sessions implements it.
type Sessions interface {
	List(ctx context.Context, view *fsm.View, q session.Query) (all iter.Seq2[record.Session, error], silent func() []string)
	Record(ctx context.Context, recordID string) (record.Session, error)
	Change(ctx context.Context, recordID string, r raftnode.Request) (raftnode.Receipt, error)
	// Streams counts the open GET streams of sessions on all nodes.
	Streams(ctx context.Context, sessions []string) map[string]uint64
}

func replicated(recordID string) bool { return session.BackendOf(recordID) == record.BackendReplicated }

// singleNodeBackend returns the backend of a session that is stored on a single node. It returns ""
// for a replicated session.
func singleNodeBackend(recordID string) string {
	if replicated(recordID) {
		return ""
	}
	return session.BackendOf(recordID).String()
}

func createSession(ctx context.Context, c *operation.Call, r *adminapi.CreateSessionRequest) (adminapi.CreatedSession, adminapi.Info, error) {
	var none adminapi.CreatedSession
	if err := operation.RejectOptions(r.WriteOptions, true, false, "a new session has no revision"); err != nil {
		return none, adminapi.Info{}, err
	}
	session := record.Session{
		ID:           r.ID,
		Principal:    c.Caller.Principal,
		ClientID:     r.ClientID,
		State:        record.Initializing,
		TTL:          uint64(max(r.TTL, 0)),
		Protocol:     r.Protocol,
		Capabilities: r.Capabilities,
		Metadata:     r.Metadata,
		Transport:    r.Transport,
	}
	if r.User != nil {
		session.Principal = record.Principal(*r.User)
	}
	if err := validCapabilities(r.Capabilities); err != nil {
		return none, adminapi.Info{}, err
	}
	if r.TTL < 0 {
		return none, adminapi.Info{}, fault.InvalidValue("ttl", "%v: must not be negative", r.TTL)
	}
	if !replicated(r.ID) {
		return none, adminapi.Info{}, fault.InvalidField("id", "this format is reserved for node-local sessions").
			WithHint("choose an ID that is not %d characters long", len(r.ID))
	}
	if session.ID == "" {
		if r.IdempotencyKey != "" {
			return none, adminapi.Info{}, fault.New(fault.Invalid, "a session with an Idempotency-Key needs an id").
				WithHint("choose the ID yourself, such as 26 random letters and digits, because a retry cannot return an ID that the node generated")
		}
		session.ID = rand.Text()
	}
	outcome, info, err := c.Propose(ctx, r.WriteOptions, r, &fsm.CreateSession{Session: session})
	if err != nil {
		return none, info, err
	}
	receipt := operation.ReceiptOf(outcome)
	return adminapi.CreatedSession{ID: session.ID, Revision: receipt.Revision, Time: receipt.Time}, info, nil
}

// validCapabilities rejects capabilities that are not a JSON object, because they could not be
// returned in a response.
func validCapabilities(raw []byte) error {
	if len(raw) == 0 {
		return nil
	}
	var object map[string]json.RawMessage
	if err := strictjson.DecodeBytes(raw, &object); err != nil || object == nil {
		return fault.New(fault.Invalid, "invalid session: capabilities must be a JSON object")
	}
	return nil
}

func (h *Handlers) session(ctx context.Context, c *operation.Call, r *adminapi.SessionRequest) (adminapi.Session, adminapi.Info, error) {
	view, info, err := c.View(ctx, r.ReadOptions, adminapi.Linearizable)
	if err != nil {
		return adminapi.Session{}, info, err
	}
	defer view.Close()
	id, err := h.sessionID(ctx, view, r.ID)
	if err != nil {
		return adminapi.Session{}, info, err
	}
	var found record.Session
	if replicated(id) {
		found, err = view.Session(0, id)
	} else {
		found, err = h.Store.Record(ctx, id)
	}
	if err != nil {
		return adminapi.Session{}, info, hideID(err, id)
	}
	info.Revision = found.Revision
	shown := []adminapi.Session{h.sessionOf(ctx, c, &found)}
	h.countStreams(ctx, shown, []string{id})
	return shown[0], info, nil
}

func (h *Handlers) sessions(ctx context.Context, c *operation.Call, r *adminapi.SessionsRequest) (adminapi.SessionPage, adminapi.Info, error) {
	var none adminapi.SessionPage
	var err error
	if r.User, err = h.Names.SessionUser(ctx, c, r.User); err != nil {
		return none, adminapi.Info{}, err
	}
	filter, limit, err := parseFilter(r)
	if err != nil {
		return none, adminapi.Info{}, err
	}
	view, info, err := c.View(ctx, r.ReadOptions, adminapi.Bounded)
	if err != nil {
		return none, info, err
	}
	defer view.Close()
	after, ok, err := h.sessionAfter(ctx, view, r.After)
	if err != nil {
		return none, info, err
	}
	if !ok && r.After != "" {
		return none, info, fault.New(fault.NotFound, "invalid after %q: the session no longer exists", r.After).
			WithHint("list again from the first page")
	}
	filter.After = after
	all, silent := h.Store.List(ctx, view, filter)
	page, ids, err := h.sessionPage(ctx, c, all, filter, limit)
	page.Silent = silent()
	if r.Streams {
		h.countStreams(ctx, page.Items, ids)
	}
	return page, info, err
}

// countStreams sets the number of open streams in each of sessions. ids holds their unhashed IDs.
func (h *Handlers) countStreams(ctx context.Context, sessions []adminapi.Session, ids []string) {
	open := h.Store.Streams(ctx, ids)
	for i, id := range ids {
		sessions[i].Streams = new(open[id])
	}
}

func parseFilter(r *adminapi.SessionsRequest) (f session.Query, limit int, err error) {
	if limit, err = operation.PageLimit(r.Limit); err != nil {
		return f, 0, err
	}
	if f.User, err = parseUserFilter(r.User); err != nil {
		return f, 0, err
	}
	if r.State != "" {
		if f.State, err = record.ParseSessionState(r.State); err != nil {
			return f, 0, err
		}
	}
	f.Client = r.Client
	return f, limit, nil
}

// parseUserFilter returns nil if text is empty.
func parseUserFilter(text string) (*record.Principal, error) {
	if text == "" {
		return nil, nil
	}
	issuer, subject, ok := strings.Cut(text, "#")
	if !ok || issuer == "" || subject == "" {
		return nil, fault.InvalidValue("user", "%q: must have the form issuer#subject", text).
			WithHint("for example, the user of the API token ci is mcpraft#ci; list without this filter to see other users")
	}
	return &record.Principal{Issuer: issuer, Subject: subject}, nil
}

// sessionPage builds one page, scanning at most maxPageScan records, so the page can be short. It
// also returns the unhashed IDs of the sessions.
func (h *Handlers) sessionPage(ctx context.Context, c *operation.Call, sessions iter.Seq2[record.Session, error], f session.Query, limit int) (page adminapi.SessionPage, ids []string, err error) {
	page = adminapi.SessionPage{Items: []adminapi.Session{}}
	bytes, seen, last := 0, 0, ""
	for s, err := range sessions {
		if err == nil && seen%operation.ScanStep == 0 {
			err = ctx.Err()
		}
		if err != nil {
			return adminapi.SessionPage{}, nil, err
		}
		keep := f.Keeps(&s) && (c.All || c.CanSee(record.Pattern{What: record.PatternSession, Name: session.Hash(s.ID)}))
		if keep {
			bytes += sessionSize(&s)
		}
		full := len(page.Items) == limit || bytes > operation.MaxPageBytes && len(page.Items) > 0
		if keep && full || seen == maxPageScan {
			page.Next = h.cursors.hash(last)
			break
		}
		if keep {
			page.Items = append(page.Items, h.sessionOf(ctx, c, &s))
			ids = append(ids, s.ID)
		}
		last = s.ID
		seen++
	}
	return page, ids, nil
}

func (h *Handlers) killSession(ctx context.Context, c *operation.Call, r *adminapi.KillSessionRequest) (adminapi.Receipt, adminapi.Info, error) {
	return h.MoveSession(ctx, c, r.WriteOptions, r, r.ID, record.Dead, record.EndedByAdmin)
}

func (h *Handlers) suspendSession(ctx context.Context, c *operation.Call, r *adminapi.SuspendSessionRequest) (adminapi.Receipt, adminapi.Info, error) {
	return h.MoveSession(ctx, c, r.WriteOptions, r, r.ID, record.Suspended, "suspended by an administrator")
}

func (h *Handlers) resumeSession(ctx context.Context, c *operation.Call, r *adminapi.ResumeSessionRequest) (adminapi.Receipt, adminapi.Info, error) {
	return h.MoveSession(ctx, c, r.WriteOptions, r, r.ID, record.Active, "")
}

// MoveSession changes the state of the session with the ID or the hash ref.
func (h *Handlers) MoveSession(ctx context.Context, c *operation.Call, o adminapi.WriteOptions, r any, ref string, to record.SessionState, reason string) (adminapi.Receipt, adminapi.Info, error) {
	id, err := h.resolve(ctx, c, ref)
	if err != nil {
		return adminapi.Receipt{}, adminapi.Info{}, err
	}
	atHome := func(ctx context.Context, q raftnode.Request) (raftnode.Receipt, error) {
		return h.Store.Change(ctx, id, q)
	}
	outcome, info, err := c.ProposeBy(ctx, atHome, o, r, &fsm.MoveSession{ID: id, To: to, ByAdmin: true, Reason: reason, IfRevision: o.IfMatch})
	if !replicated(id) {
		info.Timeline = "" // the change is not in the Raft log
	}
	if err != nil {
		return adminapi.Receipt{}, info, hideID(err, id)
	}
	return operation.ReceiptOf(outcome), info, nil
}

// resolve is like sessionID, but opens its own view, and only if ref could be a hash.
func (h *Handlers) resolve(ctx context.Context, c *operation.Call, ref string) (string, error) {
	if !IsHash(ref) {
		return RecordIDOf(ref), nil
	}
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return "", err
	}
	defer view.Close()
	return h.sessionID(ctx, view, ref)
}

// RecordIDOf returns the record ID within a session ID. The ID that a client holds also carries a
// proof of authenticity.
func RecordIDOf(ref string) string {
	if id, ok := session.RecordID(ref); ok {
		return id
	}
	return ref
}

// sessionID returns the ID of the session that ref identifies, either by ID or by a hash prefix.
// Generated IDs contain capital letters and never look like hashes. Only a hash therefore requires
// a scan of the sessions, and only if this node has not shown the session recently.
func (h *Handlers) sessionID(ctx context.Context, view *fsm.View, ref string) (string, error) {
	if !IsHash(ref) {
		return RecordIDOf(ref), nil
	}
	if known, err := isSession(view, ref); known || err != nil {
		return ref, err
	}
	if id, ok := h.cursors.id(ref); ok {
		return id, nil
	}
	found, err := h.findHash(ctx, view, ref)
	switch {
	case err != nil:
		return "", err
	case len(found) == 0:
		return "", fault.New(fault.NotFound, "no session ID or hash starts with %s", ref).
			WithHint("list the sessions with GET /v1/sessions")
	case len(found) > 1:
		return "", fault.New(fault.Conflict, "more than one session hash starts with %s", ref).
			WithHint("specify more digits")
	}
	return found[0], nil
}

// findHash returns up to two sessions whose hash starts with prefix. If it finds none and a node
// did not respond, it returns an error, because that node may hold the session.
func (h *Handlers) findHash(ctx context.Context, view *fsm.View, prefix string) ([]string, error) {
	var found []string
	seen, q := 0, session.Query{Hash: prefix}
	all, silent := h.Store.List(ctx, view, q)
	for s, err := range all {
		if err == nil && seen%operation.ScanStep == 0 {
			err = ctx.Err()
		}
		if err != nil {
			return nil, err
		}
		seen++
		if !q.Keeps(&s) {
			continue
		}
		if found = append(found, s.ID); len(found) == 2 {
			break
		}
	}
	if nodes := strings.Join(silent(), ", "); len(found) == 0 && nodes != "" {
		return nil, fault.New(fault.Unavailable, "no reachable session has a hash that starts with %s; the session may be stored only on a node that did not respond: %s", prefix, nodes).
			WithHint("try again when that node is available; to check the nodes, run: mcpraft status").After(time.Second)
	}
	return found, nil
}

// sessionAfter returns the session ID for a cursor. ok is false if no session matches.
func (h *Handlers) sessionAfter(ctx context.Context, view *fsm.View, cursor string) (id string, ok bool, err error) {
	if len(cursor) != hashDigits || !IsHash(cursor) {
		return "", false, nil
	}
	if id, ok := h.cursors.id(cursor); ok {
		return id, true, nil
	}
	found, err := h.findHash(ctx, view, cursor)
	if err != nil || len(found) == 0 {
		return "", false, err
	}
	return found[0], true, nil
}

func IsHash(s string) bool {
	if len(s) < minHashDigits || len(s) > hashDigits {
		return false
	}
	for i := range len(s) {
		if c := s[i]; (c < '0' || c > '9') && (c < 'a' || c > 'f') {
			return false
		}
	}
	return true
}

// hideID replaces the session ID in an error message with its hash. It relies on the state machine
// putting only the ID in double quotes.
func hideID(err error, id string) error {
	e := fault.As(err)
	if e == nil {
		return nil
	}
	from, to := strings.IndexByte(e.Message, '"'), strings.LastIndexByte(e.Message, '"')
	if from == to {
		return err
	}
	hidden := *e
	hidden.Message = e.Message[:from] + session.Hash(id) + e.Message[to+1:]
	return &hidden
}

// cursors caches the session IDs of the last maxCursors hashes that this node returned, so that
// pagination and lookups by hash need no scan.
type cursors struct {
	mu    sync.Mutex
	ids   map[string]string // hash → id
	shown []string          // hashes; a ring buffer once full
	next  int               // next index of shown to overwrite
}

// hash returns the hash of id and caches the mapping.
func (c *cursors) hash(id string) string {
	hash := session.Hash(id)
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, ok := c.ids[hash]; ok {
		return hash
	}
	if c.ids == nil {
		c.ids = make(map[string]string)
	}
	if len(c.shown) < maxCursors {
		c.shown = append(c.shown, hash)
	} else {
		delete(c.ids, c.shown[c.next])
		c.shown[c.next] = hash
		c.next = (c.next + 1) % maxCursors
	}
	c.ids[hash] = id
	return hash
}

// id returns the cached session ID for a full hash.
func (c *cursors) id(hash string) (string, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	id, ok := c.ids[hash]
	return id, ok
}

func sessionSettings(ctx context.Context, c *operation.Call, r *adminapi.SessionSettingsRequest) (adminapi.SessionSettings, adminapi.Info, error) {
	view, info, err := c.View(ctx, r.ReadOptions, adminapi.Linearizable)
	if err != nil {
		return adminapi.SessionSettings{}, info, err
	}
	defer view.Close()
	s, err := view.SessionSettings(0)
	return adminapi.SessionSettingsOf(&s), info, err
}

// storedSessionSettings returns the body that a patch of the session settings changes. They have no revision.
func storedSessionSettings(view *fsm.View, _ operation.Request) (any, uint64, error) {
	settings, err := view.SessionSettings(0)
	if err != nil {
		return nil, 0, err
	}
	return adminapi.SessionSettingsOf(&settings), 0, nil
}

func putSessionSettings(ctx context.Context, c *operation.Call, r *adminapi.PutSessionSettingsRequest) (adminapi.Receipt, adminapi.Info, error) {
	if err := operation.RejectOptions(r.WriteOptions, true, false, "settings have no revision"); err != nil {
		return adminapi.Receipt{}, adminapi.Info{}, err
	}
	if r.TTL < 0 || r.CleanupInterval < 0 || r.TombstoneTTL < 0 {
		return adminapi.Receipt{}, adminapi.Info{}, fault.New(fault.Invalid, "invalid session settings: durations must not be negative")
	}
	backend, err := backendOf(ctx, c, r.Backend)
	if err != nil {
		return adminapi.Receipt{}, adminapi.Info{}, err
	}
	return c.WriteUnversioned(ctx, r.WriteOptions, r, &fsm.PutSessionSettings{Settings: sessionSettingsRecord(&r.SessionSettings, backend)})
}

func sessionSettingsRecord(r *adminapi.SessionSettings, backend record.Backend) record.SessionSettings {
	return record.SessionSettings{
		Backend:         backend,
		TTL:             uint64(r.TTL),
		MaxTotal:        r.MaxTotal,
		MaxPerPrincipal: r.MaxPerPrincipal,
		CleanupInterval: uint64(r.CleanupInterval),
		TombstoneTTL:    uint64(r.TombstoneTTL),
	}
}

// backendOf returns the value to store for a backend name. An empty name preserves the current
// backend. The default is stored as zero.
func backendOf(ctx context.Context, c *operation.Call, name string) (record.Backend, error) {
	backend, err := record.ParseBackend(name)
	if err != nil || backend == record.BackendReplicated {
		return 0, err
	}
	if backend != 0 {
		return backend, nil
	}
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return 0, err
	}
	defer view.Close()
	now, err := view.SessionSettings(0)
	return now.Backend, err
}

func sessionSize(s *record.Session) int {
	return 512 + len(s.ClientID) + len(s.Capabilities) + len(s.ClientInfo) + 128*len(s.Attachments) + len(s.Principal.Issuer) + len(s.Principal.Subject) + operation.MetadataSize(s.Metadata)
}

func (h *Handlers) sessionOf(ctx context.Context, c *operation.Call, s *record.Session) adminapi.Session {
	var offsets record.ClockOffsets
	if replicated(s.ID) { // other sessions have the times of their node's clock
		offsets = raftnode.ClockOffsets(ctx, c.Replica)
	}
	return adminapi.Session{
		ID:           h.cursors.hash(s.ID),
		User:         adminapi.Principal(s.Principal),
		ClientID:     s.ClientID,
		State:        s.State.String(),
		Created:      adminapi.TimeOf(offsets.Date(s.Created).Time()),
		LastActive:   adminapi.TimeOf(offsets.Date(s.LastActive).Time()),
		TTL:          adminapi.DurationOf(time.Duration(s.TTL) * time.Millisecond),
		Expires:      adminapi.TimeOf(offsets.Date(s.Expires()).Time()),
		Protocol:     s.Protocol,
		Capabilities: s.Capabilities,
		Metadata:     s.Metadata,
		OwnerNode:    s.OwnerNode,
		Transport:    s.Transport,
		AuthMethod:   s.AuthMethod,
		ByAdmin:      s.ByAdmin,
		Reason:       s.Reason,
		Ended:        adminapi.TimeAt(offsets.Date(s.Ended)),
		Revision:     s.Revision,
		Endpoint:     s.Endpoint,
		ClientInfo:   s.ClientInfo,
		LogLevel:     s.LogLevel,
		Bindings:     bindingsOf(s),
		Backend:      singleNodeBackend(s.ID),
	}
}

// bindingsOf omits the upstream session IDs, because anyone who has such an ID can act as that
// session's client.
func bindingsOf(s *record.Session) []adminapi.Binding {
	var list []adminapi.Binding
	for _, b := range s.Attachments {
		list = append(list, adminapi.Binding{
			Upstream: b.Alias, Protocol: b.Protocol, Session: len(b.Session) > 0, Subscriptions: uint64(len(b.Subscriptions)),
		})
	}
	return list
}

// guardCreateSession requires a permission on the user if the session is for another user, because the
// session counts against that user's quota.
func guardCreateSession(d *objects.Delegate, r *adminapi.CreateSessionRequest) error {
	if r.User == nil || record.Principal(*r.User) == d.Caller.Principal {
		return nil
	}
	return d.Require(d.Backing, d.Route.Op.Name, operation.SubjectNamed(record.UserOf(record.Principal(*r.User)).String()))
}

func sessionsKind() *objects.Kind {
	withDefaults := func(d *objects.Document) adminapi.SessionSettings {
		s, defaults := *d.Value.(*adminapi.SessionSettings), adminapi.SessionSettingsOf(new(record.DefaultSessionSettings()))
		s.TTL, s.CleanupInterval = cmp.Or(s.TTL, defaults.TTL), cmp.Or(s.CleanupInterval, defaults.CleanupInterval)
		s.TombstoneTTL, s.MaxTotal = cmp.Or(s.TombstoneTTL, defaults.TombstoneTTL), cmp.Or(s.MaxTotal, defaults.MaxTotal)
		s.MaxPerPrincipal = cmp.Or(s.MaxPerPrincipal, min(record.SessionsPerPrincipal, s.MaxTotal))
		s.Backend = cmp.Or(s.Backend, record.BackendReplicated.String())
		return s
	}
	return objects.Singleton(&objects.Kind{
		Ops: adminapi.ObjectOps{Put: adminapi.OpPutSessionSettings, Show: adminapi.OpSessionSettings},
		Check: func(d *objects.Document) error {
			s := withDefaults(d)
			_, err := record.ParseBackend(s.Backend)
			return cmp.Or(err, new(sessionSettingsRecord(&s, 0)).Validate())
		},
		Put: func(p *objects.Planner, d *objects.Document, _ *objects.Stored) error {
			return p.Run(adminapi.OpPutSessionSettings, &adminapi.PutSessionSettingsRequest{SessionSettings: withDefaults(d)})
		},
	}, (*fsm.View).SessionSettings, func(s *record.SessionSettings) (any, uint64) { return adminapi.SessionSettingsOf(s), 0 })
}
