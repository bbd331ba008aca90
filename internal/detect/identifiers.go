package detect

import (
	"bytes"
	"regexp"
	"sync"
)

// The text that precedes a number which is more likely an ID than a card number. A quote can be
// escaped, because JSON is often embedded in a string.
var (
	beforeID         = lazyRegexp(`(?:(?:^|[^A-Za-z])(?i:ids?)|[a-z](?:Id|ID)s?)\\*["']?\s*[:=]\s*(?:\[[\s\d,"\\]*)?\\*["']?$`)
	beforeJSONNumber = lazyRegexp(`"\s*:\s*(?:\[[\s\d,]*)?$`)
	beforeListItem   = lazyRegexp(`^[\d"\\]*,?\s*(?:[\d"\\]+,\s*)+\\*"?$`)
)

func lazyRegexp(pattern string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(pattern) })
}

// looksLikeID reports whether the place of the digits text[start:end] suggests an ID: they are the
// value of a name such as id or orderId, a JSON number that nothing relates to a payment, or an item in
// a long list of numbers that are not all card numbers.
func (s *Scan) looksLikeID(text []byte, start, end int) bool {
	if !s.spend(nearBefore) {
		return false
	}
	var buffer [nearBefore]byte
	own := text[max(0, start-nearBefore):start]
	before := append(append(buffer[:0], s.before[max(0, len(s.before)-(nearBefore-len(own))):]...), own...)
	switch {
	case beforeID().Match(before):
		return true
	case beforeJSONNumber().Match(before):
		return !s.near(text, start, end, paymentWords)
	case len(before) == nearBefore && beforeListItem().Match(before):
		for item := range bytes.FieldsFuncSeq(before, func(r rune) bool { return r < '0' || r > '9' }) {
			if len(item) == end-start && !(isIssued(item) && passesLuhn(item)) {
				return true
			}
		}
	}
	return false
}
