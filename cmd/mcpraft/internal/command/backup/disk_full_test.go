package backup

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
)

func TestRecoveryCleansUpAndExitsWhenTheDiskFills(t *testing.T) {
	for name, failing := range map[string]errorfs.OpKind{
		"create": errorfs.OpCreate, "write": errorfs.OpFileWrite, "sync": errorfs.OpFileSync,
		"sync data": errorfs.OpFileSyncData, "sync to": errorfs.OpFileSyncTo,
	} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "data")
			s, err := raftnode.StageRestore(raftnode.OfflineConfig{Dir: dir})
			if err == nil {
				err = s.Begin()
			}
			if err != nil {
				t.Fatal(err)
			}
			var reported error
			a := &cli.App{Abort: func(err error) { reported = err }}
			full := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
				if op.Kind == failing {
					return syscall.ENOSPC
				}
				return nil
			}))

			if f, err := exitIfFull(a, s, full).Create("file", vfs.WriteCategoryUnspecified); err == nil {
				_, _ = f.Write([]byte("x"))
				_, _ = f.SyncTo(1)
				_ = errors.Join(f.SyncData(), f.Sync(), f.Close())
			}

			if fault.Of(reported) != fault.Conflict {
				t.Errorf("exit with %v, want Conflict", reported)
			}
			if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("the directory of the restore remains: %v", err)
			}
		})
	}
}
