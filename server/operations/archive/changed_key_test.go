package archive

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/test/model/bubble"
)

// A versionedKey is a KMS key that wraps with its latest version, and rejects the versions below oldest.
type versionedKey struct{ latest, oldest atomic.Uint32 }

func inverted(data []byte) (out []byte) {
	for _, b := range data {
		out = append(out, ^b)
	}
	return out
}

func (k *versionedKey) Wrap(_ context.Context, secret []byte) ([]byte, error) {
	return append([]byte{byte(k.latest.Load())}, inverted(secret)...), nil
}

func (k *versionedKey) Unwrap(_ context.Context, wrapped []byte) ([]byte, error) {
	if uint32(wrapped[0]) < k.oldest.Load() {
		return nil, fault.New(fault.Forbidden, "the version is retired")
	}
	return inverted(wrapped[1:]), nil
}

func TestStatusListsTheBackupsOfRetiredKeyVersions(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newWorld(t)
		defer w.close()
		var key versionedKey
		root := seal.NewRoot("kms", &key)
		w.policy.Ring = seal.Ring{}.WithRoot(root)
		a := w.make(Options{})
		const backups = 3
		for version := range uint32(backups) {
			key.latest.Store(version)
			if err := root.Renew(t.Context()); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute)
			if _, err := a.Backups.Run(t.Context(), "", nil); err != nil {
				t.Fatal(err)
			}
		}
		for retired := range backups + 1 {
			key.oldest.Store(uint32(retired))
			s, err := a.Status(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			locked := append(s.Survey.Locked, Locked{})[0]
			if locked.Backups != retired || locked.Rejected != (retired > 0) || locked.Latest != (retired == backups) {
				t.Errorf("with %d retired versions: %+v", retired, s.Survey.Locked)
			}
		}
	})
}

func TestAResealNeedsADrillOfEarlierBackups(t *testing.T) {
	at := func(seconds int64) record.LogTime { return record.LogTimeAt(time.Unix(seconds, 0)) }
	for _, test := range []struct {
		taken, drilled int64
		want           bool
	}{{1, 2, true}, {1, 4, false}, {4, 2, false}} {
		p := archivePosition{sealed: at(3)}
		p.Backup, p.Drilled = &record.Backup{Taken: at(test.taken)}, &record.Verification{At: at(test.drilled)}
		if got := p.predatesReseal(); got != test.want {
			t.Errorf("%+v: got %v", test, got)
		}
	}
}
