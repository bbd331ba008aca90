package processrelay

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/pipe"
)

// A harness plays the process and the node of one relay, in a synctest bubble.
type harness struct {
	stdout  *io.PipeWriter
	writers sync.WaitGroup

	mu       sync.Mutex
	node     net.Conn // nil while there is no connection
	down     bool
	received map[string][]string // by recipient
}

func startRelay(t *testing.T) *harness {
	h := &harness{received: make(map[string][]string)}
	var running sync.WaitGroup
	record := func(recipient string, r io.Reader) {
		running.Go(func() {
			lines := bufio.NewScanner(r)
			for lines.Buffer(nil, 1<<26); lines.Scan(); {
				h.mu.Lock()
				h.received[recipient] = append(h.received[recipient], lines.Text())
				h.mu.Unlock()
			}
		})
	}
	connect := func(ctx context.Context, o pipe.Options) (*pipe.Pipe, error) {
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.down {
			return nil, errors.New("connection refused")
		}
		ours, theirs := net.Pipe()
		h.node = theirs
		record("node", theirs)
		return pipe.Stdio{In: ours, Out: ours}.Open(ctx, o)
	}
	input, stdin := io.Pipe()
	errorOutput, stderr := io.Pipe()
	stdout, output := io.Pipe()
	h.stdout = output
	record("process", input)
	record("stderr", errorOutput)
	running.Go(func() {
		defer stdin.Close()
		defer stderr.Close()
		Run(t.Context(), Config{Stdin: stdin, Stdout: stdout, Connect: connect, Noise: stderr, Logger: slog.New(slog.DiscardHandler)})
	})
	t.Cleanup(func() { running.Wait(); h.writers.Wait() })
	synctest.Wait()
	return h
}

// step performs one line of a transcript, and returns the messages that result, by recipient.
func (h *harness) step(line string) map[string][]string {
	write := func(w io.Writer, text string) { h.writers.Go(func() { _, _ = io.WriteString(w, text+"\n") }) }
	h.mu.Lock()
	switch actor, text, _ := strings.Cut(line, " "); {
	case actor == "process":
		write(h.stdout, text)
	case actor == "node" && h.node != nil:
		write(h.node, text)
	case actor == "stop" && h.node != nil:
		h.node.Close()
		h.node, h.down = nil, true
	case actor == "start":
		h.down = false
	}
	h.mu.Unlock()
	time.Sleep(2 * longestDelay)
	synctest.Wait()
	h.mu.Lock()
	defer h.mu.Unlock()
	received := h.received
	h.received = make(map[string][]string)
	return received
}

// TestTranscripts checks the table of docs/format/client-process.md. The lines "stop" and "start" apply to the node.
func TestTranscripts(t *testing.T) {
	datadriven.RunTest(t, "testdata/transcripts", func(t *testing.T, d *datadriven.TestData) string {
		var out strings.Builder
		synctest.Test(t, func(t *testing.T) {
			h := startRelay(t)
			for i, line := range strings.Split(d.Input, "\n") {
				received := h.step(line)
				for _, recipient := range []string{"process", "node", "stderr"} {
					for _, text := range received[recipient] {
						fmt.Fprintf(&out, "%d: to %s %s\n", i+1, recipient, text)
					}
				}
			}
		})
		return out.String()
	})
}

// FuzzOutput checks that no output of a process reaches the node unless it is a message, or stalls the relay.
func FuzzOutput(f *testing.F) {
	for _, seed := range []string{"listening", `{"jsonrpc":"2.0","id":1,"result":{}}`, `[{"jsonrpc":"2.0","method":"a"},1]`, `{"jsonrpc":"2.0","id":null,"error":{"code":1,"message":""}}`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, output string) {
		synctest.Test(t, func(t *testing.T) {
			h := startRelay(t)
			h.step(`node {"jsonrpc":"2.0","id":1,"method":"ping"}`)
			const last = `{"jsonrpc":"2.0","method":"notifications/message"}`
			sent := h.step("process " + output + "\n" + last)["node"]
			for _, line := range sent {
				if _, err := mcp.Parse([]byte(line), mcp.FromUpstream); err != nil {
					t.Errorf("the node received %q: %v", line, err)
				}
			}
			if len(sent) == 0 || sent[len(sent)-1] != last {
				t.Errorf("the next message was lost; the node received %q", sent)
			}
		})
	})
}
