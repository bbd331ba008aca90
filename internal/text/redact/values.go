package redact

import (
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"net/url"
	"slices"
	"strings"
)

const (
	// minValue is the minimum length in bytes of a known value that is replaced. Shorter values are
	// numbers, switches and words that any text may contain. They are replaced only if their name
	// marks them as secret.
	minValue = 6

	// minPiece is the minimum length of a substring of a value that is replaced. At the start or
	// end of a line, where a wrapped value is split, the minimum is minEdge.
	minPiece, minEdge = 8, 4

	// maxDense is the maximum length of a value for which every substring of minPiece bytes is
	// indexed. Longer values are indexed every minPiece bytes, which finds substrings of twice that
	// length.
	maxDense = 256
)

// Values is a set of known secrets. They are matched literally and in URL, JSON, base64 and hex
// encodings. The zero value is empty. Calls that add values must not run concurrently with other
// calls.
type Values struct {
	whole  []spelling
	edges  []spelling
	pieces map[string]piece
}

type spelling struct{ text, label string }

type piece struct {
	of     *spelling
	offset int
}

// Add adds a secret that is replaced by [Mask] wherever it appears in full.
func (v *Values) Add(value string) { v.add(value, Mask, false) }

// Sent returns the secrets in a request's URL and header values, so that they can be removed from a
// response that echoes the request.
func Sent(address string, headerValues ...string) *Values {
	var v Values
	for _, value := range headerValues {
		for word := range strings.FieldsSeq(value) {
			if len(word) >= minPiece { // not "Bearer"
				v.Add(word)
			}
		}
	}
	_, query, _ := strings.Cut(address, "?")
	for _, secret := range append(URLSecrets(address), query) {
		v.Add(secret)
	}
	return &v
}

// AddVariable adds the value of a variable or flag, to be replaced by $NAME. Substrings of the
// value are replaced too, unless it is a path or URL, whose substrings also occur in harmless text.
func (v *Values) AddVariable(name, value string) {
	label := "$" + name
	isPath := strings.HasPrefix(value, "/") && !IsSecret(name, value)
	if value = strings.TrimSpace(value); len(value) >= minEdge && len(value) < minValue && IsSecret(name, value) {
		v.whole = append(v.whole, spelling{value, label})
	}
	addresses := urlInText.FindAllString(value, -1)
	v.add(value, label, !isPath && !slices.Contains(addresses, value))
	for _, address := range addresses {
		for _, part := range URLSecrets(address) {
			v.add(part, label, true)
		}
	}
	if strings.Contains(value, "\n") {
		for line := range strings.Lines(value) {
			if line = strings.TrimSpace(line); len(line) >= minValue {
				v.addSpelling(line, label, true)
			}
		}
	}
}

func (v *Values) add(value, label string, inPieces bool) {
	if len(value) < minValue {
		return
	}
	if inPieces && len(value) >= minPiece {
		v.edges = append(v.edges, spelling{value, label})
	}
	for _, text := range spellingsOf(value) {
		v.addSpelling(text, label, inPieces)
	}
}

func (v *Values) addSpelling(text, label string, inPieces bool) {
	s := spelling{text, label}
	if !inPieces || len(text) < minPiece {
		v.whole = append(v.whole, s)
		return
	}
	if v.pieces == nil {
		v.pieces = make(map[string]piece)
	}
	step := 1
	if len(text) > maxDense {
		step = minPiece
	}
	for i := 0; i+minPiece <= len(text); i += step {
		if key := text[i : i+minPiece]; v.pieces[key].of == nil {
			v.pieces[key] = piece{&s, i}
		}
	}
}

func spellingsOf(value string) []string {
	quoted, _ := json.Marshal(value) // strings always encode
	list := []string{value, url.QueryEscape(value), url.PathEscape(value), string(quoted[1 : len(quoted)-1]), hex.EncodeToString([]byte(value))}
	for skip := range 3 { // the encoding depends on how many bytes come before the value
		if groups := []byte(value[skip:][:(len(value)-skip)/3*3]); len(groups) >= minValue {
			list = append(list, base64.StdEncoding.EncodeToString(groups), base64.URLEncoding.EncodeToString(groups))
		}
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// Replace removes the values in v from text.
func (v *Values) Replace(text string) string { return replace(text, v.spans(text)) }

// Line removes the values in v, and the secrets that [Text] recognizes, from one line of a
// program's output.
func (v *Values) Line(line string) string {
	spans := v.spans(line)
	start, end := len(line)-len(strings.TrimLeft(line, " \t")), len(strings.TrimRight(line, " \t"))
	for _, s := range v.edges {
		for n := minEdge; n < minPiece; n++ {
			if strings.HasPrefix(line[start:], s.text[len(s.text)-n:]) {
				spans = append(spans, span{start, start + n, s.label})
			}
			if strings.HasSuffix(line[:end], s.text[:n]) {
				spans = append(spans, span{end - n, end, s.label})
			}
		}
	}
	return replace(line, append(spans, textSpans(line)...))
}

func (v *Values) spans(text string) (spans []span) {
	for _, s := range v.whole {
		for from := 0; ; {
			i := strings.Index(text[from:], s.text)
			if i < 0 {
				break
			}
			from += i + len(s.text)
			spans = append(spans, span{from - len(s.text), from, s.label})
		}
	}
	for i, done := 0, 0; v.pieces != nil && i+minPiece <= len(text); i++ {
		p, ok := v.pieces[text[i:i+minPiece]]
		if !ok {
			continue
		}
		start, end := i, i+minPiece
		for start > done && p.offset > i-start && text[start-1] == p.of.text[p.offset-(i-start)-1] {
			start--
		}
		for end < len(text) && p.offset+end-i < len(p.of.text) && text[end] == p.of.text[p.offset+end-i] {
			end++
		}
		spans = append(spans, span{start, end, p.of.label})
		i, done = end-minPiece, end
	}
	return spans
}
