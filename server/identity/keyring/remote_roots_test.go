package keyring

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

// A testKMS wraps a key by reversing it and appending the version, unless the KMS is down. Like a root key
// program, it reports an outage and a wrong key with the same kind of error.
type testKMS struct {
	down     bool
	version  byte         // changes when the key is recreated
	observer func() error // called for each request, which it can fail; can be nil
}

func (k testKMS) Wrap(_ context.Context, key []byte) ([]byte, error) {
	if k.observer != nil {
		if err := k.observer(); err != nil {
			return nil, err
		}
	}
	if k.down {
		return nil, errors.New("the KMS is down")
	}
	key = slices.Clone(key)
	slices.Reverse(key)
	return append(key, k.version), nil
}

func (k testKMS) Unwrap(ctx context.Context, wrapped []byte) ([]byte, error) {
	last := len(wrapped) - 1
	key, err := k.Wrap(ctx, wrapped[:last])
	if err != nil {
		return nil, err
	}
	if wrapped[last] != k.version {
		return nil, errors.New("wrong key")
	}
	return key[:last], nil
}

func TestLeaderResealsForARecreatedKeyWhileItWaitsForSomethingElse(t *testing.T) {
	down := func() *seal.Root { return seal.NewRoot("spare", testKMS{down: true}) }
	for name, c := range map[string]struct {
		elapsed       time.Duration
		before, after seal.Ring // the other root keys when the ring is created, and afterward
	}{
		"nothing":              {},
		"a postponed rotation": {elapsed: DefaultRotation},
		"a new root key":       {after: seal.Ring{}.WithRoot(down())},
		"a failed root key":    {elapsed: DefaultRotation, before: seal.Ring{}.WithRoot(seal.NewRoot("spare", testKMS{})), after: seal.Ring{}.WithRoot(down())},
		"the removal of a key": {before: rootRing(t)},
	} {
		kms, replica := &testKMS{}, solo.New(t)
		root := seal.NewRoot("kms", kms)
		keys := New(c.before.WithRoot(root), replica, Options{})
		r := newRotation(rotationParts{
			Replica: replica, Keys: keys,
			Members: func(context.Context) []Member { return []Member{{Node: "n3", Err: errors.New("timeout")}} },
			Trial: func(context.Context, []byte, bool) []TrialResult {
				return []TrialResult{{Node: "n2", Responded: true, Err: errors.New("the KMS is down")}}
			},
		})
		lead := func(elapsed time.Duration) {
			if _, err := r.reconcile(t.Context(), 1, clock{record.LogTimeAt(time.Now().Add(elapsed)), time.Now()}); err != nil {
				t.Fatal(err)
			}
		}
		lead(0)
		keys.root.Store(new(c.after.WithRoot(root)))
		if lead(c.elapsed); (r.Waiting() == nil) != (name == "nothing") {
			t.Fatalf("%s: Waiting returned %v", name, r.Waiting())
		}
		kms.version++
		if err := root.Probe(t.Context()); err != nil {
			t.Fatal(err)
		}
		r.Wake()
		lead(c.elapsed)
		stored, err := readRing(t.Context(), replica, raftnode.Any)
		if err := errors.Join(err, Opens(seal.Ring{}.WithRoot(seal.NewRoot("kms", kms)), stored)); err != nil {
			t.Errorf("%s: a restarted node cannot open the ring: %v", name, err)
		}
		if !c.before.Empty() && Opens(c.before, stored) != nil {
			t.Errorf("%s: the other root key lost the ring", name)
		}
	}
}

func TestTwoEntriesOfOneKeyDoNotHideAnotherRootKey(t *testing.T) {
	kms, spare, replica := &testKMS{}, &testKMS{down: true}, solo.New(t)
	root := seal.Ring{}.WithRoot(seal.NewRoot("kms", kms))
	keys := New(root, replica, Options{})
	r := newRotation(rotationParts{Replica: replica, Keys: keys})
	lead := func() {
		r.refreshRoots(t.Context())
		if _, err := r.reconcile(t.Context(), 1, clock{record.LogTimeAt(time.Now()), time.Now()}); err != nil {
			t.Fatal(err)
		}
	}
	lead()
	keys.root.Store(new(root.WithRoot(seal.NewRoot("spare", spare))))
	kms.version++
	lead()
	spare.down = false
	lead()
	stored, err := readRing(t.Context(), replica, raftnode.Any)
	if err := errors.Join(err, Opens(seal.Ring{}.WithRoot(seal.NewRoot("spare", spare)), stored)); err != nil {
		t.Error(err)
	}
}

func TestKeyThatOnlySeemedRecreatedDoesNotWaitForAMember(t *testing.T) {
	kms, replica := &testKMS{}, solo.New(t)
	roots := func() seal.Ring { return seal.Ring{}.WithRoot(seal.NewRoot("kms", kms)) }
	keys := New(roots(), replica, Options{})
	r := newRotation(rotationParts{Replica: replica, Keys: keys, Trial: func(context.Context, []byte, bool) []TrialResult {
		return []TrialResult{{Node: "n3", Err: errors.New("timeout")}}
	}})
	lead := func() (recreated []seal.KeyID) {
		if _, err := r.reconcile(t.Context(), 1, clock{record.LogTimeAt(time.Now()), time.Now()}); err != nil {
			t.Fatal(err)
		}
		return roots().Recreated(keys.StoredHead(t.Context(), raftnode.Any))
	}
	lead()
	restarted := roots()
	keys.root.Store(&restarted)
	if err := errors.Join(keys.load(t.Context()), restarted.Roots()[0].Probe(t.Context())); err != nil {
		t.Fatal(err)
	}
	requests := 0
	kms.observer = func() error {
		if requests++; requests == 1 || requests == 3 {
			return errors.New("throttled")
		}
		return nil
	}
	if lead() == nil {
		t.Fatal("two failed requests did not cause a second entry")
	}
	if lead() != nil || r.Waiting() != nil {
		t.Errorf("the second entry remains, and the leader waits for %v", r.Waiting())
	}
}
