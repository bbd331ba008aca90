package node

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// A blockingOutput blocks each write while blocked is set, until resume is closed.
type blockingOutput struct {
	bytes.Buffer
	blocked atomic.Bool
	resume  chan struct{}
}

func (o *blockingOutput) Write(p []byte) (int, error) {
	if o.blocked.Load() {
		<-o.resume
	}
	return o.Buffer.Write(p)
}

func TestBlockedLogOutputStopsNoCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := &blockingOutput{resume: make(chan struct{})}
		w := &logWriter{out: out}
		log := slog.New(slog.NewTextHandler(w, nil))
		w.reportTo(log)
		log.Info("first")
		if !strings.Contains(out.String(), "first") {
			t.Error("the logger returned before its line was written")
		}

		out.blocked.Store(true)
		const lines = 2000
		for range lines {
			log.Info("queued", "padding", strings.Repeat("x", 1000))
		}
		close(out.resume)
		w.await(finalLogWait)
		written := strings.Count(out.String(), "msg=queued")
		if written == 0 || written == lines || !strings.HasSuffix(out.String(), fmt.Sprintf("lines=%d\n", lines-written)) {
			t.Errorf("%d of %d lines were written, and the log ends with %q", written, lines, out.String()[max(0, out.Len()-200):])
		}
	})
}
