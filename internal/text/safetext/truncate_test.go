package safetext

import "testing"

func TestTruncateReturnsWholeCharactersWithinTheLimit(t *testing.T) {
	for _, c := range []struct{ text, mark, want string }{
		{"abcdef", "…", "abcdef"},
		{"abcdefg", "…", "abc…"},
		{"abcdeé", "", "abcde"},
		{"abéxyz", "…", "ab…"},
		{"a\xffb", "", "a\ufffdb"},
		{"abcd\xff", "", "abcd"},
	} {
		if got := Truncate(c.text, 6, c.mark); got != c.want {
			t.Errorf("Truncate(%q, 6, %q) = %q, want %q", c.text, c.mark, got, c.want)
		}
	}
}
