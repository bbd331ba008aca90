package auditstore

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

func TestSpillDirOutlivesTheProcess(t *testing.T) {
	for name, c := range map[string]struct {
		env    map[string]string
		onHost bool
		want   string
	}{
		"host":        {nil, true, sharedMemory},
		"container":   {nil, false, ""},
		"pod":         {map[string]string{"KUBERNETES_SERVICE_HOST": "10.0.0.1"}, false, sharedMemory},
		"other unit":  {map[string]string{"INVOCATION_ID": "1"}, true, ""},
		"sample unit": {map[string]string{"INVOCATION_ID": "1", "MCPRAFT_RUNTIME_DIR": "/run/mcpraft"}, true, "/run/mcpraft"},
	} {
		if got := chooseSpillDir(func(key string) string { return c.env[key] }, c.onHost); got != c.want {
			t.Errorf("%s: the directory is %q, want %q", name, got, c.want)
		}
	}
	t.Setenv("MCPRAFT_RUNTIME_DIR", "/proc")
	if dir := SpillDir(); dir != "" {
		t.Errorf("%s is used, although it is not a tmpfs", dir)
	}
}

// A write to a mapping of a frozen file system would block the garbage collection until the thaw.
func TestFrozenFileSystemStopsNoCall(t *testing.T) {
	base := t.TempDir()
	dir := filepath.Join(base, "disk")
	setup := exec.Command("sh", "-ec", "mkdir disk; truncate -s 32M image; mkfs.ext4 -q image; mount -o loop image disk")
	setup.Dir = base
	if out, err := setup.CombinedOutput(); err != nil {
		prereq.Missing(t, "root, mkfs.ext4 and a loop device: %v: %s", err, out)
	}
	t.Cleanup(func() { _ = exec.Command("umount", dir).Run() })
	r := withSpillDir(t, dir, t.TempDir())

	// The file system also thaws if this process stops or is killed.
	freezer := exec.Command("sh", "-ec", `fsfreeze -f "$0"; echo; s=0; timeout 60 cat || s=$?; fsfreeze -u "$0"; exit $s`, dir)
	freezer.Stderr = os.Stderr
	input := must(freezer.StdinPipe())
	frozen := must(freezer.StdoutPipe())
	if err := freezer.Start(); err != nil {
		t.Fatal(err)
	}
	must(frozen.Read(make([]byte, 1)))
	_, err := r.Add(callOf("alice"), addLimit)
	runtime.GC()
	wantLeft(t, dir, 0, "alice")
	if err := errors.Join(err, input.Close(), freezer.Wait()); err != nil {
		t.Errorf("the call did not complete during the freeze: %v", err)
	}
}
