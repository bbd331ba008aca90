package router

import (
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/mcp"
)

// A target is what a client wants of one upstream.
type target struct {
	alias  string
	modern bool // the upstream tells only what a listener asks for, and cannot be asked for more later
	wishes []wish
}

// A wish is one thing that a client wants to hear of.
type wish struct {
	subject
	requested bool // the client has asked the upstream for it by a request
}

// A place is where in the table a subscription is, for one upstream.
type place struct {
	target
	source *source
}

// wishesAt are the resources of an upstream whose updates are among the interests, and at the endpoint
// of one upstream its lists. Requested says which the client asks the upstream for itself.
func wishesAt(e endpoint, alias string, lists filter, interests []interest, requested func(interest) bool) []wish {
	var wishes []wish
	for _, method := range []string{mcp.ToolsListChanged, mcp.PromptsListChanged, mcp.ResourcesListChanged} {
		if !e.joined() && lists.takes(method) {
			wishes = append(wishes, wish{subject: subject{method: method}})
		}
	}
	for _, i := range interests {
		if i.server == alias && i.events&record.EventUpdate != 0 {
			wishes = append(wishes, wish{resource(i.uri), requested(i)})
		}
	}
	return wishes
}

func (s *subscription) place(alias string) *place {
	if at := slices.IndexFunc(s.places, func(p *place) bool { return p.alias == alias }); at >= 0 {
		return s.places[at]
	}
	return nil
}

// settle has s in the table at every upstream that has something to say to its client by now, and that
// the client may use, and at no other.
func (s *subscription) settle() {
	sight := s.e.sight(s.t.now())
	var places []*place
	for _, to := range s.client.targets() {
		if sight.Reaches(to.alias) {
			places = append(places, s.settleAt(s.place(to.alias), to))
		}
	}
	s.t.mu.Lock()
	defer s.t.mu.Unlock()
	for _, p := range s.places {
		if !slices.Contains(places, p) {
			s.quit(p)
		}
	}
	s.places = places
}

// settleAt gives the place of s at an upstream: p if that is still right, else a new one.
func (s *subscription) settleAt(p *place, to target) *place {
	if p != nil && p.modern == to.modern && s.stay(p, to.wishes) {
		return p
	}
	key, as, err := s.t.sourceFor(s, to)
	s.t.mu.Lock()
	defer s.t.mu.Unlock()
	if err != nil && !s.joined {
		s.stop(err)
	}
	// A session that comes to listen has missed nothing, or was told so, but at the aggregate it comes to
	// a modern upstream only after it has subscribed there.
	owed := oweBegun
	switch {
	case p != nil && p.source.tried:
		owed = oweChange
	case s.id == "" && (!to.modern || !s.joined):
		owed = oweNothing
	}
	src := s.t.source(key, as)
	src.members++
	for _, w := range to.wishes {
		src.add(s, w, owed)
	}
	return &place{to, src}
}

// stay changes the wishes of s at a place; false if its source is of no more use.
func (s *subscription) stay(p *place, wishes []wish) bool {
	s.t.mu.Lock()
	defer s.t.mu.Unlock()
	if p.source.outdated {
		return false
	}
	if slices.Equal(p.wishes, wishes) {
		return true
	}
	gone := make(map[wish]bool, len(p.wishes))
	for _, w := range p.wishes {
		gone[w] = true
	}
	fresh := slices.DeleteFunc(slices.Clone(wishes), func(w wish) bool { return gone[w] })
	for _, w := range wishes {
		delete(gone, w)
	}
	for w := range gone {
		p.source.remove(s, w.subject)
	}
	for _, w := range fresh {
		p.source.add(s, w, oweBegun)
	}
	p.wishes = wishes
	return true
}

// quit gives up a place. The table is locked.
func (s *subscription) quit(p *place) {
	for _, w := range p.wishes {
		p.source.remove(s, w.subject)
	}
	if p.source.members--; p.source.members == 0 {
		s.feed.closing.Go(p.source.close)
	}
}
