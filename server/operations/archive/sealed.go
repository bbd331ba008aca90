package archive

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/wal"
)

// maxSamples limits how many backups, and how many segments, have their encryption headers read per
// call.
const maxSamples = 32

// A Sealed describes a backup or a segment and the keys that open it.
type Sealed struct {
	Segment  bool
	Name     string
	At       time.Time
	Keys     []seal.KeyID // empty if it is not encrypted
	RingKeys []seal.KeyID // for a backup, the keys that open the key ring inside it
	Head     []byte       // for seal.Ring.OpensHead; nil if it was not sampled
	Err      error        // why the object could not be inspected
}

// Sealed lists all backups and then a sample of the archived segments, each oldest first. The
// oldest and the latest of each kind are always sampled.
func (b *Backups) Sealed(ctx context.Context) (list []Sealed, err error) {
	survey, err := b.Survey(ctx)
	if err != nil {
		return nil, err
	}
	for i, backup := range survey.Backups {
		if backup.Damage != nil {
			continue // no key would help, and backup ls reports the damage
		}
		s := Sealed{Name: backup.ID, At: backup.Created, Keys: backup.Keys, RingKeys: backup.State.RootKeys()}
		if len(s.Keys) > 0 && len(backup.Files) > 0 && sampled(i, len(survey.Backups)) {
			s.Head, s.Err = readHead(ctx, b.c.Store, backup.FileObject(0), func(io.Reader) error { return nil })
		}
		list = append(list, s)
	}
	var refs []wal.Ref
	for _, chain := range survey.Chains {
		refs = append(refs, slices.Concat(chain.Runs...)...)
	}
	for i, ref := range refs {
		if sampled(i, len(refs)) {
			list = append(list, b.sealedSegment(ctx, ref))
		}
	}
	return slices.DeleteFunc(list, func(s Sealed) bool { return fault.Of(s.Err) == fault.NotFound }), ctx.Err() // pruned since the survey
}

// sampled reports whether item i of n is in the sample. The sample is evenly spaced, includes the
// first and last items, and has at most maxSamples + 1 items.
func sampled(i, n int) bool { return i == n-1 || i%((n+maxSamples-1)/maxSamples) == 0 }

func (b *Backups) sealedSegment(ctx context.Context, ref wal.Ref) Sealed {
	date := raftnode.ClockOffsets(ctx, b.replica).Date(ref.FirstTime)
	s := Sealed{Segment: true, Name: fmt.Sprintf("%d of timeline %s", ref.Sequence, ref.Timeline), At: date.Time()}
	s.Head, s.Err = segmentHead(ctx, b.c.Store, ref)
	if s.Err == nil {
		info, err := seal.Inspect(bytes.NewReader(s.Head))
		s.Keys, s.Err = info.Keys, err
	}
	return s
}

func segmentHead(ctx context.Context, store blob.Store, ref wal.Ref) ([]byte, error) {
	return readHead(ctx, store, ref.Name(), func(r io.Reader) error { _, err := wal.ReadHeader(r); return err })
}

// readHead returns the encryption header of the named object. skip consumes any data that precedes the
// header.
func readHead(ctx context.Context, store blob.Store, name string, skip func(io.Reader) error) ([]byte, error) {
	body, err := store.Get(ctx, name, blob.Range{})
	if err != nil {
		return nil, err
	}
	defer body.Close()
	if err := skip(body); err != nil {
		return nil, err
	}
	return seal.ReadHead(body)
}
