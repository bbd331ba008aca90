package scripttest

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/rootcmd"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A keysOfBackups is one way to protect backups, and to open them again.
type keysOfBackups struct {
	name       string
	plain, kit bool // the backups are not encrypted; only the kit is left

	// make makes the keys, and returns the settings of the node before and after the loss of its disk.
	make func(n *keyedNode) (before, after []string)
}

func TestBackupsAreRestoredWithEveryCombinationOfKeys(t *testing.T) {
	encrypted := sets("backup.encryption.cipher=aes_gcm")
	same := func(settings ...[]string) (_, _ []string) {
		return slices.Concat(settings...), slices.Concat(settings...)
	}
	ways := []keysOfBackups{
		{name: "none", plain: true, make: func(n *keyedNode) (_, _ []string) {
			root := n.rootFile("root")
			return slices.Concat(root, sets("backup.encryption.cipher=none")), root
		}},
		{name: "key files", make: func(n *keyedNode) (_, _ []string) {
			return same(encrypted, n.rootFile("root"), sets("backup.encryption.key_files="+n.keyFile("backups")))
		}},
		{name: "root file", make: func(n *keyedNode) (_, _ []string) { return same(encrypted, n.rootFile("root")) }},
		{name: "root program", make: func(n *keyedNode) (_, _ []string) {
			s := slices.Concat(encrypted, n.rootProgram("first"))
			return slices.Concat(s, n.rootFile("lost")), s
		}},
		{name: "kit for root keys", kit: true, make: func(n *keyedNode) (_, _ []string) {
			s := slices.Concat(encrypted, n.kit())
			return slices.Concat(s, n.rootProgram("lost")), slices.Concat(s, n.rootFile("new"))
		}},
		{name: "kit for key files", kit: true, make: func(n *keyedNode) (_, _ []string) {
			s := slices.Concat(encrypted, n.kit())
			return slices.Concat(s, n.rootFile("lost"), sets("backup.encryption.key_files="+n.keyFile("lost-too"))), slices.Concat(s, n.rootFile("new"))
		}},
	}
	// All at once, whatever -parallel says: most of the time they wait for an election.
	modes, addrs := []string{"", "encrypt"}, clitest.FreeAddrs(t, 2*3*len(ways))
	var all sync.WaitGroup
	defer all.Wait()
	for i, way := range ways {
		for j, from := range modes {
			to := modes
			if testing.Short() { // each way once, and each pair of modes at least once
				if j != i%2 {
					continue
				}
				to = []string{modes[i/2%2]}
			}
			own := addrs[:3]
			addrs = addrs[3:]
			all.Go(func() {
				t.Run(way.name+" from "+cmp.Or(from, "plain"), func(t *testing.T) { way.try(newKeyedNode(t, own), from, to) })
			})
		}
	}
}

// try backs up a node in one mode, and restores it in both ways into each of modes.
func (way keysOfBackups) try(n *keyedNode, from string, modes []string) {
	before, after := way.make(n)
	with := func(folder, mode string) []string {
		return sets("backup.destination.type=local", "backup.destination.path="+n.path(folder), "backup.compression=none", "encryption.mode="+mode)
	}
	n.backUp(slices.Concat(before, with("original", from)))
	if n.holdsWord("original") != way.plain || n.holdsWord("data") != (from == "") {
		n.t.Errorf("the word is in the backups: %t; on the disk: %t", n.holdsWord("original"), n.holdsWord("data"))
	}
	for _, into := range modes {
		for command, entries := range map[string]int{"snapshot restore --latest-backup": 1, "pitr restore --latest": 2} {
			folder := fmt.Sprint("copy-", into, entries) // a restored node adds to its destination
			if err := os.CopyFS(n.path(folder), os.DirFS(n.path("original"))); err != nil {
				n.t.Fatal(err)
			}
			flags := slices.Concat(after, with(folder, into))
			n.restore(slices.Concat(strings.Fields(command), []string{"--yes", "--config", n.file}, flags), way.kit)
			if found := n.holdsWord("data"); found != (into == "") {
				n.t.Errorf("%s into the mode %q: the word is on the disk: %t", command, into, found)
			}
			n.serves(flags, entries)
		}
	}
}

