package guardrail

import (
	"bytes"
	"cmp"
	"encoding/base64"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/policy/detect"
)

// A scanner finds matches in the decoded strings, keys and numbers of valid JSON. The parser has
// limited the nesting depth.
type scanner struct {
	scan    *detect.Scan
	rewrite bool          // replace matches in strings
	mask    bool          // also replace matches in keys and numbers, which changes the shape
	choices bool          // scan only the values that forms offer
	large   *largeStrings // can be nil

	counts map[string]uint64 // matches by label; nil if there are none
	fixed  string            // where a match cannot be replaced; "" if all can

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
	c := s.next()
	from := s.at
	switch c {
	case 0:
	case '{':
		for s.at++; s.next() == '"'; {
			start := s.at
			name := s.decode(s.token())
			of, content := at.member(name, s.text[from:])
			if content && !s.choices {
				s.match(start, name, at, inShape)
			}
			s.value(of)
		}
		s.at++
	case '[':
		for s.at++; s.next() != ']' && s.next() != 0; {
			s.value(at)
		}
		s.at++
	default:
		token := s.token()
		switch {
		case at == inSkipped, at == inOpaque, s.choices && at != inChoice:
		case c == 't', c == 'f', c == 'n', c != '"' && at == inNumber:
		case c != '"':
			s.match(from, token, at, inShape)
		case at == inTextFile: // without NUL bytes, UTF-16 has the digits and letters that detectors need
			file, _ := base64.StdEncoding.AppendDecode(nil, s.decode(token)) // an invalid file has no more content
			s.match(from, bytes.ToValidUTF8(bytes.ReplaceAll(file, []byte{0}, nil), []byte("?")), at, "a text file")
		case at == inChoice:
			s.match(from, s.decode(token), at, "a choice or default value")
		case at == inFixed, at == inKeyword:
			if value := s.decode(token); at == inFixed || !isKeyword(value) {
				s.match(from, value, at, "an identifier or URI")
			}
		default:
			s.match(from, s.decode(token), at, "")
		}
	}
}

// inShape names the tokens whose replacement would change the shape of a value.
const inShape = "a number or key"

func isDelimiter(c byte) bool { return c <= ' ' || c == ',' || c == ']' || c == '}' }

// token returns the number, literal or quoted string at the current position.
func (s *scanner) token() []byte {
	from := s.at
	if s.text[from] != '"' {
		for s.at++; s.at < len(s.text) && !isDelimiter(s.text[s.at]); {
			s.at++
		}
		return s.text[from:s.at]
	}
	s.at += len(strictjson.NewScanner(s.text[from:]).Value())
	return s.text[from:s.at]
}

// decode returns the value of a string. The result is valid until the next call.
func (s *scanner) decode(quoted []byte) []byte {
	if bytes.IndexByte(quoted, '\\') < 0 {
		return quoted[1 : len(quoted)-1]
	}
	if s.large != nil && len(quoted) >= largeString {
		return s.large.decode(quoted)
	}
	if cap(s.decoded) < len(quoted) {
		s.decoded = make([]byte, 0, len(quoted))
	}
	s.decoded = strictjson.AppendText(s.decoded[:0], quoted)
	return s.decoded
}

// match scans the token that starts at from and has the given value. fixed names the kind of token if
// it cannot be redacted.
func (s *scanner) match(from int, value []byte, at place, fixed string) {
	before := s.text[:from]
	if s.text[from] == '"' {
		before = s.text[:from+1]
	}
	spans := s.find(before, value, s.text[s.at:], 0)
	if len(spans) == 0 {
		return
	}
	if s.counts == nil {
		s.counts = make(map[string]uint64)
	}
	for _, span := range spans {
		s.counts[span.Label]++
	}
	if s.fixed = cmp.Or(s.fixed, fixed); !s.mask && (s.fixed != "" || !s.rewrite) {
		return
	}
	if at == inURI {
		value = redactURI(value, spans)
	} else {
		value = redactText(value, spans, 0)
	}
	s.out, s.done = strictjson.AppendQuote(append(s.out, s.text[s.done:from]...), string(value)), s.at
}
