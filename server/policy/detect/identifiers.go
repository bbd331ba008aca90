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
	beforeJSONNumber = lazyRegexp(`[{,](?:\s|\\+[nrt])*\\*"[^"\s]*"\s*:\s*$|"\s*:\s*\[[\s\d,]*$`)
	beforeListItem   = lazyRegexp(`^[\d"\\]*,?\s*(?:[\d"\\]+,\s*)+\\*"?$`)
)

// paymentName matches the end of a member's name that can describe a card. It needs no word boundaries, because
// names such as debitcard and CCNumber have none.
var paymentName = lazyRegexp(`(?i)(?:"(?:cc|pan)|card|kart|kaart|credit|debit|account|acct|number|nummer|numero|payment)[^"]*"\s*:[\s\d,\[]*$`)

func lazyRegexp(pattern string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(pattern) })
}

// looksLikeID reports whether the place of the digits text[start:end] suggests an ID: they are the
// value of a name such as id or orderId, a JSON number that nothing relates to a payment, or an item in
// a long list of numbers that are not card numbers.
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
		return !paymentName().Match(before) && !s.near(text, start, end, paymentWords) && !s.mentionsCards(text)
	case len(before) == nearBefore && beforeListItem().Match(before):
		cards, others := 0, 0
		for item := range bytes.FieldsFuncSeq(before, func(r rune) bool { return r < '0' || r > '9' }) {
			switch {
			case len(item) != end-start:
			case isIssued(item) && passesLuhn(item):
				cards++
			default:
				others++
			}
		}
		return others > 1 || others == 1 && cards < 2 // a list of cards can have a mistyped number
	}
	return false
}

// mentionsCards reports whether text or an earlier part of the message has a word such as cards. The name of a
// list can be at any distance from its items. Each part is searched once, unless JSON is embedded in a string.
func (s *Scan) mentionsCards(text []byte) bool {
	const overlap = 32 // a word can span the end of the previous search
	hasWord := func(part []byte) bool { return !s.spend(len(part)) || cardWords.in(part) || paymentListWords.in(part) }
	before := s.before
	if n := len(s.searched); n > overlap && n <= len(before) && &before[0] == &s.searched[0] {
		before = before[n-overlap:]
	}
	s.aboutCards = s.aboutCards || hasWord(before) || !s.searchedText && hasWord(text)
	s.searched, s.searchedText = s.before, true
	return s.aboutCards
}
