package upstreamcache

import (
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

// TestUpstreamCacheDropsRecordsReadBeforeItFollows: the replica changes while the server is still
// built, and nobody tells of that.
func TestUpstreamCacheDropsRecordsReadBeforeItFollows(t *testing.T) {
	t.Parallel()
	r := New(nil, nil, nil)
	r.known["crm"] = &record.Upstream{Alias: "crm"}
	var tell func([]fsm.Change)
	var renewed []string
	r.Follow(func(f func([]fsm.Change)) { tell = f }, func(alias string) { renewed = append(renewed, alias) })
	if len(r.known) != 0 {
		t.Errorf("still known: %v", r.known)
	}
	tell([]fsm.Change{{Kind: fsm.ChangedUpstream, Key: "crm"}})
	if !slices.Equal(renewed, []string{"crm"}) {
		t.Errorf("told of %q", renewed)
	}
}

// A client takes 404 for the end of its session, so a server is denied only when that is proven.
func TestANewServerIsNeverDenied(t *testing.T) {
	t.Parallel()
	leader := solo.New(t)
	leader.Must(t, record.Principal{Issuer: record.TokenIssuer, Subject: "admin"},
		&fsm.PutUpstream{Upstream: record.Upstream{Alias: "crm", Transport: record.TransportHTTP, URL: "https://example.com/mcp"}})
	changing := &struct{ raftnode.Replica }{leader}
	r, behind := New(changing, nil, func(string) *fault.Error { return fault.New(fault.NotFound, "no such server") }), leader.Follower(t)
	for range 30 {
		if _, err := r.Get("nothing"); fault.Of(err) != fault.NotFound {
			t.Fatalf("a server that nobody added: %v", err)
		}
	}
	changing.Replica, behind.CutOff = behind, true
	if _, err := r.Get("crm"); fault.Of(err) != fault.Unavailable {
		t.Errorf("on a node that is cut off: %v, want that it cannot tell", err)
	}
	behind.CutOff = false
	if _, err := r.Get("crm"); err != nil {
		t.Errorf("on a node that is behind, after many wrong names: %v", err)
	}
}
