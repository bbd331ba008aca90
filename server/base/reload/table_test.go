package reload

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
)

func TestWorkerLoadsAfterItsChangesAndRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var loads atomic.Int32
		var failing atomic.Bool
		r := &Rules{Changes: []fsm.ChangeKind{fsm.ChangedLimit}, Load: func(context.Context) error {
			if loads.Add(1); failing.Swap(false) {
				return errors.New("the replica is closed")
			}
			return nil
		}}
		var table Table
		table.Fill([]*Rules{r})
		go r.Work(t.Context())
		synctest.Wait()
		for _, step := range []struct {
			change fsm.ChangeKind
			fails  bool
			want   int32
		}{{fsm.ChangedToken, false, 0}, {fsm.ChangedLimit, false, 1}, {fsm.ChangedAll, false, 1}, {fsm.ChangedLimit, true, 2}} {
			loads.Store(0)
			failing.Store(step.fails)
			table.Changed([]fsm.Change{{Kind: step.change}})
			if time.Sleep(time.Minute); loads.Load() != step.want {
				t.Errorf("%+v: got %d loads", step, loads.Load())
			}
		}
	})
}

func TestRestartedWorkerReloadsEverything(t *testing.T) {
	stale := false
	r := &Rules{
		Changed: func(changes []fsm.Change) { stale = changes[0].Kind == fsm.ChangedAll },
		Run: func(context.Context) error {
			if !stale {
				t.Error("the worker starts without a full reload")
			}
			stale = false // as after a panic during the load
			return nil
		},
	}
	new(Table).Fill([]*Rules{r})
	for range 2 {
		_ = r.Work(t.Context())
	}
}

func TestOutageOfAnExternalSetFailsNoOtherLoad(t *testing.T) {
	outage := errors.New("the KMS is down")
	var table Table
	table.Fill([]*Rules{
		{Load: func(context.Context) error { return outage }, Unusable: func() error { return outage }},
		{Load: func(context.Context) error { return nil }},
	})
	if err := table.Load(t.Context()); err != nil {
		t.Errorf("Load = %v", err)
	}
	if load, use := table.LoadExternal(t.Context()), table.Unusable(); !errors.Is(load, outage) || !errors.Is(use, outage) {
		t.Errorf("LoadExternal = %v, Unusable = %v", load, use)
	}
}
