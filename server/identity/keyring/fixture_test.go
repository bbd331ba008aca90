package keyring

import (
	"context"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

var (
	admin = record.Principal{Issuer: "token", Subject: "admin"}
	self  = record.Principal{Issuer: "node", Subject: solo.Node}
)

// A fixture is the key ring of one node, in a cluster that has created its first keys.
type fixture struct {
	keys     *KeyRing
	rotation *Rotation
	replica  *solo.Replica
	root     seal.Ring
}

func rootRing(t testing.TB) seal.Ring {
	t.Helper()
	key, err := seal.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	return seal.NewRing(key)
}

func newFixture(t testing.TB) *fixture {
	t.Helper()
	f := fixture{replica: solo.New(t), root: rootRing(t)}.open()
	if _, err := f.rotation.reconcile(t.Context(), 1, clock{record.LogTimeAt(time.Now()), time.Now()}); err != nil {
		t.Fatal(err)
	}
	f.read(t)
	return f
}

// open returns another node with the same state and root keys. It has not loaded the ring.
func (f fixture) open() *fixture {
	f.keys = New(f.root, f.replica, Options{})
	f.rotation = newRotation(rotationParts{Replica: f.replica, Keys: f.keys})
	return &f
}

func (f *fixture) read(t testing.TB) {
	t.Helper()
	if err := f.keys.load(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// token stores an API token, and returns a function that checks that the token still verifies.
func (f *fixture) token(t testing.TB, name string) (verify func()) {
	t.Helper()
	made, err := f.keys.NewToken(name)
	if err != nil {
		t.Fatal(err)
	}
	token := record.Token{Name: name, Hash: made.Hash, KeyID: made.KeyID, Principal: record.Principal{Issuer: admin.Issuer, Subject: name}}
	f.replica.Must(t, admin, &fsm.PutToken{Token: token})
	return func() {
		t.Helper()
		_, secret, _ := ParseToken(made.Text)
		if ok, err := f.keys.VerifyToken(&token, secret); !ok || err != nil {
			t.Errorf("the API token no longer verifies: %v", err)
		}
	}
}

func wantKind(t *testing.T, err error, want fault.Kind) {
	t.Helper()
	if fault.Of(err) != want {
		t.Errorf("error = %v, want %v", err, want)
	}
}

type rotationParts struct {
	Replica raftnode.Replica
	Keys    *KeyRing
	Members Members
	Trial   Trial
}

// newRotation returns a Rotation that has no other members, unless p has them.
func newRotation(p rotationParts) *Rotation {
	if p.Members == nil {
		p.Members = func(context.Context) []Member { return nil }
	}
	if p.Trial == nil {
		p.Trial = func(context.Context, []byte, bool) []TrialResult { return nil }
	}
	return NewRotation(p.Replica, p.Keys, p.Members, p.Trial, RotationConfig{Actor: self})
}
