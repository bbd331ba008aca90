package router

import (
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// A target is the set of topics that a client needs from one upstream.
type target struct {
	alias  string
	modern bool // the upstream sends only requested topics, and a stream cannot be extended
	wanted []wantedSubject
}

// restrictTo removes the resources that the view of a virtual server does not include, and reports whether
// that server includes anything of the upstream. A permission on a virtual server covers all upstreams, so
// the caller's permissions do not exclude them.
func (t *target) restrictTo(v *catalog.View) bool {
	_, included := v.Slice(t.alias)
	t.wanted = slices.DeleteFunc(t.wanted, func(w wantedSubject) bool {
		if w.method != mcp.ResourceUpdated {
			return false
		}
		reached := v.Reaches(t.alias, w.uri)
		included = included || reached
		return !reached
	})
	return included
}

// A wantedSubject is one subject that a client subscribes to.
type wantedSubject struct {
	subject
	requested bool // the client subscribed at the upstream with its own request
}

// A membership attaches a subscription to the source of one upstream.
type membership struct {
	target
	source *source
}

// wantedSubjectsAt returns the upstream's resources for which interests request updates and, at a
// single-upstream endpoint, the requested lists. The requested function reports whether the client
// subscribes at the upstream itself.
func wantedSubjectsAt(e endpoint, alias string, lists filter, interests []interest, requested func(interest) bool) []wantedSubject {
	var wishes []wantedSubject
	for _, method := range []string{mcp.ToolsListChanged, mcp.PromptsListChanged, mcp.ResourcesListChanged} {
		if !e.joined() && lists.includes(method) {
			wishes = append(wishes, wantedSubject{method: method})
		}
	}
	for _, i := range interests {
		if i.server == alias && i.events&record.EventUpdate != 0 {
			wishes = append(wishes, wantedSubject{resource(i.uri), requested(i)})
		}
	}
	return wishes
}

func (s *subscription) membershipAt(alias string) *membership {
	if at := slices.IndexFunc(s.memberships, func(p *membership) bool { return p.alias == alias }); at >= 0 {
		return s.memberships[at]
	}
	return nil
}

// reconcile updates the memberships of s to match the client's current targets, excluding upstreams
// that the client is not allowed to use, and what its virtual server no longer includes.
func (s *subscription) reconcile() {
	k := s.e.viewAt(s.t.now())
	var places []*membership
	for _, to := range s.client.targets() {
		if k.by.Reaches(to.alias) && (!s.e.isVirtual() || to.restrictTo(k.unfiltered)) {
			places = append(places, s.reconcileAt(s.membershipAt(to.alias), to))
		}
	}
	s.t.mu.Lock()
	defer s.t.mu.Unlock()
	for _, p := range s.memberships {
		if !slices.Contains(places, p) {
			s.quit(p)
		}
	}
	s.memberships = places
}

// reconcileAt returns the membership of s at an upstream: p if it is still valid, and a new
// membership otherwise.
func (s *subscription) reconcileAt(p *membership, to target) *membership {
	if p != nil && p.modern == to.modern && s.updateWanted(p, to.wanted) {
		return p
	}
	key, as, err := s.t.sourceFor(s, to)
	s.t.mu.Lock()
	defer s.t.mu.Unlock()
	if err != nil && !s.joined {
		s.stop(err)
	}
	// A session that starts listening has missed nothing, or has already been notified of the gap.
	// At an aggregate, however, it joins a modern upstream's source only after it has subscribed.
	owed := catchUpSubscribed
	switch {
	case p != nil && p.source.tried:
		owed = catchUpChange
	case s.id == "" && (!to.modern || !s.joined):
		owed = catchUpNone
	}
	src := s.t.source(key, as)
	src.members++
	for _, w := range to.wanted {
		src.add(s, w, owed)
	}
	return &membership{to, src}
}

// updateWanted updates the wanted subjects of s at p. It returns false if the source is outdated.
func (s *subscription) updateWanted(p *membership, wishes []wantedSubject) bool {
	s.t.mu.Lock()
	defer s.t.mu.Unlock()
	if p.source.outdated {
		return false
	}
	if slices.Equal(p.wanted, wishes) {
		return true
	}
	gone := make(map[wantedSubject]bool, len(p.wanted))
	for _, w := range p.wanted {
		gone[w] = true
	}
	fresh := slices.DeleteFunc(slices.Clone(wishes), func(w wantedSubject) bool { return gone[w] })
	for _, w := range wishes {
		delete(gone, w)
	}
	for w := range gone {
		p.source.remove(s, w.subject)
	}
	for _, w := range fresh {
		p.source.add(s, w, catchUpSubscribed)
	}
	p.wanted = wishes
	return true
}

// quit removes s from the source of p, and closes the source if s was its last member. The table
// must be locked.
func (s *subscription) quit(p *membership) {
	for _, w := range p.wanted {
		p.source.remove(s, w.subject)
	}
	if p.source.members--; p.source.members == 0 {
		s.feed.closing.Go(p.source.close)
	}
}
