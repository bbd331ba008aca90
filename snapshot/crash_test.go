//go:build failpoint

package snapshot

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/internal/failpoint"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
)

// A crash of the destination's disk at each step of a save and a prune, with and
// without the bytes that were not synced, leaves whole backups only: a save counts from
// its manifest on, a prune until it is deleted; the next prune removes the rest.
func TestBackupsCrashAtAFailpointAndGoOn(t *testing.T) {
	policy := sealedPolicy(t)
	open := func(fs vfs.FS) Backups {
		return newBackups(blob.OpenFolder("/backups", fs), policy)
	}
	for _, c := range []struct {
		point string
		want  int // backups of two
	}{{"snapshot/files", 1}, {"snapshot/manifest", 2}, {"snapshot/prune", 1}} {
		disk, rng := vfs.NewCrashableMem(), rand.New(rand.NewPCG(1, 2))
		b := open(disk)
		ids := []string{save(t, b, 1, 2500).ID}
		if c.point == "snapshot/prune" {
			ids = append(ids, save(t, b, 2, 2500).ID)
		}
		var left []*vfs.MemFS
		if err := failpoint.Hook(c.point, func() error {
			for _, percent := range []int{0, 50, 100} {
				left = append(left, disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: rng}))
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		if c.point == "snapshot/prune" {
			if err := b.remove(t.Context(), ids[1]); err != nil {
				t.Fatal(err)
			}
		} else {
			ids = append(ids, save(t, b, 2, 2500).ID)
		}
		failpoint.Clear(c.point)
		if len(left) != 3 {
			t.Fatalf("%s was reached %d times", c.point, len(left)/3)
		}
		for _, fs := range left {
			b := open(fs)
			found := list(t, b)
			if len(found) != c.want {
				t.Errorf("%s: %d backups, want %d", c.point, len(found), c.want)
			}
			for _, x := range found {
				if _, err := b.Verify(t.Context(), x.Manifest, LevelDecode, nil); err != nil {
					t.Errorf("%s: %v", c.point, err)
				}
			}
			// A day later the prune takes what was never finished, or not wholly deleted.
			files, err := b.newestFiles(t.Context())
			if err != nil || len(files) != 2 {
				t.Fatalf("%s: files of %d backups, %v", c.point, len(files), err)
			}
			var plan PrunePlan
			for id := range files {
				if !slices.ContainsFunc(found, func(x Backup) bool { return x.ID == id }) {
					plan.Leftovers = append(plan.Leftovers, id)
				}
			}
			deleted, err := b.Prune(t.Context(), plan)
			if files, _ := b.newestFiles(t.Context()); err != nil || len(deleted) != 2-c.want || len(files) != c.want {
				t.Errorf("%s: pruned %v, files of %d backups are left, %v", c.point, deleted, len(files), err)
			}
			if id := save(t, b, 3, 10).ID; len(list(t, b)) != c.want+1 {
				t.Errorf("%s: %s is not listed", c.point, id)
			}
		}
	}
}

// A process that is killed before a snapshot file has its name leaves no file of that
// name, and the next one makes it. The test binary runs itself to be killed.
func TestASnapshotFileCrashesAtAFailpointAndIsMadeAgain(t *testing.T) {
	create := func(path string) error {
		_, err := CreateFile(path, func(w io.Writer) error {
			return WriteFile(w, seal.Policy{}, testState(1), bytes.NewReader(content(100_000)), Origin{})
		})
		return err
	}
	const where = "MCPRAFT_TEST_SNAPSHOT"
	if path := os.Getenv(where); path != "" {
		if err := errors.Join(failpoint.FromEnvironment(), create(path)); err != nil {
			t.Fatal(err)
		}
		os.Exit(0)
	}
	path := filepath.Join(t.TempDir(), "state.snapshot")
	killed := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	killed.Env = append(os.Environ(), where+"="+path, failpoint.Variable+"=snapshot/file=exit(9)")
	if out, err := killed.CombinedOutput(); killed.ProcessState.ExitCode() != 9 {
		t.Fatalf("%v: %s", err, out)
	}
	if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the killed process has left the file: %v", err)
	}
	if err := create(path); err != nil {
		t.Fatal(err)
	}
	if _, err := VerifyFile(path, LevelDecode, seal.Ring{}, nil); err != nil {
		t.Error(err)
	}
}
