package serverentry

import (
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/clientfile"
)

// thenWord separates a statement that sets variables from the program.
const thenWord = "&&"

var (
	promptPrefix = regexp.MustCompile(`^(?:[$%>❯]|PS(?: [^>\n]*)?>|[A-Za-z]:\\[^>\s]*>)\s+`)

	// wordGap matches what separates two words. A text field turns the line break after a backslash into a space.
	wordGap = regexp.MustCompile(`^(?:[ \t]|\\[ \t\r\n]|[\^` + "`" + `][ \t]*\r?\n|# [^\n]*)+`)

	statementEnd  = regexp.MustCompile(`^(?:&&|;|\r?\n)\s*`)
	bracketed     = regexp.MustCompile(`^(?:` + clientfile.BracketedPattern + `)`)
	loneBacktick  = regexp.MustCompile("^`(?:\\s|$)")
	escapedSpace  = regexp.MustCompile(`^\\ [^\s-]`)
	shellVariable = regexp.MustCompile(`^\$[A-Za-z_]\w*`)
	windowsRoot   = regexp.MustCompile(`(?:^|=)(?:[A-Za-z]:|%\w+%|\$env:\w+)$`)
)

// splitLine returns the words of a line as a POSIX shell would pass them, or as cmd would if windows is set. It expands
// nothing, and writes a reference of the shell as ${NAME}. It retains placeholders and leftover continuations, so that
// checkValue can name them.
func splitLine(line string, windows bool) ([]string, error) {
	var words []string
	setsVariables := false
	rest := promptPrefix.ReplaceAllString(strings.Trim(line, " \t\r\n"), "")
	for {
		rest = rest[len(wordGap.FindString(rest)):]
		if rest == "" {
			return words, nil
		}
		if end := statementEnd.FindString(rest); end != "" {
			rest = rest[len(end):]
			if len(words) == 0 { // after a comment
				continue
			}
			if !setsVariables {
				return nil, unconvertible("it has several commands", "give only the command that starts the server")
			}
			words = append(words, thenWord)
			setsVariables = false
			continue
		}
		scanner := wordScanner{rest: rest, windows: windows}
		if err := scanner.scan(); err != nil {
			return nil, err
		}
		word := scanner.word.String()
		setsVariables = setsVariables || slices.Contains(variableCommands, word)
		words = append(words, word)
		rest = scanner.rest
	}
}

// A wordScanner reads the word at the start of rest.
type wordScanner struct {
	rest    string
	word    strings.Builder
	windows bool // a backslash, a single quote and a dollar sign are ordinary characters
}

// take moves n bytes from rest to the word.
func (s *wordScanner) take(n int) {
	s.word.WriteString(s.rest[:n])
	s.rest = s.rest[n:]
}

func (s *wordScanner) scan() error {
	for s.rest != "" && !s.atWordEnd() {
		var err error
		switch c := s.rest[0]; {
		case c == '"', c == '\'' && !s.windows:
			err = s.quoted(c)
		case c == '\\':
			s.backslash()
		case c == '$':
			err = s.dollar()
		case c == '<' && bracketed.MatchString(s.rest):
			s.take(len(bracketed.FindString(s.rest)))
		case c == '`' && loneBacktick.MatchString(s.rest):
			s.take(1)
		case strings.IndexByte("|&<>`", c) >= 0:
			err = errOperator()
		default:
			s.take(1)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *wordScanner) atWordEnd() bool {
	if s.word.Len() > 0 && escapedSpace.MatchString(s.rest) {
		return false
	}
	isComment := s.rest[0] == '#' // only at the start of a word
	return statementEnd.MatchString(s.rest) || !isComment && wordGap.MatchString(s.rest)
}

func (s *wordScanner) backslash() {
	const longestRoot = 64
	before := s.word.String()
	s.windows = s.windows || windowsRoot.MatchString(before[max(0, len(before)-longestRoot):])
	if !s.windows && len(s.rest) > 1 {
		s.rest = s.rest[1:]
	}
	s.take(1)
}

func (s *wordScanner) dollar() error {
	name := shellVariable.FindString(s.rest)
	switch {
	case strings.HasPrefix(s.rest, "$("):
		return errOperator()
	case name == "", s.windows, strings.HasPrefix(s.rest, "$env:"):
		s.take(1)
	case name != strings.ToUpper(name): // more likely a part of a password
		s.take(len(name))
	default:
		s.word.WriteString(Reference(name[1:]))
		s.rest = s.rest[len(name):]
	}
	return nil
}

func (s *wordScanner) quoted(quote byte) error {
	expands := quote == '"' && !s.windows
	s.rest = s.rest[1:]
	for s.rest != "" {
		switch c := s.rest[0]; {
		case c == quote:
			s.rest = s.rest[1:]
			return nil
		case expands && c == '\\' && len(s.rest) > 1 && strings.IndexByte("\"\\$`", s.rest[1]) >= 0:
			s.rest = s.rest[1:]
			s.take(1)
		case expands && c == '$':
			if err := s.dollar(); err != nil {
				return err
			}
		default:
			s.take(1)
		}
	}
	return unconvertible("it has an open quote", "close the quote with the same straight quote, and not with a curly quote")
}

func errOperator() error {
	return unconvertible("it has an operator of a shell, such as |, > or $(", "remove it, or put a value with special characters in single quotes")
}
