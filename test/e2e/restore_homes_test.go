package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// A notesCluster has an archive, and one home with one note.
type notesCluster struct{ *clustertest.Cluster }

func newNotesCluster(t *testing.T, nodes int, prepare ...func(notesCluster)) notesCluster {
	t.Parallel()
	c := notesCluster{clustertest.New(t, "e2e", nodes)}
	script := filepath.Join(t.TempDir(), "notes.sh")
	if err := os.WriteFile(script, []byte(notesServer), 0o600); err != nil {
		t.Fatal(err)
	}
	c.WriteCommands("notes: {command: /bin/sh, args: [" + script + "]}\n")
	c.EnableArchive()
	for _, step := range prepare {
		step(c)
	}
	c.StartAll()
	c.AwaitClusterVersion(fsm.MaxVersion)
	c.AwaitBackup()
	c.Must("pitr", "label", "empty")
	c.AddCommand("notes", "--isolation", "per_principal", "--wait", "1m")
	c.add("has 1 notes")
	return c
}

// add adds a note, and checks the server's response.
func (c notesCluster) add(want string) {
	c.T.Helper()
	c.Says(0, "--timeout 2m tools call notes__add", want)
}

func (c notesCluster) home() adminapi.Files {
	c.T.Helper()
	var page adminapi.Page[adminapi.Files]
	c.RunJSON(&page, "upstreams", "files")
	if len(page.Items) != 1 {
		c.T.Fatalf("the files are %+v", page.Items)
	}
	return page.Items[0]
}

// offline runs a command with the configuration of node i, and checks that it prints all of words.
func (c notesCluster) offline(i int, line string, words ...string) {
	c.T.Helper()
	out := c.Offline(strings.Fields(line + c.ConfigFlags(i))...)
	c.T.Log(out)
	if !clustertest.ContainsAll(out, words...) {
		c.T.Fatalf("mcpraft %s does not print %q", line, words)
	}
}

func (c notesCluster) moveAllAside() {
	c.T.Helper()
	c.Says(0, "pitr flush")
	c.KillAll()
	for i := range c.Nodes {
		c.offline(i, "offline move-aside")
	}
}

func (c notesCluster) awaitStatus(text string) {
	c.T.Helper()
	clustertest.Eventually(c.T, "status says "+text, func() bool {
		stdout, _, _ := c.Run("status")
		return strings.Contains(stdout, text)
	})
}

// loseRootKey replaces the key file of the nodes.
func (c notesCluster) loseRootKey() {
	key, err := seal.NewKey()
	if err != nil {
		c.T.Fatal(err)
	}
	c.WriteFile("keys", string(seal.FormatKeys(key)))
}

func TestHomesReturnOnEmptyNodesOnlyOnce(t *testing.T) {
	c := newNotesCluster(t, 1)
	c.Says(0, "backup run")
	c.Must("pitr", "label", "one")
	c.add("has 2 notes")
	c.Must("keys", "rotate", "--revoke", "--yes")
	c.Says(0, "backup run")
	c.Says(0, "pitr flush")
	c.LoseAll()
	c.offline(0, "pitr restore --to-label one --yes", "returning once the cluster runs: 1")
	c.StartAll()
	c.add("has 2 notes")

	home := c.home().Home
	c.KillAll()
	if err := os.RemoveAll(home); err != nil {
		t.Fatal(err)
	}
	c.StartAll()
	c.awaitStatus("are missing on n1")
	if _, stderr, _ := c.Run("tools", "call", "notes__add"); !strings.Contains(stderr, "its files are missing") {
		t.Errorf("a call after a later loss: %s", stderr)
	}
}

func TestHomesReturnOnAnotherNode(t *testing.T) {
	c := newNotesCluster(t, 3)
	other := (c.Index(c.home().Node) + 1) % 3
	c.Says(0, "backup run")
	c.LoseAll()
	c.offline(other, "snapshot restore --latest-backup --yes", "returning once the cluster runs: 1")
	c.Start(other)
	c.Ready(other)
	c.add("has 2 notes")
}

