package upstreams

import (
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/redact"
)

// onlyReference matches an argument whose value is a reference or a placeholder, and so is no secret.
var onlyReference = regexp.MustCompile(`^(?:[\w.-]+[=:] ?)*(?:Bearer |Basic )?(?:\$\{\{.*\}\}|\$?\{[^{}]*\}|\$[A-Z_][A-Z0-9_]*|%\w+%|<[^<>]*>|VALUE\d*)$`)

// anyReference matches the references that withoutKeys retains inside an argument, with the user before a password.
var anyReference = regexp.MustCompile(`[^/:@\s]*:\$\{[^{}]*\}@|\$\{[^{}]*\}|\{(?:env|file):[^{}]*\}`)

var valueName = regexp.MustCompile(`^[\w.-]+=`)

// withoutKeys returns the words of a program for output, with a mask in place of each secret.
func withoutKeys(words []string) []string {
	shown := slices.Clone(words)
	previous := ""
	for i, word := range words {
		if !onlyReference.MatchString(word) {
			shown[i] = maskKeys(previous, word)
		}
		previous = word
	}
	return shown
}

// maskKeys masks the secrets in one word. The previous word can be a flag that marks its value.
func maskKeys(previous, word string) string {
	if strings.Contains(word, " ") && !strings.HasPrefix(word, "{") { // a script has flags of its own
		word = strings.Join(withoutKeys(strings.Split(word, " ")), " ")
	}
	if anyReference.MatchString(word) && !hasKey(previous, anyReference.ReplaceAllString(word, "")) {
		return word
	}
	return masked(previous, word)
}

func hasKey(previous, word string) bool { return masked(previous, word) != word }

func masked(previous, word string) string {
	if !strings.HasPrefix(previous, "-") {
		previous = ""
	}
	pair := []any{previous, word}
	redact.Value(pair)
	text, _ := pair[1].(string) // a string stays a string
	if text == redact.HiddenValue {
		return redact.Mask
	}
	name := valueName.FindString(text)
	value := text[len(name):]
	if redact.LooksRandom(value) && !strings.HasPrefix(value, "/") {
		return name + redact.Mask
	}
	return text
}

// maskAdvice returns the start of a hint if withoutKeys has changed the words, or "".
func maskAdvice(words []string) string {
	if slices.Equal(words, withoutKeys(words)) {
		return ""
	}
	return redact.Mask + " stands for a secret, which belongs in a variable, because other processes can read arguments; "
}
