package exchange

import (
	"context"
	"net"
	"net/http"
)

// A Request holds the sender and the HTTP headers of a message to an MCP endpoint. Header values
// are trimmed but not decoded. The Has fields distinguish an empty header from an absent one. The
// values of a repeated header are joined with ", ", so the result matches no single value.
//
// The transport does not modify a Request until the Handler returns.
type Request struct {
	ID     string    // request ID for logs and errors; not the JSON-RPC ID
	Alias  string    // the alias in /servers/{alias}/mcp; "" for the aggregate
	Find   bool      // the path ends in /find, so tools are searched instead of listed
	Only   Selection // from the path, and checked; only without Alias
	Prefix string    // path of the gateway's public URL; put it before every path that is shown to the client
	Caller Caller
	Remote string // client address, resolved through trusted proxies
	Agent  string // the client's user agent, shortened and printable

	// Peer and Local are the remote and local addresses of the network connection. Local is nil if it
	// is unknown.
	Peer  string
	Local net.Addr

	// Transport names the client's transport in session lists. It is informational only.
	Transport string

	// Connection is nil for Streamable HTTP. Messages on a Connection have no headers to validate,
	// and their streams cannot be resumed. Session is then the connection's session.
	Connection Connection

	Session     string // Mcp-Session-Id
	HasSession  bool
	Version     string // MCP-Protocol-Version
	HasVersion  bool
	Method      string // Mcp-Method
	HasMethod   bool
	Name        string // Mcp-Name
	HasName     bool
	LastEventID string // Last-Event-ID; "" if absent

	// Process is the ID of the server process that the client runs itself, or "". It is set only for a
	// client on this machine.
	Process string

	// Param returns the value of the Mcp-Param-{name} header, ignoring the case of name. It is nil
	// if the request has no such headers.
	Param func(name string) (value string, ok bool)

	// Header holds the HTTP headers of the request, or of the request that opened the Connection. It
	// is nil for TCP, and must not be modified.
	Header http.Header

	// Admission, if not nil, can check the sender's token again after a long wait.
	Admission Admission

	// Stateless is true if the path ends in StatelessSuffix.
	Stateless bool

	// JSONOnly is true if the client does not accept event streams. Nothing can then precede the
	// response, so server-to-client requests must be rejected.
	JSONOnly bool
}

// StatelessSuffix can follow the path of any endpoint. server/discover then succeeds even if an upstream
// is legacy, so that a client without sessions can connect. Nothing else differs.
const StatelessSuffix = "/stateless"

// Path returns the path of the request's endpoint over Streamable HTTP, without Prefix.
func (q *Request) Path() string {
	path := "/mcp" + q.Only.Path()
	if q.Alias != "" {
		path = "/servers/" + q.Alias + path
	}
	if q.Find {
		path += "/find"
	}
	if q.Stateless {
		path += StatelessSuffix
	}
	return path
}

// Cutoffs checks everything that ends a credential, except for its expiry.
type Cutoffs interface {
	// Check returns c as it is now, or the reason why its credential was ended. It ignores the expiry.
	Check(ctx context.Context, c Caller) (Caller, error)
}

// An Admission holds the token with which a request was admitted.
type Admission interface {
	// Authenticate returns the token's current holder, or the reason why it is no longer accepted.
	Authenticate(ctx context.Context) (Caller, error)
}
