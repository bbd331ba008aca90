package keyring

import (
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
)

func nothingSealed() (map[seal.KeyID]bool, error) { return nil, nil }

// Each kind of sealed value is stored under key 1, and everything else under key 2.
func TestKeyStaysWhileAValueIsSealedUnderIt(t *testing.T) {
	type sealer func(purpose, boundTo string) []byte
	oauth := func(secret, token sealer) []fsm.Command {
		return []fsm.Command{&fsm.PutCredential{Credential: record.Credential{
			Name: "crm", Kind: record.CredentialOAuth, TokenURL: "https://id.example/token", ClientID: "gateway",
			Secret: secret(record.PurposeCredential, "crm"), Token: token(record.PurposeAccessToken, "crm"),
		}}}
	}
	session := record.Session{ID: "S", Principal: admin, State: record.Initializing}
	removeCredential := &fsm.RemoveCredential{Name: "crm"}
	for name, c := range map[string]struct {
		store  func(old, current sealer) []fsm.Command
		remove fsm.Command
	}{
		"credential":   {func(old, current sealer) []fsm.Command { return oauth(old, current) }, removeCredential},
		"access token": {func(old, current sealer) []fsm.Command { return oauth(current, old) }, removeCredential},
		"URL": {func(old, _ sealer) []fsm.Command {
			return []fsm.Command{&fsm.PutUpstream{Upstream: record.Upstream{
				Alias: "crm", Transport: record.TransportHTTP, URL: "https://crm.example/?key=HIDDEN#redacted", SealedURLs: old(record.PurposeUpstreamURLs, "crm"),
			}}}
		}, &fsm.RemoveUpstream{Alias: "crm"}},
		"session": {func(old, _ sealer) []fsm.Command {
			s := session
			s.Attachments = []record.Attachment{{Alias: "crm", Protocol: "2025-11-25", Session: old(record.PurposeUpstreamSession, "S")}}
			return []fsm.Command{&fsm.CreateSession{Session: s}}
		}, &fsm.MoveSession{ID: "S", To: record.Dead, ByAdmin: true, Reason: "test"}},
		"call": {func(old, _ sealer) []fsm.Command {
			return []fsm.Command{&fsm.CreateSession{Session: session}, &fsm.PutCalls{Calls: []record.Call{{
				ID: record.ID{1}, Session: "S", RequestID: []byte("1"), Alias: "crm", LastEventID: []byte("e"),
				UpstreamSession: old(record.PurposeUpstreamSession, "S"),
			}}}}
		}, &fsm.DropCalls{IDs: []record.ID{{1}}}},
	} {
		t.Run(name, func(t *testing.T) {
			f, begin := newFixture(t), time.Now()
			current := func() sealer {
				ring := f.keys.keys.Load().sealing
				return func(purpose, boundTo string) []byte {
					sealed, err := ring.Seal(purpose, []byte(boundTo), []byte("secret"))
					if err != nil {
						t.Fatal(err)
					}
					return sealed
				}
			}
			keysAfter := func(d time.Duration) int {
				if _, err := f.rotation.reconcile(t.Context(), 1, clock{record.LogTimeAt(begin.Add(d)), time.Now()}); err != nil {
					t.Fatal(err)
				}
				f.read(t)
				return len(f.keys.keys.Load().byID)
			}
			open := func(root seal.Ring) (int, error) {
				view, err := f.replica.Machine.View()
				if err != nil {
					t.Fatal(err)
				}
				defer view.Close()
				return OpenSealed(root, view)
			}
			old := current()
			if _, err := f.rotation.Now(t.Context(), admin); err != nil {
				t.Fatal(err)
			}
			keysAfter(2 * time.Minute)
			for _, command := range c.store(old, current()) {
				f.replica.Must(t, self, command)
			}
			if n := keysAfter(30 * day); n != 2 {
				t.Errorf("the ring has %d keys after the grace period, want 2", n)
			}
			if n, err := open(f.root); n == 0 || err != nil {
				t.Errorf("OpenSealed = %d, %v", n, err)
			}
			_, err := open(seal.NewRing(newerKey(t)))
			wantKind(t, err, fault.Forbidden)

			f.replica.Must(t, self, c.remove)
			if n := keysAfter(31 * day); n != 1 {
				t.Errorf("the ring has %d keys after the value was removed, want 1", n)
			}
			if name == "session" || name == "call" {
				return // the ID of a session cannot be used again
			}
			f.replica.Must(t, self, c.store(old, current())[0])
			if _, err := open(f.root); fault.Of(err) != fault.Integrity || !strings.Contains(err.Error(), `"crm"`) {
				t.Errorf("OpenSealed with a value under a dropped key = %v", err)
			}
		})
	}
}

func TestAKeyThatOutlastsItsGracePeriodOpensOnlyStoredValues(t *testing.T) {
	f := newFixture(t)
	cookie, _ := f.keys.Seal("cookie", nil, []byte("admin"))
	credential, _ := f.keys.Seal(record.PurposeCredential, nil, []byte("secret"))
	mac := f.keys.MAC("session id")
	f.keys.keys.Load().current.Retired = record.LogTimeAt(time.Now().Add(-Grace - time.Minute))
	if _, err := f.keys.Open(record.PurposeCredential, nil, credential); err != nil {
		t.Errorf("the credential does not open: %v", err)
	}
	_, err := f.keys.Open("cookie", nil, cookie)
	wantKind(t, err, fault.Forbidden)
	if f.keys.Verify("session id", mac) {
		t.Error("the expired key verifies a MAC")
	}
}
