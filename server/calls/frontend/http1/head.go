package http1

import (
	"bytes"
	"net/http"
	"net/textproto"
)

// Limits of the fast path. Larger requests go to net/http, which has separate limits.
const (
	MaxHead = 32 << 10 // bytes of a request line and its headers
	MaxBody = 4 << 20  // maximum Content-Length

	maxFields     = 64      // header fields per request
	maxCachedHead = 4 << 10 // largest head that is retained for comparison with the next
)

// A head is a request line with its headers.
type head struct {
	raw    []byte // as received; empty for a GET, or if larger than maxCachedHead
	method string
	path   string
	host   string
	header http.Header // without Host and Content-Length; immutable
	length int64       // Content-Length

	lengthFrom, lengthTo int // the position of its digits in raw
}

// repeatedIn reports whether b starts with a head that differs from h at most in the digits of
// Content-Length. It returns the size and the Content-Length of that head.
func (h *head) repeatedIn(b []byte) (size int, length int64, ok bool) {
	if len(h.raw) == 0 || !bytes.HasPrefix(b, h.raw[:h.lengthFrom]) {
		return 0, 0, false
	}
	end := h.lengthFrom
	for end < len(b) && b[end] >= '0' && b[end] <= '9' {
		end++
	}
	rest := h.raw[h.lengthTo:]
	length, ok = parseLength(b[h.lengthFrom:end])
	return end + len(rest), length, ok && bytes.HasPrefix(b[end:], rest)
}

// plausible reports whether a request that starts with begin could use the fast path.
func plausible(begin []byte) bool {
	n := min(len(begin), len("POST"))
	return string(begin[:n]) == "POST"[:n] || string(begin[:n]) == "GET "[:n]
}

// A verdict classifies the head at the start of a buffer.
type verdict uint8

const (
	incomplete verdict = iota
	complete
	unsupported // not supported by the fast path
)

// findEnd searches for the empty line that ends a head, starting at offset line. It returns the
// length of a complete head, or else the offset at which to resume.
func findEnd(b []byte, line int) (int, verdict) {
	for {
		n := bytes.IndexByte(b[line:], '\n')
		switch {
		case n < 0 && len(b) > MaxHead:
			return line, unsupported
		case n < 0:
			return line, incomplete
		case n == 0 || b[line+n-1] != '\r':
			return line, unsupported
		}
		first := line == 0
		line += n + 1
		switch {
		case line > MaxHead || n == 1 && first:
			return line, unsupported
		case n == 1:
			return line, complete
		}
	}
}

// parseHead parses a complete head. It returns false if the fast path does not support the request.
func parseHead(raw []byte) (h head, ok bool) {
	line, rest, _ := bytes.Cut(raw, crlf)
	if h.method, h.path, ok = parseRequestLine(line); !ok {
		return h, false
	}
	h.header, h.length = make(http.Header), -1
	for n := 0; len(rest) > len(crlf); n++ {
		start := len(raw) - len(rest)
		line, rest, _ = bytes.Cut(rest, crlf)
		if n == maxFields || !h.parseHeaderLine(line) {
			return h, false
		}
		if h.length >= 0 && h.lengthTo == 0 { // this line is Content-Length
			line = bytes.TrimRight(line, " \t")
			h.lengthFrom, h.lengthTo = start+len(bytes.TrimRight(line, "0123456789")), start+len(line)
		}
	}
	if h.method == http.MethodGet { // only a session's stream, for which net/http would retain its buffers
		ok = h.host != "" && h.length <= 0 && h.header["Mcp-Session-Id"] != nil
		h.length = 0
		return h, ok
	}
	if len(raw) <= maxCachedHead {
		h.raw = bytes.Clone(raw)
	}
	return h, h.host != "" && h.length >= 0
}

var crlf = []byte("\r\n")

// parseRequestLine returns the method and path of a supported request line.
func parseRequestLine(line []byte) (method, path string, ok bool) {
	method = http.MethodPost
	if bytes.HasPrefix(line, []byte(http.MethodGet)) {
		method = http.MethodGet
	}
	line, known := bytes.CutPrefix(line, []byte(method+" "))
	line, version := bytes.CutSuffix(line, []byte(" HTTP/1.1"))
	if !known || !version || len(line) == 0 || line[0] != '/' || bytes.HasPrefix(line, []byte("//")) {
		return "", "", false
	}
	return method, string(line), allIn(line, &pathBytes)
}

// parseHeaderLine parses one header line and reports whether the fast path supports it.
func (h *head) parseHeaderLine(line []byte) bool {
	name, value, found := bytes.Cut(line, []byte{':'})
	value = bytes.Trim(value, " \t")
	if !found || len(name) == 0 || !allIn(name, &nameBytes) || !allIn(value, &valueBytes) {
		return false
	}
	key := textproto.CanonicalMIMEHeaderKey(string(name))
	switch key {
	case "Host":
		if h.host != "" || len(value) == 0 || !allIn(value, &hostBytes) {
			return false
		}
		h.host = string(value)
		return true
	case "Content-Length":
		if h.length >= 0 {
			return false
		}
		var ok bool
		h.length, ok = parseLength(value)
		return ok
	case "Connection":
		// Any other value names hop-by-hop headers or closes the connection.
		if len(value) != len(keepAlive) || !bytes.EqualFold(value, keepAlive) {
			return false
		}
	case "Transfer-Encoding", "Te", "Trailer", "Expect", "Upgrade", "Http2-Settings", "Proxy-Connection", "Pragma":
		return false // net/http derives another header from Pragma
	}
	// Copy each value, so that retaining one does not retain the whole head.
	h.header[key] = append(h.header[key], string(value))
	return true
}

var keepAlive = []byte("keep-alive")

// parseLength parses a decimal length without leading zeros, up to MaxBody.
func parseLength(digits []byte) (n int64, ok bool) {
	if len(digits) == 0 || len(digits) > 7 || digits[0] == '0' && len(digits) > 1 {
		return 0, false
	}
	for _, c := range digits {
		if c < '0' || c > '9' {
			return 0, false
		}
		n = n*10 + int64(c-'0')
	}
	return n, n <= MaxBody
}

// A byteSet is a set of byte values.
type byteSet [256]bool

// The bytes that all HTTP parsers interpret identically.
var (
	pathBytes  = setOf(alphanumeric + "-._~/")
	nameBytes  = setOf(alphanumeric + "-_")
	hostBytes  = setOf(alphanumeric + "-._:[]")
	valueBytes = func() (s byteSet) {
		s['\t'] = true
		for c := ' '; c <= '~'; c++ {
			s[c] = true
		}
		return s
	}()
)

const alphanumeric = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"

func setOf(chars string) (s byteSet) {
	for _, c := range []byte(chars) {
		s[c] = true
	}
	return s
}

func allIn(b []byte, s *byteSet) bool {
	for _, c := range b {
		if !s[c] {
			return false
		}
	}
	return true
}
