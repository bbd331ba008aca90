package stdiobridge

import (
	"context"
	"crypto/tls"
	"io"
	"log/slog"

	"github.com/mcpraft/mcpraft/server/base/pipe"
)

// Config configures a Bridge.
//
// Deprecated: Use [HTTP] and [pipe.Options].
type Config struct {
	Find   func(ctx context.Context) ([]string, error) // see [HTTP]
	Token  string
	TLS    *tls.Config  // nil means the system's root CAs
	Logger *slog.Logger // nil means discard
}

// Bridge forwards the messages of one client over Streamable HTTP.
//
// Deprecated: Use [Run] with [HTTP].
type Bridge struct{ config Config }

// New returns a Bridge. It sends nothing before Run.
//
// Deprecated: Use [Run] with [HTTP].
func New(c Config) *Bridge { return &Bridge{c} }

// Run forwards messages until in or ctx ends, as the function [Run] does.
func (b *Bridge) Run(ctx context.Context, in io.Reader, out io.Writer) error {
	c := b.config
	return Run(ctx, in, out, HTTP{Find: c.Find, Logger: c.Logger}, pipe.Options{Header: pipe.Bearer(c.Token), TLS: c.TLS})
}
