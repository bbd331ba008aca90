package transcripts

import (
	"regexp"
	"strings"
)

// placeholders match the random values that the gateway issues.
var placeholders = map[string]*regexp.Regexp{
	"STATE":       regexp.MustCompile(`mcpraft-(?:input|state)-1\.[\w-]+`),
	"TASK":        regexp.MustCompile(`\bt-[0-9a-f]{32}\b`),
	"ELICITATION": regexp.MustCompile(`\b[A-Z2-7]{26}\b`),
}

// taskTimes matches the members of a task that depend on the time.
var taskTimes = regexp.MustCompile(`,"createdAt":"[^"]+","lastUpdatedAt":"[^"]+","ttl(Ms)?":\w+,"pollInterval(Ms)?":\d+`)

// requestID matches the request ID in the error of a failed task.
var requestID = regexp.MustCompile(`"request_id":"[^"]+",`)

// toolErrorID matches the request ID in a tool error, and its _meta if that has no other member.
var toolErrorID = regexp.MustCompile(strings.ReplaceAll(`,"_meta":\{ID\}|"_meta":\{ID\},|,ID|ID,`, "ID", `"io.github.mcpraft/request_id":"[^"]*"`))

// withPlaceholders returns text as a transcript shows it. s.mu must be held.
func (s *stage) withPlaceholders(text string) string {
	if s.issued == nil {
		s.issued = make(map[string]string)
	}
	for name, pattern := range placeholders {
		text = pattern.ReplaceAllStringFunc(text, func(value string) string {
			s.issued[name] = value
			return name
		})
	}
	text = requestID.ReplaceAllString(text, "")
	text = toolErrorID.ReplaceAllString(text, "")
	if s.shows["whole messages"] {
		return text
	}
	return taskTimes.ReplaceAllString(text, "")
}

func (s *stage) withoutPlaceholders(text string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, value := range s.issued {
		text = strings.ReplaceAll(text, name, value)
	}
	return text
}
