package nemesis

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/jepsen/history"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// flooders is how many writers an overload adds, each with one request after the
// other and no pause. Ten clients with pauses are the load of a run.
const flooders = 200

// overload floods every node with writes that no checker looks at. A node answers
// what it can and refuses the rest at once; it must not grow, nor lose its leader.
func (n *Nemesis) overload() (*active, error) {
	leader, err := n.leader()
	if err != nil {
		return nil, err
	}
	before, err := n.status(leader)
	if err != nil {
		return nil, errNotNow
	}
	ctx, stop := context.WithCancel(n.ctx)
	var written, refused, failed atomic.Int64
	var wg sync.WaitGroup
	nodes := n.cluster.Nodes()
	for i := range flooders {
		client := nodes[i%len(nodes)].Client()
		wg.Go(func() {
			for ctx.Err() == nil {
				r := &adminapi.RegisterRequest{Type: "tool", Key: fmt.Sprintf("flood-%d", i), Location: "x"}
				_, _, err := client.Register(ctx, r)
				switch kind := fault.Of(err); {
				case err == nil || kind == fault.Conflict:
					written.Add(1)
				case kind == fault.Overloaded:
					refused.Add(1)
				case ctx.Err() == nil:
					failed.Add(1)
				}
			}
		})
	}
	flood := &history.Flood{Elections: -1, Before: n.largest()}
	wg.Go(func() {
		for ctx.Err() == nil {
			flood.Most = max(flood.Most, n.largest())
			n.sleep(ctx, 100*time.Millisecond)
		}
	})
	began := time.Now()
	over := false
	return &active{
		detail: fmt.Sprintf("%d writers without a pause", flooders),
		hold:   8 * time.Second,
		flood:  flood,
		proof: func() string {
			if !over {
				return ""
			}
			return fmt.Sprintf("%.0f writes answered a second, %d refused as too many, %d otherwise; %d elections; the largest node had %d MiB, then %d",
				float64(written.Load())/time.Since(began).Seconds(), refused.Load(), failed.Load(), flood.Elections, flood.Before>>10, flood.Most>>10)
		},
		end: func() error {
			if after, err := n.status(leader); err == nil {
				flood.Elections = int64(after.Term - before.Term)
			}
			stop()
			wg.Wait()
			over = true
			return nil
		},
	}, nil
}

// largest is the resident memory of the largest node, in KiB.
func (n *Nemesis) largest() (kib int64) {
	for _, node := range n.cluster.Nodes() {
		size, _ := strconv.ParseInt(field(node.PID(), "VmRSS"), 10, 64) // a process that is gone has none
		kib = max(kib, size)
	}
	return kib
}
