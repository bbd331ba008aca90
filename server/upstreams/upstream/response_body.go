package upstream

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/membudget"
)

// A bodyFormat is the detected format of a response body.
type bodyFormat uint8

const (
	formatEmpty  bodyFormat = iota
	formatJSON              // one message, or a batch
	formatStream            // server-sent events
	formatOther             // a proxy's error page or plain text
)

// detectFormat detects the format of a body from its first bytes. It uses the content type only as
// a fallback, because servers and proxies mislabel both JSON and event streams.
func detectFormat(contentType string, begin []byte) bodyFormat {
	begin = bytes.TrimLeft(bytes.TrimPrefix(begin, []byte("\xef\xbb\xbf")), " \t\r\n")
	switch {
	case len(begin) == 0:
		return formatEmpty
	case begin[0] == '{' || begin[0] == '[':
		return formatJSON
	case begin[0] == ':' || startsField(begin):
		return formatStream
	case isMedia(contentType, "text/event-stream"):
		return formatStream
	default:
		return formatOther
	}
}

var eventFields = [][]byte{[]byte("data"), []byte("event"), []byte("id"), []byte("retry")}

// startsField reports whether a possibly incomplete line starts with a server-sent event field.
func startsField(line []byte) bool {
	for _, name := range eventFields {
		if rest, ok := bytes.CutPrefix(line, name); ok && len(rest) > 0 && (rest[0] == ':' || rest[0] == '\n' || rest[0] == '\r') {
			return true
		}
	}
	return false
}

// isMedia reports whether contentType has the media type want. It ignores parameters, which vary
// widely between servers.
func isMedia(contentType, want string) bool {
	name, _, _ := strings.Cut(contentType, ";")
	return strings.EqualFold(strings.TrimSpace(name), want)
}

// A body is a response body whose format is known.
type body struct {
	format   bodyFormat
	response *response
	prefix   []byte // bytes already read
	complete bool   // begin is the entire body
	meter    membudget.Meter
	watchdog *idleWatchdog // nil unless the stream is resumed
	sent     *credential   // in the request, if known; the upstream's credential may have changed since
	closed   bool
}

// openBody reads enough of res to detect its format, which for a stream is the first line. The
// caller must close the body.
func openBody(ctx context.Context, meter membudget.Meter, res *response) (*body, error) {
	meter.Declared = res.Length
	b := &body{response: res, meter: meter}
	if res.Status == http.StatusNoContent || res.Length == 0 {
		return b, nil
	}
	size := int64(membudget.InitialSize)
	if res.Length > 0 && res.Length <= membudget.MaxRead {
		size = res.Length
	} else if isMedia(res.Header.Get("Content-Type"), "text/event-stream") {
		size = firstStreamRead
	}
	if err := b.meter.Acquire(ctx, size); err != nil {
		b.close()
		return nil, err
	}
	buf := make([]byte, 0, size)
	for {
		n, err := res.Body.Read(buf[len(buf):cap(buf)])
		buf = buf[:len(buf)+n]
		b.prefix, b.complete = buf, err == io.EOF
		if n > 0 {
			b.format = detectFormat(res.Header.Get("Content-Type"), buf)
		}
		if err != nil && (err != io.EOF || b.format == formatStream && len(buf) == 0) {
			b.close()
			return nil, err
		}
		if b.format != formatEmpty || err == io.EOF || len(buf) >= membudget.InitialSize {
			return b, nil
		}
		buf = slices.Grow(buf, 1) // only whitespace so far
	}
}

// readAll returns the entire body, or an error if it exceeds limit bytes.
func (b *body) readAll(ctx context.Context, limit int64) ([]byte, error) {
	if b.complete {
		return b.prefix, nil
	}
	return membudget.ReadAll(ctx, &b.meter, b.prefix, b.response.Body, b.response.Length, limit)
}

// events returns readers for the body as an event stream.
func (b *body) events(ctx context.Context) (*sse.Reader, *membudget.Reader) {
	b.meter.Release()
	metered := membudget.NewReader(ctx, io.MultiReader(bytes.NewReader(b.prefix), b.response.Body), &b.meter)
	return sse.NewReader(metered, MaxMessage), metered
}

// close returns the connection to the pool if the body was fully read, and closes it otherwise.
func (b *body) close() {
	if !b.closed {
		b.closed = true
		b.response.Body.Close()
		b.meter.Release()
		b.watchdog.stop()
	}
}

// drain is close for a stream whose response has arrived. It reads the rest of the stream in the
// background, so that the connection can be reused.
func (b *body) drain(up *upstream) {
	if !b.closed {
		up.drainer.Drain(up.ctx, &b.response.Response, up.ups.spawn)
	}
	b.close()
}
