package transcripts

import (
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A server is an MCP server whose part the transcript plays. What every server does
// in the same way, such as greeting and listing, it does by itself.
type server struct {
	s            *stage
	name         string
	version      mcp.Version
	capabilities []byte
	instructions string
	serving      *http.Server

	mu        sync.Mutex
	lists     map[string][]byte   // results, by method
	answers   map[string]string   // that are always given, as text, by method
	atATime   int                 // items in each answer to a list; 0: all
	eager     bool                // it sends the headers of a stream as soon as it has a request
	numbered  bool                // its events have ids, and streams can be resumed
	sessions  map[string]*opened  // by id
	greeted   int                 // sessions so far
	asked     int64               // questions so far
	events    map[string]*request // whose stream an event was of, by its id
	waiting   []*request          // for the transcript to answer them
	listeners []*request          // streams for what belongs to no call

	progressOnGET bool // like the Python SDK 1.28, which also allows one GET stream per session
	alsoLegacy    bool // like the Python SDK 2, which lists only the modern version
}

// An opened session is what a server knows of one.
type opened struct {
	quiet bool // it is the catalogue's
	used  bool // for more than a greeting
	ended bool
}

// A request is one that a node has sent to a server.
type request struct {
	*server
	w       http.ResponseWriter
	http    *http.Request
	m       *mcp.Message // nil: a GET or DELETE
	from    string       // node
	quiet   bool         // the catalogue's
	order   string       // of what is told of it, see stage.tell
	stream  bool         // the answer is one
	done    chan struct{}
	settled bool // done is closed
}

func (v *server) listen() {
	listener, err := v.s.net.Host(v.name).Listen(v.name + ":80")
	if err != nil {
		v.s.t.Fatal(err)
	}
	server := &http.Server{Handler: v, ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)}
	v.serving = server
	v.s.running.Go(func() { _ = server.Serve(listener) })
}

// fall has the server forget its sessions and break its connections.
func (v *server) fall() {
	v.mu.Lock()
	for _, session := range v.sessions {
		session.ended = true
	}
	v.mu.Unlock()
	v.s.net.Host(v.name).Kill()
	_ = v.serving.Close()
}

// upgrade has the server start again, with a newer revision.
func (v *server) upgrade(version mcp.Version) {
	v.fall()
	v.mu.Lock()
	v.version = version
	v.mu.Unlock()
	v.listen()
}

func (v *server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	v.s.running.Add(1)
	defer v.s.running.Done()
	from, _, _ := net.SplitHostPort(r.RemoteAddr)
	q := &request{server: v, w: w, http: r, from: from, done: make(chan struct{})}
	if r.Method == http.MethodPost {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return
		}
		if q.m, err = mcp.Parse(body, mcp.Inbound); err != nil {
			v.s.t.Errorf("%s posted %s: %v", from, body, err)
			return
		}
	}
	q.order = "1 " + v.name + " " + q.what()
	v.mu.Lock()
	defer v.mu.Unlock()
	if q.isModern() {
		q.modern()
	} else {
		q.legacy()
	}
}

// isModern reports whether the server handles q in the modern era. The Python SDK 2 decides by
// the version header.
func (q *request) isModern() bool {
	return q.version.Modern() && (!q.alsoLegacy || mcp.Version(q.http.Header.Get(mcp.HeaderVersion)).Modern())
}

// sessionStream returns the GET stream of q's session, or nil.
func (q *request) sessionStream() *request {
	for _, other := range q.listeners {
		if other.http.Header.Get(mcp.HeaderSession) == q.http.Header.Get(mcp.HeaderSession) {
			return other
		}
	}
	return nil
}

// method is that of JSON-RPC, "" for an answer, or that of HTTP.
func (q *request) method() string {
	if q.m == nil {
		return q.http.Method
	}
	return q.m.Method()
}

func (q *request) legacy() {
	id := q.http.Header.Get(mcp.HeaderSession)
	session := q.sessions[id]
	if session != nil {
		q.quiet = session.quiet
	}
	switch method := q.method(); {
	case method == mcp.Discover:
		q.show("handshakes")
		q.write(http.StatusBadRequest, mcp.Failed(q.m.ID(), &mcp.Error{Code: mcp.CodeInvalidRequest, Message: "no session"}))
	case method == mcp.Initialize:
		q.greeted++
		id := fmt.Sprintf("%s-%d", q.name, q.greeted)
		if q.quiet = listing(mcp.Field(q.m.Params(), "clientInfo"), mcp.Field(q.m.Params(), "capabilities")); q.quiet {
			q.greeted-- // as if it were not there
			id = "catalogue-" + strconv.Itoa(len(q.sessions))
		}
		q.sessions[id] = &opened{quiet: q.quiet}
		q.show("handshakes")
		q.w.Header().Set(mcp.HeaderSession, id)
		q.write(http.StatusOK, mcp.Answer(q.m.ID(), q.greeting()))
	case session == nil || session.ended:
		if q.m != nil && q.show("") {
			q.s.tell(q.order, "%s -> %s: [404]", q.name, q.from)
		}
		q.w.WriteHeader(http.StatusNotFound)
	case method == http.MethodDelete:
		if session.used {
			q.show("")
		} else {
			q.show("handshakes")
		}
		session.ended = true
		q.w.WriteHeader(http.StatusNoContent)
	default:
		session.used = session.used || method != mcp.Initialized && method != http.MethodGet
		q.serve()
	}
}

