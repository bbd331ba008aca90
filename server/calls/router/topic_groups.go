package router

import (
	"maps"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

const (
	// A subscriptions/listen request to an upstream is no larger than one that this gateway would
	// accept, with room for the rest of the request.
	maxGroupURIs  = record.MaxSubscriptions
	maxGroupBytes = 48 << 10

	// roundPause is the minimum interval between rounds of upstream subscription updates.
	// Subscriptions made in between are batched.
	roundPause = 20 * time.Millisecond
)

// A topicGroup is the set of a source's topics that share one upstream stream. A legacy upstream
// has one group, and a modern upstream has as many as the request limits require. It is guarded by
// the table's lock.
type topicGroup struct {
	topics      map[*topic]struct{}
	uris, bytes int  // number and total size of the resource URIs
	grown       bool // has topics that no listener has requested
	dropped     int  // resources removed since the last request
	asked       bool // a round has waited for the upstream
	established bool // the upstream has opened a stream for this group

	current  *listener   // the active listener; nil if none has started
	next     *listener   // replaces current once it has started; may be nil
	retiring []*listener // replaced listeners that are in their overlap period
}

func (l *topicGroup) add(t *topic) {
	l.topics[t], t.group, l.grown = struct{}{}, l, true
	if t.method == mcp.ResourceUpdated {
		l.uris, l.bytes = l.uris+1, l.bytes+len(mcp.Quote(t.uri))+1
	}
}

func (l *topicGroup) remove(t *topic) {
	delete(l.topics, t)
	t.group = nil
	if t.method == mcp.ResourceUpdated {
		l.uris, l.bytes, l.dropped = l.uris-1, l.bytes-len(mcp.Quote(t.uri))-1, l.dropped+1
	}
}

// hasRoomFor reports whether a modern upstream's group has room for t. A group that the upstream
// has not accepted takes no more topics, because one of its topics may be the cause.
func (l *topicGroup) hasRoomFor(t *topic) bool {
	if l.next != nil || l.current != nil && !l.current.established() {
		return false
	}
	return t.method != mcp.ResourceUpdated || l.uris < maxGroupURIs && l.bytes+len(mcp.Quote(t.uri)) < maxGroupBytes
}

// wake schedules a round that updates the upstream subscriptions. The table must be locked.
func (src *source) wake() {
	if src.due = true; !src.reconciling && src.members > 0 {
		src.reconciling = true
		src.crew.Go(src.reconcile)
	}
}

// reconcile reconciles the listeners with the topics in rounds, and returns when they match. A
// burst of subscriptions takes few rounds, because all that arrive during one round are handled in
// the next.
func (src *source) reconcile() {
	if src.after != nil {
		<-src.after // the previous source must not unsubscribe this source's topics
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
		if wait.Sleep(src.ctx, roundPause) != nil {
			return
		}
	}
}

// plan assigns each new topic to a group and returns the groups whose listeners need an update. It
// returns false if there is no work.
func (src *source) plan() (stale []*topicGroup, ok bool) {
	src.t.mu.Lock()
	defer src.t.mu.Unlock()
	if !src.due || src.members == 0 || src.outdated {
		src.reconciling = false
		return nil, false
	}
	at := 0
	for _, t := range src.fresh {
		if src.topics[t.subject] != t {
			continue // the topic has no subscribers left
		}
		for src.modern && at < len(src.groups) && !src.groups[at].hasRoomFor(t) {
			at++
		}
		if at == len(src.groups) {
			src.newTopicGroup()
		}
		src.groups[at].add(t)
	}
	src.due, src.fresh = false, nil
	src.groups = slices.DeleteFunc(src.groups, func(l *topicGroup) bool {
		if !src.modern || len(l.topics) > 0 {
			return false
		}
		l.current.close()
		l.next.close()
		return true
	})
	for _, l := range src.groups {
		// A modern upstream needs a new request for the whole group, so removals wait until half of
		// the group is unused. A legacy upstream is updated one resource at a time, which may still
		// be in progress.
		if src.modern && (l.grown || l.dropped >= max(l.uris, 1)) || !src.modern && (l.grown || l.dropped > 0) && l.next == nil {
			stale = append(stale, l)
		}
	}
	return stale, true
}

func (src *source) newTopicGroup() *topicGroup {
	l := &topicGroup{topics: make(map[*topic]struct{})}
	src.groups = append(src.groups, l)
	return l
}

// A topicSet is the set of topics that a listener requests from an upstream.
type topicSet struct {
	topics  []*topic
	lists   filter   // without URIs
	uris    []string // sorted
	retries map[string]bool
}

// topicSet returns the group's current topics and marks the group as up to date. The table must be
// locked.
func (l *topicGroup) topicSet() *topicSet {
	o := &topicSet{topics: slices.Collect(maps.Keys(l.topics)), retries: make(map[string]bool)}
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
			if t.retry {
				o.retries[t.uri], t.retry = true, false
			}
		}
	}
	slices.Sort(o.uris)
	l.grown, l.dropped = false, 0
	return o
}

