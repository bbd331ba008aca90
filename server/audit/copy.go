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
	"github.com/mcpraft/mcpraft/trail"
)

// opKeep has another node keep a block (docs/format/peer.md). Numbers are for ever.
const opKeep = raftnode.FirstOp + 64

type keepRequest struct {
	Chain string `cbor:"1,keyasint"`
	Block []byte `cbor:"2,keyasint,omitempty"` // none: only say what is there
}

type keepAnswer struct {
	Block uint64 `cbor:"1,keyasint,omitempty"` // number of the newest that is there; 0: none
	Row   uint64 `cbor:"2,keyasint,omitempty"` // and of its last row
}

// copies are the chains of other nodes that this one keeps.
type copies struct {
	mu     sync.Mutex
	by     map[string]*kept
	closed atomic.Bool // the node stops
}

// A kept copy has one user at a time.
type kept struct {
	mu sync.Mutex
	w  *trail.Writer // nil: not open
}

func (c *copies) of(name string) *kept {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.by == nil {
		c.by = make(map[string]*kept)
	}
	if c.by[name] == nil {
		c.by[name] = new(kept)
	}
	return c.by[name]
}

// close waits for who uses a copy. Nobody opens one afterwards, until Run begins again.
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

// with has f use a copy. Who finds somebody else at it, who may wait for the disk, is sent away.
func (l *Log) with(name string, f func(*trail.Writer) error) error {
	k := l.copies.of(name)
	if !k.mu.TryLock() {
		return fault.New(fault.Overloaded, "the copy of %s is in use", name).After(time.Second)
	}
	defer k.mu.Unlock()
	return l.use(k, name, f)
}

// withWaiting is with for who can wait.
func (l *Log) withWaiting(name string, f func(*trail.Writer) error) error {
	k := l.copies.of(name)
	k.mu.Lock()
	defer k.mu.Unlock()
	return l.use(k, name, f)
}

func (l *Log) use(k *kept, name string, f func(*trail.Writer) error) (err error) {
	if l.copies.closed.Load() {
		return fault.New(fault.Unavailable, "this node is stopping")
	}
	if k.w == nil {
		if k.w, err = l.c.Disk.Open(filepath.Join(l.dir, name), trail.Chain{Cluster: l.c.Node.Status().ClusterID, Name: name}); err != nil {
			k.w = nil
			return err
		}
	}
	if err = f(k.w); err != nil { // it may be that somebody has taken the files away: look again next time
		err = errors.Join(err, k.w.Close())
		k.w = nil
	}
	return err
}

// serveKeep takes a block of the node that asks.
func (l *Log) serveKeep(_ context.Context, from peer.From, q keepRequest) (a keepAnswer, err error) {
	if node, _ := ParseChain(q.Chain); node != from.Node || record.ValidChain(q.Chain) != nil {
		return a, fault.New(fault.Forbidden, "node %s has no chain %.80q", from.Node, q.Chain)
	}
	if l.crowded.Load() {
		return a, fault.New(fault.Unavailable, "%v", errCrowded)
	}
	err = l.with(q.Chain, func(w *trail.Writer) error {
		defer func() { a.Block, a.Row = w.Head().Number, lastRow(w.Head()) }()
		if q.Block == nil {
			return nil
		}
		b, err := trail.ParseBlock(slices.Clone(q.Block))
		if err != nil {
			return err
		}
		if head := w.Head().Number; head > 0 && b.Number != head+1 {
			return nil // the answer says which one follows
		}
		l.erasures.came(b.From)
		return w.Put(b)
	})
	return a, err
}

func lastRow(h trail.Head) uint64 {
	if h.Number == 0 {
		return 0
	}
	return h.First + h.Rows - 1
}

// A sender brings the blocks of the chain that this node writes to one other node.
type sender struct {
	chain *chain
	to    string          // "": nobody yet
	from  *trail.Follower // what to has not got
	row   uint64          // the last that to has
}

// copyLimit is how long a node may take to keep a block.
const copyLimit = 5 * time.Second

// send brings what is new to the first node that lives, in the order of their names from this one.
func (l *Log) send(ctx context.Context) {
	c := l.chain.Load()
	if c == nil {
		return
	}
	if l.sender.chain != c {
		l.sender = sender{chain: c}
	}
	for _, node := range l.others() {
		err := l.sendTo(ctx, node)
		if err == nil || fault.Of(err) == fault.Overloaded { // it is at it, and has the next ones later
			return
		}
		l.sender.to = ""
		l.log.Debug("a node does not keep the copy of the audit log", "node", node, "err", err)
		if ctx.Err() != nil {
			return
		}
	}
}

// others are the other members, from the one whose name follows that of this node.
func (l *Log) others() []string {
	s := l.c.Node.Status()
	nodes := append(slices.Clone(s.Voters), s.Replicas...)
	slices.Sort(nodes)
	at, _ := slices.BinarySearch(nodes, l.c.Self)
	nodes = slices.Concat(nodes[at:], nodes[:at])
	return slices.DeleteFunc(nodes, func(node string) bool { return node == l.c.Self })
}

func (l *Log) sendTo(ctx context.Context, node string) error {
	s := &l.sender
	if s.to != node {
		has, err := l.keep(ctx, node, keepRequest{Chain: s.chain.name})
		if err != nil {
			return err
		}
		if has.Block > s.chain.Head().Number {
			l.outdone.Store(int64(s.chain.number))
			return fault.New(fault.Conflict, "it has block %d of %s, which is lost here", has.Block, s.chain.name)
		}
		if has.Block == 0 { // what others have it need not
			if has.Row, err = l.keptElsewhere(ctx, node, s.chain.name); err != nil {
				return err
			}
		}
		*s = sender{chain: s.chain, to: node, from: l.c.Disk.Follow(s.chain.dir, has.Row), row: has.Row}
	}
	for b, err := range s.from.Blocks() {
		if err != nil {
			return err
		}
		has, err := l.keep(ctx, node, keepRequest{Chain: s.chain.name, Block: b.Bytes()})
		if err != nil {
			return err
		}
		if has.Block != b.Number {
			return fault.New(fault.Conflict, "it is at block %d of %s, not %d", has.Block, s.chain.name, b.Number)
		}
		s.row = b.Last()
	}
	return nil
}

func (l *Log) keep(ctx context.Context, node string, q keepRequest) (keepAnswer, error) {
	ctx, cancel := context.WithTimeout(ctx, copyLimit)
	defer cancel()
	return peer.Ask[keepAnswer](ctx, l.c.Node.Call, node, opKeep, q)
}

// keptElsewhere is the last row that a member has a copy of which is away now. A new one goes on
// from there; once the other is no member any more it gets all.
func (l *Log) keptElsewhere(ctx context.Context, node, chain string) (row uint64, err error) {
	view, _, err := l.c.Node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return 0, err
	}
	defer view.Close()
	for h, err := range view.AuditHeads(0) {
		if err != nil {
			return 0, err
		}
		if h.Chain == chain && h.Copy != node && slices.Contains(l.others(), h.Copy) {
			return h.Copied, nil
		}
	}
	return 0, nil
}
