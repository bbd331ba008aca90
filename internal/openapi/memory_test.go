package openapi

import (
	"runtime"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// denseFiles returns files with about n values each, in the most compact spellings.
func denseFiles(n int) map[string]string {
	const json, yaml = `{"openapi":"3.0.0","x":[`, "openapi: 3.0.0\nx:\n"
	nested := strings.Repeat(strings.Repeat("[", 100)+strings.Repeat("]", 100)+",", n/100)
	return map[string]string{
		"JSON":          json + strings.Repeat("0,", n) + "0]}",
		"nested JSON":   json + nested + "0]}",
		"invalid JSON":  json + nested + "]}",
		"YAML brackets": yaml + "- [" + nested + "]",
		"YAML keys":     yaml + "- {" + strings.Repeat("a,", n/2) + "}",
		"YAML dashes":   yaml + strings.Repeat(strings.Repeat("- ", 100)+"a\n", n/100),
		"YAML with CR":  yaml + strings.Repeat("-\r", n),
		"YAML aliases":  yaml + "- &a a\n" + strings.Repeat("- *a\n", n),
	}
}

func TestDenseFilesAreRejectedBeforeParsing(t *testing.T) {
	for name, text := range denseFiles(maxMemory/valueCost + 100) {
		l := newLoader(t.Context())
		if _, err := l.document(nil, []byte(text)); fault.Of(err) != fault.TooLarge || len(l.files) > 0 || strings.Contains(fault.As(err).Hint, "select") {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestTreeStaysWithinTheEstimate(t *testing.T) {
	live := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	for name, text := range denseFiles(50_000) {
		l, before := newLoader(t.Context()), live()
		data := []byte(text)
		l.reserve(data)
		tree, err := parseTree(data)
		if used := live() - before; err != nil || used > l.memory {
			t.Errorf("%s: the tree has %d bytes, the estimate is %d: %v", name, used, l.memory, err)
		}
		runtime.KeepAlive(tree)
	}
}

func TestMemoryLimitCoversAllFiles(t *testing.T) {
	l := newLoader(t.Context())
	l.memory = maxMemory - valueCost
	if l.reserve([]byte("a: b")) {
		t.Errorf("%d bytes are reserved", l.memory)
	}
}
