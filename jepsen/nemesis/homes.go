package nemesis

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/jepsen/workload"
)

const (
	// movePause lets the users write between two moves of their homes.
	movePause = 300 * time.Millisecond

	moveTimeout = 20 * time.Second
)

// moveSteps lists the failpoints of a move. Every node is a source and a target in turn.
var moveSteps = []string{"homes/begun", "homes/chunk", "homes/extracted", "homes/marked", "homes/installed", "homes/sent", "homes/moved"}

// startMoves moves the homes of each node to the next node, again and again, until stop is called.
func (n *Nemesis) startMoves() (moved *atomic.Uint64, stop func()) {
	moved = new(atomic.Uint64)
	ctx, cancel := context.WithCancel(n.ctx)
	var mover sync.WaitGroup
	mover.Go(func() {
		nodes := n.cluster.Nodes()
		for i := 0; ctx.Err() == nil; i++ {
			from := nodes[i%len(nodes)]
			to := nodes[(i+1)%len(nodes)]
			through := nodes[(i/len(nodes))%len(nodes)]
			limited, done := context.WithTimeout(ctx, moveTimeout)
			count, _ := workload.MoveNotes(limited, through, from.Name, to.Name) // a move can fail, but must lose nothing
			done()
			moved.Add(count)
			n.sleep(ctx, movePause)
		}
	})
	return moved, func() {
		cancel()
		mover.Wait()
	}
}

// moveHomes moves the homes of the files workload while their users write. Its end interrupts a move.
func (n *Nemesis) moveHomes() (*active, error) {
	moved, stop := n.startMoves()
	proof := func() string {
		if moved.Load() == 0 {
			return ""
		}
		return fmt.Sprintf("%d homes were moved", moved.Load())
	}
	end := func() error {
		stop()
		return nil
	}
	return &active{detail: "from each node to the next", proof: proof, end: end}, nil
}

// crashInMove has a node end at one step of a move.
func (n *Nemesis) crashInMove() (*active, error) {
	node, err := n.sole()
	if err != nil {
		return nil, err
	}
	point := pick(n, moveSteps...)
	node.Excuse(true)
	node.Kill()
	if err := node.StartTo(point + "=exit(3)"); err != nil {
		return nil, err
	}
	_, stop := n.startMoves()
	limited, cancel := context.WithTimeout(n.ctx, momentLimit)
	defer cancel()
	reached := node.Ended(limited) && strings.Contains(node.LastWords(), "failpoint "+point)
	node.Kill()
	stop()
	proof := func() string {
		if !reached {
			return ""
		}
		return "the node has logged that it ended there"
	}
	hold := n.between(100*time.Millisecond, 3*time.Second)
	return &active{detail: node.Name + ", at " + point, down: []string{node.Name}, hold: hold, proof: proof, end: node.Start}, nil
}
