package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/server/base/pipe"
)

// A nuisance is a kind of client that does what it should not. Each comes again a second after it was cut off.
type nuisance struct {
	name  string
	conns int
	known bool // it sends a good first line
	do    func(nc net.Conn)
}

func forever(nc net.Conn, text string, pause time.Duration) {
	for _, err := io.WriteString(nc, text); err == nil; _, err = io.WriteString(nc, text) {
		time.Sleep(pause)
	}
}

var nuisances = []nuisance{
	{"no-first-line", 10_000, false, func(nc net.Conn) { _, _ = io.Copy(io.Discard, nc) }},
	{"byte-a-second", 1000, true, func(nc net.Conn) { forever(nc, " ", time.Second) }},
	{"endless-line", 1, true, func(nc net.Conn) { forever(nc, strings.Repeat("x", 1<<20), 0) }},
	{"no-json", 1, true, func(nc net.Conn) { forever(nc, strings.Repeat("nonsense\n", 10_000), 0) }},
	{"never-reads", 8, true, func(nc net.Conn) { forever(nc, strings.Repeat(string(ping(nil, 1))+"\n", 1000), 0) }},
}

// benchNuisance: what is left of the rate of pings beside each nuisance, whose own work is on the same cores.
func benchNuisance(ctx context.Context, o options) error {
	n, err := startPipeNode(ctx, o, pipeSettings[0])
	if err != nil {
		return err
	}
	defer n.close()
	l := n.load(o, "ping", "/mcp")
	for _, bad := range nuisances {
		var with, without []sample
		for range o.rounds {
			alone, err := l.measure(ctx)
			if err != nil {
				return err
			}
			stop := bad.begin(ctx, strings.TrimPrefix(n.base, "tcp://"))
			beside, err := l.measure(ctx)
			if stop(); err != nil {
				return err
			}
			with, without = append(with, beside.Sample), append(without, alone.Sample)
		}
		resident, err := n.metric("process_resident_memory_bytes")
		if err != nil {
			return err
		}
		line{
			Bench: "pipe-nuisance/" + bad.name, Ours: median(with, rates), Theirs: median(without, rates), Unit: "messages/s", Conns: l.Conns, Nodes: 1,
			Conditions: fmt.Sprintf("beside %d such connections against none; %d MiB resident afterwards; medians of %d rounds of %v; %s", bad.conns, resident>>20, o.rounds, o.duration, machine()),
		}.print()
	}
	return nil
}

func (bad nuisance) begin(ctx context.Context, addr string) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var all sync.WaitGroup
	for i := range bad.conns {
		all.Go(func() {
			for again := time.Now(); sleepUntil(ctx, again); again = time.Now().Add(time.Second) {
				nc, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
				if err != nil {
					continue
				}
				unhook := context.AfterFunc(ctx, func() { nc.Close() })
				if bad.known {
					fmt.Fprintf(nc, "%s\n", pipe.Opening{ID: "0", Token: signed(benchKey, fmt.Sprint("nuisance-", i))}.Message().Bytes())
				}
				bad.do(nc)
				unhook()
				nc.Close()
			}
		})
	}
	return func() {
		cancel()
		all.Wait()
	}
}
