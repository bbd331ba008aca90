package snapshot

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"hash"
	"io"
	"slices"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
)

// Open returns a reader for the state stream in a backup. The reader returns io.EOF only after the
// whole state is verified; data read before any other error is only a prefix of the state.
// Corruption is reported as an Integrity error that names the object. The caller must close the
// reader.
func (b Backups) Open(ctx context.Context, m Manifest) (io.ReadCloser, error) {
	if err := m.Validate(); err != nil {
		return nil, err
	}
	if err := b.HasKey(m); err != nil {
		return nil, err
	}
	return &stateReader{ctx: ctx, backups: b, manifest: m, totalHash: sha256.New()}, nil
}

// HasKey returns an error if no available key can open the backup, so that callers can fail early.
func (b Backups) HasKey(m Manifest) error {
	if len(m.Keys) == 0 || slices.ContainsFunc(m.Keys, b.Policy.Ring.Has) {
		return nil
	}
	return fault.New(fault.Forbidden, "cannot decrypt backup %s with the available keys: it was sealed for %v", m.ID, m.Keys).
		WithHint("provide a key file that contains one of these key IDs; for a restore, you can also pass the recovery kit with --kit")
}

// A stateReader reads the files of a backup in sequence.
type stateReader struct {
	ctx       context.Context
	backups   Backups
	manifest  Manifest
	next      int // index of the next file
	open      *fileReader
	totalHash hash.Hash
	err       error
}

// A fileReader reads one file.
type fileReader struct {
	Part
	body   io.ReadCloser
	stored hash.Hash
	err    error // first error from body
	plain  io.Reader
	read   int64
}

// Read reads and hashes the stored bytes. It repeats an error, because a broken connection could otherwise look like
// the end of a truncated file.
func (f *fileReader) Read(p []byte) (n int, err error) {
	if f.err == nil {
		n, f.err = f.body.Read(p)
		f.stored.Write(p[:n])
	}
	return n, f.err
}

func (r *stateReader) Read(p []byte) (n int, err error) {
	for n == 0 && r.err == nil && len(p) > 0 {
		n, r.err = r.read(p)
	}
	r.totalHash.Write(p[:n])
	if n > 0 {
		return n, nil
	}
	if r.err != nil && r.err != io.EOF && fault.Of(r.err) != fault.Integrity {
		return 0, readFailure{r.err}
	}
	return 0, r.err
}

// A readFailure is an error from a stateReader that does not indicate corruption.
type readFailure struct{ error }

func (f readFailure) Unwrap() error { return f.error }

// ReadFailure returns the failure of the destination or of a key that prevented a backup from being read. It returns
// nil if err has another cause. A restore reports such a failure as an Integrity error, although the backup may be intact.
func ReadFailure(err error) error {
	f, _ := errors.AsType[readFailure](err)
	return f.error
}

// read reads from the open file, or advances to the next file.
func (r *stateReader) read(p []byte) (n int, err error) {
	if r.open == nil {
		if r.next == len(r.manifest.Files) {
			return 0, r.end()
		}
		r.next++
		return 0, r.begin(r.manifest.Files[r.next-1])
	}
	n, err = r.open.plain.Read(p)
	r.open.read += int64(n)
	if err == io.EOF {
		err = r.finish()
	}
	if err != nil {
		return n, r.damage(err)
	}
	return n, nil
}

func (r *stateReader) begin(f Part) error {
	body, err := r.backups.Store.Get(r.ctx, r.backups.file(r.manifest.ID, f.Name), blob.Range{})
	if fault.Of(err) == fault.NotFound {
		return r.backups.missing(r.manifest.ID, f)
	}
	if err != nil {
		return err
	}
	r.open = &fileReader{Part: f, body: body, stored: sha256.New()}
	r.open.plain, err = r.backups.Policy.Ring.NewReader(r.open, r.backups.context(r.manifest.ID, f.Name))
	if err != nil {
		return r.explain(err)
	}
	return nil
}

