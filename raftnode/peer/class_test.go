package peer

import (
	"context"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

func TestClassThatCannotConnectUsesTheMainConnection(t *testing.T) {
	bubble(t, func(w *world) {
		n1 := w.start("n1", setup{})
		w.start("n2", setup{limits: Limits{PerNode: 1}}).echo()
		if _, err := n1.CallIn(w.t.Context(), 1, "n2", opEcho, nil); err != nil {
			w.t.Error(err)
		}
	})
}

func TestClassReconnectsWithTheMainConnection(t *testing.T) {
	twoNodes(t, func(w *world, n1, n2 *testNode) {
		source := func(class Class) (string, error) {
			addr, err := n1.CallIn(w.t.Context(), class, "n2", 50, nil)
			return string(addr), err
		}
		for range 10 { // the backoff is random
			n2.Handle(50, func(_ context.Context, from From, _ []byte) ([]byte, error) { return []byte(from.Addr), nil })
			if must(source(0)) == must(source(1)) {
				w.t.Fatal("the class uses the main connection")
			}
			time.Sleep(2 * minConnectionLifetime)
			n2.stop()
			time.Sleep(10 * time.Second)
			if _, err := source(1); fault.Of(err) != fault.Unreachable {
				w.t.Fatalf("call to a stopped node: %v", err)
			}
			n2 = w.start("n2", setup{})
			for !n1.Peers()[0].Connected {
				time.Sleep(10 * time.Millisecond)
			}
		}
		if peers := n1.Peers(); len(peers) != 1 {
			w.t.Errorf("peers: %v, want only n2", peers)
		}
	})
}
