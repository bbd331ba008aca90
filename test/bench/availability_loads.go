package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	jepsen "github.com/mcpraft/mcpraft/jepsen/cluster"
)

// flood starts f at a fixed rate until the trial ends, and reports whether the load reached a limit. If so,
// it returns after at least ten seconds at the limit.
func (t *faultTrial) flood(ctx context.Context, perSecond int, atLimit func() bool, f func(i int)) bool {
	t.background.Go(func() { atRate(ctx, perSecond, func(i int, _ time.Time) { f(i) }) })
	for end := time.Now().Add(2 * t.Duration); !atLimit(); {
		if time.Now().After(end) || !sleepUntil(ctx, time.Now().Add(100*time.Millisecond)) {
			return false
		}
	}
	sleepUntil(ctx, time.Now().Add(10*time.Second))
	t.hold(ctx)
	return true
}

// rejectedAtLimit reports whether a node rejected a call for lack of capacity.
func rejectedAtLimit(text []byte) bool {
	return bytes.Contains(text, []byte("overloaded")) || bytes.Contains(text, []byte("already has the maximum"))
}

// openDirect opens an HTTP/2 session at a node. Loads bypass HAProxy, which needs two TLS handshakes for
// each concurrent call. Those would use up the cores that it shares with the nodes.
func (t *faultTrial) openDirect(ctx context.Context, user string, n *jepsen.Node, servers ...string) (*userSession, error) {
	s := t.newSession(user, "https://"+n.MCP, t.nodeTLS)
	s.client.Transport.(*http.Transport).ForceAttemptHTTP2 = true
	return s, s.open(ctx, servers...)
}

// loopingAgent sends calls that never end to the stdio server of the bystanders, through every node.
func loopingAgent(ctx context.Context, t *faultTrial) (_ string, err error) {
	var agent [nodes]*userSession
	for i, n := range t.nodes.Nodes() {
		if agent[i], err = t.openDirect(ctx, "agent", n, healthyServer); err != nil {
			return "", err
		}
	}
	var sent, rejected atomic.Int64
	reached := t.flood(ctx, 100, func() bool { return rejected.Load() > 0 }, func(i int) {
		sent.Add(1)
		if text, _ := readResponse(agent[i%nodes].call(ctx, healthyServer+"__hang", fmt.Sprintf(`{"text":"%d"}`, i))); rejectedAtLimit(text) {
			rejected.Add(1)
		}
	})
	return evidenceIf(reached, "%d of the agent's %d calls were rejected", rejected.Load(), sent.Load()), nil
}

// hungServers fills the leader with calls whose clients have disconnected.
func hungServers(ctx context.Context, t *faultTrial) (string, error) {
	const (
		users          = 45 // an HTTP/2 connection stalls after 250 abandoned calls
		nearlyAllSlots = 6144
	)
	leader, err := t.leader(ctx)
	if err != nil {
		return "", err
	}
	var sessions [users]*userSession
	for i := range sessions {
		if sessions[i], err = t.openDirect(ctx, fmt.Sprint("caller-", i), leader); err != nil {
			return "", err
		}
	}
	t.faultTime = time.Now()
	var rejected atomic.Int64
	hanging := func() int64 { return t.tools.hung.Load() - t.tools.canceled.Load() }
	full := func() bool { return hanging() >= nearlyAllSlots && rejected.Load()+t.tools.canceled.Load() > 0 }
	// A slow machine must delay the load. Otherwise calls would pile up before the node admits them.
	starting := semaphore.NewWeighted(128)
	reached := t.flood(ctx, 300, full, func(i int) {
		if full() && i%5 != 0 || !starting.TryAcquire(1) { // a fifth of the rate keeps the node full
			return
		}
		defer starting.Release(1)
		ctx, cancel := context.WithTimeout(ctx, 8*time.Second)
		defer cancel()
		waits := i%100 == 0 // for a rejection after the pool timeout
		res, err := sessions[i%users].call(ctx, t.servers[i%len(t.servers)]+"__hang", fmt.Sprintf(`{"text":"%d"}`, i))
		if err == nil && !waits && strings.HasPrefix(res.Header.Get("Content-Type"), "text/event-stream") {
			res.Body.Close() // the node has admitted the call
		} else if text, _ := readResponse(res, err); rejectedAtLimit(text) {
			rejected.Add(1)
		}
	})
	return evidenceIf(reached, "%d calls hung at the leader, which rejected %d more and canceled %d", hanging(), rejected.Load(), t.tools.canceled.Load()), nil
}

// slowReaders requests large results from the leader, and reads each at 320 KiB per second.
func slowReaders(ctx context.Context, t *faultTrial) (string, error) {
	const chunk, resultMemory = 64 << 10, 384 << 20
	leader, err := t.leader(ctx)
	if err != nil {
		return "", err
	}
	reader := t.newSession("reader", "https://"+leader.MCP, t.nodeTLS)
	if err := reader.open(ctx, "files"); err != nil {
		return "", err
	}
	var reading, rejected atomic.Int64
	full := func() bool {
		return reading.Load()*downloadSize > resultMemory || reading.Load() > 0 && rejected.Load() > 0
	}
	reached := t.flood(ctx, 3, full, func(i int) {
		res, err := reader.call(ctx, "files__large", fmt.Sprintf(`{"text":"%d"}`, i))
		if err != nil {
			return
		}
		defer res.Body.Close()
		if start, _ := io.ReadAll(io.LimitReader(res.Body, chunk)); len(start) < chunk {
			if rejectedAtLimit(start) {
				rejected.Add(1)
			}
			return
		}
		reading.Add(1)
		defer reading.Add(-1)
		for err == nil && sleepUntil(ctx, time.Now().Add(200*time.Millisecond)) {
			_, err = io.CopyN(io.Discard, res.Body, chunk)
		}
	})
	return evidenceIf(reached, "%d results of 15 MiB were being read, and %d calls were rejected", reading.Load(), rejected.Load()), nil
}

// leakedConnections opens a connection for each ping, at every node, and never closes it.
func leakedConnections(ctx context.Context, t *faultTrial) (string, error) {
	all := t.nodes.Nodes()
	user := t.newSession("leaker", "https://"+all[0].MCP, t.nodeTLS)
	if err := user.open(ctx); err != nil {
		return "", err
	}
	dialer := &tls.Dialer{Config: t.nodeTLS.Clone()}
	dialer.Config.CurvePreferences = []tls.CurveID{tls.X25519} // the cheapest handshake
	var idle, lost atomic.Int64
	full := func() bool { return idle.Load() > int64(nodes*t.descriptors/2) && lost.Load() > 0 }
	reached := t.flood(ctx, 120, full, func(i int) {
		defer lost.Add(1)
		limited, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		conn, err := dialer.DialContext(limited, "tcp", all[i%nodes].MCP)
		if err != nil {
			return
		}
		defer conn.Close()
		defer context.AfterFunc(ctx, func() { conn.Close() })()
		in := bufio.NewReader(conn)
		_ = user.request(ctx, rpcRequest(i, "ping", "")).Write(conn) // an error also fails the read
		if text, _ := readResponse(http.ReadResponse(in, nil)); bytes.HasPrefix(text, []byte("status 200")) {
			idle.Add(1)
			_, _ = in.ReadByte() // until the node closes the connection
			idle.Add(-1)
		}
	})
	return evidenceIf(reached, "%d connections were idle, and the nodes rejected or closed %d more", idle.Load(), lost.Load()), nil
}