// satisfies reports whether o requests exactly the same as other, and other has no retries.
func (o *topicSet) satisfies(other *topicSet) bool {
	return o.lists.Tools == other.lists.Tools && o.lists.Prompts == other.lists.Prompts && o.lists.Resources == other.lists.Resources &&
		len(other.retries) == 0 && slices.Equal(o.uris, other.uris)
}

// renew requests the topics of a group from the upstream. It amends the current listener if
// possible and returns nil. Otherwise it starts and returns a new listener.
func (src *source) renew(l *topicGroup) *listener {
	src.t.mu.Lock()
	o, current, pending := l.topicSet(), l.current, l.next
	l.next = nil
	pending.close()
	same := current != nil && pending == nil && current.order.satisfies(o)
	src.t.mu.Unlock()

	var refusals []string
	if current != nil && !same && (!src.modern || current.established()) { // a session uses a dual-era upstream as a legacy upstream
		refusals, same = current.update(o)
	}
	if same {
		src.t.mu.Lock()
		defer src.t.mu.Unlock()
		if current.order.satisfies(o) {
			refusals = current.rejectedURIs
		}
		current.order, current.rejectedURIs = o, refusals
		src.recordListenResult(current, false)
		return nil
	}
	if current != nil && !src.modern && !current.established() {
		current.close() // a session has one stream, which the old listener could take first
		<-current.ended
	}
	src.t.mu.Lock()
	defer src.t.mu.Unlock()
	l.next = src.listen(l, o)
	return l.next
}

// awaitAll waits up to readyWait for the listeners to start or fail.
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

// endRound wakes the waiters of a round. If a modern upstream did not accept an enlarged group, the
// current listener continues and the new topics move to a separate group. One bad URI thus cannot
// stop the updates of other topics.
func (src *source) endRound(lanes []*topicGroup) {
	src.t.mu.Lock()
	defer src.t.mu.Unlock()
	for _, l := range lanes {
		if l.asked = true; !src.modern || l.next == nil || l.current == nil || !l.current.established() {
			continue
		}
		l.next.close()
		l.next = nil
		var apart *topicGroup
		for t := range l.topics {
			if t.state == topicPending {
				if apart == nil {
					apart = src.newTopicGroup()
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

// recordListenResult records the upstream's response to a listener's request. If gap is true,
// notifications may have been missed. The table must be locked.
func (src *source) recordListenResult(l *listener, gap bool) {
	silent, j := make(map[subject]bool, len(l.rejectedURIs)), src.t.authorizer()
	for _, uri := range l.rejectedURIs {
		silent[resource(uri)] = true
	}
	for _, t := range l.order.topics {
		switch {
		case t.group != l.group || t.retry:
		case silent[t.subject]:
			src.recordResponse(t, rejected, gap, &j)
		default:
			src.recordResponse(t, topicAccepted, gap, &j)
		}
	}
}
