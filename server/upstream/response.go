package upstream

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/mcpraft/mcpraft/internal/redact"
	"github.com/mcpraft/mcpraft/internal/sse"
	"github.com/mcpraft/mcpraft/server/mcp"
	"github.com/mcpraft/mcpraft/server/upstream/internal/membudget"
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
func openBody(ctx context.Context, budget Budget, res *response) (*body, error) {
	b := &body{response: res, meter: membudget.Meter{Budget: budget}}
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

// A rejection is an upstream's negative response to a request, normally an HTTP status of 300 or
// above.
type rejection struct {
	status     int
	failure    *mcp.Message // the JSON-RPC error in the body, or nil
	text       string       // sanitized start of a non-JSON-RPC body, for logs and errors
	reason     string       // the explanation in the headers and body, for the caller
	location   string       // redirect target
	retryAfter time.Duration
}

func (r *rejection) Error() string {
	switch {
	case r.failure != nil:
		return fmt.Sprintf("HTTP %d, %d: %s", r.status, r.failure.Err().Code, cmp.Or(r.reason, sanitize(r.failure.Err().Message)))
	case r.text != "":
		return fmt.Sprintf("HTTP %d, %s", r.status, cmp.Or(r.reason, r.text))
	default:
		return fmt.Sprintf("HTTP %d", r.status)
	}
}

// readRejection reads a response with a status of 300 or above and reports it to the site. It
// ignores read errors, because the status is what matters.
func readRejection(ctx context.Context, b *body) *rejection {
	r := &rejection{status: b.response.Status, location: sanitize(b.response.Header.Get("Location")), retryAfter: retryAfter(b.response.Header)}
	data := b.prefix
	switch b.format {
	case formatStream:
		data = firstData(b.events(ctx))
	case formatJSON, formatOther:
		if whole, err := b.readAll(ctx, maxRejectionBody); err == nil {
			data = whole
		}
	}
	if at := b.response.site; at != nil {
		current, _ := at.up.credential(ctx) // on error, the other secrets are still removed
		data = []byte(at.secrets(b.sent).Replace(at.secrets(current).Replace(string(data))))
		r.reason = at.reasonIn(b.response.Header, data, b.sent, current)
	}
	if m := failureIn(data); m != nil {
		r.failure = r.withDelay(m)
	} else {
		r.text = sanitize(string(data[:min(len(data), 4*maxExcerpt)]))
	}
	b.response.site.recordRejection(r)
	return r
}

// firstData returns the data of the first nonempty event, or nil if the stream ends first.
func firstData(events *sse.Reader, metered *membudget.Reader) []byte {
	for {
		e, err := events.Next()
		if err != nil || len(e.Data) > 0 {
			return e.Data
		}
		metered.Release()
	}
}

// failureIn returns the JSON-RPC error in data, or nil. In a batch, it checks only the first
// message.
func failureIn(data []byte) *mcp.Message {
	list, _, err := mcp.ParseAny(data, mcp.FromUpstream)
	if err != nil || list[0].Kind() != mcp.KindFailure {
		return nil
	}
	return list[0]
}

// code returns the JSON-RPC error code, or 0 if there is none.
func (r *rejection) code() int {
	if r.failure == nil {
		return 0
	}
	return r.failure.Err().Code
}

// lowerMessage returns the error message in lowercase.
func (r *rejection) lowerMessage() string {
	if r.failure != nil {
		return strings.ToLower(r.failure.Err().Message)
	}
	return strings.ToLower(r.text)
}

// hasModernCode reports whether the error code is specific to the modern era.
func (r *rejection) hasModernCode() bool {
	switch r.code() {
	case mcp.CodeHeaderMismatch, mcp.CodeMissingCapability, mcp.CodeUnsupportedVersion:
		return true
	}
	return false
}

// inconclusive reports whether the rejection reveals nothing about what the upstream supports,
// because it comes from an intermediary, a failing upstream, or an early check such as
// authentication.
func (r *rejection) inconclusive() bool {
	switch r.status {
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusProxyAuthRequired, http.StatusRequestTimeout,
		http.StatusTooManyRequests, http.StatusMisdirectedRequest, http.StatusTooEarly:
		return true
	}
	return r.status >= 500 && r.status != http.StatusNotImplemented
}

// supported returns the protocol versions that the upstream listed in the error.
func (r *rejection) supported() []mcp.Version {
	if r.failure == nil {
		return nil
	}
	return versionsIn(mcp.Field(r.failure.Err().Data, "supported"))
}

// versionsIn parses a list of protocol versions, omitting unknown versions.
func versionsIn(raw []byte) []mcp.Version {
	var names []string
	if raw == nil || mcp.Unmarshal(raw, &names) != nil {
		return nil
	}
	var known []mcp.Version
	for _, name := range names {
		if v := mcp.Version(name); v.Known() {
			known = append(known, v)
		}
	}
	return known
}

// maxExcerpt is the maximum length of an excerpt of untrusted text, in characters.
const maxExcerpt = 160

// sanitize returns the start of untrusted text as one printable line for a log or an error. It
// removes recognizable secrets.
func sanitize(text string) string { return excerpt(text, maxExcerpt) }

// excerpt is like clean, but returns up to limit characters.
func excerpt(text string, limit int) string {
	const maxInput = 4 << 10 // far longer than the excerpt, so that secrets are matched in full
	text = redact.Message(text[:min(len(text), maxInput)])
	var out strings.Builder
	length, blank := 0, false
	for _, r := range text {
		if unicode.IsSpace(r) || !unicode.IsPrint(r) {
			blank = out.Len() > 0
			continue
		}
		if length++; length > limit {
			out.WriteString("…")
			break
		}
		if blank {
			out.WriteByte(' ')
			blank = false
		}
		out.WriteRune(r)
	}
	return out.String()
}

// Errors for malformed responses.
var (
	errNoResponse = errors.New("the response contains no message")
	errNotJSONRPC = errors.New("the response is not a JSON-RPC message")
)

// A wrongIDError reports a response whose ID does not match the request.
type wrongIDError struct{ sent, got mcp.ID }

func (e *wrongIDError) Error() string {
	return fmt.Sprintf("it responded to request %s, but request %s was sent", sanitize(string(e.got)), e.sent)
}

// findResponse returns the response in list to the request with the given ID. It also accepts an
// error without an ID, because some servers omit it.
func findResponse(list []*mcp.Message, id mcp.ID) (*mcp.Message, error) {
	var wrongID mcp.ID
	found := false
	for _, m := range list {
		if m.Kind() != mcp.KindResult && m.Kind() != mcp.KindFailure {
			continue
		}
		if isResponseTo(m, id) {
			return m, nil
		}
		wrongID, found = m.ID(), true
	}
	if found {
		return nil, &wrongIDError{sent: id, got: wrongID}
	}
	return nil, errNoResponse
}

// isResponseTo reports whether m is the response to the request with the numeric ID id. The number
// also matches if the upstream returned it as a string.
func isResponseTo(m *mcp.Message, id mcp.ID) bool {
	if m.ID() == "" {
		return m.Kind() == mcp.KindFailure
	}
	return m.ID() == id || m.ID().Number() == id
}
