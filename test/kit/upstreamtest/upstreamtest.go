// Package upstreamtest creates upstream clients for tests outside package upstream.
package upstreamtest

import (
	"context"
	"errors"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// New returns a client for an MCP server that needs no credential. lookup returns its record, and mark is
// the cluster's name, or nil. The client's catalog is empty.
func New(lookup func() (record.Upstream, error), sessions upstream.Sessions, mark []byte, c upstream.Config) *upstream.Upstreams {
	f := fakes{lookup, mark}
	return upstream.New(f, sessions, f, nil, upstream.NoAccounts{}, nil, upstream.NoHosting(), c)
}

type fakes struct {
	lookup func() (record.Upstream, error)
	mark   []byte
}

func (f fakes) Get(string) (record.Upstream, error)                         { return f.lookup() }
func (f fakes) Mark() []byte                                                { return f.mark }
func (fakes) InitializeResult(string) []byte                                { return nil }
func (fakes) Listed(string, string) []byte                                  { return nil }
func (fakes) ListChanged(_, _ string)                                       {}
func (fakes) Compare(_, _ string, _ []byte) (hash [32]byte, conflicts bool) { return hash, false }

func (fakes) Operations(context.Context, *record.Upstream) ([]record.Operation, error) {
	return nil, errors.ErrUnsupported
}
