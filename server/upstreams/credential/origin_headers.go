package credential

import (
	"context"
	"net/http"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
)

type originHeadersKey struct{}

type originHeaders struct {
	server string
	Header
}

// ForOrigin returns a context in which an [OriginTransport] adds h to the requests for the origin of the URL
// server. The origin of a WebSocket is that of its handshake.
func ForOrigin(ctx context.Context, server string, h Header) context.Context {
	if rest, ok := strings.CutPrefix(server, "ws"); ok {
		server = "http" + rest
	}
	return context.WithValue(ctx, originHeadersKey{}, originHeaders{server, h})
}

// An OriginTransport sends the headers of [ForOrigin]. It decides for each request, so neither a redirect
// nor a URL in a response can take them to another origin. A header of the request wins a conflict.
type OriginTransport struct{ Base http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t OriginTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	h, ok := r.Context().Value(originHeadersKey{}).(originHeaders)
	if !ok || !oauth.SameOrigin(h.server, r.URL.Scheme+"://"+r.URL.Host) {
		return t.Base.RoundTrip(r)
	}
	r = r.Clone(r.Context())
	names, values := record.HeaderNames(h.Name), strings.Split(h.Value, "\n")
	for i, name := range names[:min(len(names), len(values))] {
		if r.Header.Get(name) == "" {
			r.Header.Set(name, values[i])
		}
	}
	return t.Base.RoundTrip(r)
}
