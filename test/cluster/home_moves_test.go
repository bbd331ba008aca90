package cluster

import (
	"context"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// A homeWorld is a cluster with a notebook and a backup destination. The tests remove or lose n3, and use n1.
type homeWorld struct {
	*clustertest.Cluster
	server *notebook
	tokens map[string]string // by user

	mu    sync.Mutex
	notes map[string][]string // the acknowledged writes, by user
}

func newHomeWorld(t *testing.T, arguments ...string) *homeWorld {
	w := &homeWorld{
		Cluster: clustertest.New(t, "e2e", 3),
		server:  &notebook{homes: make(map[net.Conn]string), pages: make(map[net.Conn]string)},
		tokens:  make(map[string]string),
		notes:   make(map[string][]string),
	}
	arguments = append(arguments, clustertest.WithHome)
	w.WriteCommands(fmt.Sprintf("notes: {command: %q, args: [%s]}\n", startLineServer(t, w.server.respond), strings.Join(arguments, ", ")))
	w.EnableArchive()
	w.StartAll()
	w.AwaitClusterVersion(fsm.MaxVersion)
	w.AwaitBackup()
	w.AddCommand("notes", "--isolation", "per_principal")
	return w
}

func (w *homeWorld) addUser(user string) {
	w.tokens[user] = strings.TrimSpace(w.Must("token", "create", user))
}

// addHomes gives each user a home on n3.
func (w *homeWorld) addHomes(users ...string) {
	for _, user := range users {
		w.addUser(user)
		w.write(user)
	}
	w.Says(0, "upstreams files notes --to n3", "moved the files of")
}

// call returns the result of a tool, or its error.
func (w *homeWorld) call(user, tool string) string {
	client := &goclient.Raw{UpstreamPath: goclient.PathsOf("notes")[0], Token: w.tokens[user], Era: goclient.ModernEra}
	response, err := client.Send(w.T.Context(), w.Nodes[0].MCP, "tools/call", client.ToolCall(tool, nil))
	return fmt.Sprintf("%s %v", response, err)
}

// write adds a note, and checks that the user's home has exactly the earlier notes.
func (w *homeWorld) write(user string) {
	w.T.Helper()
	result := w.call(user, "write")
	match := numbersInResult.FindStringSubmatch(result)
	if match == nil {
		w.T.Errorf("the call of %s returned %s", user, result)
		return
	}
	numbers := strings.Fields(match[1])
	w.mu.Lock()
	defer w.mu.Unlock()
	if earlier := numbers[:len(numbers)-1]; !slices.Equal(earlier, w.notes[user]) {
		clustertest.Violation(w.T, "%s has the notes %v, want %v", user, earlier, w.notes[user])
	}
	w.notes[user] = numbers
}

// loseLastNote models a restore from an archive that precedes the user's last write.
func (w *homeWorld) loseLastNote(user string) { w.notes[user] = w.notes[user][:len(w.notes[user])-1] }

func (w *homeWorld) wantFailedCall(user string, words ...string) {
	w.T.Helper()
	if result := w.call(user, "write"); !clustertest.ContainsAll(result, words...) {
		w.T.Errorf("the call of %s returned %s, want %q", user, result, words)
	}
}

// says is like Says, for a command to n1.
func (w *homeWorld) says(code int, line string, words ...string) string {
	w.T.Helper()
	return w.Says(code, line+" --addr "+w.Nodes[0].Admin, words...)
}

func (w *homeWorld) files(flags ...string) []adminapi.Files {
	w.T.Helper()
	var page adminapi.Page[adminapi.Files]
	w.RunJSON(&page, append([]string{"upstreams", "files", "--addr", w.Nodes[0].Admin}, flags...)...)
	return page.Items
}

// home returns the served home of a user.
func (w *homeWorld) home(user string) adminapi.Files {
	w.T.Helper()
	list := w.files("--user", "token/"+user)
	if len(list) == 0 {
		w.T.Fatalf("%s has no home", user)
	}
	return list[0]
}

// pathsOf returns the paths on all nodes that belong to the owner id.
func (w *homeWorld) pathsOf(id string) (paths []string) {
	_ = filepath.WalkDir(w.Dir, func(path string, _ fs.DirEntry, _ error) error { // files can vanish
		if strings.Contains(path, "/files/notes/"+id) {
			paths = append(paths, path)
		}
		return nil
	})
	return paths
}

func TestReplacementMovesHomesUnderCalls(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		w := newHomeWorld(t)
		users := []string{"ann", "bob", "cy", "dee"}
		w.addHomes(users...)
		w.says(0, "cluster remove n3 --dry-run", "would move 4 homes")

		ctx, stop := context.WithCancel(t.Context())
		var callers sync.WaitGroup
		defer callers.Wait()
		defer stop()
		for _, user := range users {
			callers.Go(func() {
				for ctx.Err() == nil {
					w.write(user)
					time.Sleep(200 * time.Millisecond)
				}
			})
		}
		w.Says(6, "cluster remove n3 --retire --yes --addr "+w.Nodes[2].Admin, "cannot revoke itself")
		w.says(0, "cluster remove n3 --retire --yes", "moved 4 homes", "removed n3 and revoked", "upstreams.sandbox.dir")
		stop()
		callers.Wait()
		for _, user := range users {
			w.write(user)
		}
		if first, second := w.files("--node", "n1"), w.files("--node", "n2"); len(first) != 2 || len(second) != 2 {
			t.Errorf("the homes are not spread: n1 has %d, and n2 has %d", len(first), len(second))
		}
		w.says(0, "audit ls --action members.remove -o json", "certificates_revoked")
	})
}