// explain distinguishes a file that needs another binary, another key or a working KMS from one whose
// header was corrupted to look that way. It does so by checking the hash in the manifest.
func (r *stateReader) explain(err error) error {
	if fault.Of(err) == fault.Integrity {
		return r.damage(err)
	}
	if _, readErr := io.Copy(io.Discard, r.open); readErr != nil {
		return readErr
	}
	if Hash(r.open.stored.Sum(nil)) != r.open.SHA256 {
		return r.damage(fault.New(fault.Integrity, "SHA-256 mismatch: the data was modified"))
	}
	if fault.Of(err) == fault.Unsupported {
		return err
	}
	return newKeyFailure(r.manifest.ID, err)
}

// TestKeys returns an error unless a key decrypts the header of an intact backup without the cache. A running node
// caches the secrets of a token or KMS key even after the key was recreated, but a restore does not have them.
func (b Backups) TestKeys(ctx context.Context, m Manifest) error {
	if len(m.Keys) == 0 || len(m.Files) == 0 || len(b.Policy.Ring.Roots()) == 0 {
		return nil
	}
	body, err := b.Store.Get(ctx, m.FileObject(0), blob.Range{})
	if err != nil {
		return err
	}
	defer body.Close()
	head, err := seal.ReadHead(body)
	if err != nil {
		return err
	}
	if err := b.Policy.Ring.TryHead(ctx, head, true); err != nil {
		return cmp.Or(ctx.Err(), newKeyFailure(m.ID, err))
	}
	return nil
}

// A keyFailure reports that a file matches its manifest, but no key decrypted it.
type keyFailure struct{ error }

func newKeyFailure(id string, err error) error {
	kind := fault.Of(err)
	if kind == fault.Integrity || kind == fault.NotFound { // these kinds would describe the backup
		kind = fault.Forbidden
	}
	hint := cmp.Or(fault.As(err).Hint, "try again when the root keys work")
	return keyFailure{fault.New(kind, "cannot decrypt backup %s: %v", id, err).
		WithHint("if a root key was recreated, restoring this backup needs the recovery kit (--kit); otherwise, %s", hint)}
}

func (f keyFailure) Unwrap() error { return f.error }

// IsKeyFailure reports whether err occurred because no key decrypted an intact backup. The failure may be permanent,
// because a root key program can report a recreated key in the same way as an outage.
func IsKeyFailure(err error) bool {
	_, ok := errors.AsType[keyFailure](err)
	return ok
}

// finish checks a fully read file against the manifest.
func (r *stateReader) finish() error {
	f := r.open
	if sum := f.stored.Sum(nil); Hash(sum) != f.SHA256 || f.read != f.Plain {
		return fault.New(fault.Integrity, "the file does not match the manifest (%d bytes of state, SHA-256 %x)", f.read, sum)
	}
	r.open = nil
	return f.body.Close()
}

// end checks the hash of the whole state against the manifest.
func (r *stateReader) end() error {
	if sum := Hash(r.totalHash.Sum(nil)); sum != r.manifest.SHA256 {
		return fault.New(fault.Integrity, "backup %s is damaged: its state has SHA-256 %v, but the manifest lists %v", r.manifest.ID, sum, r.manifest.SHA256)
	}
	return io.EOF
}

// damage adds the object name to an Integrity error.
func (r *stateReader) damage(err error) error {
	if fault.Of(err) != fault.Integrity {
		return err
	}
	return r.backups.damaged(r.manifest.ID, r.manifest.Files[r.next-1], err)
}

// Close closes the connection to the store.
func (r *stateReader) Close() error {
	if r.err == nil {
		r.err = errClosed
	}
	if r.open == nil {
		return nil
	}
	body := r.open.body
	r.open = nil
	return body.Close()
}

var errClosed = errors.New("snapshot: the reader is closed")

const hintUseAnother = "this backup cannot be restored; use another backup (`mcpraft backup ls`), and take a new backup now"

func (b Backups) missing(id string, f Part) error {
	return fault.New(fault.Integrity, "backup %s is damaged: %s is missing from %s", id, b.file(id, f.Name), b.Store).WithHint(hintUseAnother)
}

func (b Backups) damaged(id string, f Part, err error) error {
	return fault.New(fault.Integrity, "backup %s is damaged: %s in %s: %v", id, b.file(id, f.Name), b.Store, err).WithHint(hintUseAnother)
}
