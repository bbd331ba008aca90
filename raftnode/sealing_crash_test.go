//go:build failpoint

package raftnode

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/internal/failpoint"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/atrest"
)

// The disk is taken away each time that a step of switching on, of a new key or of switching off is
// reached; each such disk must start in either mode, and have everything.
func TestACrashAtEveryStepOfSealingLosesNothing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newSealedHost(t)
		defer h.cluster.closeAll()
		h.restartIn("")
		h.put("planted")
		steps := []string{"atrest/saving", "atrest/saved", "atrest/copied", "atrest/renamed", "atrest/settled", "raftnode/rewritten", "raftnode/replaced", "raftnode/decrypted"}
		disks, random := make(map[string]*vfs.MemFS), rand.New(rand.NewPCG(1, 2))
		for _, step := range steps {
			if err := failpoint.Hook(step, func() error {
				kept := 50 * random.IntN(3)
				disks[fmt.Sprint(len(disks), " ", step)] = h.fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: kept, RNG: random})
				return nil
			}); err != nil {
				t.Fatal(err)
			}
		}
		h.restartIn(atrest.Encrypt)
		h.reseal()
		for generation := range uint32(2) {
			if err := h.node.DataKeys().Follow(generation + 1); err != nil {
				t.Fatal(err)
			}
		}
		h.reseal()
		h.restartIn(atrest.Decrypt)
		h.reseal()
		h.close()
		for _, step := range steps {
			if failpoint.Hits(step) == 0 {
				t.Errorf("%s was never reached", step)
			}
			failpoint.Clear(step)
		}
		for name, disk := range disks {
			for _, mode := range []atrest.Mode{atrest.Encrypt, atrest.Decrypt} {
				t.Log(name, mode)
				h.fs = disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: random})
				h.restartIn(mode)
				if h.node.DataKeys() != nil {
					h.reseal()
				}
				h.restartIn(mode)
				h.mustHave("planted", ReadOptions{Mode: Linearizable})
				if found := filesWith(t, h.fs, "data", "planted"); mode == atrest.Encrypt && len(found) > 0 {
					t.Errorf("%s: the word is in %v", name, found)
				}
				h.close()
			}
		}
	})
}

func TestANodeServesWhenItsLogCannotBeRewrittenAtAFailpoint(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newSealedHost(t)
		defer h.cluster.closeAll()
		h.restartIn("")
		h.put("planted")
		if err := failpoint.Set("raftnode/rewritten", "error(no space left on device)"); err != nil {
			t.Fatal(err)
		}
		h.restartIn(atrest.Encrypt)
		failpoint.Clear("raftnode/rewritten")
		h.put("planted-more")
		err := h.node.Reseal(t.Context())
		if _, left := h.fs.Stat("data/" + rewrittenLogDir); err == nil || !strings.Contains(fault.As(err).Hint, "free up space") || left == nil || !h.node.DataKeys().Report().Plain {
			t.Errorf("Reseal = %v; want to be told to make room, no copy left, and the node not to count as encrypted", err)
		}
		h.restartIn(atrest.Encrypt)
		h.reseal()
		h.mustHave("planted", ReadOptions{Mode: Linearizable})
		if found := filesWith(t, h.fs, "data", "planted"); len(found) > 0 {
			t.Errorf("with room again the word is in %v", found)
		}
	})
}
