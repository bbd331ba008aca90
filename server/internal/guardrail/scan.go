package guardrail

import (
	"bytes"

	"github.com/mcpraft/mcpraft/internal/detect"
	"github.com/mcpraft/mcpraft/internal/strictjson"
)

// A place describes what a JSON value means, which determines whether it is scanned and how a match
// is replaced.
type place uint8

const (
	inProtocol place = iota // an object that MCP defines; its numbers and known keys are not content
	inRequest               // the params of a client request
	inReplies               // the inputResponses of a request, whose values are scanned separately
	inForm                  // the reply to an elicitation
	inBlock                 // a content block, whose data is an image or audio
	inData                  // JSON that a tool or a model chose; everything is content
	inURI                   // a string that must remain a valid URI
	inTarget                // the URI that a client requests, which must not change
	inOpaque                // not content, or encoded
)

// protocolMembers holds the members that MCP defines for messages with content, and the places of
// their values.
var protocolMembers = func() map[string]place {
	members := make(map[string]place)
	for at, names := range map[place][]string{
		inProtocol: {
			"action", "annotations", "code", "completion", "contents", "description", "elicitations", "hasMore", "icons", "inputRequests", "inputResponses", "isError", "logger", "maxTokens",
			"message", "messages", "model", "name", "params", "priority", "progress", "resource", "roots", "size", "stopReason", "systemPrompt", "text", "title", "total", "ttlMs", "values",
		},
		inBlock:  {"content"},
		inData:   {"_meta", "data", "input", "structuredContent"},
		inURI:    {"src", "uri", "url"},
		inOpaque: {"audience", "blob", "cacheScope", "elicitationId", "includeContext", "lastModified", "level", "method", "mimeType", "mode", "progressToken", "requestState", "resultType", "role", "type"},
	} {
		for _, name := range names {
			members[name] = at
		}
	}
	return members
}()

// member returns the place of a member's value, and whether its name is content.
func (at place) member(name []byte) (_ place, content bool) {
	switch at {
	case inRequest:
		switch string(name) {
		case "name", "ref", "task", "requestState", "_meta":
			return inOpaque, false
		case "uri":
			return inTarget, false
		case "inputResponses":
			return inReplies, false
		}
		return inData, string(name) != "arguments"
	case inReplies:
		return inOpaque, true
	case inForm:
		return inData, string(name) != "action" && string(name) != "content"
	case inProtocol, inBlock:
		known, ok := protocolMembers[string(name)]
		switch {
		case at == inBlock && string(name) == "data":
			return inOpaque, false
		case ok:
			return known, false
		}
		return inData, true
	case inOpaque:
		return inOpaque, false
	default:
		return inData, true
	}
}

// A scanner finds matches in the decoded strings, keys and numbers of valid JSON. The parser has
// limited the nesting depth.
type scanner struct {
	scan    *detect.Scan
	rewrite bool // replace matches in strings
	mask    bool // also replace matches in keys and numbers, which changes the shape

	counts map[string]uint64 // matches by label; nil if there are none
	fixed  bool              // a match cannot be replaced

	text    []byte
	at      int    // next byte of text
	out     []byte // the rewritten text before done
	done    int
	decoded []byte // reused for strings with escapes
	err     error
}

// run scans text and returns it with the matches replaced.
func (s *scanner) run(text []byte, at place) ([]byte, error) {
	s.text = text
	if s.value(at); s.out == nil || s.err != nil {
		return text, s.err
	}
	return append(s.out, text[s.done:]...), nil
}

// next skips white space and separators, and returns the first byte of the next token.
func (s *scanner) next() byte {
	for ; s.at < len(s.text) && s.err == nil; s.at++ {
		switch c := s.text[s.at]; c {
		case ' ', '\t', '\r', '\n', ',', ':':
		default:
			return c
		}
	}
	return 0
}

func (s *scanner) value(at place) {
	switch c := s.next(); c {
	case 0:
	case '{':
		for s.at++; s.next() == '"'; {
			from := s.at
			name := s.decode(s.token())
			of, content := at.member(name)
			if content {
				s.match(from, name, at, true)
			}
			s.value(of)
		}
		s.at++
	case '[':
		for s.at++; s.next() != ']' && s.next() != 0; {
			s.value(at)
		}
		s.at++
	case '"':
		from := s.at
		if quoted := s.token(); at != inOpaque {
			s.match(from, s.decode(quoted), at, at == inTarget)
		}
	default:
		from := s.at
		for s.at++; s.at < len(s.text) && !isDelimiter(s.text[s.at]); {
			s.at++
		}
		if (at == inData || at == inBlock) && c <= '9' { // a number, not a literal such as true
			s.match(from, s.text[from:s.at], at, true)
		}
	}
}

func isDelimiter(c byte) bool { return c <= ' ' || c == ',' || c == ']' || c == '}' }

// token returns the string at the current position, with its quotes.
func (s *scanner) token() []byte {
	from := s.at
	for s.at++; ; s.at++ {
		s.at += bytes.IndexByte(s.text[s.at:], '"')
		escapes := s.at - len(bytes.TrimRight(s.text[:s.at], `\`))
		if escapes%2 == 0 {
			s.at++
			return s.text[from:s.at]
		}
	}
}

// decode returns the value of a string. The result is valid until the next call.
func (s *scanner) decode(quoted []byte) []byte {
	if bytes.IndexByte(quoted, '\\') < 0 {
		return quoted[1 : len(quoted)-1]
	}
	if cap(s.decoded) < len(quoted) {
		s.decoded = make([]byte, 0, len(quoted))
	}
	s.decoded = strictjson.AppendText(s.decoded[:0], quoted)
	return s.decoded
}

// match scans the token that starts at from and has the given value. fixed is set if the token
// cannot be redacted.
func (s *scanner) match(from int, value []byte, at place, fixed bool) {
	spans, err := s.scan.Find(value)
	if s.err = err; len(spans) == 0 {
		return
	}
	if s.counts == nil {
		s.counts = make(map[string]uint64)
	}
	for _, span := range spans {
		s.counts[span.Label]++
	}
	if s.fixed = s.fixed || fixed; !s.mask && (fixed || !s.rewrite) {
		return
	}
	before, after := "[redacted:", "]"
	if at == inURI {
		before, after = "redacted-", ""
	}
	redacted, done := make([]byte, 0, len(value)), 0
	for _, span := range spans {
		redacted, done = append(append(redacted, value[done:span.Start]...), before+span.Label+after...), span.End
	}
	s.out = strictjson.AppendQuote(append(s.out, s.text[s.done:from]...), string(append(redacted, value[done:]...)))
	s.done = s.at
}
