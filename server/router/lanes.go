package router

import (
	"maps"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/mcp"
)

const (
	// A subscriptions/listen at an upstream asks for no more than this gateway takes in one itself,
	// with room for the rest of the request.
	maxLaneURIs  = record.MaxSubscriptions
	maxLaneBytes = 48 << 10

	// roundPause is how far apart an upstream is asked for more at least: what is subscribed to
	// meanwhile is asked for together.
	roundPause = 20 * time.Millisecond
)

// A lane is the topics of a source that one listener asks for. A legacy upstream has one lane, a modern
// one as many as it takes. The table's lock guards it.
type lane struct {
	topics      map[*topic]struct{}
	uris, bytes int  // of those that are resources
	grown       bool // it has topics that no listener has asked for
	dropped     int  // how many its listener has asked for that nobody wants any more
	asked       bool // a round has waited for the upstream
	stood       bool // it has opened a stream for this lane

	current *listener   // that has begun; nil: none has
	next    *listener   // that takes over when it has begun; nil: there is none
	leaving []*listener // that were taken over from, and are heard for a moment longer
}

func (l *lane) add(t *topic) {
	l.topics[t], t.lane, l.grown = struct{}{}, l, true
	if t.method == mcp.ResourceUpdated {
		l.uris, l.bytes = l.uris+1, l.bytes+len(mcp.Quote(t.uri))+1
	}
}

func (l *lane) remove(t *topic) {
	delete(l.topics, t)
	t.lane = nil
	if t.method == mcp.ResourceUpdated {
		l.uris, l.bytes, l.dropped = l.uris-1, l.bytes-len(mcp.Quote(t.uri))-1, l.dropped+1
	}
}

// takes reports whether a lane of a modern upstream has room for t. One that the upstream has not
// agreed to has none: the reason may be one of its topics.
func (l *lane) takes(t *topic) bool {
	if l.next != nil || l.current != nil && !l.current.stands() {
		return false
	}
	return t.method != mcp.ResourceUpdated || l.uris < maxLaneURIs && l.bytes+len(mcp.Quote(t.uri)) < maxLaneBytes
}

// wake has the upstream asked for what is wanted by now. The table is locked.
func (src *source) wake() {
	if src.due = true; !src.keeping && src.members > 0 {
		src.keeping = true
		src.crew.Go(src.keep)
	}
}

// keep brings the listeners in line with the topics, round by round, and ends when they are. A burst
// of subscriptions costs a few rounds: all that come during one are in the next.
func (src *source) keep() {
	if src.after != nil {
		<-src.after // what that takes back at the upstream must not be what this one has asked for
	}
	for {
		lanes, ok := src.plan()
		if !ok {
			return
		}
		var begun []*listener
		for _, l := range lanes {
			if next := src.renew(l); next != nil {
				begun = append(begun, next)
			}
		}
		src.awaitAll(begun)
		src.endRound(lanes)
		if pause(src.ctx, roundPause) != nil {
			return
		}
	}
}

// plan gives each topic a lane, and returns the lanes whose listeners are not what they should be. False:
// there is nothing to do.
func (src *source) plan() (stale []*lane, ok bool) {
	src.t.mu.Lock()
	defer src.t.mu.Unlock()
	if !src.due || src.members == 0 || src.outdated {
		src.keeping = false
		return nil, false
	}
	at := 0
	for _, t := range src.fresh {
		if src.topics[t.subject] != t {
			continue // nobody wants it any more
		}
		for src.modern && at < len(src.lanes) && !src.lanes[at].takes(t) {
			at++
		}
		if at == len(src.lanes) {
			src.newLane()
		}
		src.lanes[at].add(t)
	}
	src.due, src.fresh = false, nil
	src.lanes = slices.DeleteFunc(src.lanes, func(l *lane) bool {
		if !src.modern || len(l.topics) > 0 {
			return false
		}
		l.current.close()
		l.next.close()
		return true
	})
	for _, l := range src.lanes {
		// A modern upstream is asked anew for all of a lane, so that waits until half of it is unwanted.
		// A legacy one is asked one by one, and may be in the midst of that.
		if src.modern && (l.grown || l.dropped >= max(l.uris, 1)) || !src.modern && (l.grown || l.dropped > 0) && l.next == nil {
			stale = append(stale, l)
		}
	}
	return stale, true
}

