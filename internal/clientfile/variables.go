package clientfile

import (
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/savedfile"
)

const quotes = "\"'`"

// Variables parses an EnvFile as editors do. Each line is NAME=value, with an optional "export"
// prefix and optional quotes around the value. An unquoted "#" starts a comment.
func Variables(text []byte) map[string]string {
	all := make(map[string]string)
	for line := range strings.Lines(savedfile.UnixLines(string(text))) {
		line = strings.TrimSpace(line[:unquoted(line, "#")])
		line = strings.TrimPrefix(line, "export ")
		if at := unquoted(line, "=:"); at < len(line) {
			all[strings.TrimSpace(line[:at])] = unquote(strings.TrimSpace(line[at+1:]))
		}
	}
	return all
}

// unquoted returns the index of the first of chars outside quotes, or len(text).
func unquoted(text, chars string) int {
	var quote byte
	for i := range len(text) {
		switch c := text[i]; {
		case quote != 0:
			if c == quote && text[i-1] != '\\' {
				quote = 0
			}
		case strings.IndexByte(quotes, c) >= 0:
			quote = c
		case strings.IndexByte(chars, c) >= 0:
			return i
		}
	}
	return len(text)
}

// unquote removes the quotes around a value. In double quotes, it also expands \n and \r.
func unquote(value string) string {
	last := len(value) - 1
	if last < 1 || value[0] != value[last] || strings.IndexByte(quotes, value[0]) < 0 {
		return value
	}
	if value[0] == '"' {
		return strings.NewReplacer(`\n`, "\n", `\r`, "\r").Replace(value[1:last])
	}
	return value[1:last]
}
