package custody

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/internal/rootkey"
	"github.com/mcpraft/mcpraft/internal/seal"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func TestReportIncludesKeysAddedToAKeyFile(t *testing.T) {
	old, err := seal.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	next, err := seal.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	if seal.NewRing(old, next).Keys()[0].ID() == old.ID() { // created in the same second
		old, next = next, old
	}
	for name, c := range map[string]struct {
		atStart, now    []byte
		opens, replaced []seal.KeyID
		roots           int
	}{
		"unchanged":       {seal.FormatKeys(old), seal.FormatKeys(old), []seal.KeyID{old.ID()}, nil, 1},
		"added":           {seal.FormatKeys(old), seal.FormatKeys(old, next), []seal.KeyID{old.ID(), next.ID()}, []seal.KeyID{old.ID()}, 2},
		"after a restart": {seal.FormatKeys(old, next), seal.FormatKeys(old, next), []seal.KeyID{next.ID(), old.ID()}, []seal.KeyID{old.ID()}, 1},
		"reverted":        {seal.FormatKeys(old, next), seal.FormatKeys(old), []seal.KeyID{next.ID(), old.ID()}, []seal.KeyID{old.ID()}, 1},
		"overwritten":     {seal.FormatKeys(old), seal.FormatKeys(next), []seal.KeyID{old.ID()}, nil, 1},
		"damaged":         {seal.FormatKeys(old), []byte("damaged"), []seal.KeyID{old.ID()}, nil, 1},
	} {
		path := filepath.Join(t.TempDir(), "keys")
		write := func(text []byte) {
			if err := os.WriteFile(path, text, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		write(c.atStart)
		entry, err := rootkey.File("key_file", path)
		if err != nil {
			t.Fatal(err)
		}
		write(c.now)
		k := &Custody{reading: make(chan struct{}, 1)}
		k.c.Roots.Entries = []rootkey.Entry{entry}
		n := adminapi.NodeKeys{
			Opens: texts(k.c.Roots.Ring().Openers()),
			Roots: []adminapi.RootKey{{ID: entry.ID().String(), Probed: adminapi.TimeOf(time.Now())}},
		}
		k.reportKeyFiles(t.Context(), &n)
		if !slices.Equal(usable(n), c.opens) || !slices.Equal(parseIDs(n.Replaced), c.replaced) || len(n.Roots) != c.roots {
			t.Errorf("%s: got %+v, want %v usable, %v replaced and %d root keys", name, n, c.opens, c.replaced, c.roots)
		}
	}
}
