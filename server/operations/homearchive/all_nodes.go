package homearchive

import (
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

const (
	// pollInterval is how long a node waits for the end of a pass before it reports the progress.
	pollInterval = time.Second

	// A backup stops waiting for a node that does not respond for silenceTimeout, or after maxPollErrors errors in a row.
	silenceTimeout = 10 * time.Second
	maxPollErrors  = 3

	// maxWait is the longest time that a backup waits for passes that make progress.
	maxWait = 30 * time.Minute
)

var opPass = peer.Op[passRequest, passReport](peerop.HomeArchivePass)

// A passRequest starts a pass, unless the receiver's latest pass has the ID.
type passRequest struct {
	ID record.ID `cbor:"1,keyasint"`
}

// A passReport describes the progress of a pass.
type passReport struct {
	Archived  int64 `cbor:"1,keyasint,omitempty"`
	Unchanged int64 `cbor:"2,keyasint,omitempty"`
	Failed    int64 `cbor:"3,keyasint,omitempty"`
	Bytes     int64 `cbor:"4,keyasint,omitempty"`

	Done     bool               `cbor:"5,keyasint,omitempty"`
	Stalled  bool               `cbor:"6,keyasint,omitempty"`
	Problems []adminapi.Problem `cbor:"7,keyasint,omitempty"` // only with Done or Stalled
}

// ArchiveAll has every node archive the homes that have changed. It waits for each node while that node makes progress,
// for at most maxWait. A home or a node that fails is no error. progress, if not nil, is called by one goroutine at a
// time.
func (a *Archiver) ArchiveAll(ctx context.Context, progress func(adminapi.HomePass)) (adminapi.HomePass, error) {
	before, err := a.takeCensus(ctx, raftnode.Linearizable)
	if err != nil {
		return adminapi.HomePass{}, err
	}
	reports := make(map[string]passReport)
	if !a.canArchive() {
		for node, c := range before.nodes {
			reports[node] = passReport{Failed: int64(c.homes), Problems: []adminapi.Problem{versionProblem(node, c.homes)}}
		}
		return sumReports(before, reports), nil
	}

	var request passRequest
	rand.Read(request.ID[:])
	var mu sync.Mutex
	var crew supervise.Crew
	for node := range before.nodes {
		crew.Go(func() {
			a.followPass(ctx, node, request, func(r passReport) {
				mu.Lock()
				defer mu.Unlock()
				reports[node] = r
				if progress != nil {
					progress(sumReports(before, reports))
				}
			})
		})
	}
	crew.Wait()
	return sumReports(before, reports), ctx.Err()
}

// sumReports combines the reports of the nodes. A home in c that no report covers is unfinished.
func sumReports(c census, reports map[string]passReport) adminapi.HomePass {
	var sum adminapi.HomePass
	for _, node := range slices.Sorted(maps.Keys(c.nodes)) {
		r := reports[node]
		sum.Archived += int(r.Archived)
		sum.Unchanged += int(r.Unchanged)
		sum.Failed += int(r.Failed)
		sum.Unfinished += max(c.nodes[node].homes-int(r.Archived+r.Unchanged+r.Failed), 0)
		sum.Bytes += r.Bytes
		sum.Problems = append(sum.Problems, r.Problems...)
	}
	return sum
}

// followPass starts a pass on node, and reports on it until the backup must continue.
func (a *Archiver) followPass(ctx context.Context, node string, request passRequest, report func(passReport)) {
	deadline := time.Now().Add(maxWait)
	var latest passReport
	giveUp := func(reason, nextStep string) {
		a.c.Logger.Warn("backup continues without some homes", "member", node, "reason", reason)
		latest.Problems = append(latest.Problems, warning(node, fmt.Sprintf("%s has not archived all of its homes: %s", node, reason), nextStep))
		report(latest)
	}
	const continues = "The node continues. To see what would be lost now, run: mcpraft backup status"
	for {
		r, err := a.pollPass(ctx, node, request)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			giveUp(fault.As(err).Message, "The node tries again by itself. To check it, run: mcpraft status")
			return
		}
		latest = r
		report(r)
		switch {
		case r.Done:
			return
		case r.Stalled:
			giveUp(fmt.Sprintf("it has made no progress for %v", stallTimeout), continues)
			return
		case time.Now().After(deadline):
			giveUp(fmt.Sprintf("it needs more than %v", maxWait), continues)
			return
		}
	}
}

// pollPass returns the next report of node. It outlasts a brief failure.
func (a *Archiver) pollPass(ctx context.Context, node string, request passRequest) (passReport, error) {
	if node == a.c.Self {
		return a.servePass(ctx, peer.From{}, request)
	}
	ctx, cancel := context.WithTimeout(ctx, silenceTimeout)
	defer cancel()
	for errorCount := 1; ; errorCount++ {
		r, err := opPass.Call(ctx, a.node, node, request)
		if err == nil || errorCount == maxPollErrors {
			return r, err
		}
		if wait.Sleep(ctx, pollInterval) != nil {
			return r, fault.New(fault.Timeout, "it has not responded for %v", silenceTimeout)
		}
	}
}

// servePass starts the requested pass if it is new, and reports on it when it ends or after pollInterval.
func (a *Archiver) servePass(ctx context.Context, _ peer.From, request passRequest) (passReport, error) {
	if a.c.Store == nil {
		c, err := a.takeCensus(ctx, raftnode.Any)
		return passReport{Failed: int64(c.nodes[a.c.Self].homes), Done: true, Problems: a.Problems()}, err
	}
	p := a.requestPass(request.ID)
	if err := wait.SleepOr(ctx, pollInterval, p.done); err != nil {
		return passReport{}, err
	}
	var r passReport
	select {
	case <-p.done:
		if p.err != nil {
			return r, p.err
		}
		r.Done = true
	default:
		r.Stalled = !a.isUploading() && p.stalled()
	}
	r.Archived = p.archived.Load()
	r.Unchanged = p.unchanged.Load()
	r.Failed = p.failed.Load()
	r.Bytes = p.bytes.Load()
	if r.Done || r.Stalled {
		r.Problems = a.Problems()
	}
	return r, nil
}

// requestPass returns the pass with the given ID. A new pass replaces the running pass.
func (a *Archiver) requestPass(id record.ID) *pass {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.requested != nil && a.requested.id == id {
		return a.requested
	}
	a.requested = newPass(id, nil)
	a.queued = a.requested
	if a.cancelPass != nil {
		a.cancelPass()
	}
	wait.Wake(a.wake)
	return a.requested
}

// isUploading reports whether any upload makes progress. A pass can be waiting for the slot of such an upload.
func (a *Archiver) isUploading() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, u := range a.uploads {
		if !u.stalled() {
			return true
		}
	}
	return false
}
