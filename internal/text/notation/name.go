package notation

import (
	"fmt"
	"unicode"
)

// CheckName returns an error if a name has white space or an invisible character that was probably
// pasted by accident. A rule with such a name looks correct and matches nothing. Spaces between
// words are allowed, and so are the joiners that some scripts need inside words.
func CheckName(name string) error {
	runes := []rune(name)
	for i, r := range runes {
		atEdge := i == 0 || i == len(runes)-1 || isSeparator(runes[i-1]) || isSeparator(runes[i+1])
		switch {
		case !atEdge && (r == ' ' || r == '\u3000' || r == '\u200c' || r == '\u200d'):
		case r == ' ':
			return fmt.Errorf("%.80q has a stray space", name)
		case unicode.IsSpace(r) || unicode.In(r, unicode.Cc, unicode.Cf, unicode.Other_Default_Ignorable_Code_Point):
			return fmt.Errorf("%.80q has the invisible character %U", name, r)
		}
	}
	return nil
}

// isSeparator reports whether r separates the parts of a subject or a resource.
func isSeparator(r rune) bool { return r == '#' || r == ':' || r == '/' || r == '!' }
