package mcp

import (
	"bytes"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// MaxID is the maximum length of an ID's JSON text, in bytes. IDs are embedded in event IDs and
// call records.
const MaxID = 256

// An ID is a request ID as JSON text: a string or an arbitrary-precision integer. The empty ID
// means no ID. IDs are canonical and can be compared with ==. Strings use one form of escaping, and
// integers have no fraction or exponent, because clients that only have floating-point numbers
// write 7 as 7.0 or 7e0.
type ID string

// TextID returns the ID for the string s.
func TextID(s string) ID { return ID(Quote(s)) }

// NumberID returns the ID for the number n.
func NumberID(n int64) ID { return ID(strconv.FormatInt(n, 10)) }

// ParseID parses a string, or an integer in any notation. It returns false for anything else,
// including null, fractions and input longer than MaxID.
func ParseID(raw []byte) (ID, bool) {
	if len(raw) == 0 || len(raw) > MaxID {
		return "", false
	}
	if raw[0] == '"' {
		if bytes.IndexByte(raw, '\\') < 0 {
			return ID(raw), true
		}
		text, ok := strictjson.Text(raw)
		return TextID(text), ok
	}
	for _, c := range raw {
		if c < '0' || c > '9' {
			return integer(string(raw))
		}
	}
	return ID(raw), true
}

// integer parses a number that has a sign, fraction or exponent.
func integer(text string) (ID, bool) {
	mantissa, power := text, 0
	if at := strings.IndexAny(text, "eE"); at >= 0 {
		var err error
		if power, err = strconv.Atoi(text[at+1:]); err != nil || power < -MaxID || power > MaxID {
			return "", false
		}
		mantissa = text[:at]
	}
	mantissa, negative := strings.CutPrefix(mantissa, "-")
	whole, fraction, _ := strings.Cut(mantissa, ".")
	digits := whole + fraction
	if whole == "" || strings.Trim(digits, "0123456789") != "" {
		return "", false
	}
	// Apply the exponent. Any digits after the decimal point must be zeros.
	if point := len(whole) + power; point < len(digits) {
		point = max(point, 0)
		if strings.Trim(digits[point:], "0") != "" {
			return "", false
		}
		digits = digits[:point]
	} else {
		digits += strings.Repeat("0", point-len(digits))
	}
	digits = strings.TrimLeft(digits, "0")
	switch {
	case len(digits) >= MaxID:
		return "", false
	case digits == "":
		return "0", true
	case negative:
		return ID("-" + digits), true
	}
	return ID(digits), true
}

// Text returns the value of a string ID, and false for other IDs.
func (id ID) Text() (string, bool) { return strictjson.Text([]byte(id)) }

// Number returns id as a numeric ID, even if it was converted to a string in transit. It returns ""
// if id is not a number.
func (id ID) Number() ID {
	if text, ok := id.Text(); ok {
		id = ID(text)
	}
	if id == "" || id[0] == '"' {
		return ""
	}
	number, _ := ParseID([]byte(id))
	return number
}