// backUp lets the node write one entry before its newest backup and one after it.
func (n *keyedNode) backUp(flags []string) {
	defer startServer(n.t, n.file, flags...)()
	n.makeToken()
	n.until("it has taken its first backup by itself", func() bool {
		var s adminapi.PITR
		n.ask(&s, "pitr", "flush")
		return s.Backup != ""
	})
	n.ask(new(any), "registry", "register", "tool", "planted-before", "--location", "here")
	n.takeBackup()
	n.ask(new(any), "registry", "register", "tool", "planted-after", "--location", "here")
	n.ask(new(any), "pitr", "flush")
}

// restore makes the data directory anew. If that takes the kit, it must first be refused without.
func (n *keyedNode) restore(command []string, kit bool) {
	n.t.Helper()
	n.remove("data")
	if kit {
		a, _, stderr := clitest.NewApp()
		if code := rootcmd.Execute(n.t.Context(), a, command); code == 0 || !strings.Contains(stderr.String(), "--kit") {
			n.t.Errorf("%s without the kit: exit %d, %s", command[0], code, stderr)
		}
		command = append(command, "--kit", n.path("kit"))
	}
	runJSON(n.t, new(any), command...)
	if left, _ := filepath.Glob(n.path("data.*")); len(left) > 0 {
		n.t.Errorf("%s has left %v", command[0], left)
	}
}

// serves starts the node, and wants it to have so many entries.
func (n *keyedNode) serves(flags []string, entries int) {
	n.t.Helper()
	defer startServer(n.t, n.file, flags...)()
	var list struct{ Items []any }
	if n.ask(&list, "registry", "ls", "tool"); len(list.Items) != entries {
		n.t.Errorf("with %v the node has %v, want %d entries", flags, list, entries)
	}
}

func TestARestoreThatCannotSealLeavesNothing(t *testing.T) {
	n := newKeyedNode(t, clitest.FreeAddrs(t, 3))
	flags := slices.Concat(n.rootProgram("first"), sets("backup.destination.type=local", "backup.destination.path="+n.path("backups")))
	n.backUp(flags)
	n.remove("data")
	n.write("kms", strings.Replace(kmsScript, `'"op":"wrap"'*)`, `'"op":"wrap"'*) exit 1;`, 1))
	fails(t, 6, "failed to wrap", slices.Concat([]string{"pitr", "restore", "--latest", "--yes", "--config", n.file}, flags, sets("encryption.mode=encrypt"))...)
	if left, _ := filepath.Glob(n.path("data*")); len(left) > 0 {
		t.Errorf("it has left %v", left)
	}
}

func TestRestoreOfADamagedBackupNamesAnEarlierBackup(t *testing.T) {
	t.Parallel()
	n := newKeyedNode(t, clitest.FreeAddrs(t, 3))
	flags := sets("backup.destination.type=local", "backup.destination.path="+n.path("backups"))
	n.backUp(flags)
	config := append([]string{"--config", n.file}, flags...)
	var list struct{ Items []adminapi.Backup }
	runJSON(t, &list, append([]string{"backup", "ls"}, config...)...)
	slices.SortFunc(list.Items, func(a, b adminapi.Backup) int { return cmp.Compare(b.Index, a.Index) })
	latest, earlier := list.Items[0].ID, list.Items[1].ID
	if err := filepath.WalkDir(n.path("backups"), func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || filepath.Base(filepath.Dir(path)) != latest || filepath.Ext(path) == ".json" {
			return err
		}
		return os.Truncate(path, 100)
	}); err != nil {
		t.Fatal(err)
	}
	restore := slices.Concat([]string{"snapshot", "restore", "--dry-run", "--into", n.path("restored")}, config)
	fails(t, 7, "use --backup "+earlier+" as the only source", append(restore, "--latest-backup")...)
	runJSON(t, new(any), append(restore, "--backup", earlier)...)
}
