package http1

import (
	"cmp"
	"errors"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/net/coalesce"
)

// directWrite is the length from which a body is written without being copied into the buffer. It
// is also the size of a full TLS record.
const directWrite = 16 << 10

// maxBuffered is the number of buffered bytes that triggers a flush.
const maxBuffered = 32 << 10

// errLength means that a handler wrote more than its declared Content-Length.
var errLength = errors.New("h1: the body length does not match Content-Length")

// A response is the http.ResponseWriter of a connection's current request. It implements the
// optional methods that http.ResponseController uses.
type response struct {
	c           *conn
	header      http.Header
	status      int     // 0 until WriteHeader is called
	out         []byte  // buffered output
	pooled      *[]byte // the source of out in outBuffers; nil if there is no buffer
	headWritten bool    // the head is buffered or written
	chunked     bool
	remaining   int64 // bytes remaining of the declared length
	bodied      bool  // the status allows a body
	close       bool  // close the connection after this response
	err         error // sticky write error
	keys        []string
}

// reset prepares w for the next request.
func (w *response) reset() {
	clear(w.header)
	*w = response{c: w.c, header: w.header, keys: w.keys}
}

// outBuffers holds the buffers for response.out. A response holds one only from a write to the next
// flush, so idle connections and waiting streams hold none.
var outBuffers = sync.Pool{New: func() any { return new([]byte) }}

// ensureBuffer gives w a buffer if it has none.
func (w *response) ensureBuffer() {
	if w.pooled == nil {
		w.pooled = outBuffers.Get().(*[]byte)
		w.out = (*w.pooled)[:0]
	}
}

func (w *response) Header() http.Header { return w.header }

// Memo returns a slot for the handler. Its value is preserved if the next request on the connection
// has the same head, apart from its Content-Length.
func (w *response) Memo() *any { return &w.c.memo }

// WriteHeader sets the response status. Informational statuses are not sent, because fast-path
// clients do not need them.
func (w *response) WriteHeader(status int) {
	if w.status == 0 && status >= http.StatusOK {
		w.status = status
	}
}

// Write writes part of the body. As in net/http, a small body is sent with its head after the
// handler returns, so the handler's metrics and logs are recorded before the client sees the
// response.
func (w *response) Write(p []byte) (int, error) {
	w.begin(false)
	switch {
	case w.err != nil:
		return 0, w.err
	case !w.bodied:
		return 0, http.ErrBodyNotAllowed
	case w.chunked:
		return w.chunk(p)
	case int64(len(p)) > w.remaining:
		return 0, errLength
	}
	w.remaining -= int64(len(p))
	if len(p) >= directWrite {
		w.flushWith(p)
		return len(p), w.err
	}
	w.out = append(w.out, p...)
	if len(w.out) >= maxBuffered {
		w.flush()
	}
	return len(p), w.err
}

func (w *response) chunk(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil // an empty chunk would end the body
	}
	w.out = strconv.AppendInt(w.out, int64(len(p)), 16)
	w.out = append(w.out, "\r\n"...)
	if len(p) >= directWrite {
		w.flushWith(p)
	} else {
		w.out = append(w.out, p...)
	}
	w.out = append(w.out, "\r\n"...)
	if len(w.out) >= maxBuffered {
		w.flush()
	}
	return len(p), w.err
}

// FlushError writes the buffered output.
func (w *response) FlushError() error {
	w.begin(false)
	w.flush()
	return w.err
}

// Flush is like FlushError but ignores the error.
func (w *response) Flush() { _ = w.FlushError() }

// SetWriteDeadline sets the deadline for later writes.
func (w *response) SetWriteDeadline(t time.Time) error {
	if deadlineIsClose(w.c.writeBy, t) {
		return nil
	}
	w.c.writeBy = t
	return w.c.nc.SetWriteDeadline(t)
}

// SetReadDeadline sets the deadline for reading the rest of the request body.
func (w *response) SetReadDeadline(t time.Time) error { return w.c.bodyDeadline(t) }

