package auditsink

import (
	"bytes"
	"compress/gzip"
	"context"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
)

// blobEvery is how long a partial batch waits for more events, which limits the number of objects.
const blobEvery = time.Minute

// A Blob is a Target that stores each batch as an object of gzip-compressed JSON lines.
type Blob struct {
	confirmsDelivery
	store blob.Store
}

// NewBlob returns a Blob that writes to store.
func NewBlob(store blob.Store) *Blob { return &Blob{store: store} }

// Manner requests large, infrequent batches.
func (*Blob) Manner() Manner { return Manner{Bytes: 8 << 20, Every: blobEvery} }

// Send stores b under its name. An existing object with that name has the same lines, so Send never
// overwrites it. The bucket can therefore forbid overwrites.
func (s *Blob) Send(ctx context.Context, b *Batch) error {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	for _, l := range b.Lines {
		if _, err := w.Write(append(l.JSON, '\n')); err != nil {
			return err
		}
	}
	if err := w.Close(); err != nil {
		return err
	}
	err := s.store.Put(ctx, b.Name+".jsonl.gz", bytes.NewReader(packed.Bytes()), blob.IfAbsent)
	if err != nil && fault.Of(err) != fault.Conflict {
		return err
	}
	return nil
}
