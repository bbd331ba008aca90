package session

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/supervise"
)

const (
	maxEndings     = 20_000           // ended sessions to clean up per scan
	endingsAtOnce  = 32               // concurrent cleanups
	endingsTime    = 10 * time.Second // timeout for all cleanups of one scan
	endingsOverlap = time.Minute      // how far a new leader looks back for unfinished cleanups
)

// endings lists the expired, killed or evicted sessions whose upstream sessions the leader has yet
// to close. Tombstones retain the upstream session state, so the leader needs no prior knowledge of
// a session, whichever node served it.
//
// Cleanup is best effort. An upstream session that is missed or exceeds the limits is left for the
// upstream to expire. If it is closed twice around a leader change, the upstream simply no longer
// knows it.
type endings struct {
	since record.LogTime // sessions that ended by this time are done
	until record.LogTime // log time of the current scan
	list  []record.Session
}

// begin starts a scan of the state at log time now.
func (e *endings) begin(now record.LogTime) { e.until, e.list = now, nil }

// visit adds s to the list if it may have something to release: an upstream session, or a process,
// which has no session ID.
func (e *endings) visit(s *record.Session) {
	if s.State == record.Dead && s.Ended > e.since && s.Reason != byClient && len(s.Attachments) > 0 && len(e.list) < maxEndings {
		e.list = append(e.list, *s)
	}
}

// release calls LetGo for the sessions that the scan found and waits for the calls to return.
func (e *Expiry) release(ctx context.Context, left *endings) {
	list := left.list
	left.since, left.list = left.until, nil
	if len(list) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, endingsTime)
	defer cancel()
	var crew supervise.Crew
	defer crew.Wait()
	places := make(chan struct{}, endingsAtOnce)
	for i := range list {
		if ctx.Err() != nil {
			break
		}
		places <- struct{}{}
		crew.Go(func() {
			defer func() { <-places }()
			e.letGo(ctx, &Live{Record: list[i], sealer: e.sealer})
		})
	}
}
