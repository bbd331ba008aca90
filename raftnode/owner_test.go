package raftnode

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

const serviceUser = 4242

// serviceDir returns an empty directory of another user.
func serviceDir(t *testing.T) string {
	dir := t.TempDir()
	if err := os.Chown(dir, serviceUser, serviceUser); err != nil {
		prereq.Missing(t, "cannot change a file's owner (%v); run the test as root", err)
	}
	return dir
}

func ownerOf(t *testing.T, path string) int {
	info, err := os.Lstat(path)
	if err != nil {
		t.Fatal(err)
	}
	return idsOf(info).uid
}

func TestRootGivesARestoreToTheOwnerOfTheNearestDirectory(t *testing.T) {
	parent, secret := serviceDir(t), filepath.Join(t.TempDir(), "secret")
	s, err := StageRestore(OfflineConfig{Dir: filepath.Join(parent, "a", "data")})
	if err != nil {
		t.Fatal(err)
	}
	state := filepath.Join(s.NewDir(), stateDir)
	if err := errors.Join(s.Begin(), os.MkdirAll(state, 0o700), os.WriteFile(filepath.Join(s.NewDir(), identityFile), nil, 0o600),
		os.WriteFile(secret, nil, 0o600), os.Symlink(secret, filepath.Join(state, "soft")), os.Link(secret, filepath.Join(state, "hard"))); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Commit(); errors.Join(err, s.Close()) != nil {
		t.Fatal(err)
	}
	if err := filepath.WalkDir(parent, func(path string, d fs.DirEntry, err error) error {
		if (ownerOf(t, path) == serviceUser) == (d.Name() == "hard") {
			t.Errorf("%s belongs to user %d", path, ownerOf(t, path))
		}
		return err
	}); err != nil || ownerOf(t, secret) != 0 {
		t.Errorf("a file outside the directory belongs to user %d: %v", ownerOf(t, secret), err)
	}
}

func TestRootFollowsNoLinkOfTheOwner(t *testing.T) {
	for _, name := range []string{lockFile, stagingDir, "auth.keys", "fsm/CURRENT", "audit/n1"} {
		dir := serviceDir(t)
		link := filepath.Join(dir, name)
		if err := errors.Join(os.WriteFile(filepath.Join(dir, identityFile), nil, 0o600), os.MkdirAll(filepath.Dir(link), 0o700),
			os.Symlink(t.TempDir(), link), os.Lchown(link, serviceUser, serviceUser)); err != nil {
			t.Fatal(err)
		}
		c := OfflineConfig{Dir: dir}
		_, opened := OpenOffline(c)
		_, moved := MoveAside(c)
		for _, err := range []error{opened, moved, CanFound(c), CanFound(OfflineConfig{Dir: filepath.Join(link, "data")})} {
			wantKind(t, err, fault.Forbidden)
		}
	}
}

func TestARestoreThatEndsEarlyLeavesNothing(t *testing.T) {
	parent := t.TempDir()
	s, err := StageRestore(OfflineConfig{Dir: filepath.Join(parent, "a", "data")})
	if err != nil {
		t.Fatal(err)
	}
	err = errors.Join(s.Begin(), os.Mkdir(s.StateDir(), 0o700), s.Close())
	if left, _ := os.ReadDir(parent); err != nil || len(left) > 0 {
		t.Errorf("left %v: %v", left, err)
	}
}

func TestRootGivesARestoreToTheNodeThatUsesRootsDirectory(t *testing.T) {
	dir := serviceDir(t)
	lock := filepath.Join(dir, lockFile)
	if err := errors.Join(os.Chown(dir, 0, serviceUser), os.Chmod(dir, 0o770), os.WriteFile(lock, nil, 0o600), os.Chown(lock, serviceUser, serviceUser)); err != nil {
		t.Fatal(err)
	}
	s, err := StageRestore(OfflineConfig{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if err := s.Begin(); err != nil {
		t.Fatal(err)
	}
	if owner := ownerOf(t, filepath.Join(dir, identityFile)); owner != serviceUser {
		t.Errorf("node.json belongs to user %d", owner)
	}
}

func TestMoveAsideTakesAnImportedAuditLogButNoUnrelatedDirectory(t *testing.T) {
	c := OfflineConfig{Dir: t.TempDir()}
	photos := filepath.Join(c.Dir, "photos")
	if err := errors.Join(os.Mkdir(filepath.Join(c.Dir, "audit"), 0o700), os.Mkdir(photos, 0o700)); err != nil {
		t.Fatal(err)
	}
	_, err := MoveAside(c)
	wantKind(t, err, fault.NotFound)
	if err := os.Remove(photos); err != nil {
		t.Fatal(err)
	}
	if _, err := MoveAside(c); err != nil || CanFound(c) != nil {
		t.Errorf("the directory is not ready for a restore: %v", err)
	}
}

func TestMoveAsideLeavesHomesInADirectoryOfAnotherName(t *testing.T) {
	c := OfflineConfig{Dir: t.TempDir()}
	home := filepath.Join(c.Dir, "homes", "files", "notes", "shared")
	if err := errors.Join(os.Mkdir(filepath.Join(c.Dir, "audit"), 0o700), os.MkdirAll(home, 0o700)); err != nil {
		t.Fatal(err)
	}
	if _, err := MoveAside(c); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(home); err != nil {
		t.Error(err)
	}
}
