package admin

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

// TestClusterStatusAsksEachMemberOnce, again who had not applied what was committed, and hears of who is silent.
func TestClusterStatusAsksEachMemberOnce(t *testing.T) {
	f := newFixture(t, solo.New(t))
	f.membership.others = []adminapi.Member{{Node: "n2", Voter: true, Reachable: true, Serving: true}, {Node: "n3", Voter: true, Problem: "it is away"}}
	var mu sync.Mutex
	var asked []string
	applied := uint64(1000)
	f.answers = func(node, operation string) ([]byte, error) {
		mu.Lock()
		defer mu.Unlock()
		asked = append(asked, node+" "+operation)
		if node == "n3" {
			return nil, fault.New(fault.Unreachable, "it is away")
		}
		s := adminapi.Status{Node: node, Role: "follower", Ready: true, Applied: applied, Committed: 1000}
		applied = 1000
		return adminapi.EncodeAnswer(adminapi.Info{}, s)
	}
	status := func() (s adminapi.ClusterStatus) {
		t.Helper()
		asked, f.membership.heard = nil, 0
		w := f.do(t, http.MethodGet, "/v1/cluster/status", "")
		if err := json.Unmarshal(w.Body.Bytes(), &s); err != nil || w.Code != http.StatusOK {
			t.Fatalf("%d %s", w.Code, w.Body)
		}
		slices.Sort(asked)
		return s
	}
	if s := status(); len(s.Problems) != 1 || s.Problems[0] != "n3 is unreachable: it is away" || !slices.Equal(asked, []string{"n2 status", "n3 status"}) {
		t.Errorf("%q, asked %q", s.Problems, asked)
	}
	f.membership.others = f.membership.others[:1]
	if status(); len(asked) != 1 || f.membership.heard != 0 {
		t.Errorf("asked %q, and all of them %d times, want one question", asked, f.membership.heard)
	}
	applied = 990
	if s := status(); len(asked) != 2 || *s.Members[1].Lag != 0 {
		t.Errorf("n2 lags by %d, asked %q", *s.Members[1].Lag, asked)
	}
}

// TestNumbersOfTheFutureAreRefused with what would do; those of a clock that is a little ahead are not.
func TestNumbersOfTheFutureAreRefused(t *testing.T) {
	f := newFixture(t, solo.New(t))
	if w := f.do(t, http.MethodGet, "/v1/metrics?since=2999-01-01T00:00:00Z", ""); w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), "must not be in the future") {
		t.Errorf("%d %s", w.Code, w.Body)
	}
	if w := f.do(t, http.MethodGet, "/v1/metrics?since=10s", ""); w.Code != http.StatusOK {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}

// TestNumbersNamePeopleOnlyToWhoMayListTheirSessions: who may see how busy the cluster is need not know with whom.
func TestNumbersNamePeopleOnlyToWhoMayListTheirSessions(t *testing.T) {
	f := newFixture(t, solo.New(t))
	for who, want := range map[string]bool{"all viewer": true, "some viewer@cluster": false} {
		w := f.do(t, http.MethodGet, "/v1/metrics", "", "Authorization", "Bearer "+f.as(who))
		if text := w.Body.String(); !strings.Contains(text, "files__read") || strings.Contains(text, "alice") != want {
			t.Errorf("%s: %d %s", who, w.Code, text)
		}
	}
}
