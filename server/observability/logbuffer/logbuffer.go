// Package logbuffer retains the most recent lines of the process's log in memory, so that operators
// can fetch them from a node without locating its log file. Create a buffer with [New] and wrap the
// log's handler with [Lines.Handler].
//
// Lines are stored as JSON regardless of the log's format. Records below the log's level are not
// formatted or stored.
package logbuffer

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"
)

// maxLine is the maximum size of a stored line, in bytes.
const maxLine = 64 << 10

// A Line is one log record.
type Line struct {
	Number uint64 // Unix time in microseconds, or slightly more; increases even across restarts
	Level  slog.Level
	Text   []byte // a JSON object from slog.JSONHandler, without a newline; read-only
}

// Lines is a bounded buffer of recent log lines. It is safe for concurrent use.
type Lines struct {
	maxLines, maxBytes int

	mu          sync.Mutex
	lines       []Line // oldest first
	bytes       int    // total size of the texts in lines
	last        uint64 // Number of the most recent line
	lastEvicted uint64 // Number of the most recently evicted line
}

// New returns a buffer that retains at most maxLines lines and maxBytes bytes.
func New(maxLines, maxBytes int) *Lines { return &Lines{maxLines: maxLines, maxBytes: maxBytes} }

// Handler returns a handler that stores each record and passes it to next.
func (l *Lines) Handler(next slog.Handler) slog.Handler {
	return handler{next, slog.NewJSONHandler(l, &slog.HandlerOptions{Level: slog.Level(-1 << 20)})}
}

type handler struct{ next, buffered slog.Handler }

func (h handler) Enabled(ctx context.Context, level slog.Level) bool {
	return h.next.Enabled(ctx, level)
}

// Handle stores the record first, so that it is available even if next blocks.
func (h handler) Handle(ctx context.Context, r slog.Record) error {
	return errors.Join(h.buffered.Handle(ctx, r), h.next.Handle(ctx, r))
}

func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return handler{h.next.WithAttrs(attrs), h.buffered.WithAttrs(attrs)}
}

func (h handler) WithGroup(name string) slog.Handler {
	return handler{h.next.WithGroup(name), h.buffered.WithGroup(name)}
}

// Write stores one line. The JSON handler calls it once per record.
func (l *Lines) Write(p []byte) (int, error) {
	line := Line{Level: levelOf(p), Text: bytes.TrimSuffix(p, []byte("\n"))}
	if len(line.Text) > maxLine {
		line.Text = truncatedLine(line)
	} else {
		line.Text = bytes.Clone(line.Text)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.last = max(l.last+1, uint64(time.Now().UnixMicro()))
	line.Number = l.last
	l.lines = append(l.lines, line)
	l.bytes += len(line.Text)
	drop := 0
	for len(l.lines)-drop > l.maxLines || l.bytes > l.maxBytes {
		l.bytes -= len(l.lines[drop].Text)
		l.lastEvicted = l.lines[drop].Number
		l.lines[drop] = Line{} // release the text; the backing array lives longer
		drop++
	}
	l.lines = l.lines[drop:]
	return len(p), nil
}

// levelOf parses the level of a line. Only the time precedes the level.
func levelOf(p []byte) (level slog.Level) {
	_, rest, _ := bytes.Cut(p, []byte(`"level":"`))
	word, _, _ := bytes.Cut(rest, []byte(`"`))
	_ = level.UnmarshalText(word) // the handler writes only valid levels
	return level
}

// truncatedLine returns a truncated replacement for a line that is too long.
func truncatedLine(l Line) []byte {
	text, _ := json.Marshal(struct { // strings always encode
		Time  time.Time `json:"time"`
		Level string    `json:"level"`
		Msg   string    `json:"msg"`
		Bytes int       `json:"bytes"`
		Line  string    `json:"line"`
	}{time.Now(), l.Level.String(), "long log line truncated", len(l.Text), string(l.Text[:maxLine/4])})
	return text
}

// A Query selects lines. The first line is returned even if it exceeds MaxBytes.
type Query struct {
	After    uint64     // return the lines that follow this Number; 0 means the most recent lines
	Level    slog.Level // minimum level
	MaxLines int
	MaxBytes int
}

// Read returns the lines that match q, oldest first. Pass next as Query.After to continue. missed
// reports whether lines after q.After have been evicted.
func (l *Lines) Read(q Query) (lines []Line, next uint64, missed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	kept := l.lines
	if q.After > l.last {
		q.After = 0 // the cursor is from a process whose clock was ahead
	}
	newest := q.After == 0
	if newest {
		kept = slices.Clone(kept)
		slices.Reverse(kept)
	} else {
		first, found := slices.BinarySearchFunc(kept, q.After, func(l Line, n uint64) int { return cmp.Compare(l.Number, n) })
		if found {
			first++
		}
		kept, next = kept[first:], q.After
	}
	size := 0
	for _, line := range kept {
		if line.Level >= q.Level {
			size += len(line.Text)
			if len(lines) == q.MaxLines || size > q.MaxBytes && len(lines) > 0 {
				break
			}
			lines = append(lines, line)
		}
		next = line.Number
	}
	if newest {
		slices.Reverse(lines)
		return lines, l.last, false
	}
	return lines, next, q.After < l.lastEvicted
}
