package rest

import (
	"testing"
	"unicode"
)

func TestAReservedParameterIsReservedInEveryCase(t *testing.T) {
	for r := range rune(unicode.MaxRune) {
		if other := unicode.SimpleFold(r); other != r && !(Reserved{Query: []string{string(r)}}).Has(InQuery, string(other)) {
			t.Errorf("%U is reserved, but %U is not", r, other)
		}
	}
}
