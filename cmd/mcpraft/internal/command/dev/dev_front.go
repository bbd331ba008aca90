package dev

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/internal/net/netdial"
	"github.com/mcpraft/mcpraft/internal/wait"
)

// Limits of a dev cluster's front port.
const (
	frontConnections = 1024                   // concurrent; more wait in the accept queue
	frontProbeEvery  = 250 * time.Millisecond // interval between readiness probes
	frontProbeLimit  = time.Second            // timeout of one probe
	frontWaitTimeout = 5 * time.Second        // how long a connection waits for an available node
	frontRetry       = 100 * time.Millisecond // delay between attempts to find a node
)

// A devFront is a TCP proxy that forwards a stable address to the MCP port of a ready node. MCP
// clients use a single fixed URL, so it plays the role that a load balancer has in production.
//
// A connection stays with its node until either side closes it. New connections go to the most
// recently used node while it is ready, so users see one node on the front port until that node
// fails.
//
// Another program, such as a second mcpraft dev, can take the ports of a node that is down. The
// front never forwards to it; see devLink.
type devFront struct {
	listener net.Listener
	nodes    []devTarget
	client   *http.Client

	ready   []atomic.Bool // result of the last probe of nodes[i]
	current atomic.Int32  // index of the node that accepted the last connection
}

// A devTarget is a backend node of a devFront.
type devTarget struct {
	mcp   string // host:port to forward connections to
	probe string // URL that returns 200 when the node is ready

	link func() *devLink // returns the link to the node's latest process, or nil
}

func newDevFront(l net.Listener, nodes []devTarget) *devFront {
	return &devFront{
		listener: l,
		nodes:    nodes,
		client:   &http.Client{Timeout: frontProbeLimit, Transport: &http.Transport{DialContext: netdial.Dialer{}.DialContext, IdleConnTimeout: time.Minute}},
		ready:    make([]atomic.Bool, len(nodes)),
	}
}

// Run serves until ctx is done. It then closes the listener and all connections and waits for its
// goroutines.
func (f *devFront) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer f.client.CloseIdleConnections()
	defer context.AfterFunc(ctx, func() { f.listener.Close() })()

	for i := range f.nodes {
		wg.Go(func() { f.watch(ctx, i) })
	}
	slots := make(chan struct{}, frontConnections)
	for {
		slots <- struct{}{}
		conn, err := f.listener.Accept()
		if err != nil {
			if ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
				return nil
			}
			return err
		}
		wg.Go(func() {
			defer func() { <-slots }()
			f.serve(ctx, conn)
		})
	}
}

// watch probes node i periodically and updates ready[i].
func (f *devFront) watch(ctx context.Context, i int) {
	tick := time.NewTicker(frontProbeEvery)
	defer tick.Stop()
	for {
		f.ready[i].Store(f.probe(ctx, f.nodes[i].probe))
		if wait.For(ctx, tick.C) != nil {
			return
		}
	}
}

func (f *devFront) probe(ctx context.Context, url string) bool {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return false
	}
	resp, err := f.client.Do(req)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, io.LimitReader(resp.Body, 64<<10)) // drain to reuse the connection
	return resp.StatusCode == http.StatusOK
}

// serve proxies one connection in both directions until it closes or ctx is done.
func (f *devFront) serve(ctx context.Context, client net.Conn) {
	defer client.Close()
	node, err := f.connect(ctx)
	if err != nil {
		return
	}
	defer node.Close()
	defer context.AfterFunc(ctx, func() {
		client.Close()
		node.Close()
	})()

	var wg sync.WaitGroup
	wg.Go(func() { pass(node, client) })
	pass(client, node)
	wg.Wait()
}

// pass copies src to dst and half-closes dst at EOF. On error it closes both connections.
func pass(dst, src net.Conn) {
	if _, err := io.Copy(dst, src); err != nil {
		dst.Close()
		src.Close()
		return
	}
	if half, ok := dst.(interface{ CloseWrite() error }); ok {
		_ = half.CloseWrite()
		return
	}
	dst.Close()
}

// connect dials a node. It prefers the current node if it is ready, then the next ready node, then
// any node, because existing sessions work without a leader. It retries for frontWaitTimeout, which
// covers an election.
func (f *devFront) connect(ctx context.Context) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, frontWaitTimeout)
	defer cancel()
	for {
		for _, wantReady := range []bool{true, false} {
			if conn := f.dialOne(ctx, wantReady); conn != nil {
				return conn, nil
			}
		}
		if wait.Sleep(ctx, frontRetry) != nil {
			return nil, ctx.Err()
		}
	}
}

// dialOne tries each node whose readiness equals wantReady once, starting with the current node.
func (f *devFront) dialOne(ctx context.Context, wantReady bool) net.Conn {
	first := int(f.current.Load())
	for n := range f.nodes {
		i := (first + n) % len(f.nodes)
		link := f.nodes[i].link()
		if link == nil || f.ready[i].Load() != wantReady {
			continue
		}
		conn, err := link.dial(ctx, f.nodes[i].mcp)
		if err != nil {
			f.ready[i].Store(false) // until the next probe
			continue
		}
		f.current.Store(int32(i))
		return conn
	}
	return nil
}
