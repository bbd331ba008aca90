package peer

import (
	"crypto/tls"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// A stream is an established connection, either dialed or accepted. The Port tracks it until it is
// closed.
type stream struct {
	*tls.Conn

	port      *Port
	protocol  string
	other     Identity   // the peer's identity
	accepted  bool       // accepted, not dialed
	layer     *RaftLayer // owner of a Raft stream; nil for RPC connections
	lastRead  atomic.Int64
	inRequest bool // a Raft request has begun to arrive and has no response yet; Raft alternates reads and writes
	once      sync.Once

	in, out prometheus.Counter
	open    prometheus.Gauge
}

// Read waits indefinitely for the next Raft request, but times out in the middle of one. Raft reads
// snapshots on the goroutine that handles votes, so a peer that silently disappeared would
// otherwise stop this node from voting.
func (s *stream) Read(b []byte) (int, error) {
	if s.inRequest {
		_ = s.SetReadDeadline(time.Now().Add(s.port.o.Limits.SilentAfter)) // the read reports any error
	}
	n, err := s.Conn.Read(b)
	if n > 0 {
		s.in.Add(float64(n))
		s.lastRead.Store(time.Now().UnixNano())
	}
	if err != nil && s.inRequest {
		s.abort() // otherwise Raft keeps reading to skip the rest of the request
	}
	if s.accepted && s.layer != nil {
		s.inRequest = true
	}
	return n, err
}

func (s *stream) Write(b []byte) (int, error) {
	if s.inRequest {
		s.inRequest = false
		_ = s.SetReadDeadline(time.Time{}) // as in Read
	}
	n, err := s.Conn.Write(b)
	s.out.Add(float64(n))
	return n, err
}

// Close closes the stream. It is idempotent and safe for concurrent use.
func (s *stream) Close() (err error) {
	s.once.Do(func() {
		s.port.unregister(s)
		err = s.Conn.Close()
	})
	return err
}

// closeAll closes streams concurrently, because a TLS close can block for several seconds on a peer
// that is not reading.
func closeAll(streams []*stream) {
	var wg sync.WaitGroup
	for _, s := range streams {
		wg.Go(func() { _ = s.Close() })
	}
	wg.Wait()
}

// abort closes the stream without a TLS close alert. It is for unresponsive peers.
func (s *stream) abort() {
	_ = s.NetConn().Close()
	_ = s.Close()
}

// inboundConns holds the incoming connections from one process of a node.
type inboundConns struct {
	process record.ID
	streams map[*stream]struct{} // never empty
}

// lastReceived returns when data was last received from the process.
func (e *inboundConns) lastReceived() time.Time {
	var last int64
	for s := range e.streams {
		last = max(last, s.lastRead.Load())
	}
	return time.Unix(0, last)
}

// register registers s with the Port. It rejects an accepted stream if another process of the same
// node is connected and responsive. If that process has gone silent, its streams are closed
// instead.
func (p *Port) register(s *stream) error {
	s.lastRead.Store(time.Now().UnixNano())
	dead, err := p.registerLocked(s)
	for _, old := range dead {
		old.abort()
	}
	p.updateExpiryMetric()
	return err
}

func (p *Port) registerLocked(s *stream) (dead []*stream, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stopped {
		return nil, errStopped
	}
	if err := p.checkRevokedLocked(s); err != nil {
		return nil, err
	}
	if s.layer != p.layer && s.layer != nil {
		return nil, reject(ReasonNoRaft, fault.Unavailable, "Raft has just stopped on this node")
	}
	if s.accepted {
		if dead, err = p.enterLocked(s); err != nil {
			return nil, err
		}
	}
	p.streams[s] = struct{}{}
	direction := "out"
	if s.accepted {
		direction = "in"
	}
	s.in, s.out, s.open = p.o.Metrics.stream(s.protocol, direction)
	s.open.Inc()
	return dead, nil
}

func (p *Port) enterLocked(s *stream) (dead []*stream, err error) {
	node := s.other.Node
	e := p.present[node]
	if e != nil && e.process != s.other.Process {
		if silent := time.Since(e.lastReceived()); silent < p.o.Limits.SilentAfter {
			return nil, reject(ReasonDuplicate, fault.Conflict, "node %s is already connected from another process (%s)", node, e.process.Short()).
				WithHint("stop the other process; if it has just exited, this error clears within %v", p.o.Limits.SilentAfter).
				After(p.o.Limits.SilentAfter - silent)
		}
		for old := range e.streams {
			dead = append(dead, old)
		}
		e = nil
	}
	if e == nil {
		e = &inboundConns{process: s.other.Process, streams: make(map[*stream]struct{})}
		p.present[node] = e
	}
	if len(e.streams) >= p.o.Limits.PerNode {
		return nil, reject(ReasonLimit, fault.Overloaded, "node %s has reached the limit of %d connections", node, len(e.streams))
	}
	e.streams[s] = struct{}{}
	return dead, nil
}

// unregister unregisters s, undoing register.
func (p *Port) unregister(s *stream) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, ok := p.streams[s]; !ok {
		return
	}
	delete(p.streams, s)
	s.open.Dec()
	e := p.present[s.other.Node]
	if e == nil {
		return
	}
	delete(e.streams, s)
	if len(e.streams) == 0 {
		delete(p.present, s.other.Node)
	}
}
