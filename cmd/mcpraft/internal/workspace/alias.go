package workspace

import (
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"
)

// MaxAlias is the maximum length of an upstream alias.
const MaxAlias = 16

// AliasOf converts name to an upstream alias. It lowercases letters, strips accents and replaces
// other non-alphanumeric characters with "-". It returns "" if nothing remains.
func AliasOf(name string) string {
	var b strings.Builder
	for _, r := range strings.ToLower(norm.NFKD.String(name)) {
		switch {
		case unicode.Is(unicode.Mn, r): // drop accents that NFKD split off
		case r >= 'a' && r <= 'z' || r >= '0' && r <= '9':
			b.WriteRune(r)
		case b.Len() > 0 && !strings.HasSuffix(b.String(), "-"):
			b.WriteByte('-')
		}
	}
	alias := b.String()
	return strings.Trim(alias[:min(len(alias), MaxAlias)], "-")
}
