package access

import (
	"maps"
	"slices"
	"sync"
	"weak"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// sharing deduplicates Rights, so that callers with the same rules get the same pointer. Successive
// Policies use the same sharing, so a rule change replaces only the Rights that it affects.
type sharing struct {
	mu      sync.Mutex
	rights  map[string]weak.Pointer[Rights] // by Rights.rules
	sweepAt int                             // the size at which the entries of freed Rights are removed

	budget itemSetBudget
}

const minSweep = 1024

// same returns the shared Rights with the rules of r. s can be nil.
func (s *sharing) same(r *Rights) *Rights {
	if s == nil {
		return r
	}
	key := r.rules()
	s.mu.Lock()
	defer s.mu.Unlock()
	if known := s.rights[key].Value(); known != nil {
		return known
	}
	if s.rights == nil {
		s.rights = make(map[string]weak.Pointer[Rights])
	}
	if len(s.rights) >= s.sweepAt {
		maps.DeleteFunc(s.rights, func(_ string, p weak.Pointer[Rights]) bool { return p.Value() == nil })
		s.sweepAt = max(2*len(s.rights), minSweep)
	}
	r.shared, r.bytes = s, r.size(key)
	s.rights[key] = weak.Make(r)
	return r
}

// A split is a result of Rights.Split.
type split struct {
	via    string
	common *Rights
	named  []string
}

// Split separates the permissions on servers that r names exactly from those on all other servers,
// which many callers have in common. named is sorted, and the caller must not modify it.
//
// At a server that is not in named, common gives the same results of Sees and Reaches as r, for the
// virtual server via ("" for none). common is nil if r reaches no such server.
func (r *Rights) Split(via string) (common *Rights, named []string) {
	s := r.lastSplit.Load()
	if s == nil || s.via != via {
		s = r.split(via)
		r.lastSplit.Store(s)
	}
	return s.common, s.named
}

func (r *Rights) split(via string) *split {
	s, common := &split{via: via}, &Rights{Mode: r.Mode, listed: r.listed}
	for _, h := range r.roles {
		named, wildcards := splitPatterns(h.allow, via)
		if h.on != nil && len(wildcards) > 0 {
			named, wildcards = splitPatterns(h.on, via)
			h.on = wildcards
		} else if len(wildcards) > 0 {
			named = nil // the role is the same for all who hold it
		}
		if s.named = append(s.named, named...); len(wildcards) > 0 {
			common.roles = append(common.roles, h)
		}
	}
	if r.limit != nil {
		limit, named := r.limit.Split(via)
		if common.limit, s.named = limit, append(s.named, named...); limit == nil {
			common.roles = nil
		}
	}
	slices.Sort(s.named)
	s.named = slices.Compact(s.named)
	if len(common.roles) > 0 {
		s.common = r.shared.same(common)
	}
	return s
}

// splitPatterns returns the servers that patterns name exactly, and the patterns that can match items of
// other servers. It drops the patterns for resources of the admin API.
func splitPatterns(patterns []record.Pattern, via string) (named []string, wildcards []record.Pattern) {
	for _, p := range patterns {
		isItem := p.What == record.PatternTool || p.What == record.PatternPrompt || p.What == record.PatternResource
		switch {
		case isItem && p.OneServer():
			named = append(named, p.Server)
		case p.What == record.PatternServer && !p.Prefix && !p.Glob && p.Name != via:
			named = append(named, p.Name)
		case isItem || p.What == record.PatternServer || p.What == record.PatternAll:
			wildcards = append(wildcards, p)
		}
	}
	return named, wildcards
}
