package nodeconf

import (
	"path/filepath"
	"testing"

	"github.com/mcpraft/mcpraft/internal/storage/seal"
)

func TestAddedKeyIsTheLatestWithinOneSecond(t *testing.T) {
	file := filepath.Join(t.TempDir(), "keys")
	for i := range 8 {
		key, err := NewKey(file, seal.AESGCM.String(), i > 0)
		if err != nil {
			t.Fatal(err)
		}
		ring, err := seal.LoadRing(file)
		if err != nil {
			t.Fatal(err)
		}
		if latest := ring.Keys()[0]; latest.ID() != key.ID() {
			t.Fatalf("the file seals with %v after %v was added", latest.ID(), key.ID())
		}
	}
}
