package serverentry

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/mcpraft/mcpraft/internal/clientfile"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/redact"
)

// A Damage is a trace that a document, another shell or another tool has left in a pasted line.
// It contains no part of a value.
type Damage struct {
	Where string // such as "the value of API_KEY"
	Cause string // completes "Where has"
	Fix   string
}

// Fault returns d as an error. otherwise tells how to pass the same text on purpose.
func (d *Damage) Fault(otherwise string) *fault.Error {
	return fault.New(fault.Invalid, "cannot use the line: %s has %s", d.Where, d.Cause).
		WithHint("%s; if the text is intended, %s", d.Fix, otherwise)
}

// literalHint tells how a package receives any text.
const literalHint = "store it with mcpraft credentials add NAME --variable VARIABLE --value-file FILE, " +
	"add --credential NAME, and write '${VARIABLE}' for an argument"

const (
	dashes       = "‐‑‒–—―−"
	doubleQuotes = "“”„‟"
	singleQuotes = "‘’‚‛"
)

var (
	// dashedFlag matches a flag with a typographic dash at its start or in its name.
	dashedFlag = regexp.MustCompile(`^-*[` + dashes + `][-` + dashes + `]*(?:[A-Za-z][^\s=]*(?:=|$)|$)|^--?[\w-]+[` + dashes + `]`)

	// continued matches a continuation next to a flag, or after a space.
	continued = regexp.MustCompile("^[\\s^`\\\\]+--?[A-Za-z][\\w-]*(?:=|$)|^\\r?\\n\\S+$|^--?[\\w-]+[\\^`\\\\]$|^\\S+ +[\\^`\\\\]$")

	separatorName = regexp.MustCompile(`(?i)sep|delim|escape|quote|prefix|char`)

	// foreignReference matches the references that no other text resembles.
	foreignReference = regexp.MustCompile(`(?:^|[^$])(?:\$\{\w+:[^{}]*\}|\$\{\{[^{}]*\}\}|\$\{(?:workspace|user_config\.)\w*\}|(?i:\$env:)\w)|` +
		`(?:^|[=\s/:])\{(?:env|file):[^{}\s]+\}|(?:^|=)\$\([a-z][^()]*\)`)

	// likelyReference matches the references that can also be a part of a sentence or a password.
	likelyReference = regexp.MustCompile(`(?:^|[^\w%])%[A-Z_][A-Z0-9_]{2,}%(?:$|\W)|` +
		`(?:^|[ =:/,"])\$(?:[A-Z][A-Z0-9]*_[A-Z0-9_]+|[A-Z]*(?:KEY|TOKEN|SECRET|PASSWORD|PWD|URL|HOST|USER))(?:$|[ :/\\&@,?"])`)

	bracketedName   = regexp.MustCompile(clientfile.BracketedPattern)
	yourPlaceholder = regexp.MustCompile(`\bYOUR_[A-Z0-9_]+|(?i:(?:^|[ =])your[-_][a-z_-]*(?:key|token|secret|password)(?:[-_]here)?$)`)
	namedValue      = regexp.MustCompile(`(?s)^(-{0,2}[\w.-]+)=(.*)$`)
)

// FindDamage returns the first damage in the words of a line or in its variables, or nil.
func FindDamage(words, variables []string) *Damage {
	previous := ""
	for i, word := range words {
		if d := checkWord(previous, word); d != nil {
			d.Where = fmt.Sprintf("word %d of the command", i+1)
			return d
		}
		previous = word
	}
	for _, variable := range variables {
		name, value, _ := strings.Cut(variable, "=")
		if d := checkValue(name, value); d != nil {
			d.Where = "the value of a variable"
			if variableName.MatchString(name) {
				d.Where = "the value of " + name
			}
			return d
		}
	}
	return nil
}

// checkWord checks a word, which can be the value of the previous word, or have the form NAME=VALUE.
func checkWord(previous, word string) *Damage {
	if !strings.HasPrefix(previous, "-") || strings.Contains(previous, "=") {
		previous = ""
	}
	if parts := namedValue.FindStringSubmatch(word); parts != nil {
		if d := checkValue(parts[1], parts[2]); d != nil {
			return d
		}
	}
	return checkValue(previous, word)
}

