package archive

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"iter"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/internal/blob"
	"github.com/mcpraft/mcpraft/internal/blob/blobtest"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/seal"
	"github.com/mcpraft/mcpraft/snapshot"
	"github.com/mcpraft/mcpraft/test/model/bubble"
)

// stuckStore returns the same names for every position.
type stuckStore struct{ blob.Store }

func (s stuckStore) List(ctx context.Context, prefix, _ string) iter.Seq2[blob.Info, error] {
	return s.Store.List(ctx, prefix, "")
}

func TestADrillFindsItsBackupAsARestoreDoes(t *testing.T) {
	b, _, _ := newBackups(t)
	m, err := b.Run(t.Context(), "", nil)
	backups, unread := b.backups(t.Context())
	if err = errors.Join(err, unread); err != nil {
		t.Fatal(err)
	}
	stuck := backups
	stuck.Store = stuckStore{backups.Store}
	if _, err := b.testRecovery(t.Context(), stuck, m); fault.Of(err) != fault.Unsupported {
		t.Errorf("with a listing that does not advance: %v", err)
	}
	unlisted := m
	unlisted.ID += "0"
	if _, err := b.testRecovery(t.Context(), backups, unlisted); fault.Of(err) != fault.Unsupported {
		t.Errorf("with a listing that omits the backup: %v", err)
	}
	twin, state := backups, m.State
	twin.Cluster[0]++
	state.Cluster = twin.Cluster
	if _, err := twin.Save(t.Context(), state, strings.NewReader("state"), snapshot.Origin{Creator: m.Creator, Reason: m.Reason}); err != nil {
		t.Fatal(err)
	}
	if check, err := b.Verify(t.Context(), m.ID, snapshot.LevelDrill, nil); !errors.Is(err, errAmbiguous) || !check.Passed() {
		t.Errorf("beside a cluster of the same name: %+v, %v", check, err)
	}
}

// A kmsKey is a seal.Wrapper that rejects the envelopes of other values.
type kmsKey string

func (k kmsKey) Wrap(_ context.Context, secret []byte) ([]byte, error) {
	return hex.AppendEncode([]byte(k), secret), nil
}

func (k kmsKey) Unwrap(_ context.Context, wrapped []byte) ([]byte, error) {
	if encoded, ok := bytes.CutPrefix(wrapped, []byte(k)); ok {
		return hex.AppendDecode(nil, encoded)
	}
	return nil, fault.New(fault.Unavailable, "invalid ciphertext")
}

func TestBackupOfARecreatedKeyIsReplacedButNotMarkedAsDamaged(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.policy.Ring = seal.Ring{}.WithRoot(seal.NewRoot("kms", kmsKey("first")))
		s := w.hourly()
		depose := w.serve(w.make(Options{Schedule: s}).BackUp)
		time.Sleep(time.Hour)
		depose()
		before := w.place().Backup.ID

		w.policy.Ring = seal.Ring{}.WithRoot(seal.NewRoot("kms", kmsKey("second")))
		s.After = snapshot.LevelDrill
		a := w.make(Options{Schedule: s})
		defer w.serve(a.Check)()
		time.Sleep(2 * minSchedulePause)
		if at := w.place(); at.Backup.ID == before || at.Drilled == nil || at.Drilled.Backup != at.Backup.ID {
			t.Errorf("the latest backup is %s, it was %s, and the last drill is %+v", at.Backup.ID, before, at.Drilled)
		}
		if b, err := a.Show(t.Context(), before); err != nil || !b.Good() {
			t.Errorf("the earlier backup has the check %+v, %v", b.Checked, err)
		}
	})
}

func TestDrillIsInconclusiveIfThePreviousBackupCannotBeRead(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.archiver(PITR{})
		defer w.lead(a)()
		time.Sleep(time.Minute) // the archiver takes the first backup
		first := w.place().Backup.ID
		w.write(1, 10)
		m, err := a.Backups.Run(t.Context(), "", nil)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour)
		w.store.Inject(blobtest.Fault{Op: blobtest.Get, Prefix: "v1/" + m.State.Cluster.String() + "/state/" + first, Err: blobtest.ErrBusy})
		if check, err := a.Backups.Verify(t.Context(), m.ID, snapshot.LevelDrill, nil); check != nil || fault.Of(err) != fault.Overloaded {
			t.Errorf("got %+v, %v, want the error of the destination", check, err)
		}
	})
}
