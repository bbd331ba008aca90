package openapi

import (
	"runtime/debug"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/fault"
)

func TestLimitMemoryAbortsAParse(t *testing.T) {
	for _, token := range []string{`""`, "a={b}", "[],"} {
		debug.FreeOSMemory()
		before, aborted := debug.SetMemoryLimit(-1), make(chan error, 1)
		stop := LimitMemory(8<<20, func(err error) { aborted <- err })
		for attempt := 0; len(aborted) == 0 && attempt < 20; attempt++ { // the watcher can miss a short peak
			_, _ = Parse(t.Context(), []byte("openapi: 3.0.0\nx:\n- ["+strings.Repeat(token, 100_000)+"]"))
		}
		if stop(); len(aborted) == 0 || fault.Of(<-aborted) != fault.TooLarge {
			t.Errorf("%s: the parse was not aborted", token)
		}
		if after := debug.SetMemoryLimit(-1); after != before {
			t.Errorf("the runtime's limit changed from %d to %d", before, after)
		}
	}
}

func TestLimitMemoryAllowsASmallParse(t *testing.T) {
	defer LimitMemory(MaxMemory, func(err error) { t.Error(err) })()
	_, _ = Parse(t.Context(), []byte("openapi: 3.0.0"))
}
