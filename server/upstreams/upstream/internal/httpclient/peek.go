package httpclient

import (
	"bufio"
	"bytes"
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/cookiejar"
)

// A PeekedResponse is a complete response that is still in the buffer of its connection.
type PeekedResponse struct {
	Body []byte // valid until the connection is used again
	head simpleHead
	raw  []byte // the whole response
}

// Header returns the headers of res. It must be called before Consume.
func (res *PeekedResponse) Header() http.Header {
	header := make(http.Header)
	_, lines, _ := strings.Cut(string(res.raw[:res.head.size]), "\n")
	for line := range strings.Lines(lines) {
		if name, value, ok := strings.Cut(line, ":"); ok {
			header.Add(name, strings.TrimSpace(value))
		}
	}
	return header
}

// Peek returns the response to a request that Start sent, without consuming it. ok is false unless
// the response has status 200 and a Content-Length or a single chunk, is not compressed, fits in the
// read buffer and arrives before the deadline.
func (c *Conn) Peek() (res PeekedResponse, ok bool) {
	if c.r == nil {
		return res, false
	}
	buffered, _ := c.r.Peek(c.r.Buffered())
	head, ok := parseSimpleHead(buffered)
	if !ok {
		return res, false
	}
	if head.chunked {
		return c.peekChunk(head)
	}
	raw, err := c.peek(head.size + head.length)
	if err != nil {
		return res, false
	}
	return PeekedResponse{Body: raw[head.size:], head: head, raw: raw}, true
}

// AwaitWhole extends the wait of Start until the deadline or the end of ctx, and reports whether Peek will
// succeed.
func (c *Conn) AwaitWhole(ctx context.Context, deadline time.Time) bool {
	_ = c.socket.SetDeadline(deadline)
	stop := context.AfterFunc(ctx, c.abort)
	whole := c.awaitResponse() == nil // an error recurs on the next read
	if whole {
		_, whole = c.Peek()
	}
	return stop() && whole
}

// peek returns the next n bytes. It does not read if they cannot fit in the buffer, because bufio would
// retain a timeout of that read, and return it in the middle of the body.
func (c *Conn) peek(n int) ([]byte, error) {
	if n > c.r.Size() {
		return nil, bufio.ErrBufferFull
	}
	return c.r.Peek(n)
}

// maxChunkSizeLine is the length of the line before any chunk that fits in the read buffer.
const maxChunkSizeLine = len("ffff\r\n")

// peekChunk waits only for the start of the first chunk. A stream can stay open for a long time, and
// the events that have arrived must not wait for its end.
func (c *Conn) peekChunk(head simpleHead) (res PeekedResponse, ok bool) {
	if _, err := c.peek(head.size + 1); err != nil {
		return res, false
	}
	c.socket.mode = nonblocking
	defer func() { c.socket.mode = blocking }()
	raw, err := c.peek(head.size + maxChunkSizeLine)
	if err != nil {
		return res, false
	}
	digits, _, found := bytes.Cut(raw[head.size:], crlf)
	size, err := strconv.ParseUint(string(digits), 16, 16)
	if !found || err != nil || size == 0 {
		return res, false
	}
	const end = "\r\n" + lastChunk
	from := head.size + len(digits) + len(crlf)
	to := from + int(size)
	if raw, err = c.peek(to + len(end)); err != nil || string(raw[to:]) != end {
		return res, false
	}
	return PeekedResponse{Body: raw[from:to], head: head, raw: raw}, true
}

// Consume completes the exchange whose response Peek returned. It stores the cookies that the URL
// has set in jar, which may be nil, and returns c to the pool.
func (c *Conn) Consume(res PeekedResponse, jar *cookiejar.Jar, from *url.URL) {
	jar.Store(from, res.head.cookies)
	_, _ = c.r.Discard(len(res.raw))
	c.finishExchange(c.client.recordResponse(c, res.head.keepAlive))
}