func TestRemovalMovesAHomeThatAppearsDuringTheDrain(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		w := newHomeWorld(t)
		late := ""
		for i := 0; late == ""; i++ {
			user := fmt.Sprint("user", i)
			w.addUser(user)
			w.call(user, "open")
			w.server.mu.Lock()
			for conn := range w.server.pages {
				if dialerOf(w.Cluster, conn) == 2 {
					late = user
				}
			}
			w.server.mu.Unlock()
		}
		var writer sync.WaitGroup
		defer writer.Wait()
		writer.Go(func() {
			w.Nodes[2].Says("draining before")
			w.write(late)
		})
		w.says(0, "cluster remove n3 --yes", "moved 1 home", "removed n3")
		writer.Wait()
		w.write(late)
	})
}

func TestRemovalStopsAtPathsOutsideTheHomes(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		shared, err := os.MkdirTemp("/tmp", "shared") // t.TempDir can be in /dev, whose paths bind nothing
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = os.RemoveAll(shared) })
		w := newHomeWorld(t, shared)
		w.addHomes("ann")
		w.says(5, "cluster remove n3 --yes", shared, "upstreams files notes --node n3 --to NODE")
		w.says(5, "upstreams files --user token/ann --to n2", "paths that all users share")
		if node := w.home("ann").Node; node != "n3" {
			t.Errorf("the home has moved to %s", node)
		}

		// All nodes of the test have the directory.
		w.says(0, "upstreams files notes --id shared --to n2")
		w.says(0, "cluster remove n3 --yes", "moved 1 home")
		if node := w.home("ann").Node; node != "n2" {
			t.Errorf("the home is on %s, apart from the shared paths", node)
		}
		w.write("ann")
	})
}

func TestAFailedHomeStopsOnlyTheRemoval(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		w := newHomeWorld(t)
		w.addHomes("ann", "bob", "cy")
		deep := filepath.Join(w.home("bob").Home, "d")
		if err := os.MkdirAll(deep+strings.Repeat("/d", 200), 0o700); err != nil {
			t.Fatal(err)
		}
		w.says(5, "cluster remove n3 --retire --yes", "1 of its 3 homes have not moved", "copy the home")
		if left := w.files("--node", "n3"); len(left) != 1 || left[0].State != adminapi.FilesAvailable {
			t.Errorf("n3 has %+v", left)
		}
		w.write("bob")
		if err := os.RemoveAll(deep); err != nil {
			t.Fatal(err)
		}

		// The node cannot tell whether this marker has files.
		unreadable := filepath.Join(filepath.Dir(w.home("bob").Home), "0123.json")
		if err := os.WriteFile(unreadable, []byte("{"), 0o600); err != nil {
			t.Fatal(err)
		}
		w.says(5, "cluster remove n3 --retire --yes", "cannot check all its files", unreadable)
		if err := os.Remove(unreadable); err != nil {
			t.Fatal(err)
		}
		w.says(0, "cluster remove n3 --retire --yes", "removed n3")
		w.write("bob")
	})
}

func TestRevocationListsTheHomesToRestore(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		w := newHomeWorld(t)
		w.addHomes("ann")
		w.Says(0, "backup run")
		w.write("ann")
		w.addHomes("bob")

		restore := "upstreams files --node n3 --restore"
		w.says(0, "cluster remove n3 --revoke --yes", "Keep the disk", "token/ann", " old", "token/bob", "none", restore)
		if status := w.says(0, "status", "which was removed", "only 1 of 2 have an archive", restore); strings.Contains(status, "Start n3") {
			t.Error("status advises starting the removed node")
		}
		w.wantFailedCall("ann", "latest archive is from", restore)
		w.says(3, restore+" --dry-run", "would restore 1 home")
		w.says(3, restore+" --to n2", "restored 1 home", "token/bob", "it has no archive")
		w.loseLastNote("ann")
		w.write("ann")
		w.wantFailedCall("bob", "files are on node n3")

		w.says(0, "upstreams files --node n3 --discard", "discarded the files of 1 owner")
		w.write("ann")
		w.says(0, "upstreams files --user token/ann --discard", "archives are deleted too")
	})
}

