package auth

import (
	"encoding/base64"
	"encoding/hex"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

var goldenIDJAGToken = idJAGToken{
	User: record.Principal{Issuer: "i", Subject: "s"}, Claim: "oid", Client: "agent", Issued: 1, Expires: 1 << 50, Timeline: record.Timeline{Number: 2, Salt: 3},
	Endpoints: []string{"/mcp"}, Scopes: []string{"write"}, Groups: []string{"staff"}, Identity: record.Identity{Name: "Ann", Issued: 4}, FormerIDs: []string{"f"},
}

func TestIDJAGTokenFormat(t *testing.T) {
	plain, err := record.Encode(goldenIDJAGToken)
	golden, _ := os.ReadFile("testdata/id-jag-token.golden")
	if got := hex.EncodeToString(plain); err != nil || got != strings.TrimSpace(string(golden)) {
		t.Errorf("the format has changed: %s, %v", got, err)
	}
	var decoded idJAGToken
	if err := record.DecodeMessage(plain, &decoded); err != nil || !reflect.DeepEqual(decoded, goldenIDJAGToken) {
		t.Errorf("decoded as %+v, %v", decoded, err)
	}
}

// No issuer of the fixture has IDJAG, so even a genuine token must be rejected.
func FuzzIDJAGToken(f *testing.F) {
	fixture := newFixture(f, small())
	plain, _ := record.Encode(goldenIDJAGToken)
	f.Add(plain)
	f.Add([]byte{0xa0})
	f.Fuzz(func(t *testing.T, plain []byte) {
		sealed, err := fixture.keys.Seal(idJAGTokenPurpose, nil, plain)
		if err != nil {
			t.Skip(err)
		}
		for _, text := range []string{base64.RawURLEncoding.EncodeToString(sealed), string(plain)} {
			if c, err := fixture.Authenticate(t.Context(), "", idJAGTokenPrefix+text, "/mcp"); fault.Of(err) != fault.Unauthenticated {
				t.Errorf("%x: %+v, %v", plain, c, err)
			}
		}
	})
}

func TestOnlyIDJAGsFromBeforeARestoreAreRevoked(t *testing.T) {
	r, now := solo.New(t), time.Now()
	if err := r.Machine.Recover(fsm.Recovery{Now: record.LogTimeAt(now)}); err != nil {
		t.Fatal(err)
	}
	view, err := r.Machine.View()
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	for after, want := range map[time.Duration]fault.Kind{-time.Minute: fault.Unauthenticated, 0: fault.Unauthenticated, 2 * time.Second: 0} {
		if err := new(Auth).checkNotRestored(view, &idJAGToken{Issued: record.LogTimeAt(now.Add(after))}); fault.Of(err) != want {
			t.Errorf("issued %v after the restore: %v", after, err)
		}
	}
}

func TestAnUnadvertisedIssuerIsNoAuthorizationServer(t *testing.T) {
	s := newServers([]Issuer{
		{Issuer: "https://actions.example", Audiences: []string{"gw"}, Scopes: []string{"job"}, Unadvertised: true},
		{Issuer: "https://corp.example", Audiences: []string{"gw"}, Scopes: []string{"use"}},
	}, nil)
	if len(s.list) != 1 || s.list[0] != "https://corp.example" || len(s.first.Scopes) != 1 || s.first.Scopes[0] != "use" {
		t.Errorf("advertised: %v with the scopes %q", s.list, s.first.Scopes)
	}
}

func TestNoHintNamesTheMetadataOfUnadvertisedIssuers(t *testing.T) {
	a := &Auth{verifiers: []*verifier{{c: Issuer{Unadvertised: true}}}}
	if hint := fault.As(a.explain(fault.New(fault.Unauthenticated, "the token is missing"))).Hint; strings.Contains(hint, resourcePath) {
		t.Errorf("the hint names a document that does not exist: %s", hint)
	}
}
