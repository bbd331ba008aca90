package condition

import (
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// An escapeCheck reports whether a server that resolves the ".." segments of the string x could reach
// a path for which a test with the given operand has another result. The test then fails. It cannot use the
// resolved path instead, because that depends on the server's decoding, working directory and links.
type escapeCheck func(b *budget, x ref.Val, operand string) bool

// escapesPrefix is the check of startsWith and of orderings. The prefix itself can start with "..".
func escapesPrefix(b *budget, x ref.Val, prefix string) bool {
	directory := prefix[:strings.LastIndexAny(prefix, `/\`)+1]
	s := stringOf(x)
	if strings.HasPrefix(directory, "..") {
		s = strings.TrimPrefix(s, directory)
	}
	return climbs(b, s) && isConfined(x, prefix)
}

// escapesPattern returns the check of matches.
func escapesPattern(pattern string) escapeCheck {
	tree, err := syntax.Parse(pattern, syntax.Perl)
	if err == nil && !isAnchored(tree) {
		return func(b *budget, x ref.Val, _ string) bool { return climbs(b, stringOf(x)) && isPath(x) }
	}
	literals := regexpEscape.ReplaceAllString(pattern, "$1")
	return func(b *budget, x ref.Val, _ string) bool { return climbs(b, stringOf(x)) && isConfined(x, literals) }
}

// isAnchored reports whether r matches only at the start of a string.
func isAnchored(r *syntax.Regexp) bool {
	if r.Op == syntax.OpAlternate {
		return !slices.ContainsFunc(r.Sub, func(r *syntax.Regexp) bool { return !isAnchored(r) })
	}
	return r.Op == syntax.OpBeginText || (r.Op == syntax.OpConcat || r.Op == syntax.OpCapture) && isAnchored(r.Sub[0])
}

// escapesWhole is the check of equality.
func escapesWhole(b *budget, x ref.Val, whole string) bool {
	return whole != "" && climbs(b, stringOf(x)) && isConfined(x, whole) && hasLastSegment(x, whole)
}

// escapesPart is the check of contains and endsWith.
func escapesPart(b *budget, x ref.Val, part string) bool {
	return part != "" && climbs(b, stringOf(x)) && isPath(x) && hasLastSegment(x, part)
}

// hasLastSegment reports whether x has the last segment of part. If not, x cannot resolve to a path with part.
func hasLastSegment(x ref.Val, part string) bool {
	part = strings.TrimRight(record.Plain(part), "/")
	return strings.Contains(strictjson.FoldName(record.Plain(stringOf(x))), strictjson.FoldName(part[strings.LastIndex(part, "/")+1:]))
}

var (
	padding      = strings.NewReplacer(" ", "", "\x00", "/")
	regexpEscape = regexp.MustCompile(`\\(?:([\\/])|.)`)
	textName     = regexp.MustCompile(`(?i)^((new|old)_?(str|string|text)|(text|content|body|message|comment|description|title|prompt|query|sql|code|script|command|cmd|patch|diff)s?)$`)
	pathName     = regexp.MustCompile(`(?i)(path|file_?name|file|dir|directory|directories|folder|ur[il]|source|src|destination|de?st|target|key|prefix|location|cwd|root)s?$`)
)

// climbs reports whether s has a ".." segment, also for a server that trims segments or stops at a NUL.
func climbs(b *budget, s string) bool {
	return b.elapse(len(s)) == nil && strings.ContainsAny(s, ".%") && record.Climbs(padding.Replace(record.Plain(strings.TrimSpace(s))))
}

// isConfined reports whether x counts as a path in a test of its start. Such a test can confine a caller to a
// directory, so the result does not depend on the value.
func isConfined(x ref.Val, operand string) bool {
	return strings.ContainsAny(operand, `/\`) || !isText(x)
}

// isPath reports whether x counts as a path in a search, which conditions also apply to prose and code.
func isPath(x ref.Val) bool {
	if a := namedArgument(x); a != nil && pathName.MatchString(a.name) {
		return true
	}
	s := strings.TrimSpace(stringOf(x))
	firstWord, _, hasSpace := strings.Cut(s, " ")
	return !isText(x) && !strings.Contains(s, "\n") && (!hasSpace || strings.ContainsAny(firstWord, `/\`))
}

// isText reports whether x is an argument for prose or code. Nested names do not count, because a caller can
// choose the keys of an object.
func isText(x ref.Val) bool {
	a := namedArgument(x)
	return a != nil && !a.isName && a.parent != nil && a.parent.parent == nil && textName.MatchString(a.name)
}

// namedArgument returns the argument x, or the array that contains it. It returns nil for a computed value.
func namedArgument(x ref.Val) *argument {
	a, _ := x.(*argument)
	for a != nil && a.index >= 0 && a.parent != nil {
		a = a.parent
	}
	return a
}

func stringOf(x ref.Val) string { return string(plain(x).(types.String)) }

// escaped returns the error for a value that an escapeCheck has reported.
func escaped(x ref.Val) ref.Val {
	what := "a value"
	if a, ok := x.(*argument); ok {
		what = a.path()
	}
	return types.WrapErr(errorf(`%s has a ".." segment, so servers could read a different path; send the path without it`, what))
}
