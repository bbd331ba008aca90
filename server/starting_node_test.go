package server_test

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/server"
	"github.com/mcpraft/mcpraft/test/model/cluster"
)

const initialize = `{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-11-25","capabilities":{},"clientInfo":{"name":"test","version":"1"}}}`

// A slowKMS takes a while to decrypt, and fails while it is down.
type slowKMS struct {
	delay time.Duration
	down  atomic.Bool
}

func (k *slowKMS) ring() seal.Ring { return seal.Ring{}.WithRoot(seal.NewRoot("kms", k)) }

func (k *slowKMS) Wrap(_ context.Context, data []byte) ([]byte, error) {
	if time.Sleep(k.delay); k.down.Load() {
		return nil, fault.New(fault.Unavailable, "the KMS is down")
	}
	data = bytes.Clone(data)
	slices.Reverse(data)
	return data, nil
}

func (k *slowKMS) Unwrap(ctx context.Context, data []byte) ([]byte, error) { return k.Wrap(ctx, data) }

// startWithKMS starts n2, which does not have the cluster's keys until kms decrypts them.
func startWithKMS(t *testing.T, kms *slowKMS) *world {
	w := newWorld(t, plan{wire: "http", root: new(slowKMS).ring()})
	w.startNode("n2", kms.ring())
	w.forwarded = true
	return w
}

// fetch returns the HTTP status and the body with which n2 responds.
func (w *world) fetch(method, path, body string) (int, string) {
	r := must(http.NewRequestWithContext(w.ctx, method, "http://n2:80"+path, strings.NewReader(body)))
	if body != "" {
		r.Header = http.Header{"Authorization": {"Bearer ann"}, "Accept": {"application/json, text/event-stream"}, "Content-Type": {"application/json"}}
	}
	client := http.Client{Transport: &http.Transport{DialContext: w.dial, DisableKeepAlives: true}, Timeout: 10 * time.Second}
	response, err := client.Do(r)
	w.expect(err == nil, "%s %s: %v", method, path, err)
	defer response.Body.Close()
	return response.StatusCode, string(must(io.ReadAll(response.Body)))
}

func TestStartingNodeHoldsClientsUntilItHasItsKeys(t *testing.T) {
	inBubble(t, func() {
		for _, transport := range []string{"http", "tcp", "ws"} {
			t.Run(transport, func(t *testing.T) {
				w := startWithKMS(t, &slowKMS{delay: 2 * time.Second})
				w.transport = transport
				response := w.connect("ann", healthy).handshake.response.get()
				w.expect(response.has("protocolVersion"), "initialize during the start: %s", response.text)
			})
		}
	})
}

func TestStartingNodeRespondsDuringAKMSOutage(t *testing.T) {
	inBubble(t, func() {
		t.Run("http", func(t *testing.T) {
			kms := new(slowKMS)
			kms.down.Store(true)
			w := startWithKMS(t, kms)
			got, _ := w.fetch(http.MethodPost, "/mcp", initialize)
			w.expect(got == http.StatusServiceUnavailable, "initialize without the keys: got HTTP %d, want 503", got)
			got, _ = w.fetch(http.MethodGet, "/livez", "")
			w.expect(got == http.StatusOK, "/livez without the keys: got HTTP %d, want 200", got)

			kms.down.Store(false)
			time.Sleep(time.Minute)
			got, _ = w.fetch(http.MethodPost, "/mcp", initialize)
			w.expect(got == http.StatusOK, "initialize after the outage: got HTTP %d, want 200", got)
		})
	})
}

// An unformedNode belongs to a cluster that waits for its members or for a restore.
type unformedNode struct {
	*cluster.Node
	version error
	restore error
}

func (n unformedNode) VersionErr() error    { return n.version }
func (n unformedNode) AwaitsRestore() error { return n.restore }

func TestNodeThatWaitsForAnOperatorHoldsNoClient(t *testing.T) {
	inBubble(t, func() {
		for want, node := range map[string]unformedNode{
			"start n3":         {version: fault.New(fault.Unavailable, "start n3")},
			"restore a backup": {restore: fault.New(fault.Unavailable, "restore a backup")},
		} {
			t.Run(want, func(t *testing.T) {
				w := newWorld(t, plan{wire: "http"})
				w.adapt = func(c *server.Config, n *cluster.Node) server.Node {
					c.Seed, node.Node = new(server.Seed), n // no leader stores the seeds
					return node
				}
				w.startNode("n2", new(slowKMS).ring())
				began := time.Now()
				got, body := w.fetch(http.MethodPost, "/mcp", initialize)
				w.expect(got == http.StatusServiceUnavailable && strings.Contains(body, want), "got HTTP %d with %s", got, body)
				w.expect(time.Since(began) < time.Second, "the client waited for %v of virtual time", time.Since(began))
			})
		}
	})
}
