package detect

import (
	"bytes"
	"slices"
	"unicode/utf8"
)

// The bytes in which a word can describe a value.
const (
	nearBefore = 100
	nearAfter  = 40
	nearHeader = 200 // of the first line, which names the columns of a table
)

// A vocabulary holds the words that describe one kind of value.
type vocabulary struct {
	words []string // in ASCII; case does not matter
	parts []string // in other scripts, which inflect words or do not separate them
}

var (
	cardWords = &vocabulary{
		words: []string{
			"card", "cards", "cardholder", "cardno", "cardnum", "cardnumber", "cc", "ccn", "ccnum", "credit", "creditcard", "cvc", "cvv", "debit", "pan",
			"amex", "jcb", "maestro", "mastercard", "rupay", "unionpay", "visa",
			"carta", "cartao", "carte", "kaart", "karta", "karte", "kartennummer", "kreditkarte", "tarjeta",
		},
		parts: []string{"карт", "Карт", "卡", "カード", "카드"},
	}
	paymentWords     = &vocabulary{words: []string{"account", "acct", "billing", "exp", "expiration", "expiry", "num", "number", "pay", "payment", "payments"}}
	paymentListWords = &vocabulary{words: []string{"billing", "payment", "payments"}}
	mailWords        = &vocabulary{words: []string{"bcc", "cc", "contact", "email", "emails", "mail", "mailto", "recipient", "sender"}}
)

// near reports whether a word of v describes the value text[start:end].
func (s *Scan) near(text []byte, start, end int, v *vocabulary) bool {
	header, _, isTable := bytes.Cut(text[:min(start, nearHeader)], []byte("\n"))
	return s.Ambiguous || !s.spend(nearBefore+nearAfter) ||
		v.in(text[max(0, start-nearBefore):start]) || v.in(text[end:min(end+nearAfter, len(text))]) || isTable && v.in(header) ||
		start < nearBefore && v.in(s.before[max(0, len(s.before)-(nearBefore-start)):]) ||
		len(text)-end < nearAfter && v.in(s.after[:min(len(s.after), nearAfter-(len(text)-end))])
}

// in reports whether text has a word of v, also as part of a name such as cardNumber or cc_no.
func (v *vocabulary) in(text []byte) bool {
	for i := 0; i < len(text); {
		if text[i] >= utf8.RuneSelf && prefixLength(text[i:], v.parts) > 0 {
			return true
		}
		if text[i] == '\\' && lower.at(text, i+1) { // an escape, such as \n
			i += 2
			continue
		}
		n := upper.run(text[i:])
		n += lower.run(text[i+n:])
		if n > 1 && slices.ContainsFunc(v.words, func(w string) bool { return len(w) == n && bytes.EqualFold(text[i:i+n], []byte(w)) }) {
			return true
		}
		i += max(n, 1)
	}
	return false
}
