package node

import (
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// Limits on a log output that does not respond.
const (
	logWriteWait = 100 * time.Millisecond // of the line that finds the output blocked
	maxQueuedLog = 1 << 20                // bytes
	finalLogWait = 5 * time.Second        // of the queued lines when the node exits
)

// A logWriter keeps a blocked output, such as a file on a frozen file system, from stopping every goroutine
// that logs. It normally returns after the line is written, so that a crash loses none. While the output is
// blocked, it queues lines, and drops those beyond maxQueuedLog.
type logWriter struct {
	out io.Writer
	log atomic.Pointer[slog.Logger] // receives the number of dropped lines

	mu      sync.Mutex
	queued  []byte
	dropped int
	idle    chan struct{} // closed when drain ends; nil if drain is not running
}

// reportTo sets the logger that reports dropped lines. It can be the logger that writes to w.
func (w *logWriter) reportTo(log *slog.Logger) { w.log.Store(log) }

// Write writes one line. It ignores the output's errors, as a logger does.
func (w *logWriter) Write(line []byte) (int, error) {
	if w.enqueue(line) {
		w.await(logWriteWait)
	}
	return len(line), nil
}

// enqueue queues line, and reports whether it is next.
func (w *logWriter) enqueue(line []byte) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.queued) >= maxQueuedLog {
		w.dropped++
		return false
	}
	w.queued = append(w.queued, line...)
	if w.idle != nil {
		return false
	}
	w.idle = make(chan struct{})
	go w.drain() // the node awaits it before it exits
	return true
}

// await waits until no line is queued, but at most for limit.
func (w *logWriter) await(limit time.Duration) {
	w.mu.Lock()
	idle := w.idle
	w.mu.Unlock()
	if idle == nil {
		return
	}
	select {
	case <-idle:
	case <-time.After(limit):
	}
}

func (w *logWriter) drain() {
	for {
		lines, dropped := w.take()
		if len(lines) == 0 {
			return
		}
		_, _ = w.out.Write(lines)
		log := w.log.Load()
		if dropped > 0 && log != nil {
			log.Warn("dropped log lines because standard error was blocked; for the latest lines, run: mcpraft logs", "lines", dropped)
		}
	}
}

// take returns the queued lines, and the number of lines that were dropped after them. If there are none,
// drain must end.
func (w *logWriter) take() (lines []byte, dropped int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	lines, dropped = w.queued, w.dropped
	w.queued = nil
	w.dropped = 0
	if len(lines) == 0 {
		close(w.idle)
		w.idle = nil
	}
	return lines, dropped
}
