package scripttest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/command/backup"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/rootcmd"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A damagedVault is a folder of backups and archive that a node has filled, whose
// objects are damaged one at a time.
type damagedVault struct {
	t    *testing.T
	root string
}

// only is the object of that kind; there is one.
func (v damagedVault) only(kind string) string {
	v.t.Helper()
	found, err := filepath.Glob(filepath.Join(v.root, "v1", "*", kind))
	if err != nil || len(found) != 1 {
		v.t.Fatalf("%s: %v, %v; want one", kind, found, err)
	}
	return found[0]
}

// during runs then while the file has other bytes, or is gone if change returns nil.
func (v damagedVault) during(file string, change func([]byte) []byte, then func()) {
	v.t.Helper()
	whole, err := os.ReadFile(file)
	if err != nil {
		v.t.Fatal(err)
	}
	defer v.write(file, whole)
	v.write(file, change(append([]byte(nil), whole...)))
	then()
}

func (v damagedVault) write(file string, data []byte) {
	v.t.Helper()
	err := os.RemoveAll(file) // it is not to be written
	if err == nil && data != nil {
		err = os.WriteFile(file, data, 0o400)
	}
	if err != nil {
		v.t.Fatal(err)
	}
}

func flipped(data []byte) []byte { data[len(data)/2] ^= 1; return data }
func cut(data []byte) []byte     { return data[:len(data)-1] }
func gone([]byte) []byte         { return nil }

// What a script learns of a damaged destination, it learns from the exit code, and from
// the name of the object: from the nodes, and with none of them.
func TestADamagedDestinationEndsWithSeven(t *testing.T) {
	t.Parallel()
	v := damagedVault{t, filepath.Join(t.TempDir(), "vault")}
	file, addr := clitest.WriteNode(t, false)
	archiving := []string{"--set", "backup.destination.type=local", "--set", "backup.destination.path=" + v.root, "--set", "backup.schedule=", "--set", "backup.verify.schedule="}
	defer startServer(t, file, archiving...)()
	node := func(args ...string) []string {
		return append([]string{"--addr", addr, "--token", clitest.Token}, args...)
	}

	var s adminapi.PITR
	runJSON(t, new(adminapi.Backup), node("backup", "run")...)  // before the archiver takes one
	for _, label := range []string{"first", "second", "good"} { // a segment each
		runJSON(t, new(adminapi.PITRLabel), node("pitr", "label", label)...)
		runJSON(t, &s, node("pitr", "flush")...)
	}
	into := filepath.Join(t.TempDir(), "data")
	restore := append([]string{"pitr", "restore", "--to-label", "good", "--into", into, "--yes", "-c", file}, archiving...)
	verifies := func() {
		t.Helper()
		runJSON(t, new(adminapi.BackupCheck), node("backup", "verify", s.Backup)...)
		runJSON(t, new(adminapi.PITRVerification), node("pitr", "verify")...)
	}
	verifies()

	segments, err := filepath.Glob(filepath.Join(v.root, "v1", "*", "wal", "*", "*"))
	if err != nil || len(segments) < 3 {
		t.Fatalf("segments %v, %v; want three", segments, err)
	}
	for how, change := range map[string]func([]byte) []byte{"flipped": flipped, "cut": cut, "gone": gone} {
		t.Log("the second segment is", how)
		v.during(segments[1], change, func() {
			endsWithSeven(t, "segment 2", node("pitr", "verify")...)
			endsWithSeven(t, "segment 2", restore...)
		})
		t.Log("the state of the backup is", how)
		v.during(v.only("state/*/*"), change, func() {
			endsWithSeven(t, s.Backup, restore...)
			endsWithSeven(t, s.Backup, node("backup", "verify", s.Backup)...) // which notes it
		})
		verifies()
	}
	v.during(v.only("manifest/*"), gone, func() {
		endsWithSeven(t, s.Backup, node("pitr", "verify")...)
		fails(t, 3, s.Backup, node("backup", "verify", s.Backup)...)
	})
	v.during(v.only("manifest/*"), flipped, func() {
		endsWithSeven(t, s.Backup, node("pitr", "verify")...)
		endsWithSeven(t, s.Backup, node("backup", "verify", s.Backup)...)
	})
	if _, err := os.Stat(into); err == nil {
		t.Error("something was restored from a damaged destination")
	}
	runJSON(t, new(backup.RestoredPoint), restore...)
}

// endsWithSeven runs a command line that must find damage and name it.
func endsWithSeven(t *testing.T, name string, args ...string) {
	t.Helper()
	a, stdout, stderr := clitest.NewApp()
	if code := rootcmd.Execute(t.Context(), a, args); code != 7 || !strings.Contains(stdout.String()+stderr.String(), name) {
		t.Errorf("%s: exit %d, stdout %q, stderr %q; want 7 and %s", strings.Join(args, " "), code, stdout, stderr, name)
	}
}
