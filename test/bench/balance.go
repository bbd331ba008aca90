package main

import (
	"context"
	"fmt"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// throughReplicas is one node that balances over three URLs of the native upstream. One process serves all
// of them, so only the node's work differs.
var throughReplicas = throughUpstream("replica", func(url string) adminapi.UpstreamSpec {
	return adminapi.UpstreamSpec{Transport: record.TransportHTTP, Balance: record.BalanceURLs, URL: url + "/mcp", FallbackURLs: []string{url + "/b", url + "/c"}}
})

// benchBalance compares the call rates with and without balancing.
func benchBalance(ctx context.Context, o options) error {
	const size = 128
	return compareUpstreams(ctx, o, throughReplicas, size, fmt.Sprint("balance/", size), "three replicas against one URL")
}
