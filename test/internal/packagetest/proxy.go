package packagetest

import (
	"context"
	"net"
	"sync"
	"testing"

	"github.com/mcpraft/mcpraft/server/upstreams/process/egress"
)

// StartProxy returns the URL of a proxy for a node that connects only to the given registries.
// It stands for a company's proxy, and lets the test use a mirror at any address.
func StartProxy(t *testing.T, registries ...string) string {
	dial := func(ctx context.Context, destination string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", destination)
	}
	return StartProxyWithDial(t, dial, registries...)
}

// StartProxyWithDial is like StartProxy, but connects to an allowed HOST:PORT with dial, which can
// substitute a mock.
func StartProxyWithDial(t *testing.T, dial func(context.Context, string) (net.Conn, error), allowed ...string) string {
	hosts, err := egress.ParseHosts(allowed)
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	serving.Go(func() {
		egress.New(egress.Config{Hosts: hosts, Dial: dial, Report: func(egress.Event) {}}).Serve(t.Context(), l)
	})
	t.Cleanup(serving.Wait)
	return "http://" + l.Addr().String()
}
