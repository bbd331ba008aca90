package detect

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"regexp"
	"strings"
	"sync"
)

const (
	window        = 1024 // bytes of a body that looksRandom and a shape examine
	maxAssignment = 16   // bytes between a name and its value
	minToken      = 16   // bytes; most keys and numbers of a message are shorter than any token
	minDistinct   = 8    // different characters in a token; placeholders have fewer
)

// A keyword is one prefix of a format.
type keyword struct {
	*format
	prefix string
	isName bool                  // the prefix names the token and is not part of it
	regexp func() *regexp.Regexp // nil if the format has no shape
}

// The index finds keywords by their first three bytes. Most text is rejected by one lookup.
var (
	slots   [1 << 16]uint8 // a position in buckets, or 0
	buckets [][]keyword
)

// slot hashes the first three of at least four bytes.
func slot(text []byte) uint16 {
	three := binary.LittleEndian.Uint32(text) << 8
	return uint16(three * 0x9e3779b1 >> 16)
}

func buildIndex() {
	buckets = make([][]keyword, 1)
	for i := range formats {
		k := keyword{format: &formats[i]}
		if expr := k.shape; expr != "" {
			k.regexp = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile("^(?:" + expr + ")") })
		}
		for prefix := range strings.FieldsSeq(k.prefixes) {
			k.prefix, k.isName = strings.CutSuffix(prefix, "=")
			at := &slots[slot([]byte(k.prefix+" "))]
			if *at == 0 {
				*at = uint8(len(buckets))
				buckets = append(buckets, nil)
			}
			buckets[*at] = append(buckets[*at], k)
		}
	}
}

func (s *Scan) findSecrets(text []byte) {
	if len(text) < minToken {
		return
	}
	s.findPrivateKeys(text)
	s.findTelegramTokens(text)
	covered := 0 // the end of the previous token
	for i := nextKeyword(text, 0); i < len(text) && !s.exceeded(); i = nextKeyword(text, i+1) {
		for _, k := range buckets[slots[slot(text[i:])]] {
			start, body, ok := k.locate(text, i)
			if !ok {
				continue
			}
			n := k.alphabet.run(text[body:min(body+window, len(text))])
			if s.credit -= n; !s.spend(n) || !k.accepts(text[body:body+n]) {
				continue
			}
			for k.lead > 0 && start > covered && (k.alphabet&^equals).at(text, start-1) && !followsEscape(text, start) {
				start--
			}
			// Continuing from covered keeps the scan linear if tokens contain prefixes.
			covered = max(covered, body)
			covered += k.alphabet.run(text[covered:])
			end := start + len(bytes.TrimRight(text[start:covered], ".")) // the end of a sentence
			s.add(Span{start, end, k.id})
			break
		}
	}
}

// findTelegramTokens finds a bot's numeric ID followed by its key. They have no prefix that is long
// enough for formats.
func (s *Scan) findTelegramTokens(text []byte) {
	for at := 0; !s.exceeded(); at++ {
		i := bytes.Index(text[at:], []byte(":A"))
		if i < 0 {
			return
		}
		at += i
		before := text[max(0, at-17):at]
		id := len(before) - len(bytes.TrimRight(before, "0123456789"))
		key := text[at+1 : min(at+37, len(text))]
		if key = key[:base64URL.run(key)]; id >= 5 && id <= 16 && len(key) >= 34 && len(key) <= 35 && looksRandom(key) {
			s.add(Span{at - id, at + 1 + len(key), "telegram-bot-token"})
		}
	}
}

// nextKeyword returns the first offset from i at which a keyword might start, or len(text).
func nextKeyword(text []byte, i int) int {
	for ; i+4 <= len(text); i++ {
		if slots[slot(text[i:i+4])] != 0 {
			return i
		}
	}
	return len(text)
}

// locate returns the offsets of a token and its body if the keyword is at offset i and the body has
// the right length. It rejects ordinary text, such as "task-runner", before that text counts
// against the work limit.
func (k *keyword) locate(text []byte, i int) (start, body int, ok bool) {
	start, body = i-k.lead, i+len(k.prefix)
	if body > len(text) || string(text[i:body]) != k.prefix || k.lead == 0 && !startsWord(text, i) {
		return 0, 0, false
	}
	if k.isName {
		body += assignment.run(text[body:min(body+maxAssignment, len(text))])
		start = body
	}
	return start, body, k.alphabet.has(text, i-k.lead, k.lead) &&
		k.alphabet.has(text, body, k.min) && (k.max == 0 || !k.alphabet.has(text, body, k.max+1))
}

// accepts reports whether body is the body of a token.
func (k *keyword) accepts(body []byte) bool {
	return looksRandom(body) && (k.regexp == nil || k.regexp().Match(body))
}

// looksRandom rejects placeholders such as "xxxx", "your-key-here" and AWS's example keys.
func looksRandom(body []byte) bool {
	var seen [2]uint64
	var used alphabet
	for _, c := range body {
		seen[c>>6&1] |= 1 << (c & 63)
		used |= classes[c]
	}
	distinct := bits.OnesCount64(seen[0]) + bits.OnesCount64(seen[1])
	return distinct >= minDistinct && used&(digit|upper) != 0 && !bytes.HasSuffix(body, []byte("EXAMPLE"))
}