// checkValue returns the damage in the value of the named flag or variable, or nil. The name can be empty.
func checkValue(name, value string) *Damage {
	const sentenceWords = 4
	isSentence := len(strings.Split(value, " ")) >= sentenceWords && !strings.HasPrefix(value, "{")
	isSeparator := separatorName.MatchString(name) && utf8.RuneCountInString(value) == 1
	if isSeparator {
		return nil
	}
	if r, found := strayInvisible(value); found {
		kind := "invisible character"
		if unicode.Is(unicode.Zs, r) {
			kind = "non-breaking or wide space"
		}
		return &Damage{Cause: fmt.Sprintf("the %s %U", kind, r), Fix: "type that part again"}
	}
	switch {
	case hasCurlyQuotes(value):
		return &Damage{Cause: "curly quotes around its value", Fix: "replace them with straight quotes"}
	case dashedFlag.MatchString(value), hasDashInToken(name, value):
		return errDash()
	case isContinuation(value), continued.MatchString(value):
		return &Damage{Cause: "a leftover line continuation (^, ` or \\)", Fix: "remove it, and write the command on one line"}
	case foreignReference.MatchString(value), !isSentence && likelyReference.MatchString(value):
		return &Damage{Cause: "a reference of another tool or shell, which nodes do not expand", Fix: "give the value itself, or define a variable and write '${NAME}'"}
	case !isSentence && hasPlaceholder(value):
		return &Damage{Cause: "a placeholder, such as <KEY> or YOUR_KEY", Fix: "replace it with the actual value"}
	}
	return nil
}

func errDash() *Damage {
	return &Damage{Cause: "a typographic dash instead of a hyphen", Fix: "type - or -- in its place"}
}

func isInvisible(r rune) bool {
	return r != ' ' && unicode.In(r, unicode.Cf, unicode.Zs, unicode.Zl, unicode.Zp)
}

// strayInvisible returns an invisible character that is not a part of ordinary text. Other scripts and emoji
// need such characters, and typography puts them between words.
func strayInvisible(value string) (rune, bool) {
	if strings.HasSuffix(value, "\r") {
		return '\r', true
	}
	spaces := strings.Count(value, " ")
	flagEnd := 0
	if strings.HasPrefix(value, "-") {
		flagEnd = strings.IndexAny(value+" ", " =")
	}
	for i, r := range value {
		if !isInvisible(r) {
			continue
		}
		end := i + utf8.RuneLen(r)
		before, _ := utf8.DecodeLastRuneInString(value[:i])
		after, _ := utf8.DecodeRuneInString(value[end:])
		atEdge := i == 0 || end == len(value)
		inOtherScript := isOtherScript(before) || isOtherScript(after)
		inText := spaces > 1 || spaces == 1 && unicode.Is(unicode.Zs, r)
		if i < flagEnd || !inOtherScript && (atEdge || !inText) {
			return r, true
		}
	}
	return 0, false
}

func isOtherScript(r rune) bool {
	const firstTag = 0xE0000 // the emoji of a regional flag ends in tag characters
	return r > unicode.MaxASCII && r != utf8.RuneError && (!isInvisible(r) || r >= firstTag)
}

// hasCurlyQuotes reports whether curly quotes enclose value, or a value that a shell has split at its spaces.
func hasCurlyQuotes(value string) bool {
	first, firstSize := utf8.DecodeRuneInString(value)
	last, lastSize := utf8.DecodeLastRuneInString(value)
	inside := value[firstSize:max(firstSize, len(value)-lastSize)]
	isOneWord := !strings.Contains(value, " ")
	for _, quotes := range []string{doubleQuotes, singleQuotes} {
		opens := strings.ContainsRune(quotes, first)
		closes := strings.ContainsRune(quotes, last)
		isApostrophe := quotes == singleQuotes && !opens
		switch {
		case strings.ContainsAny(inside, quotes):
			isQuotedJSON := opens && closes && strings.HasPrefix(inside, "{")
			isCurlyJSON := first == '{' && quotes == doubleQuotes && !strings.Contains(value, `"`)
			if isQuotedJSON || isCurlyJSON {
				return true
			}
		case opens && closes, isOneWord && (opens || closes) && !isApostrophe:
			return true
		}
	}
	return false
}

// hasDashInToken reports whether a key or a name has a dash that an editor has put in place of a hyphen.
func hasDashInToken(name, value string) bool {
	isOther := func(r rune) bool { return r == ' ' || r > unicode.MaxASCII && !strings.ContainsRune(dashes, r) }
	if !strings.ContainsAny(value, dashes) || strings.ContainsFunc(value, isOther) {
		return false
	}
	looksLikeHyphen := strings.ContainsAny(value, "‐‑")
	return looksLikeHyphen || redact.IsSecret(name, value)
}

// isContinuation reports whether a word is what remains of the end of a continued line.
func isContinuation(word string) bool {
	switch strings.TrimSpace(word) {
	case "^", "`", `\`:
		return true
	case "":
		return word != ""
	}
	return false
}

func hasPlaceholder(value string) bool {
	for _, found := range bracketedName.FindAllString(value, -1) {
		isWhole := found == value && found[0] == '<'
		if clientfile.IsPlaceholder(found, value, isWhole) {
			return true
		}
	}
	return yourPlaceholder.MatchString(value)
}
