package notation

import (
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"
)

// A Size is a number of bytes, written with a binary unit: "512B", "64KiB",
// "32MiB", "4GiB", "1TiB". Zero is "0B".
type Size int64

// sizeUnits is in descending order so that String picks the largest unit that divides evenly.
var sizeUnits = []struct {
	name  string
	bytes int64
}{
	{"TiB", 1 << 40},
	{"GiB", 1 << 30},
	{"MiB", 1 << 20},
	{"KiB", 1 << 10},
	{"B", 1},
}

// Bytes returns s as a number of bytes.
func (s Size) Bytes() int64 { return int64(s) }

// UnmarshalText parses a size such as "64KiB", "0.5 GiB" or "512Mi". It rejects units such as MB,
// which can be either decimal or binary.
func (s *Size) UnmarshalText(text []byte) error {
	in := strings.TrimSpace(string(text))
	end := strings.IndexFunc(in, func(r rune) bool { return r != '.' && (r < '0' || r > '9') })
	if end < 0 {
		end = len(in)
	}
	number, unit := in[:end], strings.TrimLeft(in[end:], " ")
	count, ok := new(big.Rat).SetString(number)
	if !ok {
		return fmt.Errorf("%q is not a size: use a value such as 64KiB, 32MiB or 4GiB", in)
	}
	for _, u := range sizeUnits {
		if !strings.EqualFold(unit, u.name) && !(len(unit) == 2 && strings.EqualFold(unit+"B", u.name)) {
			continue
		}
		bytes := count.Mul(count, new(big.Rat).SetInt64(u.bytes))
		if !bytes.IsInt() {
			return fmt.Errorf("%q is not a whole number of bytes", in)
		}
		if bytes.Num().Cmp(big.NewInt(math.MaxInt64)) > 0 {
			return fmt.Errorf("%q is larger than 8 EiB", in)
		}
		*s = Size(bytes.Num().Int64())
		return nil
	}
	switch {
	case unit == "":
		return fmt.Errorf("%q has no unit: use %sB for bytes or %sMiB for mebibytes", in, number, number)
	case len(unit) <= 2 && strings.ContainsAny(unit[:1], "kKmMgGtT"):
		return fmt.Errorf("%q has the unsupported unit %q: use a binary unit, such as %s%siB", in, unit, number, strings.ToUpper(unit[:1]))
	default:
		return fmt.Errorf("%q has the unknown unit %q: use B, KiB, MiB, GiB or TiB", in, unit)
	}
}

// String formats s in the largest unit that gives a whole number.
func (s Size) String() string {
	for _, u := range sizeUnits {
		if s != 0 && int64(s)%u.bytes == 0 {
			return strconv.FormatInt(int64(s)/u.bytes, 10) + u.name
		}
	}
	return "0B"
}

// MarshalText returns the same text as String.
func (s Size) MarshalText() ([]byte, error) { return []byte(s.String()), nil }
