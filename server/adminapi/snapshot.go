package adminapi

import (
	"context"
	"fmt"
	"io"
	"net/url"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// SnapshotType is the media type of a snapshot file (docs/format/snapshot-file.md).
const SnapshotType = "application/vnd.mcpraft.snapshot"

// StallTimeout is how long either side of a long-running response waits without any data being
// transferred.
const StallTimeout = 30 * time.Second

// A SnapshotRequest downloads a snapshot of the state. It is linearizable by default: the snapshot
// contains every write that was acknowledged before the request was sent.
type SnapshotRequest struct {
	ReadOptions
	Compression string `query:"compression" enum:"zstd,none" schema:"default=zstd"` // zstd or none; empty means zstd

	// Plain makes an encrypted node send an unencrypted file, for a client that encrypts it with another key.
	Plain bool `query:"plain"`
}

// Snapshot streams a snapshot file to take, which must read it to the end. It tries the nodes in
// order until one starts to respond. There is no overall timeout, but the download fails if it
// stalls for [StallTimeout]. A truncated file fails verification.
func (c *Client) Snapshot(ctx context.Context, r *SnapshotRequest, take func(Info, io.Reader) error) error {
	query := queryOf(r)
	r.query(query)
	return c.long(ctx, OpSnapshot, "", query, nil, take)
}

// long sends a long-running request and passes the response body to take.
func (c *Client) long(ctx context.Context, op Op, name string, query url.Values, body []byte, take func(Info, io.Reader) error) error {
	row, _ := op.Operation()
	again := retryRead
	if row.Write {
		again = retryUnsafe
	}
	var failed error
	err := c.eachTarget(ctx, again, func(ctx context.Context, t target) error {
		ctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		stalled := time.AfterFunc(max(c.timeout, StallTimeout), func() { cancel(errStalled(t)) })
		defer stalled.Stop()
		resp, err := c.http.sendRequest(ctx, t, row.Method, row.at(name), query, body)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		failed = take(infoFrom(resp.Header), &stallReader{r: resp.Body, timer: stalled, ctx: ctx})
		return nil
	})
	if err != nil {
		return err
	}
	return failed
}

func errStalled(t target) error {
	return fmt.Errorf("%s sent nothing for %v", t.addr, StallTimeout)
}

// stallReader is a reader that resets the stall timer whenever it reads data, and reports the cause
// of an interrupted read.
type stallReader struct {
	r     io.Reader
	timer *time.Timer
	ctx   context.Context
}

func (w *stallReader) Read(p []byte) (int, error) {
	n, err := w.r.Read(p)
	if n > 0 {
		w.timer.Reset(StallTimeout)
	}
	if err != nil && err != io.EOF {
		if cause := context.Cause(w.ctx); cause != nil {
			err = cause
		}
		err = fault.New(fault.Unreachable, "incomplete response: %w", err)
	}
	return n, err
}
