package admin

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

// A follower is a replica that gets a change when somebody waits for it, later than
// whoever proposed it is told.
type follower struct {
	*solo.Replica
	committed, here atomic.Uint64
}

func (f *follower) Propose(ctx context.Context, r raftnode.Request) (raftnode.Receipt, error) {
	receipt, err := f.Replica.Propose(ctx, r)
	f.committed.Store(receipt.Index)
	return receipt, err
}

func (f *follower) Read(ctx context.Context, o raftnode.ReadOptions) (*fsm.View, raftnode.ReadInfo, error) {
	f.here.Store(max(f.here.Load(), o.MinIndex))
	return f.Replica.Read(ctx, o)
}

// A follower that had revoked a token, and said so, let its holder in again until it
// had applied the revocation. Found by jepsen.
func TestARevocationIsAcknowledgedWhenThisNodeKnowsIt(t *testing.T) {
	replica := &follower{Replica: solo.New(t)}
	f := newFixture(t, replica)
	for _, c := range []struct {
		method, target, body string
		want                 int
	}{
		{http.MethodPost, "/v1/tokens", `{"name":"alice"}`, http.StatusCreated},
		{http.MethodDelete, "/v1/tokens/alice", "", http.StatusOK},
	} {
		if w := f.do(t, c.method, c.target, c.body); w.Code != c.want {
			t.Fatalf("%s %s: %d %s", c.method, c.target, w.Code, w.Body)
		}
		if here, committed := replica.here.Load(), replica.committed.Load(); here < committed || committed == 0 {
			t.Errorf("%s %s was answered when this node was at index %d at least; the change is at %d", c.method, c.target, here, committed)
		}
	}
}

// An expiringFollower ends the request's context as soon as a change is committed.
type expiringFollower struct {
	follower
	expire context.CancelFunc
}

func (f *expiringFollower) Propose(ctx context.Context, r raftnode.Request) (raftnode.Receipt, error) {
	defer f.expire()
	return f.follower.Propose(ctx, r)
}

func (f *expiringFollower) Read(ctx context.Context, o raftnode.ReadOptions) (*fsm.View, raftnode.ReadInfo, error) {
	if err := ctx.Err(); err != nil {
		return nil, raftnode.ReadInfo{}, err
	}
	return f.follower.Read(ctx, o)
}

func TestRevocationIsAppliedLocallyEvenIfTheRequestTimesOutAfterTheCommit(t *testing.T) {
	replica := &expiringFollower{Replica: solo.New(t), expire: func() {}}
	f := newFixture(t, replica)
	if w := f.do(t, http.MethodPost, "/v1/tokens", `{"name":"alice"}`); w.Code != http.StatusCreated {
		t.Fatalf("creating the token: %d %s", w.Code, w.Body)
	}

	var ctx context.Context
	ctx, replica.expire = context.WithCancel(t.Context())
	r := httptest.NewRequestWithContext(ctx, http.MethodDelete, "/v1/tokens/alice", nil)
	r.Header.Set("Authorization", "Bearer "+secret)
	w := httptest.NewRecorder()
	f.api.ServeHTTP(w, r)

	if w.Code != http.StatusOK {
		t.Fatalf("revoking the token: %d %s", w.Code, w.Body)
	}
	if here, committed := replica.here.Load(), replica.committed.Load(); here < committed {
		t.Errorf("the revocation at index %d was acknowledged at index %d", committed, here)
	}
}
