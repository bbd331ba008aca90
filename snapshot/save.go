package snapshot

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"time"

	"github.com/mcpraft/mcpraft/internal/failpoint"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
)

const (
	defaultPartBytes       = 256 << 20
	cleanUpTimeout         = 30 * time.Second
	canceledCleanupTimeout = time.Second // used if the context is done, so that Save returns promptly
)

// An Origin records who took a snapshot and why. Creator and Reason are informational.
type Origin struct {
	Creator string
	Reason  string

	// RootKeys, if not nil, is the contents of a key file that exists only on the node. See
	// Manifest.RootKeys.
	RootKeys []byte

	// Homes lists the archives that the state names. It can be nil, and only a backup stores it.
	Homes HomeArchives
}

// Save takes a backup. It uploads the state to the destination, checks that all files arrived, and
// then writes the manifest. If Save fails, no backup is created. Save removes the uploaded files if
// the destination is reachable, and otherwise Prune removes them later. Memory use is constant.
func (b Backups) Save(ctx context.Context, s State, stream io.WriterTo, o Origin) (Manifest, error) {
	if s.Cluster != b.Cluster {
		return Manifest{}, fault.New(fault.Invalid, "cannot save the state of cluster %s as a backup of cluster %s", s.Cluster, b.Cluster)
	}
	s.At = s.Date().Time()
	if err := s.Validate(); err != nil {
		return Manifest{}, err
	}
	if err := b.Policy.Validate(); err != nil {
		return Manifest{}, err
	}
	now := time.Now().UTC().Truncate(time.Second)
	m := Manifest{
		ID: newID(now, s.Index), State: s, Created: now, Creator: o.Creator, Reason: o.Reason,
		Cipher: b.Policy.Cipher.String(), Compression: b.Policy.Compression.String(),
	}
	if b.Policy.Cipher != seal.None {
		m.Keys = b.Policy.Ring.Answering()
	}
	if err := b.sealKeyFile(&m, o.RootKeys); err != nil {
		return Manifest{}, err
	}
	if err := b.save(ctx, &m, stream, o.Homes); err != nil {
		b.cleanUp(ctx, m)
		return Manifest{}, err
	}
	return m, nil
}

func (b Backups) save(ctx context.Context, m *Manifest, stream io.WriterTo, homes HomeArchives) error {
	w := &fileWriter{ctx: ctx, backups: b, id: m.ID, totalHash: sha256.New()}
	_, err := stream.WriteTo(w)
	if err = w.close(err); err != nil {
		return err
	}
	m.Files, m.Size = w.files, w.size
	w.totalHash.Sum(m.SHA256[:0])
	if err := b.verifyFiles(ctx, *m); err != nil {
		return err
	}
	if err := b.saveHomes(ctx, m, homes); err != nil {
		return err
	}
	if err := failpoint.Eval("snapshot/files"); err != nil {
		return err
	}
	if err := m.Validate(); err != nil {
		return err
	}
	if err := b.put(ctx, b.object(manifests, m.ID), m, blob.IfAbsent); err != nil {
		return err
	}
	return failpoint.Eval("snapshot/manifest")
}

// cleanUp removes the objects that a failed Save uploaded, starting with the manifest, which may
// have been stored before the error occurred.
func (b Backups) cleanUp(ctx context.Context, m Manifest) {
	timeout := cleanUpTimeout
	if ctx.Err() != nil {
		timeout = canceledCleanupTimeout
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()
	_ = b.remove(ctx, m.ID)
}

// file returns the object name of a backup file in the destination.
func (b Backups) file(id, name string) string { return namePrefix(b.Cluster, states) + id + "/" + name }

// context returns the sealing context, which binds a file to its cluster, backup and name.
func (b Backups) context(id, name string) string {
	return fmt.Sprintf("mcpraft backup %s %s %s", b.Cluster, id, name)
}

// A fileWriter splits a stream into sealed files and uploads each file as it is written.
type fileWriter struct {
	ctx       context.Context
	backups   Backups
	id        string
	open      *fileUpload // nil if no file is open
	files     []Part
	totalHash hash.Hash
	size      int64
	err       error // first error; sticky, in case the source ignores it
}

// A fileUpload is an upload in progress. A goroutine, which the fileWriter waits for, copies the
// written data to the store.
type fileUpload struct {
	Part
	pipe   *io.PipeWriter
	stored hash.Hash
	sealed *seal.Writer
	done   chan error // receives the result of Put once
}

func (w *fileWriter) begin() error {
	name := fileName(len(w.files))
	if len(w.files) == maxFiles {
		return fault.New(fault.TooLarge, "backup exceeds the limit of %d files", maxFiles)
	}
	r, pipe := io.Pipe()
	u := &fileUpload{Name: name, pipe: pipe, stored: sha256.New(), done: make(chan error, 1)}
	go func() {
		err := w.backups.Store.Put(w.ctx, w.backups.file(w.id, name), r, blob.IfAbsent)
		r.CloseWithError(cmp.Or(err, io.ErrClosedPipe)) // unblock any pending write
		u.done <- err
	}()
	w.open = u
	var err error
	u.sealed, err = w.backups.Policy.NewWriter(u, w.backups.context(w.id, name))
	return err
}

// Write receives the sealed bytes and passes them to the upload.
func (u *fileUpload) Write(p []byte) (int, error) {
	n, err := u.pipe.Write(p)
	u.stored.Write(p[:n])
	u.Size += int64(n)
	return n, err
}

func (w *fileWriter) Write(p []byte) (n int, err error) {
	if w.err == nil {
		n, w.err = w.write(p)
	}
	return n, w.err
}

func (w *fileWriter) write(p []byte) (n int, err error) {
	limit := cmp.Or(w.backups.PartBytes, defaultPartBytes)
	for len(p) > 0 {
		if w.open != nil && w.open.Plain == limit {
			if err := w.finish(nil); err != nil {
				return n, err
			}
		}
		if w.open == nil {
			if err := w.begin(); err != nil {
				return n, err
			}
		}
		part := p[:min(int64(len(p)), limit-w.open.Plain)]
		if _, err := w.open.sealed.Write(part); err != nil {
			return n, err
		}
		w.totalHash.Write(part)
		w.open.Plain += int64(len(part))
		w.size += int64(len(part))
		p, n = p[len(part):], n+len(part)
	}
	return n, nil
}

// finish closes the open file and waits for its upload. If err is not nil, it aborts the upload.
func (w *fileWriter) finish(err error) error {
	u := w.open
	w.open = nil
	if err == nil {
		err = u.sealed.Close()
	}
	u.pipe.CloseWithError(err) // nil means EOF
	if putErr := <-u.done; err == nil || !errors.Is(putErr, err) {
		err = cmp.Or(putErr, err)
	}
	u.stored.Sum(u.SHA256[:0])
	w.files = append(w.files, u.Part)
	return err
}

// close ends the stream; err is the source's error, if any. An empty stream produces one empty
// file.
func (w *fileWriter) close(err error) error {
	err = cmp.Or(err, w.err)
	if err == nil && len(w.files) == 0 && w.open == nil {
		err = w.begin()
	}
	if w.open != nil {
		err = w.finish(err)
	}
	return err
}
