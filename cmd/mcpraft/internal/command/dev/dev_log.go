package dev

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/devnode"
)

// Limits on the node logs that dev retains.
const (
	devLogBytes         = 32 << 20 // per log file; the previous file is kept as <file>.1
	devLineBytes        = 16 << 10 // per line; longer lines are truncated
	devMaxBufferedLines = 256      // buffered until the banner is printed; more are only counted
)

// A devGate buffers log lines until it is opened, so that they do not interleave with the banner.
// It is safe for concurrent use.
type devGate struct {
	mu       sync.Mutex
	out      io.Writer
	open     bool
	closed   bool
	buffered []string
	dropped  int
}

// Print prints line now, or when the gate opens.
func (g *devGate) Print(line string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case g.closed:
	case g.open:
		fmt.Fprintln(g.out, line)
	case len(g.buffered) < devMaxBufferedLines:
		g.buffered = append(g.buffered, line)
	default:
		g.dropped++
	}
}

// Open flushes the buffered lines and lets later lines through.
func (g *devGate) Open() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, line := range g.buffered {
		fmt.Fprintln(g.out, line)
	}
	if g.dropped > 0 {
		fmt.Fprintf(g.out, "… and %d more lines, see the log files\n", g.dropped)
	}
	g.open, g.buffered, g.dropped = true, nil, 0
}

// Shut flushes the buffered lines and discards all later ones. Nodes that shut down in sequence log
// useless complaints about each other.
func (g *devGate) Shut() {
	g.Open()
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closed = true
}

// A devLog receives the output of one node. It writes every line to the node's log file. Warnings,
// errors and non-log output such as panics also go to the gate, prefixed with the node name. Write
// must not be called concurrently.
type devLog struct {
	node string
	path string
	gate *devGate

	file *os.File
	size int64
	line []byte // incomplete last line

	mu   sync.Mutex
	last []string // latest shown lines, for reporting a failed start
}

const devLastLines = 32

func openDevLog(path, node string, gate *devGate) (*devLog, error) {
	l := &devLog{node: node, path: path, gate: gate}
	if err := l.reopen(); err != nil {
		return nil, err
	}
	return l, nil
}

func (l *devLog) reopen() error {
	file, err := os.OpenFile(l.path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	info, err := file.Stat()
	if err != nil {
		file.Close()
		return err
	}
	l.file, l.size = file, info.Size()
	return nil
}

// Write never fails, because a full disk must not stop the node.
func (l *devLog) Write(p []byte) (int, error) {
	n := len(p)
	for len(p) > 0 {
		before, after, ok := bytes.Cut(p, []byte{'\n'})
		if !ok {
			l.line = append(l.line, p[:min(len(p), max(0, devLineBytes-len(l.line)))]...)
			break
		}
		l.put(append(l.line, before...))
		l.line, p = l.line[:0], after
	}
	return n, nil
}

func (l *devLog) put(line []byte) {
	if len(line) > devLineBytes {
		line = line[:devLineBytes]
	}
	l.store(line)
	text := strings.TrimSpace(string(line))
	if text == "" || !shouldShow(text) {
		return
	}
	text = cli.Escape(text)
	text = devnode.ShortLine(text, l.node)
	l.remember(text)
	l.gate.Print(l.node + " | " + text)
}

func (l *devLog) store(line []byte) {
	if l.file == nil {
		return
	}
	if l.size > devLogBytes {
		l.file.Close()
		l.file = nil
		if os.Rename(l.path, l.path+".1") != nil || l.reopen() != nil {
			return
		}
	}
	n, _ := l.file.Write(append(line, '\n'))
	l.size += int64(n)
}

// shouldShow reports whether a line of node output is shown to the user.
func shouldShow(line string) bool {
	if !strings.HasPrefix(line, devnode.LogPrefix) {
		return true
	}
	_, rest, _ := strings.Cut(line, " level=")
	level, _, _ := strings.Cut(rest, " ")
	return strings.HasPrefix(level, "WARN") || strings.HasPrefix(level, "ERROR") ||
		strings.Contains(rest, `msg="applied the state directory"`) || strings.Contains(rest, `msg="the state directory is up to date"`)
}

func (l *devLog) remember(line string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.last) == devLastLines {
		l.last = append(l.last[:0], l.last[1:]...)
	}
	l.last = append(l.last, line)
}

// Last returns the most recently shown lines, oldest first. It is safe for concurrent use.
func (l *devLog) Last() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return append([]string(nil), l.last...)
}

func (l *devLog) Close() error {
	if l.file == nil {
		return nil
	}
	return l.file.Close()
}
