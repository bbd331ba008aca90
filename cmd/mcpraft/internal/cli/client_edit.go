package cli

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

	"github.com/mcpraft/mcpraft/internal/clientfile"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
	"github.com/mcpraft/mcpraft/internal/text/shell"
)

// A ClientFile is an MCP client's configuration file as it was read from disk.
type ClientFile struct {
	path   string
	Text   []byte
	Mode   fs.FileMode // mode of the existing file, else 0600
	Exists bool        // whether the file exists
}

// OpenClientFile reads the file at path. A missing file is treated as empty.
func OpenClientFile(path string) (*ClientFile, error) {
	f := &ClientFile{path: path, Mode: 0o600}
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return f, nil
	}
	if err != nil {
		return nil, FileError(path, err)
	}
	if !info.Mode().IsRegular() {
		return nil, fault.New(fault.Invalid, "%s is not a file", path)
	}
	if info.Size() > clientfile.MaxBytes {
		return nil, fault.New(fault.TooLarge, "%s is too large: %d bytes (limit %d)", path, info.Size(), clientfile.MaxBytes)
	}
	f.Exists, f.Mode = true, info.Mode().Perm()
	f.Text, err = os.ReadFile(path)
	return f, FileError(path, err)
}

// Writable returns an error if the file is marked read-only.
func (f *ClientFile) Writable() error {
	if f.Mode&0o200 != 0 {
		return nil
	}
	return fault.New(fault.Forbidden, "%s is marked as read-only", f.path).
		WithHint("run chmod u+w %s to allow changes, or use --print to see what connect would write", shell.Quote(f.path))
}

// workTree returns the git work tree that contains the file, or "".
func (f *ClientFile) workTree() string {
	for dir := filepath.Dir(f.path); ; dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, ".git")); err == nil {
			return dir
		}
		if dir == filepath.Dir(dir) {
			return ""
		}
	}
}

// Committed reports whether the file is in a git work tree that does not ignore it.
func (f *ClientFile) Committed(ctx context.Context) bool {
	dir := f.workTree()
	return dir != "" && exec.CommandContext(ctx, "git", "-C", dir, "check-ignore", "-q", f.path).Run() != nil // without git, assume not ignored
}

// Shared reports whether the file is readable by group or others.
func (f *ClientFile) Shared() bool { return f.Mode&0o044 != 0 }

// BackUp writes a timestamped copy next to the file and returns its path, or "" if the file does
// not exist. In a git work tree, where the copy's secrets could be committed, the copy goes into
// the directory elsewhere, if set.
func (f *ClientFile) BackUp(now time.Time, elsewhere string) (string, error) {
	if !f.Exists {
		return "", nil
	}
	path := f.path + "." + now.Format("20060102-150405.000") + ".bak"
	if elsewhere != "" && f.workTree() != "" {
		if err := durable.MkdirAll(durable.OS, elsewhere, 0o700); err != nil {
			return "", FileError(elsewhere, err)
		}
		path = filepath.Join(elsewhere, filepath.Base(path))
	}
	if err := durable.WriteFile(path, f.Text, f.Mode); err != nil {
		return "", FileError(f.path, err)
	}
	return path, nil
}

// Replace atomically replaces the file's contents. It fails if the file changed since it was read,
// because the client may be writing to it too.
func (f *ClientFile) Replace(text []byte) error {
	now, err := os.ReadFile(f.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return FileError(f.path, err)
	}
	if !bytes.Equal(now, f.Text) {
		return fault.New(fault.Conflict, "%s has just been changed by another program", f.path).
			WithHint("run the command again")
	}
	if err := durable.MkdirAll(durable.OS, filepath.Dir(f.path), 0o700); err != nil {
		return FileError(f.path, err)
	}
	if err := WritePrivate(f.path, text); err != nil {
		return FileError(f.path, err)
	}
	if err := os.Chmod(f.path, f.Mode); err != nil {
		return fmt.Errorf("cannot set the permissions of %s: %w", f.path, err)
	}
	return nil
}
