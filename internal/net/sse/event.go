package sse

import (
	"bytes"
	"io"
	"strconv"
	"strings"
	"time"
)

// An Event is one event or comment in a stream. The zero value encodes to nothing.
type Event struct {
	ID      string        // sent back by clients as Last-Event-ID; used only if HasID is set
	HasID   bool          // false leaves the client's last event ID unchanged
	Name    string        // event type; "" means "message", which is written if there is data
	Data    []byte        // nil omits the data field
	Retry   time.Duration // reconnection delay in whole milliseconds; 0 omits the field
	Comment string        // for keepalives; clients do not pass it to applications
}

// defaultName is the standard's type for an unnamed event. It is written explicitly, because
// several MCP clients drop unnamed events.
const defaultName = "message"

// Append appends the fields of e and the terminating empty line to dst. Data is split at line
// endings, which a reader returns as LF. An event with HasID and no data is a priming event, which
// has an ID, an empty data field and no name. CR, LF and NUL are removed from ID and Name, and line
// breaks in Comment become spaces.
//
// Data is JSON, so U+0085, U+2028 and U+2029 can occur only in its strings. They become escapes, because
// the Java SDK ends a line at them.
//
// A lone comment is not followed by an empty line, because the Java SDK stops reading after 256
// empty events.
func Append(dst []byte, e Event) []byte {
	dst, dispatched := appendHead(dst, e)
	if e.Data != nil || e.HasID {
		dst, dispatched = appendData(dst, e.Data), true
	}
	if !dispatched {
		return dst
	}
	return append(dst, '\n')
}

// directWrite is the size from which Write does not copy data. Below it, a copy costs less than
// two more writes.
const directWrite = 64 << 10

// Write writes the same bytes to w that [Append] produces, and returns how many were written. It
// overwrites *scratch and may grow it. Large data without line breaks is not copied.
func Write(w io.Writer, e Event, scratch *[]byte) (int, error) {
	if len(e.Data) < directWrite || bytes.IndexByte(e.Data, '\n') >= 0 || bytes.IndexByte(e.Data, '\r') >= 0 || hasSeparator(e.Data) {
		*scratch = Append((*scratch)[:0], e)
		return w.Write(*scratch)
	}
	head, _ := appendHead((*scratch)[:0], e)
	*scratch = append(head, "data: "...)
	written := 0
	for _, piece := range [...][]byte{*scratch, e.Data, endOfEvent} {
		n, err := w.Write(piece)
		if written += n; err != nil {
			return written, err
		}
	}
	return written, nil
}

var endOfEvent = []byte("\n\n")

// appendHead appends everything that precedes the data, and reports whether that includes a field.
func appendHead(dst []byte, e Event) (_ []byte, hasField bool) {
	if e.Comment != "" {
		dst = appendField(dst, "", lineBreaksToSpaces.Replace(e.Comment))
	}
	fields := len(dst)
	if e.HasID {
		dst = appendField(dst, "id", forbidden.Replace(e.ID))
	}
	name := e.Name
	if name == "" && len(e.Data) > 0 {
		name = defaultName
	}
	if name != "" {
		dst = appendField(dst, "event", forbidden.Replace(name))
	}
	if ms := e.Retry.Milliseconds(); ms > 0 {
		dst = appendField(dst, "retry", strconv.FormatInt(ms, 10))
	}
	return dst, len(dst) > fields
}

var (
	forbidden          = strings.NewReplacer("\r", "", "\n", "", "\x00", "")
	lineBreaksToSpaces = strings.NewReplacer("\r\n", " ", "\r", " ", "\n", " ")
)

func appendField(dst []byte, name, value string) []byte {
	dst = append(dst, name...)
	dst = append(dst, ": "...)
	dst = append(dst, value...)
	return append(dst, '\n')
}

var separatorsToEscapes = strings.NewReplacer("\u0085", `\u0085`, "\u2028", `\u2028`, "\u2029", `\u2029`)

func hasSeparator(data []byte) bool {
	return bytes.Contains(data, []byte("\u0085")) || bytes.Contains(data, []byte("\u2028")) || bytes.Contains(data, []byte("\u2029"))
}

func appendData(dst, data []byte) []byte {
	if hasSeparator(data) {
		data = []byte(separatorsToEscapes.Replace(string(data)))
	}
	for {
		line, rest, more := cutLine(data)
		dst = append(dst, "data: "...)
		dst = append(dst, line...)
		dst = append(dst, '\n')
		if !more {
			return dst
		}
		data = rest
	}
}

// cutLine splits data after its first line. more reports whether a line ending was found, in which
// case rest is another line, possibly empty.
func cutLine(data []byte) (line, rest []byte, more bool) {
	end, next := lineEnd(data)
	if end < 0 {
		return data, nil, false
	}
	return data[:end], data[next:], true
}

// lineEnd finds the first CR, LF or CRLF. It returns the end of the line and the start of the next,
// or -1 if there is no line ending. It searches in chunks, because otherwise every line that ends
// in CR would scan all of data for LF.
func lineEnd(data []byte) (end, next int) {
	const chunk = 1 << 10
	for from := 0; from < len(data); from += chunk {
		part := data[from:min(from+chunk, len(data))]
		end := bytes.IndexByte(part, '\n')
		if end >= 0 {
			part = part[:end]
		}
		if cr := bytes.IndexByte(part, '\r'); cr >= 0 {
			end = cr
		}
		if end < 0 {
			continue
		}
		end += from
		if bytes.HasPrefix(data[end:], crlf) {
			return end, end + 2
		}
		return end, end + 1
	}
	return -1, -1
}

var crlf = []byte("\r\n")
