package task

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/test/model/cluster"
)

// A claimRig is a node whose key ring and commits a test controls.
type claimRig struct {
	follower
	cluster.Keys
	t       *testing.T
	claims  *Claims
	call    *Call
	ring    []int
	failure error // of the next proposal, which is stored in delayed
	delayed raftnode.Request
}

func withClaims(t *testing.T, test func(*testing.T, *claimRig)) {
	synctest.Test(t, func(t *testing.T) {
		ann := record.Principal{Issuer: "corp", Subject: "ann"}
		g := &claimRig{t: t, ring: []int{1}, call: &Call{From: &exchange.Request{Caller: exchange.Caller{Principal: ann}}, Server: "crm", Tool: "refund", Window: time.Minute}}
		c := cluster.New(t, t.Context())
		c.Announce()
		c.Start("n1", func(n *cluster.Node) {
			g.follower = follower{n}
			tasks := New(g, g, record.TaskOwner{Node: "n1", Process: record.ID{1}}, ann, Config{})
			g.claims = NewClaims(tasks, 0, t.Context, func(func(context.Context)) bool { return false })
		})
		test(t, g)
	})
}

func (g *claimRig) MACs(_ string, parts ...[]byte) (list [][]byte) {
	for _, key := range g.ring {
		sum := sha256.Sum256(fmt.Append(nil, key, parts))
		list = append(list, sum[:])
	}
	return list
}

func (g *claimRig) Propose(ctx context.Context, r raftnode.Request) (_ raftnode.Receipt, err error) {
	if err, g.failure = g.failure, nil; err != nil {
		g.delayed = r
		return raftnode.Receipt{}, err
	}
	return g.follower.Propose(ctx, r)
}

func (g *claimRig) expect(sends bool) (*Claim, *Task) {
	g.t.Helper()
	own, first, err := g.claims.Claim(g.t.Context(), g.call)
	if err != nil || own != nil != sends || first != nil == sends {
		g.t.Fatalf("got the claim %v, the first call %v and %v; want sends = %t", own, first, err, sends)
	}
	return own, first
}

func TestWindowStartsWhenTheFirstCallEnds(t *testing.T) {
	withClaims(t, func(_ *testing.T, g *claimRig) {
		own, _ := g.expect(true)
		time.Sleep(2 * g.call.Window)
		g.expect(false)
		own.Finish(mcp.Answer("0", []byte("{}")))
		time.Sleep(g.call.Window - time.Second)
		g.expect(false)
		time.Sleep(2 * time.Second)
		own, _ = g.expect(true)
		own.Release()
	})
}

func TestNodesWithDifferentKeyRingsShareAClaim(t *testing.T) {
	withClaims(t, func(_ *testing.T, g *claimRig) {
		g.ring = []int{1, 2}
		own, _ := g.expect(true)
		defer own.Release()
		for _, g.ring = range [][]int{{1}, {2, 3}} {
			g.expect(false)
		}
	})
}

func TestClaimThatCommitsAfterItsCallFailedIsReleased(t *testing.T) {
	withClaims(t, func(t *testing.T, g *claimRig) {
		g.failure = fault.New(fault.OutcomeUnknown, "the leader failed")
		if own, _, err := g.claims.Claim(t.Context(), g.call); own != nil || fault.Of(err) != fault.Unavailable {
			t.Fatalf("got %v, %v", own, err)
		}
		g.claims.Tasks.removeUnsent(t.Context())
		if _, err := g.Propose(t.Context(), g.delayed); err != nil {
			t.Fatal(err)
		}
		_, first := g.expect(false)
		g.claims.Tasks.removeUnsent(t.Context())
		if _, err := g.claims.Await(t.Context(), first); fault.Of(err) != fault.NotFound {
			t.Errorf("the waiting repeat got %v", err)
		}
		own, _ := g.expect(true)
		own.Release()
	})
}

func TestErasureCoversEarlierClaims(t *testing.T) {
	withClaims(t, func(t *testing.T, g *claimRig) {
		own, _ := g.expect(true)
		own.Finish(mcp.Answer("0", []byte("{}")))
		_, first := g.expect(false)
		user := first.Principal
		for i, command := range []fsm.Command{
			&fsm.ObserveUsers{Observations: []fsm.Observation{{User: user, Identity: record.Identity{Name: "Ann", Issued: 1}}}},
			&fsm.EraseAudit{User: &user, Erasure: record.Erasure{Of: record.ErasureOf("user:corp#ann")}},
		} {
			if _, err := g.claims.Tasks.commit(t.Context(), command); err != nil {
				t.Fatal(err)
			}
			if erased, err := g.claims.ErasedSince(t.Context(), first); err != nil || erased != (i == 1) {
				t.Errorf("after %T: erased = %t, %v", command, erased, err)
			}
		}
	})
}

func TestUnsentReplyDoesNotExtendTheWaitForInput(t *testing.T) {
	withClaims(t, func(t *testing.T, g *claimRig) {
		g.claims.inputTimeout = time.Minute
		own, _ := g.expect(true)
		own.Finish(mcp.Answer("0", []byte(`{"resultType":"input_required","requestState":"s"}`)))
		_, before := g.expect(false)
		time.Sleep(30 * time.Second)
		g.call.Params = []byte(`{"requestState":"s"}`)
		own, _ = g.expect(true)
		own.Release()
		after := g.claims.Find(t.Context(), g.call)
		if moved := after.Expires.Time().Sub(before.Expires.Time()); moved.Abs() > time.Second {
			t.Errorf("the deadline moved by %v", moved)
		}
	})
}

func TestClaimResponseListsALongCredential(t *testing.T) {
	id := mcp.TextID(strings.Repeat("k", 2*mcp.MaxID))
	if m, err := parseClaimResponse(mcp.Answer(id, nil).Bytes()); err != nil || m.ID() != id {
		t.Errorf("got %v, %v", m, err)
	}
}
