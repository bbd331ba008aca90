package guardrail

import (
	"bytes"
	"iter"
	"slices"
	"strconv"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/policy/detect"
)

// maxEmbedding is how many levels of JSON within strings are parsed. Deeper levels are plain text.
const maxEmbedding = 4

// find returns the matches in text. The text is searched as it is, because a match can cover a name
// and its value. Strings with escapes in embedded JSON are also searched in their decoded form.
func (s *scanner) find(before, text, after []byte, depth int) []detect.Span {
	spans, err := s.scan.FindBetween(before, text, after)
	if s.err = err; err != nil || depth == maxEmbedding || !s.scan.NeedsDecoding(text) {
		return spans
	}
	var decoded []byte
	for bounds := range s.large.escapedTokens(text) {
		start, token := bounds[0], text[bounds[0]:bounds[1]]
		if !s.scan.NeedsDecoding(token) {
			continue
		}
		decoded = strictjson.AppendText(decoded[:0], token)
		e := escaped{token: token, at: 1}
		for _, span := range s.find(text[:start+1], decoded, text[start+len(token):], depth+1) {
			spans = append(spans, detect.Span{Start: start + e.encodedAt(span.Start), End: start + e.encodedAt(span.End), Label: span.Label})
		}
		if s.err != nil {
			return nil
		}
	}
	return detect.Merge(spans)
}

// A redaction replaces spans of a text from left to right.
type redaction struct {
	text  []byte
	spans []detect.Span // not yet replaced
	out   []byte        // the new text before done
	done  int
}

// replace puts markers in place of the spans that start before end.
func (r *redaction) replace(end int, opening, closing string) {
	for ; len(r.spans) > 0 && r.spans[0].Start < end; r.spans = r.spans[1:] {
		r.out = append(append(r.out, r.text[r.done:r.spans[0].Start]...), opening+r.spans[0].Label+closing...)
		r.done = r.spans[0].End
	}
}

// skip drops the parts of the spans before the offset at.
func (r *redaction) skip(at int) {
	for len(r.spans) > 0 && r.spans[0].End <= at {
		r.spans = r.spans[1:]
	}
	if len(r.spans) > 0 {
		r.spans[0].Start = max(r.spans[0].Start, at)
	}
}

// redactURI returns a URI with markers that a URI can contain.
func redactURI(uri []byte, spans []detect.Span) []byte {
	r := redaction{text: uri, spans: spans}
	r.replace(len(uri), "redacted-", "")
	return append(r.out, uri[r.done:]...)
}

// redactText returns text with markers in place of spans, which it modifies. Embedded JSON stays valid.
func redactText(text []byte, spans []detect.Span, depth int) []byte {
	r := redaction{text: text, spans: spans, out: make([]byte, 0, len(text))}
	if depth < maxEmbedding {
		for from, to := range strictjson.Embedded(text) {
			if r.replace(from, "[redacted:", "]"); len(r.spans) == 0 {
				break
			}
			// Otherwise, a match includes the start of the value, as in ID[123].
			if r.done <= from && r.spans[0].Start < to {
				r.replaceInJSON(from, to, depth)
			}
		}
	}
	r.replace(len(text), "[redacted:", "]")
	return append(r.out, text[r.done:]...)
}

// replaceInJSON replaces the parts of the spans that are in the tokens of text[from:to]. A number
// becomes a string, and a name gets a suffix if that is necessary to keep it unique.
func (r *redaction) replaceInJSON(from, to, depth int) {
	var names map[string]int
	for start, token := range tokens(r.text[:to], from) {
		end, quote := start+len(token), 0
		if token[0] == '"' {
			quote = 1
		}
		if r.skip(start + quote); len(r.spans) == 0 || r.spans[0].Start >= to {
			break
		}
		var inside []detect.Span
		e := escaped{token: token, at: quote}
		for _, span := range r.spans {
			if span.Start >= end-quote {
				break
			}
			span.Start, span.End = e.decodedAt(span.Start-start, false), e.decodedAt(min(span.End, end-quote)-start, true)
			inside = append(inside, span)
		}
		if inside = slices.DeleteFunc(inside, func(s detect.Span) bool { return s.Start >= s.End }); len(inside) == 0 {
			continue
		}
		value := token
		if quote == 1 {
			value = strictjson.AppendText(nil, token)
		}
		redacted := string(redactText(value, inside, depth+1))
		if bytes.HasPrefix(bytes.TrimLeft(r.text[end:to], " \t\r\n"), []byte(":")) {
			if names == nil {
				names = make(map[string]int)
			}
			if names[redacted]++; names[redacted] > 1 {
				redacted += "#" + strconv.Itoa(names[redacted])
			}
		}
		r.out, r.done = strictjson.AppendQuote(append(r.out, r.text[r.done:start]...), redacted), end
	}
	r.skip(to)
}

// tokens yields the strings, numbers and literals of the valid JSON in text[from:], with their offsets.
func tokens(text []byte, from int) iter.Seq2[int, []byte] {
	return func(yield func(int, []byte) bool) {
		s := scanner{text: text, at: from}
		for c := s.next(); c != 0; c = s.next() {
			if start := s.at; c == '{' || c == '}' || c == '[' || c == ']' {
				s.at++
			} else if !yield(start, s.token()) {
				return
			}
		}
	}
}

// An escaped converts between offsets in a JSON token and in its value. The offsets must not decrease.
type escaped struct {
	token       []byte
	at, decoded int
}

// next returns the size of the next byte or escape, and the size of its value.
func (e *escaped) next() (encoded, decoded int) {
	rest := e.token[e.at:]
	switch {
	case rest[0] != '\\':
		return 1, 1
	case rest[1] != 'u':
		return 2, 1
	}
	unit := func(at int) uint64 {
		n, _ := strconv.ParseUint(string(rest[at+2:at+6]), 16, 16)
		return n
	}
	switch r := unit(0); {
	case r < 0x80:
		return 6, 1
	case r < 0x800:
		return 6, 2
	case r>>10 == 0xd800>>10 && bytes.HasPrefix(rest[6:], []byte(`\u`)) && unit(6)>>10 == 0xdc00>>10: // a surrogate pair
		return 12, 4
	default:
		return 6, 3
	}
}

func (e *escaped) encodedAt(decoded int) int {
	for e.decoded < decoded {
		n, size := e.next()
		e.at, e.decoded = e.at+n, e.decoded+size
	}
	return e.at
}

// decodedAt rounds an offset within an escape down, or up if up is set.
func (e *escaped) decodedAt(encoded int, up bool) int {
	for e.at < encoded {
		n, size := e.next()
		if e.at+n > encoded && !up {
			break
		}
		e.at, e.decoded = e.at+n, e.decoded+size
	}
	return e.decoded
}
