package catalog

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/reload"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

func TestCurrentHasWhatWasWrittenBefore(t *testing.T) {
	replica := solo.New(t)
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		defer synctest.Wait()
		defer stop()
		c := New(replica, nil)
		replica.Watch(c.Changed)
		ended, end := context.WithCancel(ctx)
		end()
		if _, err := c.Current(ended); fault.Of(err) != fault.Unavailable {
			t.Errorf("before anything is read = %v", err)
		}
		go c.Run(ctx)
		for _, name := range []string{"a", "b", "c", "d"} {
			replica.Must(t, record.Principal{Issuer: "i", Subject: "s"}, &fsm.PutVirtual{Virtual: record.Virtual{Name: name}})
			snapshot, err := c.Current(ctx)
			if err != nil {
				t.Fatal(err)
			}
			if _, ok := snapshot.Virtual(name); !ok {
				t.Errorf("virtual server %s is not there yet", name)
			}
		}
	})
}

func TestCurrentTellsAtOnceThatTheStateCannotBeRead(t *testing.T) {
	replica := solo.New(t)
	replica.Break(errors.New("broken"))
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		defer synctest.Wait()
		defer stop()
		c := New(replica, nil)
		go c.Run(ctx)
		began := time.Now()
		snapshot, err := c.Current(ctx)
		if snapshot == nil || fault.Of(err) != fault.Unavailable || time.Since(began) > reload.Retry {
			t.Errorf("after %v: %v, %v", time.Since(began), snapshot, err)
		}
		replica.Break(nil)
		if _, err := c.Current(ctx); err != nil {
			t.Errorf("when it can be read again: %v", err)
		}
	})
}
