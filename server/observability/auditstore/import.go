package auditstore

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
)

// importSuffix marks a chain directory that Import is still copying. It is not valid in a chain
// name.
const importSuffix = ".importing"

// CheckKeys returns an error if a chain below dir is encrypted with keys that d does not have.
// Writing to such a chain would mix keys and discard its journal. A chain in which any block can be
// decrypted is considered corrupt instead of foreign, and passes the check.
func (d Disk) CheckKeys(dir string) error {
	names, err := Chains(dir)
	if err != nil {
		return err
	}
	names = slices.DeleteFunc(names, func(name string) bool { return !d.foreign(filepath.Join(dir, name)) })
	if len(names) == 0 {
		return nil
	}
	return fault.New(fault.Precondition, "cannot open the audit log in %s: the chains %s are encrypted with the data keys of another data directory", dir, strings.Join(names, ", ")).
		WithHint("no audit event was changed; run mcpraft offline import-audit DIR --config FILE with the data directory that they come from, or move them elsewhere")
}

// foreign reports whether the chain in dir has encrypted data and d can decrypt none of it. It
// tries the first block of each segment and the first event of each journal. Only after a failure
// does it read the rest of the last segment.
func (d Disk) foreign(dir string) bool {
	tried, opened := false, false
	segments, _ := segmentsOf(dir) // Open reports read errors
	for i := 0; i < len(segments) && !opened; i++ {
		readSegment(segments[i], func(s *segmentReader) (*Block, error) { return s.next(nil) }, func(b *Block, err error) bool {
			if err == nil && isSealed(b.packed) {
				_, err = d.open(b)
				tried, opened = true, err == nil
			}
			return tried && !opened && i == len(segments)-1
		})
	}
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if opened || !strings.HasPrefix(e.Name(), journalPrefix) {
			continue
		}
		if f, err := os.Open(filepath.Join(dir, e.Name())); err == nil {
			if stored, err := readFramed(f); err == nil && isSealed(stored) {
				_, err = d.openRow(stored)
				tried, opened = true, err == nil
			}
			_ = f.Close() // read-only
		}
	}
	return tried && !opened
}

// Import copies the chains in the directory from that are missing in the directory to. It then
// rewrites all chains in to with the current settings of d. d must be able to decrypt the events in
// both directories, and no Writer may be using them. from is not modified. If Import is
// interrupted, calling it again completes the work.
func (d Disk) Import(from, to string) (copied, present []string, err error) {
	if err := errors.Join(d.CheckKeys(from), d.CheckKeys(to)); err != nil {
		return nil, nil, err
	}
	if err := d.importRunning(from, to); err != nil {
		return nil, nil, err
	}
	names, err := Chains(from)
	if err != nil {
		return nil, nil, err
	}
	for _, name := range names {
		switch _, err := os.Stat(filepath.Join(to, name)); {
		case err == nil:
			present = append(present, name)
			continue
		case !errors.Is(err, fs.ErrNotExist):
			return copied, present, err
		}
		if err := copyChain(filepath.Join(from, name), filepath.Join(to, name)); err != nil {
			return copied, present, err
		}
		copied = append(copied, name)
	}
	if names, err = Chains(to); err != nil {
		return copied, present, err
	}
	for _, name := range names {
		w := &Writer{disk: d, dir: filepath.Join(to, name)}
		for step, first := (Resealed{}), true; first || step.Segment != ""; first = false {
			if step, err = w.Reseal(step.Segment); err != nil {
				return copied, present, err
			}
		}
	}
	return copied, present, nil
}

// copyChain copies the directory of a chain. It renames the copy into place once it is complete and
// synced.
func copyChain(from, to string) error {
	entries, err := os.ReadDir(from)
	if err != nil {
		return err
	}
	partial := to + importSuffix
	if err := errors.Join(os.RemoveAll(partial), durable.MkdirAll(durable.OS, partial, 0o700)); err != nil {
		return err
	}
	for _, e := range entries {
		if e.Type().IsRegular() && !strings.HasSuffix(e.Name(), newSuffix) {
			if err := copyFile(filepath.Join(from, e.Name()), filepath.Join(partial, e.Name())); err != nil {
				return errors.Join(err, os.RemoveAll(partial))
			}
		}
	}
	if err := durable.SyncDir(durable.OS, partial); err != nil {
		return err
	}
	return durable.Rename(durable.OS, partial, to)
}

func copyFile(from, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }() // read-only
	out, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Sync(), out.Close())
}
