package raftnode

import (
	"context"
	"fmt"
	"io"
	"log"
	"log/slog"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/mcpraft/mcpraft/raftnode/peer"
)

// repeatEvery is the minimum interval between repeats of a Raft log message. Raft logs an
// unreachable peer many times per second.
const repeatEvery = 10 * time.Second

// raftLogger adapts Raft's logging to slog and lowers each message by one level. Raft's warnings
// are normal during elections, and its errors usually mean that a peer is down or, during a
// bootstrap, has not joined yet. A warning is repeated at most every ten seconds. Raft's messages
// are constants, so the set of remembered messages is bounded.
type raftLogger struct {
	slog *slog.Logger
	args []any
	seen *repeatedMessage
}

type repeatedMessage struct {
	mu       sync.Mutex
	loggedAt map[string]time.Time
	quiet    bool
}

// silence suppresses further warnings, because Raft logs many harmless errors during shutdown.
func (l *raftLogger) silence() {
	l.seen.mu.Lock()
	defer l.seen.mu.Unlock()
	l.seen.quiet = true
}

func newRaftLogger(l *slog.Logger) *raftLogger {
	return &raftLogger{slog: l, seen: &repeatedMessage{loggedAt: make(map[string]time.Time)}}
}

var _ hclog.Logger = (*raftLogger)(nil)

func (l *raftLogger) level(level hclog.Level) slog.Level {
	switch {
	case level >= hclog.Error:
		return slog.LevelWarn
	case level == hclog.Warn, level == hclog.Info:
		return slog.LevelDebug
	default:
		return slog.LevelDebug - 4
	}
}

func (l *raftLogger) Log(level hclog.Level, msg string, args ...any) {
	at := min(l.level(level), levelOf(args))
	if !l.slog.Enabled(context.Background(), at) || at >= slog.LevelWarn && !l.seen.due(msg) {
		return
	}
	for i, a := range args {
		if f, ok := a.(hclog.Format); ok && len(f) > 0 {
			args[i] = fmt.Sprintf(fmt.Sprint(f[0]), f[1:]...)
		}
	}
	l.slog.Log(context.Background(), at, "raft: "+msg, append(l.args, args...)...) //nolint:sloglint // the library's own words
}

// levelOf returns the highest level at which the error in args should be logged.
func levelOf(args []any) slog.Level {
	for _, a := range args {
		if err, ok := a.(error); ok {
			return peer.ReasonOf(err).Level()
		}
	}
	return slog.LevelError
}

// due reports whether msg has not been logged within repeatEvery. If so, it records msg as logged.
func (s *repeatedMessage) due(msg string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if t, ok := s.loggedAt[msg]; s.quiet || ok && now.Sub(t) < repeatEvery {
		return false
	}
	s.loggedAt[msg] = now
	return true
}

func (l *raftLogger) Trace(msg string, args ...any) { l.Log(hclog.Trace, msg, args...) }
func (l *raftLogger) Debug(msg string, args ...any) { l.Log(hclog.Debug, msg, args...) }
func (l *raftLogger) Info(msg string, args ...any)  { l.Log(hclog.Info, msg, args...) }
func (l *raftLogger) Warn(msg string, args ...any)  { l.Log(hclog.Warn, msg, args...) }
func (l *raftLogger) Error(msg string, args ...any) { l.Log(hclog.Error, msg, args...) }

func (l *raftLogger) enabled(level hclog.Level) bool {
	return l.slog.Enabled(context.Background(), l.level(level))
}

func (l *raftLogger) IsTrace() bool { return l.enabled(hclog.Trace) }
func (l *raftLogger) IsDebug() bool { return l.enabled(hclog.Debug) }
func (l *raftLogger) IsInfo() bool  { return l.enabled(hclog.Info) }
func (l *raftLogger) IsWarn() bool  { return l.enabled(hclog.Warn) }
func (l *raftLogger) IsError() bool { return l.enabled(hclog.Error) }

func (l *raftLogger) With(args ...any) hclog.Logger {
	return &raftLogger{slog: l.slog, args: append(append([]any(nil), l.args...), args...), seen: l.seen}
}

func (l *raftLogger) ImpliedArgs() []any             { return l.args }
func (l *raftLogger) Name() string                   { return "raft" }
func (l *raftLogger) Named(string) hclog.Logger      { return l }
func (l *raftLogger) ResetNamed(string) hclog.Logger { return l }
func (l *raftLogger) SetLevel(hclog.Level)           {}
func (l *raftLogger) GetLevel() hclog.Level          { return hclog.Trace }
func (l *raftLogger) StandardLogger(*hclog.StandardLoggerOptions) *log.Logger {
	return log.New(io.Discard, "", 0)
}
func (l *raftLogger) StandardWriter(*hclog.StandardLoggerOptions) io.Writer { return io.Discard }
