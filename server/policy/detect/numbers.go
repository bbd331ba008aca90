package detect

import (
	"slices"
	"strings"
)

// findNumbers calls match for each run of digits, with the run's offset and length. The function
// returns the range of a match, or an empty range.
func (s *Scan) findNumbers(text []byte, label string, match func(text []byte, i, n int) (start, end int)) {
	for i := 0; i < len(text); i++ {
		if text[i]-'0' > 9 {
			continue
		}
		// The digits of an escape such as %20 are not part of the number.
		n := digit.run(text[i:])
		for skip := 1; skip < min(n, 5) && (escape.at(text, i-1) || escape.at(text, i-2)); skip++ {
			if followsEscape(text, i+skip) {
				i, n = i+skip, n-skip
				break
			}
		}
		start, end := match(text, i, n)
		if end > start && !s.add(Span{start, end, label}) {
			return
		}
		i = max(i+n, end)
	}
}

// isolated reports whether text[start:end] is not part of a word, a decimal fraction or a longer
// identifier with dashes, such as a UUID.
func isolated(text []byte, start, end int) bool {
	return startsWord(text, start) && !alnum.at(text, end) &&
		!((dot|dash).at(text, start-1) && digit.at(text, start-2)) &&
		!((dot|dash).at(text, end) && digit.at(text, end+1))
}

// matchSSN matches 123-45-6789, except in the ranges that are never assigned.
func matchSSN(text []byte, i, n int) (start, end int) {
	end = i + len("123-45-6789")
	if n != 3 || !dash.at(text, i+3) || !digit.has(text, i+4, 2) || !dash.at(text, i+6) ||
		!digit.has(text, i+7, 4) || !isolated(text, i, end) {
		return 0, 0
	}
	area, group, serial := string(text[i:i+3]), string(text[i+4:i+6]), string(text[i+7:end])
	if area == "000" || area == "666" || area >= "900" || group == "00" || serial == "0000" {
		return 0, 0
	}
	return i, end
}

// An issuer is a range of the first four digits of card numbers, and the lengths in use. Checking
// it rejects most of the timestamps and IDs that pass the Luhn check by chance.
type issuer struct {
	from, to string
	lengths  []int
}

var issuers = []issuer{
	{"1800", "1800", []int{15}},         // JCB
	{"2131", "2131", []int{15}},         // JCB
	{"2200", "2720", []int{16}},         // Mir, Mastercard
	{"3000", "3059", []int{14, 16}},     // Diners Club
	{"3400", "3499", []int{15}},         // American Express
	{"3500", "3599", []int{16, 19}},     // JCB
	{"3600", "3699", []int{14, 16}},     // Diners Club
	{"3700", "3799", []int{15}},         // American Express
	{"3800", "3999", []int{14, 16}},     // Diners Club
	{"4000", "4999", []int{13, 16, 19}}, // Visa
	{"5000", "5099", []int{12, 16, 19}}, // Maestro
	{"5100", "5599", []int{16}},         // Mastercard
	{"5600", "5899", []int{12, 16, 19}}, // Maestro
	{"6000", "6999", []int{16, 19}},     // Discover, UnionPay, RuPay, Maestro
	{"6300", "6399", []int{12}},         // Maestro
	{"6759", "6763", []int{12}},         // Maestro
}

// Separators between groups of digits. Formatted text uses no-break and thin variants.
var (
	spaces     = []string{" ", "\u00a0", "\u202f", "\u2007", "\u2009", "&nbsp;"}
	separators = append([]string{"-", "\u2011"}, spaces...)
)

// prefixLength returns the length of the first of prefixes that text starts with, or 0.
func prefixLength(text []byte, prefixes []string) int {
	for _, p := range prefixes {
		if len(text) >= len(p) && text[0] == p[0] && string(text[:len(p)]) == p {
			return len(p)
		}
	}
	return 0
}

