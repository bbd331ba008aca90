package audit

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
)

// opStore is the peer operation that stores a block on another node (docs/format/peer.md).
var opStore = peer.Op[storeRequest, storeResponse](peerop.AuditStore)

type storeRequest struct {
	Chain string `cbor:"1,keyasint"`
	Block []byte `cbor:"2,keyasint,omitempty"` // empty to query the state of the copy
}

type storeResponse struct {
	Block uint64 `cbor:"1,keyasint,omitempty"` // number of the last stored block; 0 if none
	Row   uint64 `cbor:"2,keyasint,omitempty"` // number of the last event in that block
}

// copies holds this node's copies of other nodes' chains.
type copies struct {
	mu     sync.Mutex
	by     map[string]*chainCopy
	closed atomic.Bool // the node is starting or stopping
}

// A chainCopy is a copy of one chain. mu serializes its users.
type chainCopy struct {
	mu sync.Mutex
	w  *auditstore.Writer // nil if not open
}

func (c *copies) of(name string) *chainCopy {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.by == nil {
		c.by = make(map[string]*chainCopy)
	}
	if c.by[name] == nil {
		c.by[name] = new(chainCopy)
	}
	return c.by[name]
}

// close waits for current users and closes all copies. They cannot be reopened until Run starts
// again.
func (c *copies) close() (err error) {
	c.closed.Store(true)
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, k := range c.by {
		k.mu.Lock()
		if k.w != nil {
			err = errors.Join(err, k.w.Close())
		}
		k.w = nil
		k.mu.Unlock()
	}
	return err
}

// with calls f with the named copy. If the copy is in use, with returns fault.Overloaded instead of
// waiting, because the other user could be blocked on the disk.
func (l *Log) with(name string, f func(*auditstore.Writer) error) error {
	k := l.copies.of(name)
	if !k.mu.TryLock() {
		return fault.New(fault.Overloaded, "the copy of %s is in use", name).After(time.Second)
	}
	defer k.mu.Unlock()
	return l.use(k, name, f)
}

// withWaiting is like with, but waits if the copy is in use.
func (l *Log) withWaiting(name string, f func(*auditstore.Writer) error) error {
	k := l.copies.of(name)
	k.mu.Lock()
	defer k.mu.Unlock()
	return l.use(k, name, f)
}

func (l *Log) use(k *chainCopy, name string, f func(*auditstore.Writer) error) (err error) {
	if l.copies.closed.Load() {
		return fault.New(fault.Unavailable, "this node is starting or stopping")
	}
	if k.w == nil {
		if k.w, err = l.c.Disk.Open(filepath.Join(l.dir, name), auditstore.Chain{Cluster: l.node.Status().ClusterID, Name: name}); err != nil {
			k.w = nil
			return err
		}
	}
	if err = f(k.w); err != nil { // reopen next time, in case the files were removed
		err = errors.Join(err, k.w.Close())
		k.w = nil
	}
	return err
}

// serveStore handles opStore. It stores a block of one of the sender's own chains.
func (l *Log) serveStore(_ context.Context, from peer.From, q storeRequest) (a storeResponse, err error) {
	if node, _ := ParseChain(q.Chain); node != from.Node || record.ValidChain(q.Chain) != nil {
		return a, fault.New(fault.Forbidden, "node %s has no chain %.80q", from.Node, q.Chain)
	}
	if l.diskLow.Load() {
		return a, fault.New(fault.Unavailable, "%v", errDiskLow)
	}
	err = l.with(q.Chain, func(w *auditstore.Writer) error {
		defer func() { a.Block, a.Row = w.Head().Number, lastRow(w.Head()) }()
		if q.Block == nil {
			return nil
		}
		b, err := auditstore.ParseBlock(slices.Clone(q.Block))
		if err != nil {
			return err
		}
		if head := w.Head().Number; head > 0 && b.Number != head+1 {
			return nil // the response shows which block is needed next
		}
		l.erasures.blockReceived(b.From)
		return w.Put(b)
	})
	return a, err
}

func lastRow(h auditstore.Head) uint64 {
	if h.Number == 0 {
		return 0
	}
	return h.First + h.Rows - 1
}

// A sender replicates the blocks of this node's current chain to one other node.
type sender struct {
	chain *chain
	to    string               // destination node; "" if none yet
	from  *auditstore.Follower // blocks that the destination lacks
	row   uint64               // last event that the destination has
}

// copyLimit is the timeout for storing one block on another node.
const copyLimit = 5 * time.Second

// send replicates new blocks to the first node in peers that accepts them.
func (l *Log) send(ctx context.Context) {
	c := l.chain.Load()
	if c == nil {
		return
	}
	if l.sender.chain != c {
		l.sender = sender{chain: c}
	}
	for _, node := range l.peers() {
		err := l.sendTo(ctx, node)
		if err == nil || fault.Of(err) == fault.Overloaded { // the node is busy; send the rest later
			return
		}
		l.sender.to = ""
		l.log.Debug("cannot replicate the audit log to a node", "node", node, "err", err)
		if ctx.Err() != nil {
			return
		}
	}
}

// peers returns the other members in name order, starting after this node and wrapping around.
func (l *Log) peers() []string {
	s := l.node.Status()
	nodes := append(slices.Clone(s.Voters), s.Replicas...)
	slices.Sort(nodes)
	at, _ := slices.BinarySearch(nodes, l.c.Self)
	nodes = slices.Concat(nodes[at:], nodes[:at])
	return slices.DeleteFunc(nodes, func(node string) bool { return node == l.c.Self })
}

func (l *Log) sendTo(ctx context.Context, node string) error {
	s := &l.sender
	if s.to != node {
		has, err := l.storeOn(ctx, node, storeRequest{Chain: s.chain.name})
		if err != nil {
			return err
		}
		if has.Block > s.chain.Head().Number {
			l.supersededChain.Store(int64(s.chain.number))
			return fault.New(fault.Conflict, "the copy has block %d of %s, which this node has lost", has.Block, s.chain.name)
		}
		if has.Block == 0 { // skip the blocks that another member already has
			if has.Row, err = l.lastCopiedToOther(ctx, node, s.chain.name); err != nil {
				return err
			}
		}
		*s = sender{chain: s.chain, to: node, from: l.c.Disk.Follow(s.chain.dir, has.Row), row: has.Row}
	}
	for b, err := range s.from.Blocks() {
		if err != nil {
			return err
		}
		has, err := l.storeOn(ctx, node, storeRequest{Chain: s.chain.name, Block: b.Bytes()})
		if err != nil {
			return err
		}
		if has.Block != b.Number {
			return fault.New(fault.Conflict, "the copy is at block %d of %s, not %d", has.Block, s.chain.name, b.Number)
		}
		s.row = b.Last()
	}
	return nil
}

func (l *Log) storeOn(ctx context.Context, node string, q storeRequest) (storeResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, copyLimit)
	defer cancel()
	return opStore.Call(ctx, l.node, node, q)
}

// lastCopiedToOther returns the last event of chain that was copied to a member other than node, or
// 0. That member is currently unavailable, and the new copy on node continues from there. If the
// member has left the cluster, the new copy gets the whole chain.
func (l *Log) lastCopiedToOther(ctx context.Context, node, chain string) (row uint64, err error) {
	view, _, err := l.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return 0, err
	}
	defer view.Close()
	for h, err := range view.AuditHeads(0) {
		if err != nil {
			return 0, err
		}
		if h.Chain == chain && h.Copy != node && slices.Contains(l.peers(), h.Copy) {
			return h.Copied, nil
		}
	}
	return 0, nil
}
