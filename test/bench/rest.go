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
var throughREST = path{"rest", 1, func(ctx context.Context, o options, upstream string) (*way, error) {
	w, err := startOne(ctx, o, upstream)
	if err != nil {
		return nil, err
	}
	if err := w.addREST(ctx, upstream); err != nil {
		w.close()
		return nil, err
	}
	return w, nil
}}

func (w *way) addREST(ctx context.Context, upstream string) error {
	admin, err := w.administrator()
	if err != nil {
		return err
	}
	defer admin.Close()
	w.url = "/servers/rest/mcp"
	spec := adminapi.UpstreamSpec{Transport: record.TransportREST, URL: "http://" + upstream, Operations: []json.RawMessage{[]byte(echoOperation)}}
	return waitFor(ctx, 30*time.Second, func() error { // a new cluster first raises its version
		_, _, err := admin.PutUpstream(ctx, &adminapi.PutUpstreamRequest{Alias: "rest", UpstreamSpec: spec})
		return err
	})
}

// benchRESTCall compares the call rates of a REST API and an MCP server, for responses of the same size.
func benchRESTCall(ctx context.Context, o options) error {
	for _, size := range []int{128, 4096} {
		if err := measureRESTCall(ctx, o, size); err != nil {
			return err
		}
	}
	return nil
}

func measureRESTCall(ctx context.Context, o options, size int) error {
	upstream, stop, err := startNative(ctx, fmt.Sprint("-bytes=", size))
	if err != nil {
		return err
	}
	defer stop()
	var ours, theirs []sample
	for range o.rounds {
		pair, err := measureTogether(ctx, o, upstream, "call-native", throughREST, throughOne)
		if err != nil {
			return err
		}
		if pair[0].Failed+pair[1].Failed > 0 {
			return fmt.Errorf("calls failed: %s%s", pair[0].Note, pair[1].Note)
		}
		ours, theirs = append(ours, pair[0]), append(theirs, pair[1])
	}
	line{
		Bench: fmt.Sprint("rest-call/", size), Ours: median(ours, rates), Theirs: median(theirs, rates), Unit: "calls/s",
		CPU: median(ours, nodesCPU), TheirsCPU: median(theirs, nodesCPU), Conns: 32, Nodes: 1,
		Conditions: fmt.Sprintf("against an MCP server; %d bytes of JSON; both nodes loaded at once; session and JWT; medians of %d rounds of %v; %s", size, o.rounds, o.duration, machine()),
	}.print()
	return nil
}
