package cache

import (
	"sync/atomic"

	"github.com/maypok86/otter/v2"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A server holds the cache state of one upstream across revisions of its record.
type server struct {
	alias  string
	plan   atomic.Pointer[plan]
	counts [levels]counts

	// If no node caches an upstream, its invalidations are not sent, so calls to it have no cache
	// overhead.
	cachedRevision atomic.Uint64 // latest record revision under which this node caches results
	wanted         atomic.Uint64 // like cachedRevision, but for any node
	skipped        atomic.Bool   // an invalidation was skipped

	tag, written, tools, prompts, resources tag
}

// server returns the state for alias, creating it if necessary. There is one entry per upstream.
func (c *Cache) server(alias string) *server {
	s, ok := c.servers.Load(alias)
	if !ok {
		s, _ = c.servers.LoadOrStore(alias, &server{
			alias: alias, tag: tagOf(alias), written: tagOf(alias, "written"),
			tools: tagOf(alias, "tools"), prompts: tagOf(alias, "prompts"), resources: tagOf(alias, "resources"),
		})
	}
	return s.(*server)
}

func (c *Cache) all(yield func(*server) bool) {
	c.servers.Range(func(_, s any) bool { return yield(s.(*server)) })
}

// raise sets n to at least to, and reports whether it changed n.
func raise(n *atomic.Uint64, to uint64) bool {
	for old := n.Load(); old < to; old = n.Load() {
		if n.CompareAndSwap(old, to) {
			return true
		}
	}
	return false
}

// subscribe subscribes this node to the upstream's invalidations from all nodes.
func (c *Cache) subscribe(p *plan) {
	if raise(&p.server.cachedRevision, p.revision) {
		c.want(p.server, p.revision)
		c.peers.announceCached()
	}
}

// want records that some node caches the upstream's results. If an invalidation was skipped
// earlier, that node's results could be stale, so want invalidates the whole upstream.
func (c *Cache) want(s *server, revision uint64) {
	if raise(&s.wanted, revision) && s.skipped.Swap(false) {
		c.invalidations.invalidate(s.tag)
		c.peers.wakeLinks()
	}
}

// cachedUpstreams returns the upstreams that this node caches, with their record revisions.
func (c *Cache) cachedUpstreams() map[string]uint64 {
	all := make(map[string]uint64)
	for s := range c.all {
		if revision := s.cachedRevision.Load(); revision > 0 {
			all[s.alias] = revision
		}
	}
	return all
}

// A plan is the caching configuration from one revision of an upstream's record.
type plan struct {
	server   *server
	revision uint64
	mode     string // session mode
	disabled bool   // or it runs in its clients, whose results no other session may receive
	rules    []rule

	public atomic.Bool // the last result with a ttlMs was public
}

type rule struct {
	record.CacheRule
	keys boundedMap[struct{}] // keys cached under this rule, to enforce MaxSize; nil if unlimited
}

// planOf returns the current plan for alias, or nil if there is no such upstream.
func (c *Cache) planOf(alias string) *plan {
	u, err := c.lookup(alias)
	if err != nil {
		return nil
	}
	s := c.server(alias)
	for {
		old := s.plan.Load()
		if old != nil && old.revision >= u.Revision {
			return old
		}
		s.plan.CompareAndSwap(old, c.newPlan(s, u.Revision, u.SessionMode, u.Disabled || u.Transport == record.TransportClient, u.Cache))
	}
}

func (c *Cache) newPlan(s *server, revision uint64, mode string, disabled bool, rules []record.CacheRule) *plan {
	p := &plan{server: s, revision: revision, mode: mode, disabled: disabled}
	for _, r := range rules {
		made := rule{CacheRule: r}
		if r.MaxSize > 0 {
			made.keys = otter.Must(&otter.Options[key, struct{}]{
				MaximumSize: int(r.MaxSize), Executor: syncExecutor,
				OnDeletion: func(e otter.DeletionEvent[key, struct{}]) {
					if e.WasEvicted() {
						c.memory.remove(e.Key)
						c.disk.remove(e.Key)
					}
				},
			})
		}
		p.rules = append(p.rules, made)
	}
	return p
}

// watched reports whether any node could have cached results of the upstream.
func (p *plan) watched() bool { return len(p.rules) > 0 || p.server.wanted.Load() >= p.revision }

// ruleFor returns the most specific rule that matches r, or nil.
func (p *plan) ruleFor(r *Request, names record.NameLookup) *rule {
	what := record.CacheLists
	switch r.Message.Method() {
	case mcp.ToolsCall:
		what = record.CacheTool
	case mcp.ResourcesRead, mcp.SkillsGet:
		what = record.CacheResource
	}
	var best *rule
	closest := 0
	for i := range p.rules {
		var fit int
		if what == record.CacheTool {
			fit = p.rules[i].FitTool(names.Tool(r.Server, r.Item))
		} else {
			fit = p.rules[i].Fit(what, r.Item)
		}
		if fit > closest {
			best, closest = &p.rules[i], fit
		}
	}
	if best != nil && what == record.CacheTool && !r.ReadOnly && !best.EvenIfItWrites {
		return nil
	}
	return best
}
