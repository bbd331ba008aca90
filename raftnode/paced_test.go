package raftnode_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

// distant is a replica whose leader takes a while to confirm a read.
type distant struct {
	*solo.Replica
	takes time.Duration

	asked     atomic.Int64
	confirmed atomic.Int64 // when the last confirmed read began, in ns
}

func (d *distant) Read(ctx context.Context, o raftnode.ReadOptions) (*fsm.View, raftnode.ReadInfo, error) {
	if o.Mode == raftnode.Linearizable {
		d.asked.Add(1)
		began := time.Now()
		select {
		case <-time.After(d.takes):
			d.confirmed.Store(began.UnixNano())
		case <-ctx.Done():
			return nil, raftnode.ReadInfo{}, fault.New(fault.NoLeader, "no answer")
		}
	}
	return d.Replica.Read(ctx, o)
}

func TestPacedReadersShareConfirmationsThatBeganAfterThem(t *testing.T) {
	leader := solo.New(t)
	synctest.Test(t, func(t *testing.T) {
		replica := &distant{Replica: leader, takes: 2 * time.Millisecond}
		paced := raftnode.NewPacedReader(replica)
		var readers sync.WaitGroup
		for range 5000 { // in one second
			time.Sleep(200 * time.Microsecond)
			readers.Go(func() {
				came := time.Now()
				view, err := paced.Read(t.Context())
				if err != nil {
					t.Error(err)
					return
				}
				view.Close()
				if early := came.Sub(time.Unix(0, replica.confirmed.Load())); early > 0 {
					t.Errorf("a reader got a state from %v before it came", early)
				}
				if took := time.Since(came); took > 20*time.Millisecond {
					t.Errorf("a reader waited %v", took)
				}
			})
		}
		readers.Wait()
		if asked := replica.asked.Load(); asked > 112 {
			t.Errorf("the leader was asked %d times in a second", asked)
		}
	})
}

func TestPacedReadersWaitThreeSecondsForALeaderHoweverManyTheyAre(t *testing.T) {
	leader := solo.New(t)
	synctest.Test(t, func(t *testing.T) {
		paced := raftnode.NewPacedReader(&distant{Replica: leader, takes: time.Hour})
		var readers sync.WaitGroup
		for range 50 {
			time.Sleep(time.Millisecond)
			readers.Go(func() {
				came := time.Now()
				if _, err := paced.Read(t.Context()); fault.Of(err) != fault.NoLeader || time.Since(came) > 3*time.Second {
					t.Errorf("after %v: %v", time.Since(came), err)
				}
			})
		}
		readers.Wait()
	})
}
