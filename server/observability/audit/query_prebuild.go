package audit

import (
	"context"
	"path/filepath"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/internal/wait/aligned"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
)

// Run updates the index every minute until ctx is done, so that searches rarely have to build it.
func (r *Reader) Run(ctx context.Context) error {
	tick := aligned.NewTicker(time.Minute)
	defer tick.Stop()
	for wait.For(ctx, tick.C) == nil {
		r.index.prune()
		r.prebuild(ctx)
	}
	return nil
}

// prebuild indexes the finished segments of this node's chains, latest first, until the index is
// full. It ignores errors, which searches report.
func (r *Reader) prebuild(ctx context.Context) {
	names, _ := auditstore.Chains(r.dir)
	for _, name := range slices.DeleteFunc(names, func(name string) bool { return nodeOf(name) != r.self }) {
		spans, _ := auditstore.Spans(filepath.Join(r.dir, name))
		for _, span := range slices.Backward(spans[:max(len(spans)-1, 0)]) {
			s := r.index.of(span)
			if !s.prebuilt {
				r.prebuildSegment(ctx, span.Path, s)
			}
			if r.index.evicted(s) {
				break
			}
		}
	}
}

func (r *Reader) prebuildSegment(ctx context.Context, path string, s *segmentIndex) {
	var segment *auditstore.Segment
	r.slots.do(ctx, func() { segment, _ = r.disk.OpenSegment(path, func(*auditstore.Head) bool { return true }) })
	if segment == nil {
		return
	}
	for _, b := range segment.Batches {
		r.slots.do(ctx, func() {
			segment.ReadBatch(b, func(stored []byte, read blockReader) { r.index.load(s, b, stored, read) })
		})
	}
	s.prebuilt = true
	_ = segment.Close() // read-only
}
