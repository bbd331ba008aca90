package archive

import (
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/snapshot"
	"github.com/mcpraft/mcpraft/test/model/bubble"
)

// lostValue is a Keys for a state with a sealed value that does not open.
type lostValue struct{ noRing }

func (lostValue) OpenSealed(*fsm.View) (int, error) {
	return 0, fault.New(fault.Integrity, "cannot open 1 of 1 sealed values")
}

func TestDrillFailsOnASealedValueAndTheBackupStaysRestorable(t *testing.T) {
	b, _, _ := newBackups(t)
	b.keys = lostValue{}
	m, err := b.Run(t.Context(), "", nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := b.Verify(t.Context(), m.ID, snapshot.LevelDrill, nil); fault.Of(err) != fault.Integrity {
		t.Errorf("Verify = %v", err)
	}
	if shown, err := b.Show(t.Context(), m.ID); err != nil || !shown.Good() || shown.Checked.Level != snapshot.LevelDecode {
		t.Errorf("Show = %+v, %v", shown.Checked, err)
	}
	if at, err := b.position(t.Context()); err != nil || at.Drilled != nil {
		t.Errorf("the drill is recorded as passed: %+v, %v", at.Drilled, err)
	}
}

func TestSwitchingEncryptionOnTakesOneBackup(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newWorld(t)
		defer w.close()
		o := Options{Schedule: Schedule{Backup: times(t, "@every 6h", "")}}
		for i, policy := range []seal.Policy{{}, w.policy} {
			w.policy = policy
			a := w.make(o)
			depose := w.serve(a.BackUp)
			_ = wait.Sleep(t.Context(), 5*schedulePollInterval)
			depose()
			if list, err := a.List(t.Context()); err != nil || len(list) != i+1 || len(list[i].Keys) != i {
				t.Errorf("with cipher %v: backups %+v, %v", policy.Cipher, list, err)
			}
		}
	})
}
