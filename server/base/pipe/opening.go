package pipe

import "github.com/mcpraft/mcpraft/server/base/mcp"

// The opening line of a connection to a node's TCP port (docs/format/tcp.md).
const (
	MethodOpen = "io.github.mcpraft/open"
	MaxOpening = 32 << 10 // bytes

	defaultEndpoint = "/mcp"

	// OpeningExample is a valid opening line, for use in error messages.
	OpeningExample = `{"jsonrpc":"2.0","id":0,"method":"` + MethodOpen + `","params":{"token":"TOKEN","endpoint":"/mcp"}}`
)

// An Opening is the parsed first line of a TCP connection. It carries what the request line and
// headers would over HTTP.
type Opening struct {
	ID       mcp.ID
	Token    string
	Endpoint string // a path on the MCP port
}

// ParseOpening parses an opening line. The error is an *mcp.Error that includes the request's ID,
// if any.
func ParseOpening(line []byte) (Opening, error) {
	m, err := mcp.Parse(line, mcp.Limits{Bytes: MaxOpening, Depth: mcp.Inbound.Depth})
	if err != nil {
		return Opening{}, notOpening("", "the first line is not a JSON-RPC request (is the client using HTTP or TLS?)")
	}
	if m.Kind() != mcp.KindRequest || m.Method() != MethodOpen {
		return Opening{}, notOpening(m.ID(), "the first line does not identify the caller")
	}
	o := Opening{ID: m.ID(), Endpoint: defaultEndpoint}
	var ok bool
	if o.Token, ok = mcp.Text(mcp.Field(m.Params(), "token")); !ok {
		return Opening{}, notOpening(o.ID, "params.token of the first line is missing or not a string")
	}
	if raw := mcp.Field(m.Params(), "endpoint"); raw != nil {
		if o.Endpoint, ok = mcp.Text(raw); !ok {
			return Opening{}, notOpening(o.ID, "params.endpoint of the first line is not a string")
		}
	}
	return o, nil
}

func notOpening(id mcp.ID, why string) *mcp.Error {
	e := mcp.InvalidRequest("%s; begin with %s", why, OpeningExample)
	e.ID = id
	return e
}

// Message encodes o as an opening line.
func (o Opening) Message() *mcp.Message {
	params := mcp.WithField(nil, mcp.Quote(o.Token), "token")
	if o.Endpoint != "" {
		params = mcp.WithField(params, mcp.Quote(o.Endpoint), "endpoint")
	}
	return mcp.Request(o.ID, MethodOpen, params)
}
