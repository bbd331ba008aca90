package process

import (
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
)

const (
	maxWords  = 400 // maximum bytes in a summary of a child's output
	wordsFrom = 60  // number of recent lines to examine
	maxBlock  = 12  // maximum lines in one failure report

	maxNPMReport = 300 // lines, including a help text
)

var (
	// failure matches lines that report an error, as written by shells, npm, uv, docker and most
	// languages.
	failure = regexp.MustCompile(`(?i)\b(\w*(error|exception)|err!|panic(ked)?|fatal|failed|failure|cannot|can't|could not|unable|denied|not found|no such|not set|missing|invalid|required|refused|unauthorized)\b|×|^npm info run .*\{ code: [1-9]`)

	// noise matches the lines that surround an error: stack traces and irrelevant advice.
	noise = regexp.MustCompile(`^\s*(at |File "|throw |\^+$|[{}\[\]();,|]*$|node:|Node\.js v|goroutine \d|Picked up JAVA_TOOL_OPTIONS|note: run with|See '|Run '|For more information|npm (warn|notice)|npm (error|ERR!)( \w+)?( A complete log of this run| Note that you can also| tarball, folder|\s*$))`)

	// colorCodes matches a terminal escape sequence in the escaped form that the log stores.
	colorCodes = regexp.MustCompile(`\\x1b\[[0-9;?]*[A-Za-z]`)

	// open matches the names of variables that hold no secret, except possibly a password in a URL.
	open = regexp.MustCompile(`(?i)(registry|proxy|mirror|index_url|cert|certs|cert_file|cafile|cainfo|ca_bundle|roots_file_path|^NODE_OPTIONS|^PYTHONPATH)$`)

	// groupSeparator and groupMargin match the frame that Python draws around the errors of an exception group.
	groupSeparator = regexp.MustCompile(`^\s+\+(-\+)?-{8,}( \S+ -{8,})?$`)
	groupMargin    = regexp.MustCompile(`^\s+[|+] ?`)

	stamp        = regexp.MustCompile(`^\[?\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d\S*\s+`)
	npmErrorCode = regexp.MustCompile(`^npm (error|ERR!) code E[A-Z]+$`)
	repeated     = regexp.MustCompile(`^npm (error|ERR!) (code |\d+ )?`)
)

// begin records that a child is starting with the given variables and arguments. The log redacts
// their values, except for variables that hold no secret.
func (l *Log) begin(env []string, args ...string) {
	var secrets redact.Values
	for _, variable := range slices.Concat(env, args) { // env(1) takes variables as arguments
		name, value, _ := strings.Cut(variable, "=")
		switch {
		case strings.Contains(name, "://"):
			for _, secret := range redact.URLSecrets(variable) {
				secrets.Add(secret)
			}
		case slices.Contains(passed, name), open.MatchString(name) && !strings.Contains(value, "@"):
		case !strings.ContainsAny(name, " \t\n"): // not a script
			secrets.AddVariable(name, value)
		}
	}
	flag := "" // flag whose value the next argument may be
	for _, arg := range args {
		switch {
		case strings.HasPrefix(arg, "-") && !strings.Contains(arg, "="):
			flag = arg
			continue
		case redact.IsSecret(flag, arg):
			secrets.AddVariable(flag, arg)
		case redact.LooksRandom(arg) && !strings.HasPrefix(arg, "/") && !strings.Contains(arg, "="):
			secrets.Add(arg)
		}
		flag = ""
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.flush()
	l.first, l.secrets = l.dropped+uint64(len(l.lines)), secrets
}

// Redact removes the latest child's secrets from text. Use it for output that does not go through
// the log.
func (l *Log) Redact(text string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.secrets.Line(text)
}

// RedactKnown is like Redact, but leaves text that only looks like a secret.
func (l *Log) RedactKnown(text string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.secrets.Replace(text)
}

// Newest returns the last meaningful line that the latest child wrote, with secrets redacted, or ""
// if there is no such line.
func (l *Log) Newest() string {
	words := l.words()
	for _, line := range slices.Backward(words) {
		if !noise.MatchString(line) {
			return summarizeLines([]string{line})
		}
	}
	return ""
}

// Reason returns the output of the latest child that most likely explains why it exited, in the
// same form as Newest.
func (l *Log) Reason() string {
	report := l.lastWords(maxNPMReport)
	if first := npmErrorStart(report); first >= 0 {
		return summarizeLines(report[first:])
	}
	words := l.words()
	last := len(words) - 1
	for last >= 0 && (!failure.MatchString(words[last]) || noise.MatchString(words[last]) || isDetail(words[last])) {
		last--
	}
	if last < 0 {
		return l.Newest()
	}
	first := last
	for first > 0 && last-first < maxBlock && failure.MatchString(words[first-1]) && !isDetail(words[first-1]) {
		first--
	}
	return summarizeLines(words[first:])
}

// npmErrorStart returns the index of the line with npm's error code if only npm's report follows it, or -1. Such a
// report starts with the cause, and can end with a help text.
func npmErrorStart(words []string) int {
	for i, line := range slices.Backward(words) {
		if npmErrorCode.MatchString(line) {
			return i
		}
		if !strings.HasPrefix(line, "npm ") {
			break
		}
	}
	return -1
}

// isDetail reports whether line continues the previous line.
func isDetail(line string) bool {
	return strings.TrimLeft(line, " \t") != line && !strings.Contains(line, "×")
}

// words returns the recent lines of the latest child, excluding text written by mcpraft.
func (l *Log) words() []string { return l.lastWords(wordsFrom) }

// lastWords is like words, for the last n lines.
func (l *Log) lastWords(n int) (list []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	from := max(int(l.first)-int(l.dropped), len(l.lines)-n, 0)
	for _, line := range l.lines[min(from, len(l.lines)):] {
		if line.ours < len(line.Text) {
			list = append(list, line.Text[line.ours:])
		}
	}
	if len(l.partial) > 0 { // such as a prompt or download progress
		list = append(list, printable(l.secrets.Line(string(l.partial))))
	}
	for i, line := range list {
		line = colorCodes.ReplaceAllString(strings.TrimSuffix(line, `\r`), "")
		if again := strings.LastIndex(line, `\r`); again >= 0 { // a progress bar
			line = line[again+len(`\r`):]
		}
		list[i] = line
	}
	return withoutGroupFrames(list)
}

// withoutGroupFrames turns Python's exception groups in lines into plain tracebacks, with the innermost last.
func withoutGroupFrames(lines []string) []string {
	if !slices.ContainsFunc(lines, groupSeparator.MatchString) {
		return lines
	}
	lines = slices.DeleteFunc(lines, groupSeparator.MatchString)
	for i, line := range lines {
		lines[i] = groupMargin.ReplaceAllString(line, "")
	}
	return lines
}

// summarizeLines joins lines into a single-line summary that is safe to show to unauthenticated
// clients.
func summarizeLines(lines []string) string {
	var out strings.Builder
	for _, line := range lines {
		if noise.MatchString(line) {
			continue
		}
		text := strings.TrimSpace(stamp.ReplaceAllString(line, ""))
		if out.Len() > 0 {
			text = strings.TrimSpace(repeated.ReplaceAllString(text, ""))
			separator := "; "
			if isDetail(line) || strings.HasSuffix(out.String(), ":") {
				separator = " "
			}
			out.WriteString(separator)
		}
		out.WriteString(text)
		if out.Len() > 4*maxWords {
			break
		}
	}
	return safetext.Truncate(out.String(), maxWords, "…")
}
