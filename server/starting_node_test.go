package server_test

import (
	"bytes"
	"context"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/seal"
)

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

// statusOf returns the HTTP status with which n2 responds.
func (w *world) statusOf(method, path, body string) int {
	r := must(http.NewRequestWithContext(w.ctx, method, "http://n2:80"+path, strings.NewReader(body)))
	if body != "" {
		r.Header = http.Header{"Authorization": {"Bearer ann"}, "Accept": {"application/json, text/event-stream"}, "Content-Type": {"application/json"}}
	}
	client := http.Client{Transport: &http.Transport{DialContext: w.dial, DisableKeepAlives: true}, Timeout: 10 * time.Second}
	response, err := client.Do(r)
	w.expect(err == nil, "%s %s: %v", method, path, err)
	response.Body.Close()
	return response.StatusCode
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
	const initialize = `{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-11-25","capabilities":{},"clientInfo":{"name":"test","version":"1"}}}`
	inBubble(t, func() {
		t.Run("http", func(t *testing.T) {
			kms := new(slowKMS)
			kms.down.Store(true)
			w := startWithKMS(t, kms)
			got := w.statusOf(http.MethodPost, "/mcp", initialize)
			w.expect(got == http.StatusServiceUnavailable, "initialize without the keys: got HTTP %d, want 503", got)
			got = w.statusOf(http.MethodGet, "/livez", "")
			w.expect(got == http.StatusOK, "/livez without the keys: got HTTP %d, want 200", got)

			kms.down.Store(false)
			time.Sleep(time.Minute)
			got = w.statusOf(http.MethodPost, "/mcp", initialize)
			w.expect(got == http.StatusOK, "initialize after the outage: got HTTP %d, want 200", got)
		})
	})
}
