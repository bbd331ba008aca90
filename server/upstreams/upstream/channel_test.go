package upstream

import (
	"io"
	"log/slog"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/demux"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/membudget"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/stdio"
)

const unknownResponse = `{"jsonrpc":"2.0","id":1,"result":{}}`

func TestNonMessageLinesOfAProcessAreSkippedAndFillNoLog(t *testing.T) {
	up, err := newUpstream(NewTest(TestConfig{}), recordFor("http://up.example/"))
	if err != nil {
		t.Fatal(err)
	}
	const answer = `{"jsonrpc":"2.0","id":7,"result":{}}`
	output := strings.Repeat("loading\n"+unknownResponse+"\n", 5000) + answer + "\n"
	lines := membudget.NewReader(t.Context(), strings.NewReader(output), &membudget.Meter{Budget: new(countingBudget)})
	lines.Persistent = true
	ch, sl := newChannel(up.sites.all[0], nil, false), new(stdio.Slot)
	in := ch.mux.Register("7", 0, false, nil)
	if err := ch.readChild(process.NewLines(lines, MaxMessage), lines, &stdio.Child{Slot: sl}); err != io.EOF {
		t.Errorf("reading ended with %v", err)
	}
	if in.Drain(nil) == nil {
		t.Error("the answer behind them was not read")
	}
	if kept, _ := sl.Log.Lines(10000); len(kept) == 0 || len(kept) > 80 {
		t.Errorf("%d lines in the log", len(kept))
	}
}

func TestAResponseToAnUnknownRequestIsAnError(t *testing.T) {
	ch := newChannel(&site{siteState: new(siteState)}, nil, false)
	if err := ch.handleData([]byte(unknownResponse)); err != errUnknownResponse {
		t.Errorf("got %v, want %v", err, errUnknownResponse)
	}
}

func TestAnUpstreamCannotFillTheLog(t *testing.T) {
	var log strings.Builder
	up, err := newUpstream(NewTest(TestConfig{Logger: slog.New(slog.NewTextHandler(&log, nil))}), recordFor("http://up.example/"))
	if err != nil {
		t.Fatal(err)
	}
	ch := newChannel(up.sites.all[0], nil, false)
	ch.mux.Register("1", 0, false, nil)
	for range demux.InboxSize + 1000 {
		ch.handleMessage(mcp.Notification(mcp.LogMessage, nil))
	}
	if n := strings.Count(log.String(), "reader is too slow"); n == 0 || n > 20 {
		t.Errorf("%d warnings", n)
	}
}

func TestAFullProcessIsNoReasonToRaiseItsPool(t *testing.T) {
	for transport, want := range map[string]bool{record.TransportStdio: false, record.TransportHTTP: true} {
		rec := recordFor("http://up.example/")
		rec.Transport = transport
		up, err := newUpstream(NewTest(TestConfig{}), rec)
		if err != nil {
			t.Fatal(err)
		}
		if f := fault.As(up.limiter.overloadedError(up.limiter.slots(), 0)); strings.Contains(f.Hint, "--pool-size") != want {
			t.Errorf("%s: %s", transport, f.Hint)
		}
	}
}
