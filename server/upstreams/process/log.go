package process

import (
	"math"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/mcpraft/mcpraft/internal/text/redact"
)

const (
	// LogBytes is the number of bytes of output retained per child.
	LogBytes = 256 << 10

	// LogRate is the maximum rate at which stderr is read, in bytes per second. A child that writes
	// faster blocks, as it would on a slow terminal.
	LogRate = 1 << 20

	// maxLogLine is the maximum length of a log line in bytes. Longer lines are split.
	maxLogLine = 4 << 10
)

// A LogLine is one line written by a child, or by mcpraft about the child.
type LogLine struct {
	At   time.Time
	Text string // secrets are redacted and control characters are escaped

	ours int // length of the prefix of Text written by mcpraft; may exceed len(Text)
}

// A Log holds the most recent lines of a child across restarts. It is safe for concurrent use. The
// zero value is an empty log.
type Log struct {
	mu      sync.Mutex
	lines   []LogLine
	bytes   int
	dropped uint64 // number of lines evicted
	partial []byte // unterminated last line

	first   uint64        // index of the latest child's first line, counting evicted lines
	secrets redact.Values // secrets passed to the latest child
}

// Write records a child's stderr output. It never fails.
func (l *Log) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, b := range p {
		if b != '\n' {
			l.partial = append(l.partial, b)
		}
		if b == '\n' || len(l.partial) == maxLogLine {
			l.flush()
		}
	}
	return len(p), nil
}

// Say adds a line written by mcpraft.
func (l *Log) Say(text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.flush()
	l.add(text, math.MaxInt)
}

// Quote adds a line that the child wrote somewhere other than stderr. The prefix about describes
// the source.
func (l *Log) Quote(about, line string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.flush()
	l.add(about+l.secrets.Line(line), len(about))
}

// Lines returns up to limit of the most recent lines, oldest first, and the number of earlier
// lines.
func (l *Log) Lines(limit int) (lines []LogLine, dropped uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	skip := max(len(l.lines)-limit, 0)
	return append(lines, l.lines[skip:]...), l.dropped + uint64(skip)
}

// flush adds the partial line, if any. The caller must hold l.mu.
func (l *Log) flush() {
	if len(l.partial) > 0 {
		l.add(l.secrets.Line(strings.TrimRight(string(l.partial), "\r")), 0)
		l.partial = l.partial[:0]
	}
}

// lineCost is the per-line memory overhead in bytes.
const lineCost = 48

func (l *Log) add(text string, ours int) {
	line := LogLine{At: time.Now(), Text: printable(strings.TrimRight(text, "\r")), ours: ours}
	l.lines = append(l.lines, line)
	l.bytes += len(line.Text) + lineCost
	gone := 0
	for l.bytes > LogBytes {
		l.bytes -= len(l.lines[gone].Text) + lineCost
		gone++
	}
	if gone > 0 {
		l.dropped += uint64(gone)
		clear(l.lines[:gone])
		l.lines = l.lines[gone:] // append eventually reallocates and frees the prefix
	}
}

// printable escapes all unprintable characters except tabs.
func printable(text string) string {
	if !strings.ContainsFunc(text, hidden) && utf8.ValidString(text) {
		return text
	}
	var out strings.Builder
	for i, r := range text {
		switch {
		case r == utf8.RuneError && text[i] != "\uFFFD"[0]:
			out.WriteString(`\x` + strconv.FormatUint(uint64(text[i]), 16))
		case hidden(r):
			quoted := strconv.QuoteRuneToASCII(r)
			out.WriteString(quoted[1 : len(quoted)-1])
		default:
			out.WriteRune(r)
		}
	}
	return out.String()
}

func hidden(r rune) bool { return r != '\t' && !unicode.IsPrint(r) }
