//go:build failpoint

package homearchive

import (
	"context"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/mcpraft/mcpraft/internal/failpoint"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/homes"
	"github.com/mcpraft/mcpraft/test/model/bubble"
)

var backupSteps = []string{"homes/paused", "homearchive/copied", "homearchive/stored", "homearchive/recorded"}

// A pausable records whether it is paused. Its other methods must not be called.
type pausable struct {
	homes.Process
	paused atomic.Bool
}

func (p *pausable) Pause(context.Context) error {
	p.paused.Store(true)
	return nil
}

func (p *pausable) Resume() { p.paused.Store(false) }

// wantUsableAfter checks the archives after a backup of "coffee" has ended at a step.
func (w *passWorld) wantUsableAfter(step string) {
	w.Helper()
	if step == "homearchive/recorded" {
		w.wantArchive(w.binding("bob"), "coffee")
	} else {
		w.wantArchive(w.binding("bob"), "tea")
	}
	w.wantPass(adminapi.HomePass{Archived: 1})
	w.wantArchive(w.binding("bob"), "coffee")
	w.wantPass(adminapi.HomePass{Unchanged: 1})
	w.wantProblems("n2")
}

func TestABackupThatFailsAtAnyStepResumesTheProcess(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		for _, step := range backupSteps {
			t.Log(step)
			w := newPassWorld(t)
			w.save("n2", "bob", "tea")
			w.wantPass(adminapi.HomePass{Archived: 1})
			previous := w.binding("bob")
			h := w.open("n2", "bob", "coffee")
			process := new(pausable)
			h.Started(process)

			w.check(failpoint.Hook(step, func() error {
				if process.paused.Load() != (step == "homes/paused") {
					t.Errorf("at %s, paused = %v", step, process.paused.Load())
				}
				return failpoint.ErrInjected
			}))
			w.wantPass(adminapi.HomePass{Failed: 1})
			failpoint.Clear(step)
			if process.paused.Load() {
				t.Errorf("after %s, the process is paused", step)
			}
			w.check(h.Begin(t.Context()))
			w.check(h.End(t.Context()))
			w.wantUsableAfter(step)
			w.wantArchive(previous, "tea")
		}
	})
}

func TestABackupThatCrashesAtAnyStepLosesNoArchive(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		for _, step := range backupSteps {
			t.Log(step)
			w := newPassWorld(t)
			w.save("n2", "bob", "tea")
			w.wantPass(adminapi.HomePass{Archived: 1})
			previous := w.binding("bob")
			w.save("n2", "bob", "coffee")

			crashed := w.nodes["n2"]
			disk := filepath.Join(t.TempDir(), "n2")
			w.check(failpoint.Hook(step, func() error {
				if err := os.CopyFS(disk, os.DirFS(crashed.dir)); err != nil {
					t.Error(err)
				}
				crashed.Kill()
				return failpoint.ErrInjected
			}))
			w.wantPass(adminapi.HomePass{Unfinished: 1})
			failpoint.Clear(step)
			<-crashed.stopped
			w.start("n2", disk, nil)
			w.wantUsableAfter(step)
			w.wantArchive(previous, "tea")
		}
	})
}
