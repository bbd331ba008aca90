package auth

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/seal"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

// A testKMS wraps a key by reversing it and combining it with the version, unless the KMS is down.
type testKMS struct {
	down     bool
	version  byte   // changes when the key is recreated
	observer func() // called for each request; can be nil
}

func (k testKMS) Wrap(ctx context.Context, key []byte) ([]byte, error) { return k.Unwrap(ctx, key) }

func (k testKMS) Unwrap(_ context.Context, key []byte) ([]byte, error) {
	if k.observer != nil {
		k.observer()
	}
	if k.down {
		return nil, fault.New(fault.Unavailable, "the KMS is down")
	}
	key = slices.Clone(key)
	slices.Reverse(key)
	for i := range key {
		key[i] ^= k.version
	}
	return key, nil
}

func TestNodeRereadsItsKeyFileBeforeItWaitsForTheKMS(t *testing.T) {
	old := rootRing(t)
	both := seal.NewRing(append(old.Keys(), newerKey(t))...)
	stored, err := NewRing(both.WithRoot(seal.NewRoot("kms", testKMS{})), record.LogTime(1))
	if err != nil {
		t.Fatal(err)
	}
	down := seal.NewRoot("kms", testKMS{down: true, observer: func() { t.Error("the node sent a request to the KMS") }})
	keys := NewKeyRing(old.WithRoot(down), nil, nil)
	keys.reread = func() (seal.Ring, error) { return both.WithRoot(down), nil }
	if _, err := keys.open(stored); err != nil {
		t.Error(err)
	}
}

func TestRevocationFailsIfTheKeyFileCouldHaveAnUnusableKey(t *testing.T) {
	for name, c := range map[string]struct {
		file seal.Ring
		err  error
	}{
		"overwritten": {seal.NewRing(newerKey(t)), nil},
		"damaged":     {seal.Ring{}, fault.New(fault.Invalid, "invalid line")},
	} {
		f := newFixture(t)
		f.keys.reread = func() (seal.Ring, error) { return c.file, c.err }
		if _, err := f.rotation.Revoke(t.Context(), admin); fault.Of(err) != fault.Precondition {
			t.Errorf("%s: Revoke returned %v, want a failed precondition", name, err)
		}
	}
}

func TestRevocationRemovesARootKeyWhileAMemberIsDown(t *testing.T) {
	file := rootRing(t)
	stored, err := NewRing(file.WithRoot(seal.NewRoot("kms", testKMS{})), record.LogTime(1))
	if err != nil {
		t.Fatal(err)
	}
	r := NewRotation(RotationConfig{Keys: NewKeyRing(file, nil, nil), Members: func(context.Context) []Member {
		return []Member{{Node: "n1", Opens: file.Openers()}, {Node: "n2", Err: errors.New("n2 did not respond")}}
	}})
	if _, err := r.rootsForRevocation(t.Context(), forAllSince, stored.Sealed); err != nil {
		t.Error(err)
	}
}

func TestRevocationFailsIfAnotherFileSealsWithAReplacedKey(t *testing.T) {
	f := newFixture(t)
	f.replica.Must(t, self, &fsm.SetClusterVersion{Version: forAllSince})
	old := f.keys.root.Load().Keys()
	f.keys.root.Store(new(seal.NewRing(newerKey(t), old[0]).WithFile(old...)))
	if _, err := f.rotation.Revoke(t.Context(), admin); err == nil || !strings.Contains(err.Error(), "latest key of another") {
		t.Errorf("Revoke returned %v", err)
	}
}

func TestHintNamesAMemberThatHasTheNewKey(t *testing.T) {
	old := rootRing(t)
	root := seal.NewRing(append(old.Keys(), newerKey(t))...).WithRoot(seal.NewRoot("kms", testKMS{}))
	kms := root.Wanted()[1]
	err := allOpen([]Member{
		{Node: "n1", Opens: root.Openers()}, {Node: "n2", Opens: old.Openers()}, {Node: "n3", Opens: append(old.Openers(), kms)},
	}, root, root.Wanted(), old.Wanted())
	if err == nil || fault.As(err).Hint != shareKeysHint("n1") {
		t.Errorf("got %+v, want a hint about the file of n1", err)
	}
}

func TestLeaderResealsForARecreatedKeyWhileItWaitsForSomethingElse(t *testing.T) {
	for name, c := range map[string]struct {
		elapsed time.Duration
		spare   *testKMS
	}{
		"nothing":              {},
		"a postponed rotation": {elapsed: DefaultRotation},
		"another root key":     {spare: &testKMS{down: true}},
	} {
		kms, replica := &testKMS{}, solo.New(t)
		replica.Must(t, self, &fsm.SetClusterVersion{Version: forAllSince})
		root, majority := seal.NewRoot("kms", kms), false
		keys := NewKeyRing(seal.Ring{}.WithRoot(root), replica, nil)
		r := NewRotation(RotationConfig{Replica: replica, Keys: keys, Actor: self, Trial: func(_ context.Context, _ []byte, urgent bool) error {
			if urgent && majority {
				return nil
			}
			return errors.New("the KMS is down at n2")
		}})
		lead := func(elapsed time.Duration) {
			if _, err := r.reconcile(t.Context(), 1, clock{record.LogTimeAt(time.Now().Add(elapsed)), time.Now()}); err != nil {
				t.Fatal(err)
			}
		}
		lead(0)
		if c.spare != nil {
			keys.root.Store(new(keys.root.Load().WithRoot(seal.NewRoot("spare", c.spare))))
		}
		if lead(c.elapsed); (r.Waiting() == nil) != (name == "nothing") {
			t.Fatalf("%s: Waiting returned %v", name, r.Waiting())
		}
		kms.version++
		if err := root.Probe(t.Context()); err != nil {
			t.Fatal(err)
		}
		r.Wake()
		lead(c.elapsed)
		majority = true
		lead(c.elapsed)
		stored, err := readRing(t.Context(), replica, raftnode.Any)
		if err := errors.Join(err, Opens(seal.Ring{}.WithRoot(seal.NewRoot("kms", kms)), stored)); err != nil {
			t.Errorf("%s: a restarted node cannot open the ring: %v", name, err)
		}
	}
}
