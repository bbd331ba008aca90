package mcp

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/clientfile"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/shell"
)

// A clientFile is an MCP client's configuration file as it was read from disk.
type clientFile struct {
	path   string
	text   []byte
	mode   fs.FileMode // mode of the existing file, else 0600
	exists bool        // whether the file exists
}

// openClientFile reads the file at path. A missing file is treated as empty.
func openClientFile(path string) (*clientFile, error) {
	f := &clientFile{path: path, mode: 0o600}
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return f, nil
	}
	if err != nil {
		return nil, cli.FileError(path, err)
	}
	if !info.Mode().IsRegular() {
		return nil, fault.New(fault.Invalid, "%s is not a file", path)
	}
	if info.Size() > clientfile.MaxBytes {
		return nil, fault.New(fault.TooLarge, "%s is too large: %d bytes (limit %d)", path, info.Size(), clientfile.MaxBytes)
	}
	f.exists, f.mode = true, info.Mode().Perm()
	f.text, err = os.ReadFile(path)
	return f, cli.FileError(path, err)
}

// writable returns an error if the file is marked read-only.
func (f *clientFile) writable() error {
	if f.mode&0o200 != 0 {
		return nil
	}
	return fault.New(fault.Forbidden, "%s is marked as read-only", f.path).
		WithHint("run chmod u+w %s to allow changes, or use --print to see what connect would write", shell.Quote(f.path))
}

// workTree returns the git work tree that contains the file, or "".
func (f *clientFile) workTree() string {
	for dir := filepath.Dir(f.path); ; dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, ".git")); err == nil {
			return dir
		}
		if dir == filepath.Dir(dir) {
			return ""
		}
	}
}

// committed reports whether the file is in a git work tree that does not ignore it.
func (f *clientFile) committed(ctx context.Context) bool {
	dir := f.workTree()
	return dir != "" && exec.CommandContext(ctx, "git", "-C", dir, "check-ignore", "-q", f.path).Run() != nil // without git, assume not ignored
}

// open reports whether the file is readable by group or others.
func (f *clientFile) open() bool { return f.mode&0o044 != 0 }

// backUp writes a timestamped copy next to the file and returns its path, or "" if the file does
// not exist. In a git work tree, where the copy's secrets could be committed, the copy goes into
// the directory elsewhere, if set.
func (f *clientFile) backUp(now time.Time, elsewhere string) (string, error) {
	if !f.exists {
		return "", nil
	}
	path := f.path + "." + now.Format("20060102-150405.000") + ".bak"
	if elsewhere != "" && f.workTree() != "" {
		if err := os.MkdirAll(elsewhere, 0o700); err != nil {
			return "", cli.FileError(elsewhere, err)
		}
		path = filepath.Join(elsewhere, filepath.Base(path))
	}
	if err := os.WriteFile(path, f.text, f.mode); err != nil {
		return "", cli.FileError(f.path, err)
	}
	return path, nil
}

// replace atomically replaces the file's contents. It fails if the file changed since it was read,
// because the client may be writing to it too.
func (f *clientFile) replace(text []byte) error {
	now, err := os.ReadFile(f.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return cli.FileError(f.path, err)
	}
	if !bytes.Equal(now, f.text) {
		return fault.New(fault.Conflict, "%s has just been changed by another program", f.path).
			WithHint("run the command again")
	}
	if err := os.MkdirAll(filepath.Dir(f.path), 0o700); err != nil {
		return cli.FileError(f.path, err)
	}
	if err := cli.WritePrivate(f.path, text); err != nil {
		return cli.FileError(f.path, err)
	}
	if err := os.Chmod(f.path, f.mode); err != nil {
		return fmt.Errorf("cannot set the permissions of %s: %w", f.path, err)
	}
	return nil
}
