package main

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

const echoOperation = `{"name":"echo","request":"GET /echo","arguments":{"text":{"in":"query","schema":{"type":"string"}}}}`

// throughREST is one node that calls the native upstream as a REST API.
var throughREST = throughUpstream("rest", restSpec)

func restSpec(url string) adminapi.UpstreamSpec {
	return adminapi.UpstreamSpec{Transport: record.TransportREST, URL: url, Operations: []json.RawMessage{[]byte(echoOperation)}}
}

// throughUpstream returns one node that calls the native upstream with the settings from specOf.
func throughUpstream(alias string, specOf func(url string) adminapi.UpstreamSpec) path {
	return path{alias, 1, func(ctx context.Context, o options, upstream string) (*way, error) {
		w, err := startOne(ctx, o, upstream)
		if err != nil {
			return nil, err
		}
		if err := w.useUpstream(ctx, alias, specOf("http://"+upstream)); err != nil {
			w.close()
			return nil, err
		}
		return w, nil
	}}
}

func (w *way) useUpstream(ctx context.Context, alias string, spec adminapi.UpstreamSpec) error {
	admin, err := w.administrator()
	if err != nil {
		return err
	}
	defer admin.Close()
	w.url = "/servers/" + alias + "/mcp"
	return waitFor(ctx, 30*time.Second, func() error { // a new cluster first raises its version
		_, _, err := admin.PutUpstream(ctx, &adminapi.PutUpstreamRequest{Alias: alias, UpstreamSpec: spec})
		return err
	})
}

// benchRESTCall compares the call rates of a REST API and an MCP server, for responses of the same size.
func benchRESTCall(ctx context.Context, o options) error {
	for _, size := range []int{128, 4096} {
		if err := compareUpstreams(ctx, o, throughREST, size, fmt.Sprint("rest-call/", size), "against an MCP server"); err != nil {
			return err
		}
	}
	return nil
}

// compareUpstreams compares the call rate of p with that of a plain MCP upstream.
func compareUpstreams(ctx context.Context, o options, p path, size int, name, conditions string) error {
	upstream, stop, err := startNative(ctx, fmt.Sprint("-bytes=", size))
	if err != nil {
		return err
	}
	defer stop()
	var ours, theirs []sample
	for range o.rounds {
		pair, err := measureTogether(ctx, o, upstream, "call-native", p, throughOne)
		if err != nil {
			return err
		}
		if pair[0].Failed+pair[1].Failed > 0 {
			return fmt.Errorf("calls failed: %s%s", pair[0].Note, pair[1].Note)
		}
		ours, theirs = append(ours, pair[0]), append(theirs, pair[1])
	}
	line{
		Bench: name, Ours: median(ours, rates), Theirs: median(theirs, rates), Unit: "calls/s",
		CPU: median(ours, nodesCPU), TheirsCPU: median(theirs, nodesCPU), Conns: 32, Nodes: 1,
		Conditions: conditions + fmt.Sprintf("; %d bytes of JSON; both nodes loaded at once; session and JWT; medians of %d rounds of %v; %s", size, o.rounds, o.duration, machine()),
	}.print()
	return nil
}
