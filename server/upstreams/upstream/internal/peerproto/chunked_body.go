package peerproto

import (
	"context"
	"encoding/binary"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/membudget"
)

// The first byte of a body between nodes indicates where the data is.
const (
	bodyInline  byte = 0 // the data follows
	bodyChunked byte = 1 // a body number follows; the chunks were sent earlier
)

const (
	chunkBytes       = 2 << 20 // chunk size
	maxInlineBody    = 3 << 20 // larger bodies are chunked
	maxChunkedBodies = 1024    // incomplete or unconsumed bodies from other nodes
	chunkedBodyTTL   = 30 * time.Second

	// The receiver buffers an inline request until it responds, and rejects all requests above smallBody when
	// 16 MiB are buffered. Beyond maxInlineInFlight, requests are chunked, so that hung calls fail no others.
	smallBody         = 15 << 10
	maxInlineInFlight = 8 << 20
)

// chunkedBodies reassembles chunked bodies from other nodes.
type chunkedBodies struct {
	meter   membudget.Meter // holds nothing
	maxSize int             // of one body, in bytes

	mu         sync.Mutex
	lastNumber uint64
	pending    map[chunkedBodyKey]*chunkedBody
}

type chunkedBodyKey struct {
	node   string
	number uint64
}

type chunkedBody struct {
	meter  membudget.Meter
	data   []byte
	size   int
	expiry *time.Timer
}

// encodeBody encodes v as a response body for node. If v is too large for one frame,
// encodeBody sends it ahead in chunks and returns a reference.
func (e *Endpoint) encodeBody(ctx context.Context, node string, v any) ([]byte, error) {
	data, err := record.Encode(v)
	if err != nil {
		return nil, err
	}
	if len(data) <= maxInlineBody {
		return inline(data), nil
	}
	return e.sendChunks(ctx, node, data)
}

// encodeRequest is like encodeBody for a request. The caller must subtract inFlight from e.inlineBytes when the
// call has ended.
func (e *Endpoint) encodeRequest(ctx context.Context, node string, v any) (body []byte, inFlight int64, err error) {
	data, err := record.Encode(v)
	size := int64(len(data))
	if err != nil || size <= smallBody {
		return inline(data), 0, err
	}
	if e.inlineBytes.Add(size) <= maxInlineInFlight && size <= maxInlineBody {
		return inline(data), size, nil
	}
	e.inlineBytes.Add(-size)
	body, err = e.sendChunks(ctx, node, data)
	return body, 0, err
}

func inline(data []byte) []byte {
	return append(append(make([]byte, 0, len(data)+1), bodyInline), data...)
}

// sendChunks sends data to node and returns a reference to it. The first chunk is small, because the receiver
// buffers it while it waits for memory.
func (e *Endpoint) sendChunks(ctx context.Context, node string, data []byte) ([]byte, error) {
	e.chunkedBodies.mu.Lock()
	e.chunkedBodies.lastNumber++
	number := e.chunkedBodies.lastNumber
	e.chunkedBodies.mu.Unlock()
	for at, size := 0, smallBody; at < len(data); at, size = at+size, chunkBytes {
		p := Chunk{Body: number, Offset: at, Size: len(data), Data: data[at:min(at+size, len(data))]}
		if err := e.sendChunk(ctx, node, &p); err != nil {
			return nil, err
		}
	}
	return binary.BigEndian.AppendUint64([]byte{bodyChunked}, number), nil
}

// sendChunk sends p. Later chunks never wait at the receiver, and a few at a time fit in its buffer.
func (e *Endpoint) sendChunk(ctx context.Context, node string, p *Chunk) error {
	if p.Offset > 0 {
		sending, _ := e.sending.LoadOrStore(node, semaphore.NewWeighted(maxInlineInFlight))
		if err := sending.(*semaphore.Weighted).Acquire(ctx, int64(len(p.Data))); err != nil {
			return err
		}
		defer sending.(*semaphore.Weighted).Release(int64(len(p.Data)))
	}
	body, err := record.Encode(p)
	if err == nil {
		_, err = e.peers.Call(ctx, node, peerop.UpstreamChunk, body)
	}
	return err
}

// resolveBody is the inverse of encodeBody. The data is valid until release is called.
func (e *Endpoint) resolveBody(node string, body []byte) (data []byte, release func(), err error) {
	switch {
	case len(body) > 0 && body[0] == bodyInline:
		return body[1:], func() {}, nil
	case len(body) == 9 && body[0] == bodyChunked:
		return e.chunkedBodies.take(chunkedBodyKey{node, binary.BigEndian.Uint64(body[1:])})
	default:
		return nil, nil, fault.New(fault.Invalid, "node %s sent a body in an unknown format", node)
	}
}

func (p *chunkedBodies) take(k chunkedBodyKey) ([]byte, func(), error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.pending[k]
	if c != nil {
		c.expiry.Stop()
		delete(p.pending, k)
	}
	if c == nil || len(c.data) != c.size {
		if c != nil {
			c.meter.Release()
		}
		return nil, nil, fault.New(fault.Invalid, "chunked body %d from node %s is incomplete", k.number, k.node)
	}
	return c.data, c.meter.Release, nil
}

// serveChunk receives one chunk. The chunks of a body arrive in order.
func (e *Endpoint) serveChunk(ctx context.Context, from peer.From, body []byte) ([]byte, error) {
	var q Chunk
	if err := record.DecodeMessage(body, &q); err != nil {
		return nil, fault.New(fault.Invalid, "cannot decode a chunk from node %s: %w", from.Node, err)
	}
	k := chunkedBodyKey{from.Node, q.Body}
	if q.Offset == 0 {
		if err := e.chunkedBodies.begin(ctx, k, q.Size); err != nil {
			return nil, err
		}
	}
	p := &e.chunkedBodies
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.pending[k]
	if c == nil || q.Offset != len(c.data) || q.Size != c.size || len(c.data)+len(q.Data) > c.size {
		return nil, fault.New(fault.Invalid, "node %s sent a chunk out of sequence", from.Node)
	}
	c.data = append(c.data, q.Data...)
	return []byte{}, nil
}

func (p *chunkedBodies) begin(ctx context.Context, k chunkedBodyKey, size int) error {
	if size <= 0 || size > p.maxSize {
		return fault.New(fault.TooLarge, "a message of %d bytes exceeds the limit of %d between nodes", size, p.maxSize)
	}
	c := &chunkedBody{meter: p.meter, size: size}
	c.meter.Declared = int64(size)
	ctx, cancel := context.WithTimeout(ctx, chunkedBodyTTL)
	defer cancel()
	if err := c.meter.Acquire(ctx, int64(size)); err != nil {
		return err
	}
	c.data = make([]byte, 0, size)
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, twice := p.pending[k]; twice || len(p.pending) >= maxChunkedBodies {
		c.meter.Release()
		return fault.New(fault.Overloaded, "%d large messages from other nodes are already pending on this node", len(p.pending)).After(time.Second)
	}
	p.pending[k] = c
	c.expiry = time.AfterFunc(chunkedBodyTTL, func() { p.expire(k, c) })
	return nil
}

// expire drops a body that was never consumed, for example because its receiver gave up.
func (p *chunkedBodies) expire(k chunkedBodyKey, c *chunkedBody) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.pending[k] == c {
		delete(p.pending, k)
		c.meter.Release()
	}
}
