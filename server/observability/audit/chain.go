package audit

import (
	"context"
	"errors"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
)

// openLimit is the timeout for reading the anchors of this node's chains.
const openLimit = 5 * time.Second

var errNoCluster = errors.New("this node has not joined a cluster yet")

// A chain is the hash chain that this node is writing.
type chain struct {
	*auditstore.Writer
	name   string
	number int
	dir    string
	first  int // chains with a lower number predate the last recovery
}

// chainOf returns the name of a node's chain with the given number. Numbers start at 1.
func chainOf(node string, number int) string {
	if number == 1 && node != auditstore.Changes {
		return node
	}
	return node + "." + strconv.Itoa(number)
}

// ParseChain splits a chain name into the node name and the chain number.
func ParseChain(name string) (node string, number int) {
	node, text, numbered := strings.Cut(name, ".")
	if !numbered {
		return node, 1
	}
	number, _ = strconv.Atoi(text)
	return node, number
}

// open returns the chain that this node writes, opening it if necessary. It normally continues the
// latest chain on disk. If the anchor or the copy on another node is ahead of that chain, files
// were lost, so open starts a new chain whose first event records the reason. It also starts a new
// chain after a recovery, because the abandoned timeline may have continued the old chain further
// than this disk shows.
func (l *Log) open(ctx context.Context) (*chain, error) {
	if c := l.chain.Load(); c != nil {
		return c, nil
	}
	cluster := l.node.Status().ClusterID
	if cluster.IsZero() {
		return nil, errNoCluster
	}
	number, err := l.latestChain()
	if err != nil {
		return nil, err
	}
	known, block, first, err := l.anchoredChains(ctx, number > 0)
	if err != nil {
		return nil, err
	}
	why := ""
	if outdone := int(l.supersededChain.Load()); max(number, known, outdone) < first {
		known, why = first-1, "restored"
	} else if outdone >= max(number, known, 1) {
		known, why = outdone, "files_lost"
	} else if number >= known && number > 0 {
		c, err := l.openChain(cluster, number, first)
		switch {
		case fault.Of(err) == fault.Conflict:
			why = "other_cluster"
		case err != nil:
			return nil, err
		case number > known || c.Head().Number >= block:
			l.chain.Store(c)
			return c, nil
		default:
			why = "files_lost"
			if err := c.Close(); err != nil {
				return nil, err
			}
		}
	} else if known > 0 {
		why = "files_lost"
	}
	c, err := l.openChain(cluster, max(number, known)+1, first)
	if err != nil {
		return nil, err
	}
	if why != "" {
		l.log.Warn("starting a new audit log chain on this node", "chain", c.name, "why", why)
		if err := c.Append(l.nodeEvent("audit.begin", auditstore.Details{Outcome: "ok", Error: why})); err != nil {
			return nil, errors.Join(err, c.Close())
		}
	}
	l.chain.Store(c)
	return c, nil
}

func (l *Log) openChain(cluster record.ID, number, first int) (*chain, error) {
	c := &chain{name: chainOf(l.c.Self, number), number: number, first: first}
	c.dir = filepath.Join(l.dir, c.name)
	var err error
	c.Writer, err = l.c.Disk.Open(c.dir, auditstore.Chain{Cluster: cluster, Name: c.name})
	return c, err
}

// latestChain returns the highest number of this node's chains on disk, or 0 if there are none.
func (l *Log) latestChain() (newest int, err error) {
	names, err := auditstore.Chains(l.dir)
	for _, name := range names {
		if node, number := ParseChain(name); node == l.c.Self {
			newest = max(newest, number)
		}
	}
	return newest, err
}

// anchoredChains returns the number and last block of this node's latest anchored chain, and the
// lowest chain number that can be written. has reports whether this node has a chain on disk. If
// not, its replica could be stale too, so anchoredChains uses a linearizable read.
func (l *Log) anchoredChains(ctx context.Context, has bool) (newest int, block uint64, first int, err error) {
	ctx, cancel := context.WithTimeout(ctx, openLimit)
	defer cancel()
	o := raftnode.ReadOptions{Mode: raftnode.Linearizable}
	if has {
		o.Mode = raftnode.Any
	}
	view, _, err := l.node.Read(ctx, o)
	if err != nil {
		return 0, 0, 0, err
	}
	defer view.Close()
	if view.Meta().ClusterID.IsZero() { // joined, but has not received the state yet
		return 0, 0, 0, errNoCluster
	}
	for h, err := range view.AuditHeads(0) {
		if err != nil {
			return 0, 0, 0, err
		}
		if node, number := ParseChain(h.Chain); node == l.c.Self && number > newest {
			newest, block = number, h.Block
		}
	}
	numbering, err := view.AuditNumbering(0)
	return newest, block, int(numbering.FirstChain), err
}

// abandonChain closes a chain that cannot be continued, for example because its directory is gone,
// and counts its unsealed events as lost. The next event starts a new chain.
func (l *Log) abandonChain(c *chain) {
	if c == nil || !l.chain.CompareAndSwap(c, nil) {
		return
	}
	rows, _ := c.Waiting()
	l.queue.countLost(uint64(rows))
	l.metrics.dropped.Add(float64(rows))
	_ = c.Close() // nothing is left to lose
}
