package frontend

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/capacity"
)

// firstRead is the initial size of a body buffer. The buffer doubles up to the declared length, so
// memory use follows the bytes received and not the bytes declared.
const firstRead = 32 << 10

// A body is a request body and the memory reserved for it from the node's budget and the
// caller's share.
type body struct {
	data     []byte
	limit    int // for read, in bytes
	budget   Budget
	usage    *capacity.Usage
	declared int64 // the length, if it is known before the body is read
	noWait   bool  // a wait would delay later messages of the connection
	reserved int64
}

// release returns the memory to the budget. The data may remain in use briefly afterward.
func (b *body) release() {
	if b.reserved > 0 {
		b.budget.Release(b.reserved)
		b.reserved = 0
	}
}

// limitBody sets a deadline of bodyTimeout for the body of r. This is needed even if the request is
// rejected, because net/http reads the body before it writes the response.
func limitBody(r *http.Request, rc *http.ResponseController) {
	if r.ContentLength != 0 {
		_ = rc.SetReadDeadline(time.Now().Add(bodyTimeout)) // some test writers do not support deadlines
	}
}

// read reads the body of r, subject to the size limit, the budget and the deadline of limitBody.
func (b *body) read(r *http.Request, rc *http.ResponseController) error {
	if r.ContentLength == 0 || r.Body == nil {
		return nil
	}
	size := r.ContentLength
	if size < 0 || size > firstRead {
		size = firstRead
	}
	if err := b.grow(r.Context(), int(size)); err != nil {
		return err
	}
	if err := b.fill(r); err != nil {
		return err
	}
	if r.ProtoMajor == 1 { // in HTTP/2, the deadline applies only to the body
		_ = rc.SetReadDeadline(time.Time{}) // later reads only detect a disconnect
	}
	return nil
}

func (b *body) fill(r *http.Request) error {
	for {
		if len(b.data) == cap(b.data) {
			if len(b.data) > b.limit {
				return tooLarge(b.limit)
			}
			if int64(len(b.data)) == r.ContentLength {
				break
			}
			if err := b.grow(r.Context(), b.next(r.ContentLength)); err != nil {
				return err
			}
		}
		n, err := r.Body.Read(b.data[len(b.data):cap(b.data)])
		b.data = b.data[:len(b.data)+n]
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return fault.New(fault.Invalid, "the request body ended or timed out after %d bytes: %w", len(b.data), err).
				WithHint("send the complete body within %v", bodyTimeout)
		}
	}
	if len(b.data) > b.limit {
		return tooLarge(b.limit)
	}
	return nil
}

// next returns the next buffer capacity: double the current one, capped at the declared length and
// at b.limit+1. The extra byte detects an oversized body.
func (b *body) next(declared int64) int {
	size := min(2*cap(b.data), b.limit+1)
	if declared > 0 {
		size = min(size, int(declared))
	}
	return size
}

// grow reserves memory and enlarges the buffer to size bytes.
func (b *body) grow(ctx context.Context, size int) error {
	if err := b.reserve(ctx, int64(size-cap(b.data))); err != nil {
		return err
	}
	data := make([]byte, len(b.data), size)
	copy(data, b.data)
	b.data = data
	return nil
}

// reserve takes more bytes from the budget and from the caller's share. A body that has outgrown a small
// message takes its whole length from the share, so that partly read bodies cannot block each other.
func (b *body) reserve(ctx context.Context, more int64) error {
	size := b.reserved + more
	if size > capacity.Small {
		size = max(size, b.declared)
	}
	if err := b.usage.HoldBody(size, !b.noWait); err != nil {
		return err
	}
	if !b.budget.TryAcquire(more) {
		waiting, cancel := context.WithTimeout(ctx, budgetTimeout)
		defer cancel()
		if err := b.budget.Acquire(waiting, more); err != nil {
			return fault.New(fault.Overloaded, "this node has no memory left for messages").WithDetail(callcause.Detail, callcause.NoMemory).
				WithHint(capacity.RetryHint).After(time.Second)
		}
	}
	b.reserved += more
	return nil
}

// checkType rejects a body that is clearly not JSON. It is lenient because clients omit the media
// type or use one of the many historical names for JSON.
func checkType(h http.Header) error {
	if encoding := h.Get("Content-Encoding"); encoding != "" && !strings.EqualFold(encoding, "identity") {
		return fault.New(fault.UnsupportedFormat, "unsupported Content-Encoding %q", encoding).
			WithHint("send the body uncompressed")
	}
	value := h.Get("Content-Type")
	media, _, _ := strings.Cut(value, ";")
	media = strings.ToLower(strings.TrimSpace(media))
	if media == "" || media == "text/plain" || media == "application/octet-stream" || strings.Contains(media, "json") {
		return nil
	}
	return fault.New(fault.UnsupportedFormat, "unsupported Content-Type %q", value).
		WithHint("send one JSON-RPC message with Content-Type: application/json")
}
