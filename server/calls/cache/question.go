package cache

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// Keys in _meta.
const (
	MetaCache = "io.github.mcpraft/cache" // in a cached result: its age, its level and the time saved
	MetaFresh = "io.github.mcpraft/fresh" // if true in a request, skips the lookup but caches the result
)

// lookupTimeout is how long a request waits for an identical request before Find calls its wait
// function.
const lookupTimeout = 100 * time.Millisecond

// A Request is a client's request to an upstream, using the upstream's own names.
type Request struct {
	Server   string
	Message  *mcp.Message
	Item     string // the tool or resource that the request names
	ReadOnly bool   // the server annotates the tool as read-only

	Principal record.Principal
	Holding   record.Holding
	Session   string // "" if none

	// Account identifies the account and identity that the server sees, or is "" if it sees only the
	// gateway. No result is shared between different values, even if it is public.
	Account string

	// Client properties that can affect the server's response.
	Modern       bool
	Version      string
	Capabilities []byte // a JSON object; nil means empty

	Tasks, NoInput bool // as in upstream.Caller
}

// A Use describes how a request interacts with the cache.
type Use struct {
	Question *Question // nil if the request is not cacheable
	Writes   bool      // Wrote must be called when the request completes
	Watched  bool      // see Watches
}

// Consider classifies a request before it is sent upstream.
func (c *Cache) Consider(r Request) Use {
	method := r.Message.Method()
	p := c.planOf(r.Server)
	if p == nil || p.disabled {
		return Use{}
	}
	use := Use{Watched: p.watched()}
	if method != mcp.ToolsCall && (!mcp.CacheHints(method) || method == mcp.Discover) {
		return use
	}
	under := p.ruleFor(&r, c.listedName)
	if under == nil && method == mcp.ToolsCall {
		use.Writes = !r.ReadOnly
		return use
	}
	if c.memory == nil && len(c.outer) == 0 || !isSelfContained(r.Message.Params()) || !c.connected() {
		return use
	}
	if under != nil {
		c.subscribe(p)
	}
	use.Question = &Question{c: c, r: r, plan: p, rule: under, stamp: c.invalidations.stamp()}
	if under == nil || !under.IgnoreEvents {
		use.Question.generation = c.generation(r.Server)
	}
	return use
}

// isSelfContained reports whether params are within maxParams and describe a self-contained
// request, not a continuation or a task.
func isSelfContained(params []byte) bool {
	if len(params) > maxParams {
		return false
	}
	for m := range strictjson.Members(params) {
		switch name, _ := mcp.Text(m.Name); name {
		case "requestState", "inputResponses", "task":
			return false
		}
	}
	return true
}

// A Question is a cacheable request. The caller calls Find, sends the request upstream on a miss,
// and always calls Done.
type Question struct {
	c          *Cache
	r          Request
	plan       *plan
	rule       *rule // if nil, the server's result determines caching
	stamp      stamp
	generation uint64

	public, private key
	tags            []tag // nil until prepare computes the tags and keys
	flight          *flight
	sent            time.Time // zero if the request was not sent upstream
	askedClient     atomic.Bool
}

// prepare computes the keys and tags. It is called lazily, because most servers declare no TTL.
func (q *Question) prepare() {
	if q.tags != nil {
		return
	}
	session := ""
	if q.plan.mode == record.ModePerSession {
		session = q.r.Session
	}
	q.public = publicKey(&q.r, q.plan.revision, q.generation)
	q.private = q.public.of(q.r.Principal, &q.r.Holding, session)

	s := q.plan.server
	q.tags = append(make([]tag, 0, 5), tagAll, s.tag)
	if q.rule == nil || !q.rule.IgnoreWrites {
		q.tags = append(q.tags, s.written)
	}
	switch method := q.r.Message.Method(); {
	case q.rule != nil && q.rule.IgnoreEvents:
	case method == mcp.ToolsCall, method == mcp.ToolsList:
		q.tags = append(q.tags, s.tools)
	case method == mcp.PromptsList:
		q.tags = append(q.tags, s.prompts)
	case method == mcp.ResourcesRead, method == mcp.SkillsGet:
		q.tags = append(q.tags, s.resources, s.resource(q.r.Item))
	default:
		q.tags = append(q.tags, s.resources)
	}
}

// keys returns the keys under which the result could be cached, most likely first.
func (q *Question) keys() []key {
	switch {
	case record.KeepsApart(q.plan.mode), q.rule != nil && !q.rule.Public:
		return []key{q.private}
	case q.rule != nil:
		return []key{q.public}
	case q.plan.public.Load():
		return []key{q.public, q.private}
	default:
		return []key{q.private, q.public}
	}
}

