package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/pipe"
)

// A pipeLoad is clients that each keep one connection full of messages, no two of which are equal.
type pipeLoad struct {
	Work     string // a key of workloads
	URL      string
	CA       string // file of the certificate to trust
	Conns    int
	Batch    int     // messages in one write
	Window   int     // batches of a connection that wait for answers
	Rate     float64 // messages a second of all; 0: as many as are answered
	Duration time.Duration
	PIDs     string
}

// A pipeSample is a sample, and how many messages were sent and accounted for since the connections were opened.
type pipeSample struct {
	Sample sample
	Sent   int
}

// A workload writes messages.
type workload struct {
	method string // as the node counts it
	modern bool
	write  func(to []byte, n int) []byte // message n, without its line feed
}

const modernMeta = `,"_meta":{"io.modelcontextprotocol/protocolVersion":"2026-07-28","io.modelcontextprotocol/clientCapabilities":{},` +
	`"io.modelcontextprotocol/clientInfo":{"name":"bench","version":"1"}}`

var workloads = map[string]workload{
	"notify": {method: "notification", write: func(to []byte, n int) []byte {
		to = number(append(to, `{"jsonrpc":"2.0","method":"notifications/progress","params":{"progressToken":"work-`...), n%1000)
		return append(number(append(to, `","total":1000000000,"progress":`...), n), "}}"...)
	}},
	"ping":        {method: mcp.Ping, write: ping},
	"call":        {method: mcp.ToolsCall, write: find("")},
	"call-modern": {method: mcp.ToolsCall, modern: true, write: find(modernMeta)},
	"upstream": {method: mcp.ToolsCall, write: func(to []byte, n int) []byte {
		to = append(request(to, n), `"tools/call","params":{"name":"echo","arguments":{"text":"message `...)
		return append(number(append(to, argumentText(n)...), n), `"}}}`...)
	}},
}

func number(to []byte, n int) []byte { return strconv.AppendInt(to, int64(n), 10) }

func request(to []byte, n int) []byte {
	return append(number(append(to, `{"jsonrpc":"2.0","id":`...), n), `,"method":`...)
}

func ping(to []byte, n int) []byte { return append(request(to, n), `"ping"}`...) }

// find asks for the definition of one of the listed tools, each time another.
func find(meta string) func([]byte, int) []byte {
	return func(to []byte, n int) []byte {
		to = append(request(to, n), `"tools/call","params":{"name":"find_tools","arguments":{"names":["native__tool-`...)
		return append(append(append(number(to, 1+n*7%(listed-1)), `"]}`...), meta...), "}}"...)
	}
}

// measure runs the load in a process of its own.
func (l pipeLoad) measure(ctx context.Context) (s pipeSample, err error) {
	self, err := os.Executable()
	if err != nil {
		return s, err
	}
	text, _ := json.Marshal(l)
	cmd := exec.CommandContext(ctx, self, "pipeload", string(text))
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return s, err
	}
	return s, json.Unmarshal(out, &s)
}

func runPipeLoad(ctx context.Context, args []string) error {
	var l pipeLoad
	if err := json.Unmarshal([]byte(args[0]), &l); err != nil {
		return err
	}
	callers := make([]*pipeCaller, l.Conns)
	for i := range callers {
		c, err := l.connect(ctx, i)
		if err != nil {
			return err
		}
		defer c.pipe.Close(nil)
		callers[i] = c
	}
	begin := time.Now()
	from, to := begin.Add(time.Second), begin.Add(time.Second+l.Duration)
	errs := make([]error, l.Conns)
	var all sync.WaitGroup
	for i, c := range callers {
		c.from, c.to = from, to
		all.Go(func() { errs[i] = c.run(ctx, begin, i) })
	}
	cpu := used(ctx, append(strings.Split(l.PIDs, ","), thisProcess), from, to)
	all.Wait()
	var out pipeSample
	var latencies []time.Duration
	for _, c := range callers {
		out.Sent, latencies = out.Sent+c.sent, append(latencies, c.latencies...)
	}
	out.Sample = summarise(latencies, 0, l.Duration, "")
	out.Sample.Done, out.Sample.CPU = len(latencies)*l.Batch, cpu
	return errors.Join(errors.Join(errs...), json.NewEncoder(os.Stdout).Encode(out))
}

