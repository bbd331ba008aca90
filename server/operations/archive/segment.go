package archive

import (
	"bytes"
	"context"
	"crypto/sha256"
	"io"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/failpoint"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/wal"
)

// deliverTimeout bounds one attempt to upload a segment and record it in the replicated state.
const deliverTimeout = 2 * time.Minute

// sealed is an encoded segment that is ready for upload. It is retained until it is delivered,
// because sealing the same entries again would produce a different object.
type sealed struct {
	wal.Segment
	object []byte
	gap    bool
}

func (r *run) seal(p *part) (*sealed, error) {
	var object bytes.Buffer
	w, err := wal.NewWriter(&object, r.c.Policy, wal.Header{
		Cluster: p.at.cluster, Timeline: p.at.Timeline, Sequence: p.at.Sequence + 1,
		First: p.first, FirstTime: p.firstTime(), Previous: p.at.Hash,
	})
	if err != nil {
		return nil, err
	}
	for _, e := range p.entries {
		if err := w.Append(e); err != nil {
			return nil, err
		}
	}
	segment, err := w.Finish(p.last)
	if err != nil {
		return nil, err
	}
	return &sealed{Segment: segment, object: object.Bytes(), gap: p.gap}, failpoint.Eval("archive/sealed")
}

// deliver uploads a segment, reads it back, and records it in the replicated state. Every step can
// be repeated safely. done reports that s can be discarded, because it was recorded or never will
// be.
func (r *run) deliver(ctx context.Context, s *sealed) (done bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, deliverTimeout)
	defer cancel()
	if err := r.store(ctx, s); err != nil {
		return fault.Of(err) == fault.Integrity, err // a corrupted upload is sealed again under a new name
	}
	if err := r.storeLabels(ctx, s); err != nil {
		return false, err
	}
	if err := r.storeClockOffsets(ctx, s); err != nil {
		return false, err
	}
	return r.advance(ctx, s)
}

// storeClockOffsets uploads the clock offsets if they have changed. It runs before the segment is recorded,
// so that every recorded change has its date.
func (r *run) storeClockOffsets(ctx context.Context, s *sealed) error {
	offsets := raftnode.ClockOffsets(ctx, r.replica)
	found := offsets.Latest().Found
	if found <= r.offsets {
		return nil
	}
	if err := wal.PutClockOffsets(ctx, r.c.Store, s.Header.Cluster, s.Header.Timeline, offsets); err != nil {
		return err
	}
	r.offsets = found
	return nil
}

// store uploads a segment and reads it back to verify that it was stored intact.
func (r *run) store(ctx context.Context, s *sealed) error {
	store, name := r.c.Store, s.Ref().Name()
	err := store.Put(ctx, name, bytes.NewReader(s.object), blob.IfAbsent)
	if err != nil && fault.Of(err) != fault.Conflict { // Conflict means that an earlier attempt succeeded
		return err
	}
	if err := failpoint.Eval("archive/stored"); err != nil {
		return err
	}
	body, err := store.Get(ctx, name, blob.Range{})
	if err != nil {
		return err
	}
	defer body.Close()
	hash := sha256.New()
	if _, err := io.Copy(hash, io.LimitReader(body, s.Size+1)); err != nil {
		return err
	}
	if [sha256.Size]byte(hash.Sum(nil)) != s.Hash {
		return fault.New(fault.Integrity, "%s in %s differs from the uploaded data", name, store).
			WithHint("the destination modifies stored data; check it with `mcpraft backup test-destination`")
	}
	return failpoint.Eval("archive/verified")
}

// storeLabels uploads the labels that point into a segment. It runs before the segment is recorded,
// so that every recorded segment has its labels. It also deletes archived labels that have since
// been removed from the state, which a recovery could otherwise still target.
func (r *run) storeLabels(ctx context.Context, s *sealed) error {
	if err := r.readLabels(ctx, s.Header.Cluster, s.Header.Timeline); err != nil {
		return err
	}
	view, _, err := r.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return err
	}
	defer view.Close()
	known := make(map[string]bool)
	for l, err := range view.Labels("") {
		if err != nil {
			return err
		}
		label := wal.Label{Cluster: s.Header.Cluster, Timeline: l.Timeline, Index: l.Index, LogTime: l.LogTime, Name: l.Name}
		if l.Timeline == s.Header.Timeline && l.Index >= s.Header.First && l.Index <= s.Footer.Last {
			if err := wal.PutLabel(ctx, r.c.Store, label); err != nil {
				return err
			}
			r.labels[label.Object()] = true
		}
		known[label.Object()] = true
	}
	for object := range r.labels {
		if known[object] {
			continue
		}
		if err := r.c.Store.Delete(ctx, object); err != nil {
			return err
		}
		delete(r.labels, object)
	}
	return failpoint.Eval("archive/labelled")
}

// readLabels loads, once per term, the labels that earlier leaders archived for a timeline.
func (r *run) readLabels(ctx context.Context, cluster record.ID, t record.Timeline) error {
	if r.labels != nil {
		return nil
	}
	archived, err := wal.Labels(ctx, r.c.Store, cluster)
	if err != nil {
		return err
	}
	r.labels = make(map[string]bool)
	for _, l := range archived {
		if l.Timeline == t {
			r.labels[l.Object()] = true
		}
	}
	return nil
}

// advance records a segment in the replicated state. If the segment is rejected as out of sequence,
// an earlier attempt or another node has already advanced the archive, and the segment is
// discarded.
func (r *run) advance(ctx context.Context, s *sealed) (done bool, err error) {
	err = r.propose(ctx, r.term, &fsm.ArchiveAdvance{
		Timeline: s.Header.Timeline, Sequence: s.Header.Sequence, First: s.Header.First, Last: s.Footer.Last,
		LastTime: s.Footer.LastTime, Previous: s.Header.Previous, Hash: s.Hash, Gap: s.gap,
	})
	switch fault.Of(err) {
	case 0:
		r.metrics.observeSegment(s)
		r.log.Debug("archived", "segment", s.Ref().String(), "entries", s.Footer.Count, "bytes", s.Size)
		return true, failpoint.Eval("archive/advanced")
	case fault.Precondition, fault.Conflict, fault.Fenced:
		r.log.Info("the cluster did not accept a segment", "segment", s.Ref().String(), "reason", err.Error())
		return true, nil
	}
	return false, err
}
