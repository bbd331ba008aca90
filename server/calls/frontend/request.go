package frontend

import (
	"net"
	"net/http"
	"net/textproto"
	"strings"

	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/identity/auth"
)

// Header names in canonical form.
const (
	// HeaderRequestID carries the request ID in both directions. A client can choose the ID. Every
	// response includes it, and so does the log.
	HeaderRequestID = "Mcpraft-Request-Id"

	headerSession   = "Mcp-Session-Id"
	headerVersion   = "Mcp-Protocol-Version"
	headerMethod    = "Mcp-Method"
	headerName      = "Mcp-Name"
	headerLastEvent = "Last-Event-Id"
	paramPrefix     = "Mcp-Param-"
)

// requestOf builds the exchange.Request for r, without the caller.
func (f *Frontend) requestOf(r *http.Request, alias string, find bool) exchange.Request {
	h := r.Header
	req := exchange.Request{Alias: alias, Find: find, Prefix: f.prefix, Remote: f.proxies.Load().Client(r), Agent: auth.Agent(h), Transport: transportHTTP, Header: h}
	req.Peer = r.RemoteAddr
	req.Local, _ = r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	req.Session, req.HasSession = word(h, headerSession)
	req.Version, req.HasVersion = word(h, headerVersion)
	req.Method, req.HasMethod = word(h, headerMethod)
	req.Name, req.HasName = field(h, headerName)
	req.LastEventID, _ = word(h, headerLastEvent)
	req.JSONOnly = r.Method == http.MethodPost && !acceptsEvents(h["Accept"])
	for name := range h {
		if strings.HasPrefix(name, paramPrefix) {
			req.Param = func(name string) (string, bool) {
				return field(h, textproto.CanonicalMIMEHeaderKey(paramPrefix+name))
			}
			break
		}
	}
	return req
}

// field returns the value of the header with the given canonical name. Some gateways and libraries
// repeat headers, so identical values count as one. Differing values are joined, so that the result
// matches none of them.
func field(h http.Header, name string) (value string, ok bool) {
	values := h[name]
	switch {
	case len(values) == 0:
		return "", false
	case allEqual(values):
		return values[0], true
	default:
		return strings.Join(values, ", "), true
	}
}

// word is like field for a header whose value cannot contain a comma. It also handles duplicates
// that a proxy merged into one line.
func word(h http.Header, name string) (value string, ok bool) {
	value, ok = field(h, name)
	if !strings.Contains(value, ",") {
		return value, ok
	}
	values := strings.Split(value, ",")
	for i := range values {
		values[i] = strings.TrimSpace(values[i])
	}
	if allEqual(values) {
		return values[0], ok
	}
	return value, ok
}

func allEqual(values []string) bool {
	for _, v := range values[1:] {
		if v != values[0] {
			return false
		}
	}
	return true
}

// acceptsEvents reports whether Accept lists event streams. A missing header or */* does not count,
// because such clients were not written for event streams.
func acceptsEvents(accept []string) bool { return accepts(accept, "text/event-stream", "text/*") }

// acceptsJSON reports whether Accept allows JSON.
func acceptsJSON(accept []string) bool {
	return len(accept) == 0 || accepts(accept, "application/json", "application/*", "*/*")
}

// accepts reports whether Accept lists one of the media ranges.
func accepts(accept []string, ranges ...string) bool {
	for _, line := range accept {
		for item := range strings.SplitSeq(line, ",") {
			media, parameters, _ := strings.Cut(item, ";")
			media = strings.TrimSpace(media)
			for _, r := range ranges {
				if strings.EqualFold(media, r) && !isUnacceptable(parameters) {
					return true
				}
			}
		}
	}
	return false
}

// isUnacceptable reports whether the parameters of a media range specify a quality of 0.
func isUnacceptable(parameters string) bool {
	for parameter := range strings.SplitSeq(parameters, ";") {
		name, value, _ := strings.Cut(strings.TrimSpace(parameter), "=")
		if strings.EqualFold(strings.TrimSpace(name), "q") {
			return strings.Trim(strings.TrimSpace(value), "0.") == ""
		}
	}
	return false
}