func TestRestoreInPlaceServesAMovedHome(t *testing.T) {
	c := newNotesCluster(t, 3)
	from := c.Index(c.home().Node)
	to := c.Nodes[(from+1)%3].ID
	c.Says(0, "backup run")
	c.Must("pitr", "label", "one")
	c.Must("upstreams", "files", "--node", c.Nodes[from].ID, "--to", to)
	c.add("has 2 notes")
	c.moveAllAside()
	c.offline(from, "pitr restore --to-label one --keep-revocations=false --yes", "staying on "+to+": 1", "stay on their new nodes")
	c.Start(from)
	c.Ready(from)
	c.awaitStatus("mcpraft upstreams files --node " + to + " --restore")
	for _, i := range []int{(from + 1) % 3, (from + 2) % 3} {
		c.Start(i)
		c.Ready(i)
	}
	c.add("has 3 notes")
}

func TestRestoreFindsAMovedHomeWithoutLaterStates(t *testing.T) {
	c := newNotesCluster(t, 3)
	from := c.Index(c.home().Node)
	file := filepath.Join(t.TempDir(), "state.snapshot")
	c.Says(0, "backup run")
	c.Must("snapshot", "save", file)
	c.Must("upstreams", "files", "--node", c.Nodes[from].ID, "--to", c.Nodes[(from+1)%3].ID)
	c.add("has 2 notes")
	c.moveAllAside()
	to := (from + 1) % 3
	for _, path := range []string{filepath.Join(c.Nodes[to].DataDir(), "previous.1"), filepath.Join(c.Dir, "archive")} {
		if err := os.RemoveAll(path); err != nil {
			t.Fatal(err)
		}
	}
	c.offline(to, "snapshot restore "+file+" --yes")
	for _, i := range []int{to, from} {
		c.Start(i)
		c.Ready(i)
	}
	c.add("has 3 notes")
}

func TestRestoreKeepsTheUpstreamOfLaterHomes(t *testing.T) {
	c := newNotesCluster(t, 1)
	c.Must("keys", "rotate", "--revoke", "--yes")
	c.Says(0, "backup run")
	c.Says(0, "pitr flush")
	c.LoseAll()
	c.offline(0, "pitr restore --to-label empty --yes", "mcpraft upstreams enable notes")
	c.StartAll()
	c.Must("upstreams", "enable", "notes")
	clustertest.Eventually(t, "the tool is listed", func() bool {
		stdout, _, _ := c.Run("tools", "ls")
		return strings.Contains(stdout, "notes__add")
	})
	c.add("has 2 notes")
}

func TestHomesReturnWithARecoveryKit(t *testing.T) {
	kit := filepath.Join(t.TempDir(), "kit")
	c := newNotesCluster(t, 1, func(c notesCluster) {
		c.Offline("keys", "kit", "create", kit, "--no-passphrase")
		c.Settings = append(c.Settings, "keys.recovery_file="+kit+".pub")
	})
	c.Says(0, "backup run")
	c.LoseAll()
	c.loseRootKey()
	c.offline(0, "snapshot restore --latest-backup --yes --kit "+kit, "returning once the cluster runs: 1")
	c.StartAll()
	c.add("has 2 notes")
}

func TestNewKeysListTheLostArchives(t *testing.T) {
	c := newNotesCluster(t, 1)
	file := filepath.Join(t.TempDir(), "state.snapshot")
	c.Says(0, "backup run")
	c.Must("snapshot", "save", file)
	archived := c.home().Archived
	c.moveAllAside()
	c.loseRootKey()
	c.offline(0, "snapshot restore "+file+" --new-keys --yes", "lost archives", "notes (", "staying on n1: 1")
	c.StartAll()
	clustertest.Eventually(t, "a backup archives the unchanged home again", func() bool {
		c.Says(0, "backup run")
		return c.home().Archived > archived
	})
}

func TestAHomeWithoutItsArchiveIsNeverEmpty(t *testing.T) {
	c := newNotesCluster(t, 1)
	c.Says(0, "backup run")
	c.LoseAll()
	archives, _ := filepath.Glob(filepath.Join(c.Dir, "archive", "v1", "*", "homes"))
	away := filepath.Join(c.Dir, "away")
	clustertest.MoveFile(t, archives[0], away)
	c.offline(0, "snapshot restore --latest-backup --yes")
	c.StartAll()
	const reason = "its archive is not in the backup destination"
	c.awaitStatus(reason)
	if _, stderr, code := c.Run("tools", "call", "notes__add"); code == 0 || !strings.Contains(stderr, reason) {
		t.Errorf("the call ended with %d: %s", code, stderr)
	}
	status, _, _ := c.Run("status")
	t.Log(status)

	clustertest.MoveFile(t, away, archives[0])
	clustertest.Eventually(t, "the home has returned", func() bool { return c.home().State == adminapi.FilesAvailable })
	c.add("has 2 notes")
}
