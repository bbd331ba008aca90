package sim

import (
	"context"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/internal/storage/atrest"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/logstore"
	"github.com/mcpraft/mcpraft/test/sim/simstore"
)

var rootKey = sync.OnceValue(func() seal.Ring {
	key, err := seal.NewKey()
	if err != nil {
		panic(err)
	}
	return seal.NewRing(key)
})

// encryption is that of the next start: in a plan with sealed disks every third one decrypts, so that
// crashes meet a switch in either direction.
func (h *host) encryption() atrest.Settings {
	if !h.cluster.plan.sealed {
		return atrest.Settings{}
	}
	if h.starts++; h.starts%3 == 0 {
		return atrest.Settings{Mode: atrest.Decrypt, Roots: rootKey()}
	}
	return atrest.Settings{Mode: atrest.Encrypt, Roots: rootKey()}
}

// reseal gives the node a new data key every few seconds, and has its files follow.
func (l *life) reseal(ctx context.Context, failf func(string, ...any)) {
	keys := l.node.DataKeys()
	if keys == nil {
		return
	}
	for {
		err := l.node.Reseal(ctx)
		if err == nil {
			err = keys.Follow(keys.Report().Generation + 1)
		}
		if err != nil && ctx.Err() == nil && !l.crashed.Load() {
			failf("sealing anew: %v", err)
		}
		select {
		case <-time.After(4 * time.Second):
		case <-ctx.Done():
			return
		}
	}
}

// unsealed is what the state on a disk of h is read through.
func (h *host) unsealed(disk vfs.FS) vfs.FS {
	if !h.cluster.plan.sealed {
		return disk
	}
	o, err := raftnode.OpenOffline(raftnode.OfflineConfig{
		Dir: dataDir, FS: disk, Roots: rootKey(),
		ReadLog: func(dir string, _ logstore.Sealer) (raftnode.LogReader, error) {
			base, err := simstore.Open(disk, dir)
			if err != nil {
				return nil, err
			}
			return logstore.Chain(base, logstore.Options{}), nil
		},
	})
	if err == nil {
		err = o.Close()
	}
	if err != nil {
		h.cluster.failf("the data keys of %s do not open: %v", h.name, err)
		return disk
	}
	return o.FS()
}
