package router

import (
	"context"
	"sync"

	"github.com/mcpraft/mcpraft/server/base/configgate"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/session"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// A fastBatch is the fast path for one batch of messages. It handles those that need no upstream
// and no other node: pings, notifications without a recipient, and catalog lists and searches. It
// has no rules of its own and leaves anything that is not clearly valid to Post.
type fastBatch struct {
	r   *Router
	ctx context.Context
	q   *exchange.Request

	ticket configgate.Ticket

	loaded         bool          // e, live and requestPending are set
	e              endpoint      // nil if the caller cannot use the endpoint
	live           *session.Live // nil if there is no active session
	requestPending bool          // a server-to-client request is pending in the session
	searches       [2]*searches  // for legacy and modern clients; set on first use
}

// Block implements exchange.Handler.
func (r *Router) Block(ctx context.Context, q *exchange.Request) exchange.Responder {
	ticket, ok := r.gate.TryEnter()
	return &fastBatch{r: r, ctx: ctx, q: q, ticket: ticket, loaded: !ok} // without an endpoint, Post handles everything
}

var emptyResult = []byte("{}")

func (b *fastBatch) Respond(g *mcp.FastParse) (result []byte, done bool) {
	switch {
	case g.ID == nil:
		return nil, g.Method == mcp.Progress && b.protocolVersion(g) != "" && !b.requestPending
	case g.Method == mcp.Ping:
		return emptyResult, g.Version == nil && b.protocolVersion(g) != ""
	case g.Method == mcp.ToolsCall:
		if !b.q.Find || string(g.Name) != `"`+findTools+`"` {
			return nil, false
		}
		return b.search(g)
	}
	if _, _, ok := catalog.ListOf(g.Method); !ok {
		return nil, false
	}
	return b.localResult(g, b.protocolVersion(g))
}

// protocolVersion returns the protocol version of a message whose caller can use the endpoint, or
// "" if Post must handle the message.
func (b *fastBatch) protocolVersion(g *mcp.FastParse) mcp.Version {
	if !b.loaded {
		b.load()
	}
	switch {
	case b.e == nil:
		return ""
	case g.Version == nil && b.live != nil:
		return b.live.Version()
	case string(g.Version) != `"`+string(mcp.V20260728)+`"`:
		return ""
	case g.ID == nil || g.LogLevel == nil && object(g.Capabilities) != nil:
		return mcp.V20260728
	default:
		return ""
	}
}

func (b *fastBatch) load() {
	b.loaded = true
	if e, _ := b.r.endpoint(b.ctx, b.q); b.ticket.Check() == nil {
		b.e = e
	}
	if b.q.HasSession {
		b.live, _ = b.r.live(b.ctx, b.q)
	}
	b.requestPending = b.live != nil && b.r.sessions.Asked(b.live)
}

// localResult returns the result of a request that the endpoint can serve successfully without an
// upstream.
func (b *fastBatch) localResult(g *mcp.FastParse, v mcp.Version) ([]byte, bool) {
	if v == "" {
		return nil, false
	}
	m := &exchange.Message{Message: g.Message(), Request: b.q}
	if g.Version == nil {
		m.SessionCapabilities = &b.live.Record.Capabilities
	}
	c := classify(b.q, m.Message)
	if m.Method() == mcp.ToolsList && !v.Modern() {
		c.tasks = taskListingOf(b.live)
	}
	a, ok := b.e.list(b.ctx, b.q, m, &c, v)
	if !ok || exchange.OutcomeOf(a.Message, nil).Result != exchange.OK {
		return nil, false
	}
	return a.Message.Result(), true
}

// search handles find_tools. Results are cached for as long as the caller's view is unchanged.
func (b *fastBatch) search(g *mcp.FastParse) ([]byte, bool) {
	v := b.protocolVersion(g)
	if v == "" {
		return nil, false
	}
	if b.q.Only != "" { // see exchange.Selection
		return b.localResult(g, v)
	}
	era := 0
	if g.Version != nil {
		era = 1
	}
	if b.searches[era] == nil {
		e := b.e.(find)
		b.searches[era] = b.r.searches.Put(searchKey{viewKey{unfiltered: e.unfiltered, by: e.by}, v.Modern()}, new(searches), searchBytes)
	}
	known := b.searches[era]
	if result := known.get(g.Arguments); result != nil {
		return result, true
	}
	result, ok := b.localResult(g, v)
	if ok {
		known.put(g.Arguments, result)
	}
	return result, ok
}

const (
	maxSearches    = 4096                       // entries per view; the cache is cleared when full
	searchBytes    = 2 << 20                    // bytes per view; the cache is cleared when full
	allSearchBytes = 16 * (searchBytes + 1<<10) // 16 views and their keys
)

// A searchKey holds everything other than the arguments that a find_tools result depends on.
type searchKey struct {
	viewKey
	modern bool
}

// searches caches find_tools results by their raw arguments.
type searches struct {
	mu      sync.RWMutex
	results map[string][]byte
	bytes   int
}

func (s *searches) get(arguments []byte) []byte {
	s.mu.RLock()
	result := s.results[string(arguments)]
	s.mu.RUnlock()
	return result
}

func (s *searches) put(arguments, result []byte) {
	size := len(arguments) + len(result)
	if size > searchBytes/8 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.results == nil || len(s.results) == maxSearches || s.bytes+size > searchBytes {
		s.results, s.bytes = make(map[string][]byte), 0
	}
	s.results[string(arguments)] = result
	s.bytes += size
}
