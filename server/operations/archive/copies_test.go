package archive

import (
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/test/model/bubble"
)

func TestIdleClusterTakesOneBackupWhenACopyAppears(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newHomesWorld(t, Options{PITR: PITR{Enabled: true}})
		defer w.close()
		first := w.backUp()
		defer w.serve(w.a.BackUp)()
		latestAfter := func(other record.Timeline) string {
			time.Sleep(time.Second)
			w.backUpOn(other)
			time.Sleep(2 * schedulePollInterval)
			return w.place().Backup.ID
		}
		if latestAfter(olderTimeline) != first.ID {
			t.Error("an older timeline has caused a backup")
		}
		second := latestAfter(newerTimeline)
		if second == first.ID {
			t.Error("the copy has caused no backup")
		}
		if latestAfter(newerTimeline) != second {
			t.Error("the copy has caused a second backup")
		}
	})
}
