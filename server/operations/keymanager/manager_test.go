package keymanager

import (
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/storage/rootkey"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/identity/keyring"
)

func TestARequiredKitMustBeVerifiedEveryYear(t *testing.T) {
	kit, err := seal.NewKit()
	if err != nil {
		t.Fatal(err)
	}
	now, id := time.Now(), kit.Public().ID()
	o := Options{Roots: rootkey.Set{Kit: new(kit.Public())}, KitRequired: true}
	for want, ring := range map[string]keyring.Report{
		"never been verified":  {Kit: seal.KeyID{1}, Verified: record.LogTimeAt(now)}, // another one was
		"more than a year ago": {Kit: id, Verified: record.LogTimeAt(now.AddDate(0, 0, -366))},
		"":                     {Kit: id, Verified: record.LogTimeAt(now.AddDate(0, 0, -364))},
	} {
		if got := kitProblem(o, ring, now); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%q, want %q", got, want)
		}
	}
	if o.KitRequired = false; kitProblem(o, keyring.Report{}, now) != "" {
		t.Error("a kit that is not required raises an alarm")
	}
}

func TestOnlyRootKeysThatHaveWorkedCountForAMember(t *testing.T) {
	works, fails, untried := seal.KeyID{1}, seal.KeyID{2}, seal.KeyID{3}
	n := adminapi.NodeKeys{Opens: texts([]seal.KeyID{works, fails, untried}), Roots: []adminapi.RootKey{
		{ID: works.String(), Probed: 1}, {ID: fails.String(), Probed: 1, Problem: "away"}, {ID: untried.String()},
	}}
	if got := usable(n); len(got) != 1 || got[0] != works {
		t.Errorf("usable = %v", got)
	}
}
