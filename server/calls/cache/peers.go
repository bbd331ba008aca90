package cache

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/internal/wait/aligned"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// Peer operations (docs/format/peer.md).
var (
	opInvalidations = peer.Op[invalidationBatch, confirmation](peerop.CacheInvalidations)
	opStatus        = peer.Op[struct{}, adminapi.NodeCache](peerop.CacheStatus)
)

const (
	sendTimeout = time.Second           // timeout for one message
	firstRetry  = 25 * time.Millisecond // initial retry delay; doubles up to tick
)

// invalidationBatch is the message that carries the invalidations that a node has not confirmed
// yet. It is built from the tables at send time, so there is no queue and nothing can be lost.
type invalidationBatch struct {
	Count  count             `cbor:"1,keyasint"`
	Events []event           `cbor:"2,keyasint,omitempty"`
	Holds  map[string]uint64 `cbor:"3,keyasint,omitempty"` // upstreams that the sender caches, with their record revisions
}

type confirmation struct {
	Process uint64 `cbor:"1,keyasint"`
}

// A link sends invalidations to one node, one message at a time.
type link struct {
	node string
	wake chan struct{}
	stop context.CancelFunc

	// Guarded by peers.mu.
	confirmed uint64 // latest event that the node has confirmed
	failing   bool   // the last send failed
}

type peers struct {
	c       *Cache
	members chan struct{} // signals that the membership could have changed

	mu            sync.Mutex
	links         map[string]*link
	cachedVersion uint64        // counts changes to the upstreams that this node caches
	progress      chan struct{} // closed after any send attempt; nil if there are no waiters
}

func newPeers(c *Cache) *peers {
	p := &peers{c: c, members: make(chan struct{}, 1), links: make(map[string]*link)}
	c.node.Handle(opInvalidations.ServedBy(p.receive))
	c.node.Handle(opStatus.ServedBy(func(context.Context, peer.From, struct{}) (adminapi.NodeCache, error) {
		return c.status(), nil
	}))
	return p
}

func (p *peers) receive(_ context.Context, from peer.From, n invalidationBatch) (confirmation, error) {
	if p.c.invalidations.receive(from.Node, n.Count, n.Events) {
		p.refreshMembers()
	}
	for alias, revision := range n.Holds {
		if record.ValidAlias(alias) == nil {
			p.c.want(p.c.server(alias), revision)
		}
	}
	return confirmation{p.c.invalidations.stamp()[0].Process}, nil
}

// refreshMembers is like wakeLinks, but also refreshes the membership so that new nodes are
// included.
func (p *peers) refreshMembers() {
	wait.Wake(p.members)
	p.wakeLinks()
}

// wakeLinks wakes every link to send its pending invalidations. It does not block.
func (p *peers) wakeLinks() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, l := range p.links {
		wait.Wake(l.wake)
	}
}

// announceCached notifies the other nodes that this node has started caching another upstream.
func (p *peers) announceCached() {
	p.mu.Lock()
	p.cachedVersion++
	p.mu.Unlock()
	p.wakeLinks()
}

// await waits until all nodes have confirmed the event with the given number, and returns the nodes
// that have not. It waits no longer than limit, and not for nodes whose last send failed.
func (p *peers) await(ctx context.Context, number uint64, limit time.Duration) (lacking []string) {
	late := time.NewTimer(limit)
	defer late.Stop()
	for {
		lacking, progress := p.unconfirmed(number)
		if progress == nil {
			return lacking
		}
		select {
		case <-progress:
		case <-late.C:
			return lacking
		case <-ctx.Done():
			return lacking
		}
	}
}

// unconfirmed returns the nodes that have not confirmed the given event. progress is nil if there
// are no such nodes or all of them are failing.
func (p *peers) unconfirmed(number uint64) (nodes []string, progress <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, l := range p.links {
		if l.confirmed >= number {
			continue
		}
		nodes = append(nodes, l.node)
		if !l.failing {
			if p.progress == nil {
				p.progress = make(chan struct{})
			}
			progress = p.progress
		}
	}
	slices.Sort(nodes)
	return nodes, progress
}

// run maintains a link to each other member until ctx is done.
func (p *peers) run(ctx context.Context) {
	crew, ctx := supervise.NewCrew(ctx)
	defer crew.Stop()
	defer p.follow(ctx, crew, nil)
	t := aligned.NewTicker(tick)
	defer t.Stop()
	for {
		status := p.c.node.Status()
		p.follow(ctx, crew, slices.Concat(status.Voters, status.Replicas))
		select {
		case <-p.members:
		case <-t.C:
		case <-ctx.Done():
			return
		}
	}
}

func (p *peers) follow(ctx context.Context, crew *supervise.Crew, members []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.links, func(node string, l *link) bool {
		gone := !slices.Contains(members, node)
		if gone {
			l.stop()
		}
		return gone
	})
	for _, node := range members {
		if node == p.c.self || p.links[node] != nil {
			continue
		}
		ctx, stop := context.WithCancel(ctx)
		l := &link{node: node, wake: make(chan struct{}, 1), stop: stop}
		p.links[node] = l
		crew.Go(func() { p.serve(ctx, l) })
	}
}

// serve sends invalidations to one node until ctx is done.
func (p *peers) serve(ctx context.Context, l *link) {
	var has peerState
	backoff := wait.Backoff{Min: firstRetry, Max: tick}
	for {
		var retry <-chan time.Time
		err := p.send(ctx, l, &has)
		if err != nil {
			p.c.c.Logger.Debug("cannot send cache invalidations to a node", "node", l.node, "err", err)
			retry = time.After(backoff.Next())
		} else {
			backoff.Reset()
		}
		p.tried(l, has.events, err != nil)
		select {
		case <-l.wake:
		case <-retry:
		case <-ctx.Done():
			return
		}
	}
}

// peerState records what a peer process has confirmed.
type peerState struct{ process, events, cachedVersion uint64 }

func (p *peers) send(ctx context.Context, l *link, has *peerState) error {
	p.mu.Lock()
	holds := p.cachedVersion
	p.mu.Unlock()
	if holds == has.cachedVersion && p.c.invalidations.stamp()[0].Events == has.events {
		return nil
	}
	var n invalidationBatch
	n.Events, n.Count = p.c.invalidations.since(has.events)
	if holds != has.cachedVersion {
		n.Holds = p.c.cachedUpstreams()
	}
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	said, err := opInvalidations.Call(ctx, p.c.node, l.node, n)
	if err != nil {
		return err
	}
	if said.Process != has.process && n.Holds == nil { // the node restarted, so send the holdings again
		holds = 0
		wait.Wake(l.wake)
	}
	*has = peerState{said.Process, n.Count.Events, holds}
	return nil
}

func (p *peers) tried(l *link, confirmed uint64, failing bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	l.confirmed, l.failing = confirmed, failing
	if p.progress != nil {
		close(p.progress)
		p.progress = nil
	}
}
