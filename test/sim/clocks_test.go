package sim

import (
	"context"
	"fmt"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
)

// setClocks sets all clocks back and forward again in a third of the seeds, and restarts a node in between. It
// reports whether the cluster is whole afterward.
func (n *nemesis) setClocks() bool {
	r := generator(n.plan.seed, "set clocks")
	if r.IntN(3) != 0 {
		return true
	}
	for _, back := range []time.Duration{between(r, time.Minute, 48*time.Hour), 0} {
		n.trace.printf("the clocks are %v behind", back)
		n.setBack.Store(int64(back))
		time.Sleep(5 * time.Second)
		n.checkDate(back)
		restarted := pick(r, n.up()...)
		restarted.stop()
		if !n.heal() {
			return false
		}
		n.checkDate(back)
	}
	return true
}

// checkDate makes a change, and compares its date with clocks that are behind by back.
func (c *cluster) checkDate(back time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	node := c.up()[0].life.Load().node
	receipt, err := node.Propose(ctx, raftnode.Request{
		Actor:   record.Principal{Issuer: "sim", Subject: "clocks"},
		Command: &fsm.RegisterEntry{Entry: record.Entry{Type: record.TypeTool, Key: fmt.Sprint("date-", time.Now().UnixNano()), Location: "x"}},
	})
	if err != nil {
		c.failf("a change after the clocks were set: %v", err)
		return
	}
	view, _, err := node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Linearizable})
	if err != nil {
		c.failf("a read after the clocks were set: %v", err)
		return
	}
	defer view.Close()
	off := time.Until(view.Date(receipt.Outcome.Time).Time()) + back
	if off.Abs() > record.ClockTolerance+c.plan.skew {
		c.failf("the date of a change is off by %v with clocks that are %v behind", off, back)
	}
}
