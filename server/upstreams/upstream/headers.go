package upstream

import (
	"context"
	"maps"
	"net/http"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A headerSet caches the request headers of a session. The maps are shared between requests and
// read-only.
type headerSet struct {
	credential *credential
	post, get  http.Header
}

var (
	jsonType         = []string{"application/json"}
	jsonOrStreamType = []string{"application/json, text/event-stream"}
	streamType       = []string{"text/event-stream"}

	noHeaders = &headerSet{post: http.Header{}}
)

// identityEncoding requests uncompressed responses, so that stream events are not delayed in a
// compressor. Some servers and proxies compress anyway.
var identityEncoding = []string{"identity"}

// headers returns the headers for requests in st. If st is nil, they include no protocol version.
func (up *upstream) headers(ctx context.Context, st *sessionState) (*headerSet, error) {
	return up.headersFor(ctx, st, nil)
}

// headersFor is like headers, for a request of c.
func (up *upstream) headersFor(ctx context.Context, st *sessionState, c *Caller) (*headerSet, error) {
	if !up.overHTTP {
		return noHeaders, nil
	}
	cred, err := up.credentialFor(ctx, c)
	if err != nil {
		return nil, err
	}
	if st == nil {
		return up.newHeaders(cred, "", ""), nil
	}
	if h := st.cachedHeaders.Load(); h != nil && h.credential.equal(cred) {
		return h, nil
	}
	h := up.newHeaders(cred, st.version, st.id)
	st.cachedHeaders.Store(h)
	return h, nil
}

// identityHeaders returns the headers that identify the gateway: User-Agent and the credential.
func (up *upstream) identityHeaders(cred *credential) http.Header {
	h := http.Header{"User-Agent": {up.ups.config.Name + "/" + up.ups.config.Version}}
	if cred == nil {
		return h
	}
	values := strings.Split(cred.value, "\n")
	for i, name := range record.HeaderNames(cred.header) {
		if i < len(values) {
			h[http.CanonicalHeaderKey(name)] = []string{values[i]}
		}
	}
	return h
}

func (up *upstream) newHeaders(cred *credential, version mcp.Version, session string) *headerSet {
	post := http.Header{"Content-Type": jsonType, "Accept": jsonOrStreamType, "Accept-Encoding": identityEncoding}
	maps.Copy(post, up.identityHeaders(cred))
	if version.AtLeast(mcp.V20250618) {
		post[mcp.HeaderVersion] = []string{string(version)}
	}
	if session != "" {
		post[mcp.HeaderSession] = []string{session}
	}
	get := maps.Clone(post)
	delete(get, "Content-Type")
	get["Accept"] = streamType
	return &headerSet{credential: cred, post: post, get: get}
}

func (p *path) headers(ctx context.Context, c *Caller) (*headerSet, error) {
	st := p.state
	if st != nil && st.version == "" {
		st = nil
	}
	h, err := p.up.headersFor(ctx, st, c)
	if err == nil {
		p.sentCredential = h.credential
	}
	return h, err
}

// modernHeader returns base plus the headers in which the modern era mirrors parts of the body.
func (p *path) modernHeader(base http.Header, method string, params []byte) http.Header {
	h := maps.Clone(base)
	h[mcp.HeaderVersion] = []string{string(p.era.version)}
	h[mcp.HeaderMethod] = []string{method}
	field := mcp.NameField(method)
	if field == "" {
		return h
	}
	name, ok := mcp.Text(mcp.Field(params, field))
	if !ok {
		return h // let the upstream report the malformed body
	}
	h[mcp.HeaderName] = []string{mcp.EncodeHeader(name)}
	cache := p.up.headerCache(method)
	if cache == nil {
		return h
	}
	arguments := mcp.Field(params, "arguments")
	for _, param := range cache.params(name) {
		if value, ok := param.Value(arguments); ok {
			h[param.Name()] = []string{mcp.EncodeHeader(value)}
		}
	}
	return h
}