// A pipeCaller is one connection of a load.
type pipeCaller struct {
	pipeLoad
	workload
	pipe     *pipe.Pipe
	from, to time.Time // what ends in between is measured
	sent     int

	due      chan time.Time // of the batches that wait for answers, the oldest first
	answered chan error     // one for each batch

	// Of the goroutine that delivers.
	expected, have int // answers to a batch
	latencies      []time.Duration
}

func (l pipeLoad) connect(ctx context.Context, i int) (*pipeCaller, error) {
	c := &pipeCaller{pipeLoad: l, workload: workloads[l.Work], expected: 1, due: make(chan time.Time, l.Window), answered: make(chan error, l.Window)}
	o := pipe.Options{Endpoint: l.URL, Header: pipe.Bearer(signed(benchKey, fmt.Sprint("user-", i%principals))), Deliver: c.deliver}
	if pem, err := os.ReadFile(l.CA); err == nil {
		o.TLS = &tls.Config{RootCAs: x509.NewCertPool()}
		o.TLS.RootCAs.AppendCertsFromPEM(pem)
	}
	var transport pipe.Transport = pipe.TCP{}
	if strings.HasPrefix(l.URL, "ws") {
		transport = pipe.WebSocket{}
	}
	var err error
	if c.pipe, err = transport.Open(ctx, o); err != nil {
		return nil, err
	}
	if !c.modern {
		c.due <- time.Time{}
		_ = c.pipe.Send(ctx, mcp.Request(mcp.TextID("first"), mcp.Initialize, []byte(`{"protocolVersion":"2025-11-25"}`)))
		err = c.await()
	}
	if c.method != "notification" { // a batch of those ends with a ping, which is not counted
		c.expected = l.Batch
	}
	return c, err
}

func (c *pipeCaller) await() error {
	select {
	case err := <-c.answered:
		return err
	case <-c.pipe.Done():
		return c.pipe.Err()
	case <-time.After(30 * time.Second):
		return errors.New("answers are missing")
	}
}

// deliver counts answers, each of which must be a result. A batch has taken as long as its last one.
func (c *pipeCaller) deliver(block [][]byte) {
	for _, line := range block {
		if !bytes.Contains(line[:min(len(line), 48)], []byte(`"result":`)) || bytes.Contains(line, []byte(gatewayFailure)) {
			select {
			case c.answered <- fmt.Errorf("the node says %s", line):
			default:
			}
			return
		}
		if c.have++; c.have < c.expected {
			continue
		}
		c.have = 0
		if due, now := <-c.due, time.Now(); !due.IsZero() && now.After(c.from) && now.Before(c.to) {
			c.latencies = append(c.latencies, now.Sub(due))
		}
		c.answered <- nil
	}
}

// run sends batches until the time is over, and waits for their answers. With a rate each is due at its time, and
// its latency counts from then.
func (c *pipeCaller) run(ctx context.Context, begin time.Time, i int) error {
	var lines []byte
	waiting := 0
	for time.Now().Before(c.to) && ctx.Err() == nil {
		for ; waiting == c.Window || len(c.answered) > 0; waiting-- {
			if err := c.await(); err != nil {
				return err
			}
		}
		due := time.Now()
		if c.Rate > 0 {
			due = begin.Add(time.Duration(float64(c.sent*c.Conns+i*c.Batch) / c.Rate * float64(time.Second)))
			sleepUntil(ctx, due)
		}
		lines = lines[:0]
		for range c.Batch {
			lines = append(c.write(lines, c.sent*c.Conns+i), '\n')
			c.sent++
		}
		if c.method == "notification" {
			lines = append(ping(lines, c.sent), '\n')
		}
		c.due <- due
		waiting++
		if err := c.pipe.Write(ctx, lines); err != nil {
			return err
		}
	}
	for ; waiting > 0; waiting-- {
		if err := c.await(); err != nil {
			return err
		}
	}
	return nil
}
