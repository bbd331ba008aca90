package condition

import (
	"regexp"
	"strings"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"github.com/mcpraft/mcpraft/fsm/record"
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
	return climbs(b, s) && (directory != "" || isPath(x))
}

// escapesPattern is the check of matches.
func escapesPattern(b *budget, x ref.Val, pattern string) bool {
	return climbs(b, stringOf(x)) && (strings.Contains(pattern, "/") || strings.Contains(pattern, `\\`) || isPath(x))
}

// escapesPart is the check of equality, contains and endsWith. Resolving a path adds no segment, so the
// result is certain if x lacks the last segment of part.
func escapesPart(b *budget, x ref.Val, part string) bool {
	if part == "" || !climbs(b, stringOf(x)) || !strings.ContainsAny(part, `/\`) && !isPath(x) {
		return false
	}
	part = strings.TrimRight(record.Plain(part), "/")
	return strings.Contains(fold(record.Plain(stringOf(x))), fold(part[strings.LastIndex(part, "/")+1:]))
}

// climbs reports whether s has a ".." segment, also for a server that trims s.
func climbs(b *budget, s string) bool {
	return b.elapse(len(s)) == nil && record.Climbs(strings.TrimSpace(s))
}

var pathName = regexp.MustCompile(`(?i)(path|file_?name|file|dir|directory|directories|folder|ur[il])s?$`)

// isPath reports whether x counts as a path in a test without a slash. Other text, such as a query, can
// contain "..".
func isPath(x ref.Val) bool {
	if !strings.ContainsAny(stringOf(x), " \t\n") {
		return true
	}
	a, ok := x.(*argument)
	for ok && a.index >= 0 && a.parent != nil {
		a = a.parent
	}
	return ok && pathName.MatchString(a.name)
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
