package devnode

import "strings"

// ShortLine strips the timestamp and node name from a log line.
func ShortLine(text, node string) string {
	if !strings.HasPrefix(text, LogPrefix) {
		return text
	}
	_, text, _ = strings.Cut(text, " level=")
	return strings.Replace(text, " self="+node, "", 1)
}

// LogPrefix is the prefix of lines written by log/slog's text handler.
const LogPrefix = "time="