func (src *source) newLane() *lane {
	l := &lane{topics: make(map[*topic]struct{})}
	src.lanes = append(src.lanes, l)
	return l
}

// An order is what a listener asks of an upstream.
type order struct {
	topics []*topic
	lists  filter   // without URIs
	uris   []string // sorted
	again  map[string]bool
}

// order is what l is to ask for now. The table is locked.
func (l *lane) order() *order {
	o := &order{topics: slices.Collect(maps.Keys(l.topics)), again: make(map[string]bool)}
	for _, t := range o.topics {
		switch {
		case t.method == mcp.ToolsListChanged:
			o.lists.Tools = true
		case t.method == mcp.PromptsListChanged:
			o.lists.Prompts = true
		case t.method == mcp.ResourcesListChanged:
			o.lists.Resources = true
		case t.method == mcp.ResourceUpdated && !t.requested:
			o.uris = append(o.uris, t.uri)
			if t.again {
				o.again[t.uri], t.again = true, false
			}
		}
	}
	slices.Sort(o.uris)
	l.grown, l.dropped = false, 0
	return o
}

// asks reports whether a listener with o hears all that one with other would, and no more.
func (o *order) asks(other *order) bool {
	return o.lists.Tools == other.lists.Tools && o.lists.Prompts == other.lists.Prompts && o.lists.Resources == other.lists.Resources &&
		len(other.again) == 0 && slices.Equal(o.uris, other.uris)
}

// renew has the upstream asked for the topics of a lane: by its listener if that can be told of others,
// else by a new one, which is returned.
func (src *source) renew(l *lane) *listener {
	src.t.mu.Lock()
	o, current, pending := l.order(), l.current, l.next
	l.next = nil
	pending.close()
	same := current != nil && pending == nil && current.order.asks(o)
	src.t.mu.Unlock()

	var refusals []string
	if current != nil && !same && (!src.modern || current.stands()) { // one of both eras is of the legacy one to a session
		refusals, same = current.amend(o)
	}
	if same {
		src.t.mu.Lock()
		defer src.t.mu.Unlock()
		if current.order.asks(o) {
			refusals = current.refusals
		}
		current.order, current.refusals = o, refusals
		src.settle(current, false)
		return nil
	}
	if current != nil && !src.modern && !current.stands() {
		current.close() // a session has one stream, which it might take first
		<-current.ended
	}
	src.t.mu.Lock()
	defer src.t.mu.Unlock()
	l.next = src.listen(l, o)
	return l.next
}

// awaitAll waits until listeners have begun or failed, at most for readyWait.
func (src *source) awaitAll(listeners []*listener) {
	late := time.NewTimer(readyWait)
	defer late.Stop()
	for _, l := range listeners {
		select {
		case <-l.answered:
		case <-late.C:
			return
		case <-src.ctx.Done():
			return
		}
	}
}

// endRound tells who waits. Where a modern upstream has not agreed to more, the listener that stands
// goes on, and the new topics get a lane of their own: one bad URI must not cost others their updates.
func (src *source) endRound(lanes []*lane) {
	src.t.mu.Lock()
	defer src.t.mu.Unlock()
	for _, l := range lanes {
		if l.asked = true; !src.modern || l.next == nil || l.current == nil || !l.current.stands() {
			continue
		}
		l.next.close()
		l.next = nil
		var apart *lane
		for t := range l.topics {
			if t.state == unasked {
				if apart == nil {
					apart = src.newLane()
				}
				l.remove(t)
				apart.add(t)
				src.due = true
			}
		}
		l.grown, l.dropped = false, 0
	}
	src.progressed()
}

// settle notes what the upstream has said to the order of a listener. With gap set it may have said
// something that was not heard. The table is locked.
func (src *source) settle(l *listener, gap bool) {
	silent, j := make(map[subject]bool, len(l.refusals)), src.t.judge()
	for _, uri := range l.refusals {
		silent[resource(uri)] = true
	}
	for _, t := range l.order.topics {
		switch {
		case t.lane != l.lane || t.again:
		case silent[t.subject]:
			src.answered(t, refused, gap, &j)
		default:
			src.answered(t, agreed, gap, &j)
		}
	}
}
