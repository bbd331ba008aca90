package seal

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
	"github.com/mcpraft/mcpraft/internal/text/shell"
)

// A key file is text (docs/format/key-file.md): the line keyFileHead, followed by one line per key.
// Empty lines and lines that start with # are ignored.
const (
	keyFileHead     = "mcpraft-keys 1"
	maxKeyFileBytes = 1 << 20
)

// FormatKeys returns the contents of a key file that holds keys.
func FormatKeys(keys ...Key) []byte {
	var b strings.Builder
	b.WriteString(keyFileHead + "\n" +
		"# Whoever has this file can read what it protects; without it nobody can.\n" +
		"# Keep a copy in another place, and do not remove old keys: they open old backups.\n" +
		"# id cipher created secret\n")
	for _, k := range keys {
		b.WriteString(k.line() + "\n")
	}
	return []byte(b.String())
}

// ParseKeys parses the contents of a key file. It reports every error with its line number. A file
// without keys is an error.
func ParseKeys(text []byte) ([]Key, error) {
	if len(text) > maxKeyFileBytes {
		return nil, fault.New(fault.TooLarge, "key file has more than %d bytes", maxKeyFileBytes)
	}
	text, err := savedfile.Decode(text)
	if err != nil {
		return nil, fault.New(fault.Invalid, "cannot read the key file: %v", err)
	}
	head, rest, _ := strings.Cut(savedfile.Trim(string(text)), "\n")
	if head = strings.TrimSpace(head); head != keyFileHead {
		if strings.HasPrefix(head, "mcpraft-keys ") {
			return nil, fault.New(fault.Unsupported, "key file has version %q, but this binary supports %q", head, keyFileHead)
		}
		return nil, fault.New(fault.Invalid, "not a key file: the first line must be %q", keyFileHead)
	}
	var keys []Key
	var errs []error
	number, seen := 1, map[KeyID]int{}
	for line := range strings.Lines(rest) {
		number++
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		k, err := parseKey(line)
		if first, twice := seen[k.id]; err == nil && twice {
			err = fault.New(fault.Invalid, "%v is already on line %d", k, first)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("line %d: %w", number, err))
			continue
		}
		seen[k.id] = number
		keys = append(keys, k)
	}
	if len(keys) == 0 && len(errs) == 0 {
		errs = append(errs, fault.New(fault.Invalid, "the file contains no keys"))
	}
	return keys, errors.Join(errs...)
}

// ReadKeyFile reads the key file at path. It rejects a file that is accessible to all users.
func ReadKeyFile(path string) ([]Key, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if mode := info.Mode().Perm(); mode&0o007 != 0 {
		return nil, fault.New(fault.Invalid, "key file %s is readable by all users on this machine (mode %04o)", path, mode).
			WithHint("chmod o= %s", shell.Quote(path))
	}
	text, err := io.ReadAll(io.LimitReader(f, maxKeyFileBytes+1))
	if err != nil {
		return nil, err
	}
	keys, err := ParseKeys(text)
	if err != nil {
		return nil, fmt.Errorf("key file %s: %w", path, err)
	}
	return keys, nil
}

// AddToKeyFile adds k to the key file at path, creating the file if necessary. It replaces the file
// atomically and preserves its owner and mode, but not its comments. Concurrent calls can lose a
// key.
func AddToKeyFile(path string, k Key) error {
	keys, err := ReadKeyFile(path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	text := FormatKeys(append(keys, k)...)
	if _, err := ParseKeys(text); err != nil {
		return err
	}
	return durable.ReplaceWith(path, durable.Options{}, func(f *os.File) error {
		_, err := f.Write(text)
		return errors.Join(err, admitReaders(f, path))
	})
}

// admitReaders gives the private file f the owner and mode of the file at path, if that file
// exists. The node often reads the file as a different user.
func admitReaders(f *os.File, path string) error {
	old, err := os.Stat(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := chownLike(f, old); err != nil {
		return fault.New(fault.Forbidden, "cannot preserve the ownership of %s: %w", path, err).
			WithHint("run the command as the owner of the file, or as root")
	}
	return f.Chmod(old.Mode().Perm())
}