func (q *request) modern() {
	switch method := q.method(); {
	case q.m == nil:
		q.w.WriteHeader(http.StatusMethodNotAllowed)
		return
	case mcp.LegacyOnly(method):
		q.write(http.StatusNotFound, mcp.Failed(q.m.ID(), &mcp.Error{Code: mcp.CodeMethodNotFound, Message: "unknown method"}))
		return
	}
	q.quiet = listing(mcp.Meta(q.m.Params(), mcp.MetaClientInfo), mcp.Meta(q.m.Params(), mcp.MetaClientCapabilities))
	switch q.method() {
	case mcp.Discover:
		q.show("handshakes")
		q.write(http.StatusOK, mcp.Answer(q.m.ID(), q.greeting()))
	case mcp.SubscriptionsListen:
		q.show("listening")
		filter := mcp.WithField(nil, mcp.Field(q.m.Params(), "notifications"), "notifications")
		q.event(mcp.Notification(mcp.Acknowledged, filter))
		q.attend()
	default:
		q.serve()
	}
}

// listing reports whether the catalogue asks, of which transcripts do not tell: the
// gateway in its own name, which can ask people and lists apps.
func listing(info, capabilities []byte) bool {
	return string(mcp.Field(info, "name")) == `"mcpraft"` && mcp.Field(capabilities, "sampling") != nil && mcp.Field(capabilities, "extensions", mcp.ExtensionUI) != nil
}

// greeting is the result of initialize or of server/discover.
func (q *request) greeting() []byte {
	v := q.server
	info := []byte(`{"name":"` + v.name + `","version":"1"}`)
	var result []byte
	if q.isModern() {
		result = []byte(`{"resultType":"complete","supportedVersions":["` + v.version + `"],"ttlMs":0,"cacheScope":"private"}`)
		result = mcp.WithField(result, info, "_meta", mcp.MetaServerInfo)
	} else {
		result = []byte(`{"protocolVersion":"` + min(v.version, mcp.NewestLegacy) + `"}`)
		result = mcp.WithField(result, info, "serverInfo")
	}
	result = mcp.WithField(result, v.capabilities, "capabilities")
	if v.instructions != "" {
		result = mcp.WithField(result, mcp.Quote(v.instructions), "instructions")
	}
	return result
}

// serve does what all servers do with what is neither greeting nor end.
func (q *request) serve() {
	method := q.method()
	switch list, isList := q.lists[method]; {
	case method == http.MethodGet:
		q.get()
	case q.m.Kind() != mcp.KindRequest:
		if method == mcp.Initialized {
			q.show("handshakes")
		} else {
			q.show("")
		}
		q.w.WriteHeader(http.StatusAccepted)
	case q.answers[method] != "":
		if isList {
			q.show("lists")
		} else {
			q.show("")
		}
		m, err := parse(q.answers[method])
		if err != nil {
			q.s.t.Error(err)
			return
		}
		q.write(http.StatusOK, m.WithID(q.m.ID()))
	case isList:
		q.show("lists")
		q.write(http.StatusOK, mcp.Answer(q.m.ID(), q.page(list)))
	case method == mcp.Ping:
		q.show("handshakes")
		q.write(http.StatusOK, mcp.Answer(q.m.ID(), nil))
	default:
		if q.show(""); q.eager {
			q.begin()
		}
		q.wait()
	}
}

// page is the part of a list that the request wants.
func (q *request) page(list []byte) []byte {
	if q.atATime == 0 {
		return list
	}
	for _, kind := range kinds {
		var items []json.RawMessage
		if mcp.Unmarshal(mcp.Field(list, kind.member), &items) != nil {
			continue
		}
		cursor, _ := mcp.Text(mcp.Field(q.m.Params(), "cursor"))
		from, _ := strconv.Atoi(cursor) // "" is the beginning
		to := min(from+q.atATime, len(items))
		if to < len(items) {
			list = mcp.WithField(list, mcp.Quote(strconv.Itoa(to)), "nextCursor")
		}
		some, err := json.Marshal(items[from:to])
		if err != nil {
			q.s.t.Error(err)
		}
		return mcp.WithField(list, some, kind.member)
	}
	return list
}

