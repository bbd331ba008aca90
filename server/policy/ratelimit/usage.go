package ratelimit

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

type usageRequest struct {
	Limit  string `cbor:"1,keyasint"`
	Top    int    `cbor:"2,keyasint"`
	Queues bool   `cbor:"3,keyasint,omitempty"` // return the node's own waiting calls instead
}

// MaxTop is the maximum number of entries that Usage returns.
const MaxTop = 1000

// Usage returns up to top of the heaviest consumers of the named limit. It queries the leader, and every
// reachable node if calls can wait for the limit.
func (l *Limits) Usage(ctx context.Context, name string, top int) ([]Use, error) {
	var members []string
	l.at(func(m *machine) {
		if r := m.rules[name]; r != nil && r.Wait > 0 {
			members = m.members
		}
	})
	if members == nil {
		return opUsage.CallLeader(ctx, l.node, usageRequest{Limit: name, Top: top})
	}
	list, err := opUsage.CallLeader(ctx, l.node, usageRequest{Limit: name, Top: MaxTop})
	if err != nil {
		return nil, err
	}
	for _, queued := range l.queuesAt(ctx, members, name) {
		if i := slices.IndexFunc(list, func(u Use) bool { return slices.Equal(u.Of, queued.Of) }); i >= 0 {
			list[i].Waiting += queued.Waiting
		} else {
			list = append(list, queued)
		}
	}
	return heaviest(list, top), nil
}

// queuesAt returns the queues for the named limit on those nodes that respond in time.
func (l *Limits) queuesAt(ctx context.Context, nodes []string, name string) []Use {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	lists := make([][]Use, len(nodes))
	var all sync.WaitGroup
	for i, node := range nodes {
		all.Go(func() { lists[i], _ = l.usageAt(ctx, node, usageRequest{name, MaxTop, true}) })
	}
	all.Wait()
	return slices.Concat(lists...)
}

func (l *Limits) usageAt(ctx context.Context, node string, q usageRequest) ([]Use, error) {
	if node == l.c.Self {
		return l.usage(q)
	}
	return opUsage.Call(ctx, l.node, node, q)
}

func (l *Limits) usage(q usageRequest) (list []Use, err error) {
	list = []Use{}
	l.at(func(m *machine) {
		switch r := m.rules[q.Limit]; {
		case q.Queues:
			for id, waiting := range m.queues {
				if of, ok := strings.CutPrefix(id, q.Limit+" "); ok {
					list = append(list, Use{Of: partsOf(of), Waiting: uint64(len(waiting))})
				}
			}
		case m.lead == nil:
			err = fault.New(fault.NoLeader, "node %s is not the leader", l.c.Self).After(time.Second)
		case r != nil:
			for _, c := range m.counts.list {
				if of, ok := strings.CutPrefix(c.id, q.Limit+" "); ok {
					c.advance(r, m.now, m.wall)
					used := c.used()
					if r.Wait > 0 && c.remaining < 1 { // calls wait for a bucket that is partly refilled
						used = max(used, uint64(c.capacity))
					}
					if used > 0 {
						list = append(list, Use{Of: partsOf(of), Used: used, Left: uint64(max(c.remaining, 0)), Reset: uint64(c.reset(m.now).Milliseconds())})
					}
				}
			}
		}
	})
	return heaviest(list, q.Top), err
}

// heaviest sorts list by waiting and used calls, and returns its first top entries.
func heaviest(list []Use, top int) []Use {
	slices.SortFunc(list, func(a, b Use) int {
		return cmp.Or(cmp.Compare(b.Waiting, a.Waiting), cmp.Compare(b.Used, a.Used), slices.Compare(a.Of, b.Of))
	})
	return list[:max(0, min(len(list), top, MaxTop))]
}
