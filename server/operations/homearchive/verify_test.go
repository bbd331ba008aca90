package homearchive

import (
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/model/bubble"
)

func TestAPassReplacesADamagedArchiveOnce(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newPassWorld(t)
		w.save("n2", "bob", "tea")
		w.wantPass(adminapi.HomePass{Archived: 1})
		damaged := w.binding("bob")
		w.commit(&fsm.UpdateHomeArchives{ID: damaged.ID, Verified: damaged.Archive.ID, Damaged: true})
		w.wantPass(adminapi.HomePass{Archived: 1})
		w.wantPass(adminapi.HomePass{Unchanged: 1})
		if latest := w.binding("bob").Archive; latest.Damaged || latest.ID == damaged.Archive.ID {
			t.Errorf("the latest archive is %+v", latest)
		}
	})
}