func TestRestoreBringsBackOnlyTheMissingHomes(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		w := newHomeWorld(t)
		w.addHomes("ann", "bob")
		w.Says(0, "backup run")
		w.write("bob")
		w.says(0, "upstreams files --node n3 --restore", "no lost homes match")
		if err := os.RemoveAll(w.home("ann").Home); err != nil {
			t.Fatal(err)
		}
		w.wantFailedCall("ann", "missing on node n3", "latest archive is from", "--node n3 --restore")
		w.says(5, "cluster remove n3 --yes", "--node n3 --restore")
		w.says(0, "upstreams files --node n3 --restore --to n3", "restored 1 home")
		w.write("ann")
		w.write("bob")
	})
}

func TestReturningNodeRetainsItsNewerCopies(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		w := newHomeWorld(t)
		users := []string{"ann", "bob", "cy"}
		w.addHomes(users...)
		w.Says(0, "backup run")
		for _, user := range users {
			w.write(user)
		}
		newer := slices.Clone(w.notes["ann"])
		killedDir := filepath.Dir(w.home("ann").Home) // the restarted node gets a copy of it
		w.Nodes[2].Kill()
		w.Leader()
		w.says(5, "cluster remove n3 --yes", "does not respond", "--node n3 --restore")
		w.says(0, "upstreams files --node n3 --restore", "restored 3 homes")
		w.Start(2)
		w.Ready(2)
		clustertest.Eventually(t, "n3 reports its copies", func() bool { return len(w.files("--node", "n3")) == 3 })
		for _, user := range users {
			w.loseLastNote(user)
			w.write(user)
		}
		w.says(0, "status", "copies that can be newer", "--unused --to n3", "--unused --discard")
		w.says(0, "upstreams files", "unused", "--unused --to n3", "--unused --discard")
		w.says(5, "cluster remove n3 --yes", "unused copies")
		w.says(5, "upstreams files --user token/ann --to n3", "from before the home was restored")

		restored := w.home("ann")
		w.says(0, "upstreams files --user token/ann --unused --to n3", "now serves")
		w.notes["ann"] = newer
		w.write("ann")
		if _, err := os.Stat(restored.Home + ".moved/notes"); err != nil {
			t.Errorf("the restored home is not set aside: %v", err)
		}
		w.says(0, "upstreams files --unused", restored.Home+".moved")

		w.says(0, "upstreams files --user token/bob --unused --discard", "discarded 1 unused copy")
		w.says(0, "upstreams files --node n3 --discard", "the files of 1 owner and 1 unused copy")
		w.write("bob")
		w.write("cy")
		left := slices.DeleteFunc(w.pathsOf(restored.ID), func(path string) bool { return strings.HasPrefix(path, killedDir) })
		if len(left) > 0 {
			t.Errorf("the discard has left %v", left)
		}
		if status := w.says(0, "status"); strings.Contains(status, "copies") {
			t.Error("status still reports the copies")
		}
	})
}

func TestDiscardOfAUserLeavesNoMarker(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		w := newHomeWorld(t)
		w.addHomes("ann")
		id := w.home("ann").ID
		w.says(0, "upstreams files --user token/ann --discard")
		w.call("ann", "open")
		if len(w.pathsOf(id)) == 0 {
			t.Fatal("a process without files has no marker")
		}
		w.says(0, "upstreams files --user token/ann --discard")
		if left := w.pathsOf(id); len(left) > 0 {
			t.Errorf("the discard has left %v", left)
		}
	})
}

func TestDelegateChangesOnlyTheFilesOfItsServers(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		w := newHomeWorld(t)
		w.addHomes("ann")
		w.MustAll("auth roles put other --permissions upstreams.move_files --on server/wiki", "auth roles put mover --permissions upstreams.move_files --on server/notes")
		change := func(role string, spec adminapi.FilesChangeSpec) adminapi.FilesChange {
			token := strings.TrimSpace(w.Must("token", "create", role, "--role", role))
			w.AwaitApplied()
			result, err := w.ClientWith(adminapi.Config{Token: token}, 0).ChangeFiles(t.Context(), spec, nil)
			if err != nil {
				t.Fatal(err)
			}
			return result
		}
		if result := change("other", adminapi.FilesChangeSpec{Node: "n3", Discard: true}); result.Count+result.Failed > 0 {
			t.Errorf("another team's discard returned %+v", result)
		}
		if result := change("mover", adminapi.FilesChangeSpec{Node: "n3", To: "n2"}); result.Count != 1 || result.Items[0].User != "" {
			t.Errorf("the move returned %+v, want one home without its user", result)
		}
		w.write("ann")
	})
}
