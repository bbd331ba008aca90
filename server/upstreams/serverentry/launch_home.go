package serverentry

import (
	"regexp"
	"strings"
)

// homeSpelling matches a reference to the home directory, with the character before it and the path after it.
var homeSpelling = regexp.MustCompile(`(^|[=:,;/\s"])` +
	`(?:\$HOME|\$\{(?:HOME|USERPROFILE|userHome)\}|\$?\{env:(?:HOME|USERPROFILE)\}|(?i:%USERPROFILE%|%HOME%|%HOMEDRIVE%%HOMEPATH%|\$env:(?:USERPROFILE|HOME)))` +
	`([/\\][^:,;"]*|$)`)

// tildeSpelling is like homeSpelling. A tilde is common in other text, so it counts only at the start of a value.
var tildeSpelling = regexp.MustCompile(`^((?:-{0,2}[\w.-]+=)?)~([/\\].*|$)`)

// WithPrivateHome replaces every spelling of the home directory in text with ${HOME}, the private home of a process.
func WithPrivateHome(text string) string {
	for _, spelling := range []*regexp.Regexp{tildeSpelling, homeSpelling} {
		text = spelling.ReplaceAllStringFunc(text, func(found string) string {
			parts := spelling.FindStringSubmatch(found)
			path := parts[2]
			if strings.HasPrefix(path, `\`) {
				path = strings.ReplaceAll(path, `\`, "/")
			}
			return parts[1] + homeReference + path
		})
	}
	return text
}
