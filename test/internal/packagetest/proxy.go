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
	hosts, err := egress.ParseHosts(registries)
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	dial := func(ctx context.Context, destination string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", destination)
	}
	var serving sync.WaitGroup
	serving.Go(func() {
		egress.New(egress.Config{Hosts: hosts, Dial: dial, Report: func(egress.Event) {}}).Serve(t.Context(), l)
	})
	t.Cleanup(serving.Wait)
	return "http://" + l.Addr().String()
}
