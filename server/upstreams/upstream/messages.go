package upstream

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// Errors for malformed responses.
var (
	errNoResponse = errors.New("the response contains no message")
	errNotJSONRPC = errors.New("the response is not a JSON-RPC message")
)

// parseMessages parses a single message or a batch.
func parseMessages(data []byte) ([]*mcp.Message, error) {
	if len(data) > 0 && data[0] == '{' {
		m, err := mcp.Parse(data, mcp.FromUpstream)
		if err != nil {
			return nil, fmt.Errorf("%w: %v", errNotJSONRPC, err) //nolint:errorlint // callers must match only errNotJSONRPC
		}
		return []*mcp.Message{m}, nil
	}
	list, _, err := mcp.ParseAny(data, mcp.FromUpstream)
	if err != nil {
		return nil, fmt.Errorf("%w: %v", errNotJSONRPC, err) //nolint:errorlint // callers must match only errNotJSONRPC
	}
	return list, nil
}

// A wrongIDError reports a response whose ID does not match the request.
type wrongIDError struct{ sent, got mcp.ID }

func (e *wrongIDError) Error() string {
	return fmt.Sprintf("it responded to request %s, but request %s was sent", sanitize(string(e.got)), e.sent)
}

// findResponse returns the response in list to the request with the given ID. It also accepts an
// error without an ID, because some servers omit it.
func findResponse(list []*mcp.Message, id mcp.ID) (*mcp.Message, error) {
	var wrongID mcp.ID
	found := false
	for _, m := range list {
		if m.Kind() != mcp.KindResult && m.Kind() != mcp.KindFailure {
			continue
		}
		if isResponseTo(m, id) {
			return m, nil
		}
		wrongID, found = m.ID(), true
	}
	if found {
		return nil, &wrongIDError{sent: id, got: wrongID}
	}
	return nil, errNoResponse
}

// isResponseTo reports whether m is the response to the request with the numeric ID id. The number
// also matches if the upstream returned it as a string.
func isResponseTo(m *mcp.Message, id mcp.ID) bool {
	if m.ID() == "" {
		return m.Kind() == mcp.KindFailure
	}
	return m.ID() == id || m.ID().Number() == id
}

// orEmpty returns object, or {} if it has no bytes.
func orEmpty(object []byte) []byte {
	if len(object) == 0 {
		return []byte("{}")
	}
	return object
}

// sameBytes reports whether a and b are equal. It checks the lengths first.
func sameBytes(a, b []byte) bool { return len(a) == len(b) && bytes.Equal(a, b) }
