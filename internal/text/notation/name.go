package notation

import (
	"fmt"
	"strings"
	"unicode"
)

// CheckName returns an error if a subject or a resource has white space or an invisible character
// that was probably pasted by accident. A rule with such a name looks correct and matches nothing.
// The text after the first # comes from an identity provider, so it has no separators.
func CheckName(name string) error {
	prefix, rest, _ := strings.Cut(name, "#")
	for _, part := range strings.FieldsFunc(prefix, isSeparator) {
		if err := checkPart(name, part); err != nil {
			return err
		}
	}
	return checkPart(name, rest)
}

// CheckBareName is like CheckName, for a name without a kind or an issuer, such as a group.
func CheckBareName(name string) error { return checkPart(name, name) }

// checkPart checks one part of name. Spaces between words are allowed, and so are the joiners that
// some scripts need inside words.
func checkPart(name, part string) error {
	runes := []rune(part)
	for i, r := range runes {
		atEdge := i == 0 || i == len(runes)-1
		joinsWords := r == ' ' || r == '\u3000' || r == '\u200c' || r == '\u200d'
		switch {
		case joinsWords && !atEdge:
		case r == ' ':
			return fmt.Errorf("%.80q has a stray space", name)
		case unicode.IsSpace(r) || unicode.In(r, unicode.Cc, unicode.Cf, unicode.Other_Default_Ignorable_Code_Point):
			return fmt.Errorf("%.80q has the invisible character %U", name, r)
		}
	}
	return nil
}

// isSeparator reports whether r separates the parts of a subject or a resource.
func isSeparator(r rune) bool { return r == ':' || r == '/' || r == '!' }
