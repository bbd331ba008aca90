package logbuffer

import (
	"bytes"
	"encoding/json"
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
)

func texts(lines []Line) string {
	var words []string
	for _, l := range lines {
		var line struct{ Msg string }
		if json.Unmarshal(l.Text, &line) != nil {
			return "not JSON: " + string(l.Text)
		}
		words = append(words, line.Msg)
	}
	return strings.Join(words, " ")
}

var everything = Query{Level: slog.LevelDebug, MaxLines: 1000, MaxBytes: 1 << 20}

func TestTheNewestLinesAreKeptAndTheLogIsAsItWas(t *testing.T) {
	var with, without bytes.Buffer
	options := &slog.HandlerOptions{Level: slog.LevelInfo, ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}}
	l := New(3, 1<<20)
	for _, log := range []*slog.Logger{slog.New(slog.NewTextHandler(&without, options)), slog.New(l.Handler(slog.NewTextHandler(&with, options)))} {
		log = log.With("self", "n1")
		log.Info("one")
		log.Debug("two")
		log.Warn("three", "err", "no \"luck\"")
		log.WithGroup("g").Error("four", "a", 1)
		log.Info("five")
	}
	if with.String() != without.String() {
		t.Errorf("the log is\n%s\nwithout it\n%s", with.String(), without.String())
	}
	lines, _, _ := l.Read(everything)
	if got := texts(lines); got != "three four five" {
		t.Errorf("kept: %s", got)
	}
	if want := `"level":"ERROR","msg":"four","self":"n1","g":{"a":1}}`; !strings.HasSuffix(string(lines[1].Text), want) {
		t.Errorf("%s does not end in %s", lines[1].Text, want)
	}
	q := everything
	q.Level = slog.LevelWarn
	if lines, _, _ := l.Read(q); texts(lines) != "three four" {
		t.Errorf("at warn: %s", texts(lines))
	}
}

func TestWhoFollowsGetsEachLineOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // lines of the same microsecond have different numbers
		l := New(10, 1<<20)
		log := slog.New(l.Handler(slog.NewTextHandler(io.Discard, nil)))
		log.Info("a")
		log.Info("b")
		lines, next, _ := l.Read(Query{MaxLines: 1, MaxBytes: 1})
		if texts(lines) != "b" {
			t.Fatalf("the newest line is %s", texts(lines))
		}
		for word := range strings.FieldsSeq("c d e") {
			log.Info(word)
		}
		var got []string
		for range 4 {
			lines, following, missed := l.Read(Query{After: next, MaxLines: 2, MaxBytes: 1 << 20})
			if next = following; missed {
				t.Error("lines are said to be missed")
			}
			got = append(got, texts(lines))
		}
		if strings.Join(got, ",") != "c d,e,," {
			t.Errorf("followed: %q", got)
		}
		for range 11 {
			log.Info("x")
		}
		if lines, _, missed := l.Read(Query{After: next, MaxLines: 100, MaxBytes: 1 << 20}); !missed || len(lines) != 10 {
			t.Errorf("%d lines, missed %t, want 10 and one missed", len(lines), missed)
		}
		if lines, _, _ := l.Read(Query{After: 1 << 60, MaxLines: 100, MaxBytes: 1 << 20}); len(lines) != 10 {
			t.Errorf("behind a number of the future there are %d lines, want all", len(lines))
		}
	})
}

func TestNoMoreBytesAreKeptThanAllowed(t *testing.T) {
	l := New(1000, 100_000)
	log := slog.New(l.Handler(slog.NewTextHandler(io.Discard, nil)))
	for range 100 {
		log.Info("x", "y", strings.Repeat("z", 5000))
	}
	log.Info("x", "y", strings.Repeat("z", 1<<20))
	lines, _, _ := l.Read(everything)
	size := 0
	for _, line := range lines {
		size += len(line.Text)
		if !json.Valid(line.Text) {
			t.Errorf("not JSON: %.100s", line.Text)
		}
	}
	if size > 100_000 || size < 80_000 || size != l.bytes {
		t.Errorf("%d bytes are kept, %d counted", size, l.bytes)
	}
}

func BenchmarkBelowTheLevel(b *testing.B) {
	log := slog.New(New(2000, 1<<20).Handler(slog.NewTextHandler(io.Discard, nil)))
	for b.Loop() {
		log.Debug("x", "y", 1)
	}
}

func BenchmarkLine(b *testing.B) {
	log := slog.New(New(2000, 1<<20).Handler(slog.NewTextHandler(io.Discard, nil)))
	for b.Loop() {
		log.Info("x", "y", 1)
	}
}
