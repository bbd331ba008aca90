package admin

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

// voterReport is what another voter returns for a status request.
type voterReport struct {
	reaches []adminapi.Member
	failure fault.Kind
}

// withVoters returns a node of a cluster with the voters n2 and n3, and a replica that is down.
func withVoters(t *testing.T, reports map[string]voterReport) *fixture {
	f := newFixture(t, refusing{})
	f.membership.others = []adminapi.Member{{Node: "n2", Voter: true}, {Node: "n3", Voter: true}, {Node: "n4"}}
	f.answers = func(node, _ string) ([]byte, error) {
		if kind := reports[node].failure; kind != 0 {
			return nil, fault.New(kind, "no response")
		}
		return adminapi.EncodeAnswer(adminapi.Info{}, adminapi.Status{Node: node, Members: reports[node].reaches})
	}
	return f
}

// restartGate returns the response to /readyz?voter=true.
func (f *fixture) restartGate() (int, string) {
	w := httptest.NewRecorder()
	f.api.ServeHTTP(w, httptest.NewRequest(http.MethodGet, adminapi.Readyz+"?voter=true&verbose", nil))
	return w.Code, w.Body.String()
}

func TestRestartGateWaitsForEveryLiveVoter(t *testing.T) {
	self := adminapi.Member{Node: solo.Node, Reachable: true}
	n3 := adminapi.Member{Node: "n3", Reachable: true, Serving: true}
	connected := voterReport{reaches: []adminapi.Member{self}}
	for name, c := range map[string]struct {
		n2, n3 voterReport
		waits  bool
	}{
		"connected":                {connected, connected, false},
		"down":                     {connected, voterReport{failure: fault.Unreachable}, false},
		"failed":                   {connected, voterReport{failure: fault.Unavailable}, false},
		"has the old address":      {connected, voterReport{reaches: []adminapi.Member{{Node: solo.Node}}}, true},
		"reaches the old process":  {connected, voterReport{reaches: []adminapi.Member{{Node: solo.Node, Reachable: true, Process: "old"}}}, true},
		"late":                     {connected, voterReport{failure: fault.Timeout}, true},
		"reached only by the peer": {voterReport{reaches: []adminapi.Member{self, n3}}, voterReport{failure: fault.Unreachable}, true},
	} {
		t.Run(name, func(t *testing.T) {
			status, body := withVoters(t, map[string]voterReport{"n2": c.n2, "n3": c.n3}).restartGate()
			if waits := status != http.StatusOK; waits != c.waits || waits && !strings.Contains(body, `to and from n3"`) {
				t.Errorf("got %d %s, want waiting for n3: %v", status, body, c.waits)
			}
		})
	}
}

func TestPeersCheckIsFinalOnlyOnceTheNodeIsSynced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		down, connected := voterReport{failure: fault.Unreachable}, voterReport{reaches: []adminapi.Member{{Node: solo.Node, Reachable: true}}}
		reports := map[string]voterReport{}
		f := withVoters(t, reports)
		for i, step := range []struct {
			sick   bool
			voters voterReport
			want   int
		}{
			{true, down, http.StatusServiceUnavailable},
			{false, voterReport{}, http.StatusServiceUnavailable},
			{false, connected, http.StatusOK},
			{false, voterReport{}, http.StatusOK},
			{true, connected, http.StatusServiceUnavailable},
		} {
			f.observer.sick, reports["n2"], reports["n3"] = step.sick, step.voters, step.voters
			time.Sleep(time.Second) // only a final result is cached for that long
			if status, body := f.restartGate(); status != step.want {
				t.Errorf("step %d: got %d %s, want %d", i, status, body, step.want)
			}
		}
	})
}