// Find returns the cached response, or nil on a miss. If an identical request is in flight, Find
// waits for it and uses its result if this caller is allowed to share it. If the wait exceeds
// patience, Find calls wait once, and the returned context bounds the rest of the wait.
func (q *Question) Find(ctx context.Context, wait func() (context.Context, error)) (*mcp.Message, error) {
	if q.plan.watched() && string(mcp.Meta(q.r.Message.Params(), MetaFresh)) != "true" {
		e, from, err := q.find(ctx, wait)
		if err != nil {
			return nil, err
		}
		if e != nil {
			q.plan.server.counts[from].hit(e)
			trace.Of(ctx).Event("is answered from the cache", trace.Cache, from.String())
			return e.responseTo(q.r.Message, from, time.Now()), nil
		}
	}
	q.sent = time.Now()
	return nil, nil //nolint:nilnil // a miss
}

func (q *Question) find(ctx context.Context, wait func() (context.Context, error)) (*entry, levelID, error) {
	q.c.subscribe(q.plan)
	q.prepare()
	keys := q.keys()
	if e, _ := q.inMemory(keys); e != nil {
		return e, inMemory, nil
	}
	f, first := q.c.flights.join(keys[0], q.stamp, func(s stamp) bool { return q.c.invalidations.isValid(s, q.tags) })
	if !first {
		if err := f.wait(ctx, wait); err != nil {
			return nil, 0, err
		}
		if f.entry != nil && (f.under == q.public || f.under == q.private) {
			return f.entry, inMemory, nil
		}
		q.plan.server.counts[inMemory].misses.Add(1)
		return nil, 0, nil
	}
	q.flight = f
	if e, k := q.inMemory(keys); e != nil { // another flight landed since the first lookup
		q.releaseWaiters(k, e)
		return e, inMemory, nil
	}
	q.plan.server.counts[inMemory].misses.Add(1)
	for _, l := range q.c.outer {
		for _, k := range keys {
			e := l.get(ctx, k)
			if e == nil {
				continue
			}
			e.tags, e.plan = q.tags, q.plan
			if q.c.usable(&e.head, l.id, time.Now()) {
				q.store(k, e)
				q.releaseWaiters(k, e)
				return e, l.id, nil
			}
		}
		q.plan.server.counts[l.id].misses.Add(1)
	}
	return nil, 0, nil
}

func (q *Question) inMemory(keys []key) (*entry, key) {
	for _, k := range keys {
		e := q.c.memory.get(k)
		if e == nil {
			continue
		}
		if !q.c.usable(&e.head, inMemory, time.Now()) {
			q.c.memory.remove(k)
			continue
		}
		if q.rule != nil && q.rule.keys != nil {
			q.rule.keys.GetIfPresent(k) // mark the entry as recently used
		}
		return e, k
	}
	return nil, key{}
}

// Asked records that the upstream sent a request to the client. The result is then not cached,
// because it depends on more than the request, and waiters are released, because a person could
// take a long time to respond. Any goroutine can call Asked before Done.
func (q *Question) Asked() {
	q.askedClient.Store(true)
	q.releaseWaiters(key{}, nil)
}

// Done caches the upstream's response if it is eligible, and releases any waiters. The response is
// nil if none was received.
func (q *Question) Done(ctx context.Context, answer *mcp.Message) {
	defer q.releaseWaiters(key{}, nil)
	if q.sent.IsZero() || answer == nil || q.askedClient.Load() {
		return
	}
	ttl, public := q.cachePolicy(answer.ResultSummary())
	if ttl == 0 || !final(answer) {
		return
	}
	q.c.subscribe(q.plan)
	q.prepare()
	k := q.private
	if public {
		k = q.public
	}
	now := time.Now()
	e := &entry{
		receivedAt: now, ttl: ttl, stamp: q.stamp, tags: q.tags, plan: q.plan,
		latency: now.Sub(q.sent),
	}
	if e.setResult(answer.Result()) != nil {
		return
	}
	if !q.c.invalidations.isValid(e.stamp, e.tags) {
		q.releaseWaiters(k, e) // the waiters' requests also predate the invalidation
		return
	}
	q.store(k, e)
	q.releaseWaiters(k, e)
	for _, l := range q.c.outer {
		if q.rule != nil && q.rule.WriteThrough {
			l.put(ctx, k, e)
		} else {
			l.enqueue(k, e)
		}
	}
}

// cachePolicy returns the TTL of a result and whether all principals can share it. A rule overrides
// the server.
func (q *Question) cachePolicy(result []byte) (ttl time.Duration, public bool) {
	if q.rule != nil {
		ttl, public = time.Duration(q.rule.TTL)*time.Millisecond, q.rule.Public
	} else if ttl = declaredTTL(result); ttl > 0 {
		public = string(mcp.Field(result, "cacheScope")) == `"public"`
		q.plan.public.Store(public)
	}
	return ttl, public && !record.KeepsApart(q.plan.mode)
}

func (q *Question) store(k key, e *entry) {
	q.c.memory.put(k, e)
	if q.rule != nil && q.rule.keys != nil {
		q.rule.keys.Set(k, struct{}{})
	}
}

// releaseWaiters releases the requests that are waiting for q. Only the first call has an effect.
func (q *Question) releaseWaiters(under key, e *entry) {
	if q.flight != nil {
		q.c.flights.finish(q.flight, under, e)
	}
}
