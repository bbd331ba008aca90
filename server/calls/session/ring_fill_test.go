package session

import (
	"errors"
	"sync/atomic"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

func TestAStreamFromAnotherNodeResumesAfterAnyRetainedEvent(t *testing.T) {
	events := newBudget(nil, 1<<20, prometheus.NewGauge(prometheus.GaugeOpts{Name: "bytes"}))
	st := &stream{ids: true, events: &events, shared: new(atomic.Int64)}
	st.fill([]wireEvent{{Offset: 2, Sequence: 3}, {Offset: 3, Sequence: 4}, {Offset: 4, Sequence: 5, Last: true}})
	for after, want := range map[uint64]error{1: errTorn, 2: nil, 3: nil, 4: nil} {
		if _, _, err := st.attach(after); !errors.Is(err, want) {
			t.Errorf("after event %d: %v, want %v", after, err, want)
		}
	}
}
