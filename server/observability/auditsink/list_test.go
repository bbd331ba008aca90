package auditsink

import (
	"net/http"
	"slices"
	"strings"
	"testing"
)

func TestListShowsRejectedEventsAcrossRestarts(t *testing.T) {
	w, g := newWorld(t), newGot()
	for run := uint64(1); run <= 2; run++ {
		w.write("n1", 5)
		w.anchor("n1", "")
		s, stop := w.run("n1", pickyCollector(t, g, func(w http.ResponseWriter, ids []string) bool {
			return (slices.Contains(ids, "n1-2") || slices.Contains(ids, "n1-7")) && respondWith(w, 400, protobuf, tooOld)
		}))
		g.wait(t, "the cursor", func() bool { return w.cursor("otlp", "n1").Row == 5*run })
		if list, err := s.List(t.Context()); err != nil || list[0].Chains[0].Rejected != run || !strings.Contains(list[0].Chains[0].Rejection, "too old") {
			t.Errorf("run %d: the sinks are %+v, %v", run, list, err)
		}
		stop()
	}
}
