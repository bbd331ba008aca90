package clientfile

import (
	"regexp"
	"strings"
)

// BracketedPattern matches <NAME> and {{NAME}}. No client expands them, but instructions use them for text that
// the user must replace.
const BracketedPattern = `<\w[\w /-]*\w ?>|\{\{\s*\w[\w.-]*\s*\}\}`

var (
	// These match the names of values that users supply, as opposed to tags and template fields.
	secretName  = regexp.MustCompile(`(?i)your|key|token|secret|password|(\b|_)pat(\b|_)`)
	settingName = regexp.MustCompile(`(?i)connection|host|user.?name|project|path|directory|value|url|(\b|_)(uri|dsn|dir|id)(\b|_)`)

	literal = regexp.MustCompile(`^(\$SYS|<(think|thinking|thought|reasoning|answer|tool_call|eos|bos|pad|unk|(start|end)_of_turn|br|hr)>|` +
		`\{\{\s*(message|prompt|query)\s*\}\})$`)
)

// IsLiteral reports whether text has the form of a placeholder and a well-known meaning: the system topics
// of MQTT, the tags and stop sequences of models and HTML, and the fields of log and prompt templates.
func IsLiteral(text string) bool { return literal.MatchString(text) }

// IsPlaceholder reports whether found, which is a part of value, stands for text that the user must supply.
// A program can also take it as a tag or a template, so its name decides, unless value is a URL or
// anyName is set.
func IsPlaceholder(found, value string, anyName bool) bool {
	isGroup := strings.Contains(value, "(?"+found) || strings.Contains(value, "(?P"+found) // of a regular expression
	if isGroup || IsLiteral(found) {
		return false
	}
	isField := found[0] == '{' && found == strings.ToLower(found)
	byName := secretName.MatchString(found) || !isField && settingName.MatchString(found)
	return byName || anyName || strings.Contains(value, "://")
}
