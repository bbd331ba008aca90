package httpclient

import (
	"bytes"
	"strconv"
)

// A simpleHead is the header section of a typical response: HTTP 200 on a persistent connection,
// with a Content-Length or chunks, and no other framing or encoding headers.
type simpleHead struct {
	size, length int  // size of the headers and of the body, in bytes
	chunked      bool // length is unknown
	keepAlive    string
	cookies      []string // values of Set-Cookie
}

var (
	crlf     = []byte("\r\n")
	headEnd  = []byte("\r\n\r\n")
	statusOK = []byte("HTTP/1.1 200 ")
)

// parseSimpleHead parses the response headers at the start of b. ok is false if they are incomplete
// or not simple. net/http parses any accepted input identically; a fuzz test compares the two.
func parseSimpleHead(b []byte) (h simpleHead, ok bool) {
	end := bytes.Index(b, headEnd)
	if end < 0 {
		return h, false
	}
	h.size, h.length = end+len(headEnd), -1
	line, rest, _ := bytes.Cut(b[:end+len(crlf)], crlf)
	if !bytes.HasPrefix(line, statusOK) || !simpleValue(line) {
		return h, false
	}
	for len(rest) > 0 {
		line, rest, _ = bytes.Cut(rest, crlf)
		if !h.parseHeader(line) {
			return h, false
		}
	}
	return h, h.chunked != (h.length >= 0)
}

// parseHeader parses one header and reports whether a simple response may contain it.
func (h *simpleHead) parseHeader(line []byte) bool {
	name, value, found := bytes.Cut(line, []byte{':'})
	if !found || len(name) == 0 || !simpleName(name) || !simpleValue(value) {
		return false
	}
	value = bytes.Trim(value, " \t")
	switch {
	case headerNameIs(name, "Content-Length"):
		n, err := strconv.ParseUint(string(value), 10, 31)
		if err != nil || h.length >= 0 {
			return false
		}
		h.length = int(n)
	case headerNameIs(name, "Keep-Alive"):
		if h.keepAlive != "" {
			return false
		}
		h.keepAlive = string(value)
	case headerNameIs(name, "Set-Cookie"):
		h.cookies = append(h.cookies, string(value))
	case headerNameIs(name, "Connection"):
		return bytes.EqualFold(value, []byte("keep-alive"))
	case headerNameIs(name, "Transfer-Encoding"):
		if h.chunked || string(value) != "chunked" {
			return false
		}
		h.chunked = true
	case headerNameIs(name, "Trailer"), headerNameIs(name, "Upgrade"), headerNameIs(name, "Content-Encoding"):
		return false
	}
	return true
}

// headerNameIs reports whether a header name equals want, ignoring case.
func headerNameIs(name []byte, want string) bool {
	return len(name) == len(want) && bytes.EqualFold(name, []byte(want))
}

// simpleName and simpleValue report whether the input contains only characters that all HTTP
// parsers interpret alike.
func simpleName(name []byte) bool {
	for _, c := range name {
		if c != '-' && (c < '0' || c > '9') && (c < 'A' || c > 'Z') && (c < 'a' || c > 'z') {
			return false
		}
	}
	return true
}

func simpleValue(value []byte) bool {
	for _, c := range value {
		if (c < ' ' || c > '~') && c != '\t' {
			return false
		}
	}
	return true
}
