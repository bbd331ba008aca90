package dev

import (
	"context"
	"errors"
	"net"
	"net/http"
	"os"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/demo"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

const (
	demoAlias   = "demo"
	demoPending = "demo.pending" // see devDir

	demoMark   = "made_by" // metadata key that marks the upstream registered by dev
	demoMarker = "mcpraft dev"
)

// serveDemo serves the demo upstream until ctx is done, then closes it. It runs in the parent
// process so that it survives node failures.
func serveDemo(ctx context.Context, l net.Listener, handler *demo.Server) error {
	server := &http.Server{Handler: handler, ReadHeaderTimeout: 5 * time.Second}
	stop := context.AfterFunc(ctx, func() {
		handler.Close()
		server.Close()
	})
	defer func() {
		if stop() {
			handler.Close()
		}
	}()
	if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

func (r *devRun) demoURL() string { return "http://" + loopback(r.dataDir.plan.Demo) + "/mcp" }

// registerDemo registers the demo upstream in a new cluster, and otherwise only updates its port.
func (r *devRun) registerDemo(ctx context.Context, client *adminapi.Client) error {
	_, err := os.Stat(r.dataDir.path(demoPending))
	pending := err == nil
	if err := r.putDemo(ctx, client, pending); err != nil || !pending {
		return err
	}
	return os.Remove(r.dataDir.path(demoPending))
}

// putDemo saves the demo upstream. It does not touch an upstream of the same name that a user created.
func (r *devRun) putDemo(ctx context.Context, client *adminapi.Client, create bool) error {
	address := r.demoURL()
	put := &adminapi.PutUpstreamRequest{
		WriteOptions: cli.IdempotentWrite(), Alias: demoAlias,
		Transport: record.TransportHTTP, URL: address, Metadata: map[string]string{demoMark: demoMarker},
	}
	have, _, err := client.Upstream(ctx, &adminapi.UpstreamRequest{Alias: demoAlias})
	switch {
	case fault.Of(err) == fault.NotFound && !create:
		r.noDemo = true
		return nil
	case fault.Of(err) == fault.NotFound:
	case err != nil:
		return err
	case have.URL == address || have.Metadata[demoMark] != demoMarker:
		return nil
	default:
		put.IfMatch = have.Revision
	}
	if _, _, err = client.PutUpstream(ctx, put); err != nil && fault.As(err).Details[adminapi.DetailOwner] != "" {
		return nil // files declare it
	}
	return err
}

// demoListTimeout is how long dev waits for the demo upstream's listing.
const demoListTimeout = 3 * time.Second

// demoListed waits until the demo upstream's tools are in the catalog, because the banner suggests
// calling one.
func demoListed(ctx context.Context, client *adminapi.Client) {
	ctx, cancel := context.WithTimeout(ctx, demoListTimeout)
	defer cancel()
	for ctx.Err() == nil {
		u, _, err := client.Upstream(ctx, &adminapi.UpstreamRequest{Alias: demoAlias})
		if err == nil && (u.Catalogue != nil || u.Disabled) || fault.Of(err) == fault.NotFound {
			return
		}
		_ = wait.Sleep(ctx, 10*time.Millisecond)
	}
}
