package homearchive

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/homes"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
)

// ledgerServer has a helper in another session, which appends to 20 files in turn without a rest. For each line of input,
// the server waits for more writes, and responds with its PID.
const ledgerServer = `
setsid sh -c 'while :; do for n in 0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19; do echo >>$n; done; mkdir -p tmp/dir; rm -r tmp; done' &
while read -r line; do
	before=$(cat 19 | wc -c)
	until [ "$(cat 19 | wc -c)" -gt "$before" ]; do :; done
	echo $$
done 2>/dev/null`

// A realProcess can only be paused and resumed.
type realProcess struct {
	homes.Process
	child *process.Process
}

func (p realProcess) Pause(ctx context.Context) error { return p.child.Pause(ctx) }
func (p realProcess) Resume()                         { p.child.Resume() }

func TestArchivesOfAProcessThatNeverStopsWritingAreConsistent(t *testing.T) {
	w := newPassWorld(t)
	h := w.open("n2", "bob", "tea")
	runner := process.NewRunner(process.Config{})
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		_ = runner.Run(t.Context())
	}()
	t.Cleanup(func() { <-stopped })
	command := process.Command{Path: "/bin/sh", Args: []string{"-c", ledgerServer}, Dir: w.path("n2", "bob"), Env: []string{"PATH=" + os.Getenv("PATH")}}
	child, err := runner.Start(command, new(process.Log), nil)
	w.check(err)
	defer child.Close()
	defer child.Stop()
	h.Started(realProcess{child: child})
	lines := process.NewLines(child, 1<<10)

	for range 10 {
		w.check(child.Send(t.Context(), []byte("call")))
		pid, err := lines.Next()
		if strings.TrimSpace(string(pid)) != strconv.Itoa(child.PID()) {
			t.Fatalf("the process responds with %q, %v", pid, err)
		}
		w.wantPass(adminapi.HomePass{Archived: 1})

		// At any one time, the sizes descend, and differ by at most one byte.
		home := w.extract(w.binding("bob"))
		var sizes []int64
		for n := range 20 {
			info, err := os.Stat(filepath.Join(home, strconv.Itoa(n)))
			w.check(err)
			sizes = append(sizes, info.Size())
			if n > 0 && (sizes[n] > sizes[n-1] || sizes[n] < sizes[0]-1) {
				t.Fatalf("the archive mixes several times: %v", sizes)
			}
		}
	}
}
