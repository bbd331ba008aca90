package strictjson

import (
	"testing"
	"unicode"
)

func TestFoldNameCoversSimpleCaseFolding(t *testing.T) {
	for r := range rune(unicode.MaxRune) {
		if other := unicode.SimpleFold(r); other != r && FoldName(string(r)) != FoldName(string(other)) {
			t.Errorf("%U and %U differ", r, other)
		}
	}
}
