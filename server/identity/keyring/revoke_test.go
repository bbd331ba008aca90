package keyring

import (
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

func TestRevokeExpiresRetiredCurrentAndUpcomingKeys(t *testing.T) {
	f, begin := newFixture(t), time.Now()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		f.read(t)
	}
	reconcile := func(after time.Duration) {
		t.Helper()
		must(f.rotation.reconcile(t.Context(), 1, clock{record.LogTimeAt(begin.Add(after)), time.Now()}))
	}
	verifyToken := f.token(t, "ci")
	login, err := f.keys.Seal("login", nil, []byte("ann"))
	must(nil, err)
	inFlight, err := f.keys.Seal(record.PurposeCredential, nil, []byte("secret"))
	must(nil, err)
	must(f.rotation.Now(t.Context(), admin))
	reconcile(2 * time.Minute)
	must(f.rotation.Now(t.Context(), admin))
	stolen := f.keys.keys.Load()
	if _, err := f.keys.Open("login", nil, login); err != nil {
		t.Fatal(err)
	}

	must(f.rotation.Revoke(t.Context(), admin))
	reconcile(time.Hour)
	_, err = f.keys.Open("login", nil, login)
	wantKind(t, err, fault.Forbidden)
	published, err := f.keys.AssertionKeySet()
	if err != nil || strings.Count(string(published), "kid\":") != 1 {
		t.Errorf("JWK set = %s, %v, want one key", published, err)
	}
	for _, key := range stolen.signers {
		if f.keys.Verify("p", key.of.mac("p", nil)) || strings.Contains(string(published), key.id) {
			t.Errorf("key %d is still valid", key.of.ID)
		}
	}
	must(f.keys.Open(record.PurposeCredential, nil, inFlight))
	if f.keys.Current(inFlight) {
		t.Error("a value under a revoked key would not be resealed")
	}

	reconcile(8 * day)
	if n := len(f.keys.Report().Keys); n != 2 {
		t.Errorf("the ring has %d keys after the grace period, want the token's key and the current key", n)
	}
	verifyToken()
}
