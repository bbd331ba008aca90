package cluster

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// An eitherToken is a turn.Cluster for the replacement of the bootstrap token, during which each node
// accepts one of two tokens. It repeats a rejected request with the other token.
type eitherToken struct {
	client   *adminapi.Client
	attempts int
	rejected atomic.Uint32
}

// newEitherToken returns a client for addrs. If previous is empty, the client uses only the token of t.
func newEitherToken(timeout time.Duration, t cli.Target, previous string, addrs []string) (_ *eitherToken, err error) {
	e, token := &eitherToken{attempts: 1}, t.CurrentToken
	if previous != "" {
		e.attempts = 4 // two for each token, because the client can move to another node in between
		token = func() string { return []string{previous, t.CurrentToken()}[e.rejected.Load()%2] }
	}
	e.client, err = t.ClientWith(token, timeout, addrs...)
	return e, err
}

func tryTokens[R, T any](ctx context.Context, e *eitherToken, r R, call func(context.Context, R) (T, adminapi.Info, error)) (result T, info adminapi.Info, err error) {
	for range e.attempts {
		if result, info, err = call(ctx, r); fault.Of(err) != fault.Unauthenticated {
			break
		}
		e.rejected.Add(1)
	}
	return result, info, err
}

func (e *eitherToken) Close() { e.client.Close() }

func (e *eitherToken) Status(ctx context.Context, r *adminapi.StatusRequest) (adminapi.Status, adminapi.Info, error) {
	return tryTokens(ctx, e, r, e.client.Status)
}

func (e *eitherToken) ClusterStatus(ctx context.Context, r *adminapi.ClusterStatusRequest) (adminapi.ClusterStatus, adminapi.Info, error) {
	return tryTokens(ctx, e, r, e.client.ClusterStatus)
}

func (e *eitherToken) Entries(ctx context.Context, r *adminapi.EntriesRequest) (adminapi.Page[adminapi.Entry], adminapi.Info, error) {
	return tryTokens(ctx, e, r, e.client.Entries)
}

func (e *eitherToken) Register(ctx context.Context, r *adminapi.RegisterRequest) (adminapi.Receipt, adminapi.Info, error) {
	return tryTokens(ctx, e, r, e.client.Register)
}

func (e *eitherToken) Unregister(ctx context.Context, r *adminapi.UnregisterRequest) (adminapi.Receipt, adminapi.Info, error) {
	return tryTokens(ctx, e, r, e.client.Unregister)
}