// matchCard matches a card number, either unbroken or in groups.
func (s *Scan) matchCard(text []byte, i, n int) (start, end int) {
	const maxDigits = 19
	if n != 4 && n < 12 {
		return 0, 0
	}
	digits := make([]byte, 0, maxDigits)
	for at := i; len(digits)+n <= maxDigits; {
		digits = append(digits, text[at:at+n]...)
		at += n
		if len(digits) >= 12 && isIssued(digits) && passesLuhn(digits) && isolated(text, i, at) {
			// Few cards have 12 or 19 digits, but many IDs do, and a tenth of them pass the Luhn check.
			if n != 12 && n != maxDigits && !isSeries(digits) && (n < 12 || !s.looksLikeID(text, i, at)) {
				start, end = i, at
			} else if s.namedCard || s.near(text, i, at, cardWords) {
				start, end, s.namedCard = i, at, true
			}
		}
		gap := prefixLength(text[at:], separators)
		if n > 6 || gap == 0 {
			break
		}
		at += gap
		if n = digit.run(text[at:]); n < 3 || n > 6 {
			break
		}
	}
	return start, end
}

// isSeries reports whether each group of four digits is close to the previous group, as in a list of
// ports or years.
func isSeries(digits []byte) bool {
	const maxStep = 100
	previous := 0
	for i := 0; i+4 <= len(digits); i += 4 {
		group := 0
		for _, c := range digits[i : i+4] {
			group = group*10 + int(c-'0')
		}
		if step := max(group-previous, previous-group); i > 0 && (step == 0 || step > maxStep) {
			return false
		}
		previous = group
	}
	return true
}

func isIssued(digits []byte) bool {
	first := string(digits[:4])
	return slices.ContainsFunc(issuers, func(is issuer) bool {
		return is.from <= first && first <= is.to && slices.Contains(is.lengths, len(digits))
	})
}

func passesLuhn(digits []byte) bool {
	sum := 0
	for i, c := range digits {
		d := int(c - '0')
		if (len(digits)-i)%2 == 0 {
			d = d*2%10 + d/5
		}
		sum += d
	}
	return sum%10 == 0
}

// ibanLengths lists each country code, followed by the length of its IBANs.
const ibanLengths = "AD24 AE23 AL28 AT20 AZ28 BA20 BE16 BG22 BH22 BI27 BR29 BY28 CH21 CR22 CY28 " +
	"CZ24 DE22 DJ27 DK18 DO28 EE20 EG29 ES24 FI18 FK18 FO18 FR27 GB22 GE22 GI23 GL18 GR27 GT28 " +
	"HN28 HR21 HU28 IE22 IL23 IQ23 IS26 IT27 JO30 KW30 KZ20 LB28 LC32 LI21 LT20 LU20 LV21 LY25 " +
	"MC27 MD24 ME22 MK19 MN20 MR27 MT31 MU30 NI28 NL18 NO15 OM23 PK24 PL28 PS29 PT25 QA29 RO24 " +
	"RS22 RU33 SA24 SC31 SD18 SE24 SI19 SK24 SM27 SO23 ST25 SV28 TL23 TN24 TR26 UA29 VA22 VG24 " +
	"XK20 YE30"

const toUpper = ^byte('a' - 'A') // a mask for ASCII letters

// matchIBAN matches an IBAN whose check digits are at offset i, with or without spaces.
func matchIBAN(text []byte, i, n int) (start, end int) {
	start = i - 2
	if n < 2 || !letter.has(text, start, 2) || !startsWord(text, start) {
		return 0, 0
	}
	row := strings.Index(ibanLengths, string([]byte{text[start] & toUpper, text[start+1] & toUpper}))
	if row < 0 {
		return 0, 0
	}
	length := int(ibanLengths[row+2]-'0')*10 + int(ibanLengths[row+3]-'0')
	remainder := 0
	end = i + 2
	for range length - 4 {
		if end += prefixLength(text[end:], spaces); !alnum.at(text, end) {
			return 0, 0
		}
		remainder = mod97(remainder, text[end])
		end++
	}
	for _, c := range text[start : i+2] {
		remainder = mod97(remainder, c)
	}
	if remainder != 1 || alnum.at(text, end) {
		return 0, 0
	}
	return start, end
}

// mod97 appends c to a number modulo 97. The letters stand for 10 to 35.
func mod97(remainder int, c byte) int {
	if c <= '9' {
		return (remainder*10 + int(c-'0')) % 97
	}
	return (remainder*100 + int(c&toUpper-'A') + 10) % 97
}
