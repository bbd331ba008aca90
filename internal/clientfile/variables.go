package clientfile

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/savedfile"
)

// An UnclearLine is a line of a .env file that shells, Node.js, Python and Docker Compose do not read alike.
// It contains no part of a value.
type UnclearLine struct {
	Number int
	Name   string // of its variable; "" if the line can belong to any variable
	Reason string // includes the fix
}

func (u UnclearLine) Error() string {
	if u.Name == "" {
		return fmt.Sprintf("line %d %s", u.Number, u.Reason)
	}
	return fmt.Sprintf("the value of %s in line %d %s", u.Name, u.Number, u.Reason)
}

var (
	assignment  = regexp.MustCompile(`^(?:export[ \t]+)?([A-Za-z_][\w.-]*)(?:[ \t]*=|:[ \t])`)
	comment     = regexp.MustCompile(`[ \t]#.*`)
	expansion   = regexp.MustCompile(`\$[\w{($]`)
	windowsPath = regexp.MustCompile(`^(?:[A-Za-z]:|\.)\\`)
	lineBreaks  = strings.NewReplacer(`\n`, "\n", `\r`, "\r")
)

// Variables parses a .env file. Each line is NAME=value, with an optional "export" before it and a comment after it.
// A quoted value can have several lines. The result omits the variables of the unclear lines, which are in order.
//
// The libraries for this format expand variables, name no line, and quote the file in their errors.
func Variables(text []byte) (all map[string]string, unclear []UnclearLine) {
	all = make(map[string]string)
	rest := savedfile.UnixLines(string(text))
	for number := 1; rest != ""; number++ {
		rest = strings.TrimLeft(rest, " \t")
		line, next, _ := strings.Cut(rest, "\n")
		match := assignment.FindStringSubmatch(line)
		if match == nil {
			if strings.TrimSpace(line) != "" && line[0] != '#' {
				unclear = append(unclear, UnclearLine{Number: number, Reason: "is not NAME=VALUE; put a value of several lines in quotes"})
			}
			rest = next
			continue
		}
		name := match[1]
		value, next, reason := valueAt(rest[len(match[0]):])
		if all[name] = value; reason != "" {
			delete(all, name)
			unclear = append(unclear, UnclearLine{number, name, reason})
		}
		number += strings.Count(strings.TrimSuffix(rest[:len(rest)-len(next)], "\n"), "\n")
		rest = next
	}
	return all, unclear
}

// valueAt returns the value at the start of text and the lines after it, or the reason why the value is unclear.
func valueAt(text string) (value, next, reason string) {
	const useQuotes = "; put the whole value in single quotes"
	const hasDollar = "has a $, which some programs expand; for a literal $, put the whole value in single quotes; " +
		"for a reference to another variable, write that variable's value in its place"
	quoted := strings.TrimLeft(text, " \t")
	if !strings.HasPrefix(quoted, `"`) && !strings.HasPrefix(quoted, `'`) {
		value, next, _ = strings.Cut(text, "\n")
		switch value = strings.TrimSpace(comment.ReplaceAllString(value, "")); {
		case strings.Contains(value, "#"):
			reason = "has a #, at which some programs cut it" + useQuotes
		case strings.HasPrefix(value, "“"), strings.HasPrefix(value, "‘"):
			reason = "starts with a curly quote; use straight quotes"
		case strings.HasPrefix(value, "`"):
			reason = "starts with a backtick, which some programs take for a quote" + useQuotes
		case expansion.MatchString(value):
			reason = hasDollar
		}
		return value, next, reason
	}
	value, after, closed := strings.Cut(quoted[1:], quoted[:1])
	after, next, _ = strings.Cut(after, "\n")
	switch after = strings.TrimSpace(after); {
	case !closed:
		reason = "has no closing quote"
	case after != "" && after[0] != '#':
		reason = "continues after its closing quote; use the other kind of quotes around it"
	case quoted[0] == '\'':
	case expansion.MatchString(value):
		reason = hasDollar
	case windowsPath.MatchString(value), strings.Contains(lineBreaks.Replace(value), `\`):
		reason = "has a backslash, which some programs remove" + useQuotes
	default:
		value = lineBreaks.Replace(value)
	}
	return value, next, reason
}
