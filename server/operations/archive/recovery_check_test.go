package archive

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"iter"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
	"github.com/mcpraft/mcpraft/internal/storage/blob/blobtest"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/raftnode"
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

// A kms is a seal.Wrapper that rejects the envelopes of earlier keys. It is down while its key is "".
type kms struct {
	key      atomic.Value
	failNext atomic.Bool
}

func (k *kms) Wrap(_ context.Context, secret []byte) ([]byte, error) {
	return hex.AppendEncode([]byte(k.key.Load().(string)), secret), nil
}

func (k *kms) Unwrap(_ context.Context, wrapped []byte) ([]byte, error) {
	key := k.key.Load().(string)
	if encoded, ok := bytes.CutPrefix(wrapped, []byte(key)); ok && key != "" && !k.failNext.Swap(false) {
		return hex.AppendDecode(nil, encoded)
	}
	return nil, fault.New(fault.Unavailable, "the request failed")
}

func TestBackupOfARecreatedKeyIsReplacedButNotMarkedAsDamaged(t *testing.T) {
	for name, restart := range map[string]bool{"cached": false, "after a restart": true} {
		t.Run(name, func(t *testing.T) { bubble.Run(t, func(t *testing.T) { testRecreatedKey(t, restart) }) })
	}
}

func testRecreatedKey(t *testing.T, restart bool) {
	w, k := newWorld(t), new(kms)
	uncached := func() seal.Ring { return seal.Ring{}.WithRoot(seal.NewRoot("kms", k)) }
	k.key.Store("first")
	w.policy.Ring = uncached()
	s := w.hourly()
	depose := w.serve(w.make(Options{Schedule: s}).BackUp)
	time.Sleep(time.Hour)
	depose()
	before := w.place().Backup.ID

	if k.key.Store(""); restart {
		w.policy.Ring = uncached()
	}
	s.After = snapshot.LevelDrill
	a := w.make(Options{Schedule: s})
	a.probeKeys = func(ctx context.Context) bool { return w.policy.Ring.Roots()[0].Probe(ctx) == nil }
	defer w.serve(a.Check)()
	time.Sleep(2 * minSchedulePause)
	if id, alarm := w.place().Backup.ID, w.raised.now(raftnode.AlarmVerify); id != before || alarm == "" {
		t.Errorf("during the outage, the latest backup is %s, it was %s, and the alarm is %q", id, before, alarm)
	}

	k.key.Store("second")
	time.Sleep(time.Hour)
	at := w.place()
	if at.Backup.ID == before || at.Drilled == nil || at.Drilled.Backup != at.Backup.ID {
		t.Errorf("the latest backup is %s, it was %s, and the last drill is %+v", at.Backup.ID, before, at.Drilled)
	}
	if b, err := a.Show(t.Context(), before); err != nil || !b.Good() {
		t.Errorf("the earlier backup has the check %+v, %v", b.Checked, err)
	}
	w.policy.Ring = uncached()
	if _, err := w.make(Options{}).Backups.Verify(t.Context(), at.Backup.ID, snapshot.LevelDecode, nil); err != nil {
		t.Errorf("the replacement does not open without the cache: %v", err)
	}
}

func TestOneFailedRequestToTheKMSReplacesNoBackup(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w, k := newWorld(t), new(kms)
		k.key.Store("first")
		w.policy.Ring = seal.Ring{}.WithRoot(seal.NewRoot("kms", k))
		a := w.make(Options{Schedule: Schedule{After: snapshot.LevelDrill}})
		a.probeKeys = func(context.Context) bool { return true }
		m, err := a.Backups.Run(t.Context(), "", nil)
		if err != nil {
			t.Fatal(err)
		}
		k.failNext.Store(true)
		defer w.serve(a.Check)()
		time.Sleep(2 * minSchedulePause)
		if at := w.place(); k.failNext.Load() || at.Backup.ID != m.ID || at.Drilled == nil {
			t.Errorf("the latest backup is %s, it was %s, and the last drill is %+v", at.Backup.ID, m.ID, at.Drilled)
		}
	})
}

func TestSegmentsOfARecreatedKeyDoNotStopTheVerification(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w, k := newWorld(t), new(kms)
		restartWith := func(key string) *Archiver {
			k.key.Store(key)
			w.policy.Ring = seal.Ring{}.WithRoot(seal.NewRoot("kms", k))
			return w.archiver(PITR{})
		}
		for _, key := range []string{"first", "second"} {
			depose := w.lead(restartWith(key))
			w.write(1, 10)
			time.Sleep(time.Hour)
			depose()
		}
		if found, err := restartWith("second").VerifySegments(t.Context(), nil); err != nil || found.Err() == nil || found.Segments == 0 {
			t.Errorf("got %+v, %v, want the earlier segments reported and the others verified", found, err)
		}
		restartWith("second")
		w.policy.Ring = seal.Ring{}.Opening(w.policy.Ring) // as with --config
		if found, err := w.archiver(PITR{}).VerifySegments(t.Context(), nil); err != nil || found.Err() == nil || found.Segments == 0 {
			t.Errorf("with a key that only decrypts: got %+v, %v", found, err)
		}
		if found, err := restartWith("").VerifySegments(t.Context(), nil); fault.Of(err) != fault.Unavailable {
			t.Errorf("during an outage: got %+v, %v", found, err)
		}
	})
}

func TestOutageIsNotDamageIfAnotherKeyDecryptsTheSegment(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w, recreated, other := newWorld(t), new(kms), new(kms)
		restartWith := func(first, second string) *Archiver {
			recreated.key.Store(first)
			other.key.Store(second)
			w.policy.Ring = seal.Ring{}.WithRoot(seal.NewRoot("recreated", recreated)).WithRoot(seal.NewRoot("other", other))
			return w.archiver(PITR{})
		}
		depose := w.lead(restartWith("first", "same"))
		w.write(1, 10)
		time.Sleep(time.Hour)
		depose()
		if found, err := restartWith("second", "").VerifySegments(t.Context(), nil); fault.Of(err) != fault.Unavailable {
			t.Errorf("while the other KMS is down: got %+v, %v", found, err)
		}
		name := w.chain().Runs[0][0].Name()
		w.store.Inject(blobtest.Fault{Op: blobtest.Get, Prefix: name, After: int64(len(w.store.Bytes(name)) - 20), Err: blobtest.ErrBroken})
		if found, err := restartWith("second", "same").VerifySegments(t.Context(), nil); fault.Of(err) != fault.Unreachable {
			t.Errorf("with a broken connection: got %+v, %v", found, err)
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
