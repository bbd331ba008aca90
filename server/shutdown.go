package server

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
)

// abandonNode is how long shutdown waits for the node after a fatal error. The node may be hung on
// the disk that failed.
const abandonNode = 5 * time.Second

// closeTimeout is the time after which closing the node is itself a fatal error.
const closeTimeout = 20 * time.Second

// drain rejects new requests and waits for those in flight.
func (s *Server) drain() {
	s.draining.Store(true)
	ctx, cancel := context.WithTimeout(context.Background(), s.c.Drain)
	defer cancel()
	var wg sync.WaitGroup
	wg.Go(func() { s.admin.Drain(ctx) })
	wg.Go(func() { s.drainGateway(ctx) })
	wg.Go(func() { s.api.Shutdown(ctx) })
	wg.Go(func() { s.flushArchive(ctx) })
	wg.Wait()
}

// flushTimeout limits how long a stopping node waits for the log archive.
const flushTimeout = 3 * time.Second

// flushArchive archives the last changes, because a restore may follow the stop. Followers wait too,
// so that the leader keeps its quorum when all nodes stop at once.
func (s *Server) flushArchive(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	if _, _, ok := s.node.Leader(); ok {
		_ = s.archiver.Flush(ctx) // there may be no archive; the changes also remain in the data directory
	}
}

// handoverTimeout is the time that shutdown can take beyond the drain, to hand over session state
// that clients may still request and to notify clients of abandoned calls.
const handoverTimeout = 4 * time.Second

// drainGateway shuts down the data plane. It rejects new connections, moves streams to other nodes,
// and closes each client's connection after its next response. Calls can run until the calls
// context is done, and are then abandoned.
func (s *dataPlane) drainGateway(calls context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(calls), s.c.Drain+handoverTimeout)
	defer cancel()
	defer context.AfterFunc(calls, s.front.GiveUp)()
	for _, p := range s.clients {
		p.StopAccepting()
	}
	s.front.LetGo()
	s.router.Drain()
	s.placement.Leave()
	finishLeave := s.scheduleLeave(ctx)
	s.router.DrainCalls(calls)
	s.front.AwaitConnections(ctx)
	finishLeave()
	s.front.EndStreams()
	for _, p := range s.clients {
		p.Drain(ctx)
	}
}

// leaveDelay is the longest time for which a stopping node's processes and connections accept new calls from
// other nodes. A later call would have less than the drain's time to finish.
const leaveDelay = 2 * time.Second

// scheduleLeave starts to hand off processes and connections after leaveDelay, unless this is the only node. Call
// finish when this node's own calls have ended. It starts the handoff if necessary, and waits for it.
func (s *dataPlane) scheduleLeave(ctx context.Context) (finish func()) {
	if len(s.sessions.OtherNodes()) == 0 {
		return func() { s.upstreams.Leave(ctx) }
	}
	ownCalls, ended := context.WithCancel(ctx)
	var handoff sync.WaitGroup
	handoff.Go(func() {
		_ = wait.Sleep(ownCalls, leaveDelay)
		s.upstreams.LeaveWhile(ctx, func() bool { return ownCalls.Err() == nil })
	})
	return func() {
		ended()
		handoff.Wait()
	}
}

// fatal records an error after which the process must not continue, and stops Run.
func (s *Server) fatal(err error) {
	s.once.Do(func() {
		s.failure = fmt.Errorf("%w: %w", ErrFatal, err)
		s.log.Error("fatal", "err", err)
		close(s.failed)
	})
}

func (s *Server) fatalError() error {
	select {
	case <-s.failed:
		return s.failure
	default:
		return nil
	}
}

// awaitClose runs closeStores, which can hang on the disk. After a fatal error, which can also occur meanwhile, it
// waits at most abandonNode and leaves the rest to process exit.
func (s *Server) awaitClose(closeStores func() error) error {
	closed := make(chan error, 1)
	go func() { closed <- closeStores() }()
	select {
	case err := <-closed:
		return err
	case <-s.failed:
	case <-time.After(closeTimeout):
		s.fatal(fault.New(fault.Unavailable, "cannot close the data directory within %v", closeTimeout).
			WithHint("check the disk; the next start reloads the log"))
	}
	select {
	case err := <-closed:
		return err
	case <-time.After(abandonNode):
		s.log.Error("node did not shut down in time; abandoning it", "after", abandonNode.String())
		return nil
	}
}
