package keyring

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

func TestNodeRereadsItsKeyFileBeforeItWaitsForTheKMS(t *testing.T) {
	old := rootRing(t)
	both := seal.NewRing(append(old.Keys(), newerKey(t))...)
	stored, err := NewRing(both.WithRoot(seal.NewRoot("kms", testKMS{})), record.LogTime(1))
	if err != nil {
		t.Fatal(err)
	}
	down := seal.NewRoot("kms", testKMS{down: true, observer: func() error { t.Error("the node sent a request to the KMS"); return nil }})
	keys := New(old.WithRoot(down), nil, Options{})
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
	r := newRotation(rotationParts{Keys: New(file, nil, Options{}), Members: func(context.Context) []Member {
		return []Member{{Node: "n1", Opens: file.Openers()}, {Node: "n2", Err: errors.New("n2 did not respond")}}
	}})
	if _, err := r.rootsForRevocation(t.Context(), stored.Sealed); err != nil {
		t.Error(err)
	}
}

func TestRevocationFailsIfAnotherFileSealsWithAReplacedKey(t *testing.T) {
	f := newFixture(t)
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

func TestNodeWithAnotherRootKeyReportsTheKeysOfTheStoredRing(t *testing.T) {
	root, replica := rootRing(t), solo.New(t)
	locked := New(rootRing(t), replica, Options{})
	if got := locked.StoredSealedFor(t.Context()); got != nil {
		t.Errorf("got %v before the ring exists", got)
	}
	r := newRotation(rotationParts{Replica: replica, Keys: New(root, replica, Options{})})
	if _, err := r.reconcile(t.Context(), 1, clock{record.LogTimeAt(time.Now()), time.Now()}); err != nil {
		t.Fatal(err)
	}
	if got := locked.StoredSealedFor(t.Context()); !seal.SameKeys(got, root.Openers()) {
		t.Errorf("got %v, want %v", got, root.Openers())
	}
}
