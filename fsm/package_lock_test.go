package fsm

import (
	"bytes"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// putPackage returns the command that installs a version of a package, and retains the given locks.
func putPackage(version string, file []byte, retained ...record.PackageLock) *PutUpstream {
	source, id := record.PackageSource{Name: "npm:notes@" + version}, record.OperationSetOf(file)
	return &PutUpstream{Lock: file, Upstream: record.Upstream{
		Alias: "notes", Transport: record.TransportStdio, Command: "packages", Package: &record.Package{Source: source},
		Locks: append([]record.PackageLock{{Source: source, Digest: id.Digest, Bytes: id.Bytes}}, retained...),
	}}
}

func TestLockFilesLastAsLongAsTheirLocks(t *testing.T) {
	large := bytes.Repeat([]byte("1"), PlanPageBytes+1)
	first, stage := putPackage("1.0.0", large), &StageChanges{ID: testID(9), Data: large[:PlanPageBytes]}
	first.Staged, first.Pages, first.Lock = stage.ID, 1, large[PlanPageBytes:]
	second := putPackage("2.0.0", []byte("2"), first.Upstream.Locks[0])
	third := putPackage("3.0.0", []byte("3"), second.Upstream.Locks[0])
	commands := []Command{stage, first, second, third, &RemoveUpstream{Alias: "notes"}}
	for applied, want := range map[int]int{2: 2, 3: 3, 4: 2, 5: 0} {
		v, pages := viewAfter(t, commands[:applied]...), 0
		for range v.scan(tableLockPage.key(0), prefixEnd(tableLockPage.key(0))) {
			pages++
		}
		if pages != want {
			t.Errorf("%d pages after %d commands, want %d", pages, applied, want)
		}
		if file, err := v.LockFile(0, "notes", &first.Upstream.Locks[0]); bytes.Equal(file, large) != (applied < 4) {
			t.Errorf("after %d commands, the first lock file has %d bytes: %v", applied, len(file), err)
		}
	}
}
