package audit

import (
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/storage/atrest"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
)

func encryptedDisk(t testing.TB) auditstore.Disk {
	root, err := seal.NewKey()
	noError(t, err)
	keys, err := atrest.Create(atrest.Place{FS: vfs.NewMem()}, atrest.Settings{Mode: atrest.Encrypt, Roots: seal.NewRing(root)}, true)
	noError(t, err)
	return auditstore.Disk{Keys: keys}
}

func TestResealLosesNoEventsOfAnotherCluster(t *testing.T) {
	own, other := encryptedDisk(t), encryptedDisk(t)
	l := &Log{dir: t.TempDir(), node: &node{world: new(world)}, c: Config{Self: "n1", Disk: own}}
	l.recoverCalls()
	l.chain.Store(&chain{name: chainOf("n1", 2)})
	open := func(disk auditstore.Disk, name string) *auditstore.Writer {
		w, err := disk.Open(filepath.Join(l.dir, name), auditstore.Chain{Cluster: record.ID{9}, Name: name})
		noError(t, err)
		return w
	}
	for name, disk := range map[string]auditstore.Disk{"n1": {}, "n2": {}, "n3": other} {
		w := open(disk, name)
		noError(t, w.Append(&auditstore.Row{Time: 1}))
		_, err := w.Seal()
		noError(t, err)
		noError(t, w.Append(&auditstore.Row{Time: 2})) // stays in the journal
		noError(t, w.Close())
	}
	noError(t, l.Reseal(func(_, _ int64) error { return nil }))
	l.Measure(func(sealed []byte, _ int64) {
		if sealed == nil {
			t.Error("a segment is not encrypted")
		}
	})
	for name, disk := range map[string]auditstore.Disk{"n1": own, "n2": own, "n3": other} {
		w := open(disk, name)
		if blocks, err := w.Seal(); err != nil || len(blocks) != 1 {
			t.Errorf("%s lost its journal: %v", name, err)
		}
		noError(t, w.Close())
	}
}
