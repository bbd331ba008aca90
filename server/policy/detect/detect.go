// Package detect finds secrets, personal data and invisible characters in text, for guardrails.
// Call [New] once per configuration, [Set.Scan] once per message, and [Scan.Find] for each string
// in the message. Detectors catch accidents; they do not decode text that hides data.
package detect

import (
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// Names of built-in detectors.
const (
	Secrets     = "secrets"     // vendor tokens and private keys
	Credentials = "credentials" // the strings passed to Set.Scan
	Card        = "card"        // payment card numbers
	IBAN        = "iban"        // international bank account numbers
	Email       = "email"       // email addresses
	SSN         = "ssn"         // US Social Security numbers
	Invisible   = "invisible"   // characters that a model reads but a person does not see
)

// Names lists the built-in detectors.
var Names = []string{Secrets, Credentials, Card, IBAN, Email, SSN, Invisible}

// A Set is a group of detectors. It is safe for concurrent use.
type Set struct {
	names  []string // in the order of Names
	groups []*group // of the patterns
}

// New returns a Set of the named built-in detectors and the patterns, which are Go regular
// expressions. It builds no tables, so it is cheap enough to validate a configuration.
func New(names, patterns []string) (*Set, error) {
	for _, name := range names {
		if !slices.Contains(Names, name) {
			return nil, fault.New(fault.Invalid, "invalid detector %q: must be one of %s", name, strings.Join(Names, ", ")).AtField("detect")
		}
	}
	s := &Set{}
	for _, name := range Names {
		if slices.Contains(names, name) {
			s.names = append(s.names, name)
		}
	}
	var parsed []*pattern
	for _, pattern := range patterns {
		re, err := regexp.Compile(pattern)
		if err != nil {
			return nil, fault.New(fault.Invalid, "invalid pattern %q: %v", pattern, err).AtField("patterns")
		}
		tree, err := syntax.Parse(pattern, syntax.Perl)
		if err != nil || matchesEmpty(tree) {
			return nil, fault.New(fault.Invalid, "invalid pattern %q: must not match the empty string", pattern).
				AtField("patterns").
				WithHint("require at least one character, for example with + instead of *")
		}
		parsed = append(parsed, newPattern(re, tree, maxTables/len(patterns)))
	}
	s.groups = groupsOf(parsed)
	return s, nil
}

// matchesEmpty reports whether re can match without consuming a character. Matching re against ""
// would miss expressions such as \b.
func matchesEmpty(re *syntax.Regexp) bool {
	switch re.Op {
	case syntax.OpNoMatch, syntax.OpLiteral, syntax.OpCharClass, syntax.OpAnyChar, syntax.OpAnyCharNotNL:
		return false
	case syntax.OpCapture, syntax.OpPlus, syntax.OpAlternate:
		return slices.ContainsFunc(re.Sub, matchesEmpty)
	case syntax.OpRepeat:
		return re.Min == 0 || matchesEmpty(re.Sub[0])
	case syntax.OpConcat:
		return !slices.ContainsFunc(re.Sub, func(sub *syntax.Regexp) bool { return !matchesEmpty(sub) })
	default: // assertions, * and ?
		return true
	}
}