// finish writes the rest of the response and reports whether the connection can be reused.
func (w *response) finish() bool {
	w.begin(true)
	if w.chunked {
		w.out = append(w.out, "0\r\n\r\n"...)
	}
	w.flush()
	return w.err == nil && w.remaining == 0 && !w.close
}

func (w *response) flush() {
	if len(w.out) > 0 && w.err == nil {
		_, w.err = w.c.nc.Write(w.out)
	}
	if *w.pooled = w.out; cap(w.out) <= 2*maxBuffered {
		outBuffers.Put(w.pooled)
	}
	w.out, w.pooled = nil, nil
}

// flushWith writes the buffered output followed by p.
func (w *response) flushWith(p []byte) {
	if w.c.tls != nil { // TLS has no vectored write: fill the first record instead of sending a short one
		n := min(max(directWrite-len(w.out), 0), len(p))
		w.out, p = append(w.out, p[:n]...), p[n:]
	}
	if socket := coalesce.Below(w.c.nc); socket != nil {
		socket.Hold()
		defer func() { w.err = cmp.Or(w.err, socket.Release()) }()
	}
	if w.err == nil {
		_, w.err = (&net.Buffers{w.out, p}).WriteTo(w.c.nc)
	}
	w.out = w.out[:0]
}

// begin prepares w for a write, and buffers the head if that has not been done. whole is set if the
// handler has returned.
func (w *response) begin(whole bool) {
	w.ensureBuffer()
	if w.headWritten {
		return
	}
	w.headWritten = true
	if w.status == 0 {
		w.status = http.StatusOK
	}
	w.bodied = w.status != http.StatusNoContent && w.status != http.StatusNotModified
	w.close = w.header.Get("Connection") == "close" || w.c.s.draining.Load() || !w.c.body.discard()
	w.out = appendStatus(w.out, w.status)
	w.frame(whole)
	w.keys = w.keys[:0]
	for key := range w.header {
		w.keys = append(w.keys, key)
	}
	slices.Sort(w.keys)
	for _, key := range w.keys {
		for _, value := range w.header[key] {
			w.out = appendField(w.out, key, value)
		}
	}
	if w.header["Date"] == nil {
		w.out = append(w.out, "Date: "...)
		w.out = w.c.s.date.append(w.out, time.Now())
		w.out = append(w.out, "\r\n"...)
	}
	w.out = append(w.out, "\r\n"...)
}

// frame writes the framing and Connection headers, replacing any that the handler set.
func (w *response) frame(whole bool) {
	length, err := strconv.ParseInt(w.header.Get("Content-Length"), 10, 64)
	delete(w.header, "Content-Length")
	delete(w.header, "Transfer-Encoding")
	delete(w.header, "Connection")
	switch {
	case !w.bodied:
	case err == nil && length >= 0:
		w.remaining = length
		w.out = append(w.out, "Content-Length: "...)
		w.out = strconv.AppendInt(w.out, length, 10)
		w.out = append(w.out, "\r\n"...)
	case whole:
		w.out = append(w.out, "Content-Length: 0\r\n"...)
	default:
		w.chunked = true
		w.out = append(w.out, "Transfer-Encoding: chunked\r\n"...)
	}
	if w.close {
		w.out = append(w.out, "Connection: close\r\n"...)
	}
}

func appendStatus(out []byte, status int) []byte {
	if status == http.StatusOK {
		return append(out, "HTTP/1.1 200 OK\r\n"...)
	}
	out = append(out, "HTTP/1.1 "...)
	out = strconv.AppendInt(out, int64(status), 10)
	out = append(append(out, ' '), http.StatusText(status)...)
	return append(out, "\r\n"...)
}

// appendField appends one header. Line breaks in the value become spaces, to prevent header
// injection.
func appendField(out []byte, key, value string) []byte {
	out = append(append(out, key...), ": "...)
	if strings.ContainsAny(value, "\r\n") {
		value = lineBreaks.Replace(value)
	}
	return append(append(out, value...), "\r\n"...)
}

var lineBreaks = strings.NewReplacer("\r", " ", "\n", " ")
