package keymanager

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/internal/storage/rootkey"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/identity/keyring"
)

func TestReportIncludesKeysAddedToAKeyFile(t *testing.T) {
	old, oldErr := seal.NewKey()
	next, nextErr := seal.NewKey()
	path := filepath.Join(t.TempDir(), "keys")
	if err := errors.Join(oldErr, nextErr, os.WriteFile(path, seal.FormatKeys(old, next.After([]seal.Key{old})), 0o600)); err != nil {
		t.Fatal(err)
	}
	file, err := rootkey.File("key_file", path)
	if err != nil {
		t.Fatal(err)
	}
	for started, roots := range map[seal.KeyID]int{old.ID(): 2, next.ID(): 1} {
		n := adminapi.NodeKeys{Roots: []adminapi.RootKey{{ID: started.String(), Kind: "file", Probed: 1}}}
		m := keyring.Member{Opens: []seal.KeyID{old.ID(), next.ID()}, Replaced: []seal.KeyID{old.ID()}}
		describeFiles(&n, m, []rootkey.Entry{file})
		if !slices.Equal(usable(n), m.Opens) || !slices.Equal(parseIDs(n.Replaced), m.Replaced) || len(n.Roots) != roots {
			t.Errorf("got %+v, want %d root keys", n, roots)
		}
	}
}