// get opens a stream for what belongs to no call, or goes on with one that broke.
func (q *request) get() {
	if last := q.http.Header.Get("Last-Event-ID"); last != "" && q.events[last] != nil {
		q.s.tell(q.order, "%s -> %s [Last-Event-ID: %s]: GET", q.from, q.name, last)
		q.m = q.events[last].m
		q.begin()
		q.wait()
		return
	}
	if q.progressOnGET && q.sessionStream() != nil {
		q.w.WriteHeader(http.StatusConflict)
		return
	}
	q.show("listening")
	q.begin()
	q.attend()
}

// wait holds the request until the transcript has answered it, or its node gives up.
// mu is held but for that time.
func (q *request) wait() {
	q.waiting = append(q.waiting, q)
	q.hold()
	q.waiting = slices.DeleteFunc(q.waiting, func(o *request) bool { return o == q })
	if !q.settled && q.s.ctx.Err() == nil {
		q.s.tell(q.order, "%s -> %s: (hangs up)", q.from, q.name)
	}
}

// attend is wait for who listens.
func (q *request) attend() {
	q.listeners = append(q.listeners, q)
	q.hold()
	q.listeners = slices.DeleteFunc(q.listeners, func(o *request) bool { return o == q })
}

func (q *request) hold() {
	q.mu.Unlock()
	defer q.mu.Lock()
	select {
	case <-q.done:
	case <-q.http.Context().Done():
	}
}

// shown is the message as the transcript has it.
func (q *request) shown() *mcp.Message {
	return withoutToken(q.s.trim(q.m))
}

// what is the message, or the method of HTTP.
func (q *request) what() string {
	if q.m == nil {
		return q.http.Method
	}
	return write(q.shown())
}

// show tells what the server sees, if the transcript wants that of this kind;
// "" is what it always wants.
func (q *request) show(kind string) bool {
	if q.quiet || kind != "" && !q.s.shows[kind] {
		return false
	}
	q.s.tell(q.order, "%s -> %s%s: %s", q.from, q.name, q.s.head(0, q.http.Header), q.what())
	return true
}

func (q *request) write(status int, m *mcp.Message) {
	q.w.Header().Set("Content-Type", "application/json")
	q.w.WriteHeader(status)
	_, _ = q.w.Write(m.Bytes())
}

func (q *request) begin() {
	if q.stream {
		return
	}
	q.stream = true
	q.w.Header().Set("Content-Type", "text/event-stream")
	q.w.WriteHeader(http.StatusOK)
	_ = http.NewResponseController(q.w).Flush()
}

// event sends m on the stream that the answer becomes.
func (q *request) event(m *mcp.Message) {
	q.begin()
	e := sse.Event{Data: m.Bytes()}
	if q.numbered {
		e.ID, e.HasID = strconv.Itoa(len(q.events)+1), true
		q.events[e.ID] = q
	}
	_, _ = q.w.Write(sse.Append(nil, e))
	_ = http.NewResponseController(q.w).Flush()
}

// say is the server's line of a transcript. To is a node, or "listeners"; which is
// part of the request that is meant, "" the newest.
func (v *server) say(to, which string, status int, m *mcp.Message) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if m != nil && m.Kind() == mcp.KindRequest {
		v.asked++
		m = m.WithID(mcp.NumberID(v.asked))
	}
	if to == "listeners" {
		for _, q := range v.listeners {
			if id := q.subscription(); id != nil {
				q.event(m.WithParams(mcp.WithField(m.Params(), id, "_meta", mcp.MetaSubscriptionID)))
			} else {
				q.event(m)
			}
		}
		return nil
	}
	for _, q := range slices.Backward(v.waiting) {
		if q.from == to && !q.settled && strings.Contains(write(q.m), which) {
			q.reply(status, m)
			return nil
		}
	}
	return fmt.Errorf("%s waits for no answer of %s", to, v.name)
}

// subscription is the id that notifications to a modern listener bear.
func (q *request) subscription() []byte {
	if q.m == nil {
		return nil
	}
	return []byte(q.m.ID())
}

// reply says something in the answer to q, which m ends if it is one.
func (q *request) reply(status int, m *mcp.Message) {
	switch {
	case m == nil:
		q.w.WriteHeader(status)
	case m.Kind() == mcp.KindRequest:
		q.event(m)
		return
	case m.Kind() == mcp.KindNotification:
		if token := mcp.Meta(q.m.Params(), mcp.MetaProgressToken); token != nil && m.Method() == mcp.Progress {
			m = m.WithParams(mcp.WithField(m.Params(), token, "progressToken"))
		}
		if q.progressOnGET && m.Method() == mcp.Progress {
			if stream := q.sessionStream(); stream != nil {
				stream.event(m)
			}
			return
		}
		q.event(m)
		return
	default:
		if result := m.Result(); q.isModern() && result != nil && mcp.Field(result, "resultType") == nil {
			m = m.WithResult(mcp.WithField(result, []byte(`"complete"`), "resultType"))
		}
		if m = m.WithID(q.m.ID()); q.stream {
			q.event(m)
		} else {
			q.write(max(status, http.StatusOK), m)
		}
	}
	q.settled = true
	close(q.done)
}
