package router

import (
	"fmt"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/session"
)

// forwardToLegacyClient forwards a legacy upstream's request to a session's client, converted to
// the client's protocol version. It rejects a request that needs an undeclared capability or that
// the protocol version does not support. A request of the client's own process, which q names, needs neither.
func forwardToLegacyClient(q *exchange.Request, m *mcp.Message, l *session.Live, ask func(*mcp.Message) (*mcp.Message, error)) (*mcp.Message, error) {
	if isTask(m.Method()) {
		return nil, mcp.NoMethod(m.Method())
	}
	if q.Process != "" {
		return ask(m)
	}
	v := l.Version()
	capabilities := mcp.ParseClientCapabilities(l.Record.Capabilities)
	if missing := capabilities.Missing(m.Method(), m.Params()); missing != nil {
		return nil, &mcp.Error{
			Code:    mcp.CodeMethodNotFound,
			Message: fmt.Sprintf("cannot send %s to the client: it did not declare %s in %s", m.Method(), missing, v),
		}
	}
	m, e := olderRequest(v, m)
	if e != nil {
		return nil, e
	}
	return ask(m)
}

// olderRequest converts a server-to-client request to protocol version v.
func olderRequest(v mcp.Version, m *mcp.Message) (*mcp.Message, *mcp.Error) {
	if v.AtLeast(mcp.V20251125) || m.Params() == nil {
		return m, nil
	}
	params, e := m.Params(), (*mcp.Error)(nil)
	switch m.Method() {
	case mcp.SamplingCreate:
		params, e = olderSampling(v, params)
	case mcp.ElicitationCreate:
		params, e = olderElicitation(v, params)
	}
	if e != nil || mcp.Same(params, m.Params()) {
		return m, e
	}
	return m.WithParams(params), nil
}

// olderSampling converts the content of each sampling message to a single block. It returns an
// error for a list that does not have exactly one block.
func olderSampling(v mcp.Version, params []byte) ([]byte, *mcp.Error) {
	var e *mcp.Error
	out := mcp.Rewrite(params, "messages", func(messages []byte) []byte {
		return mcp.RewriteElements(messages, func(message []byte) []byte {
			message = mcp.Rewrite(message, "content", func(content []byte) []byte {
				if content[0] != '[' {
					return content
				}
				var blocks [][]byte
				for block := range strictjson.Elements(content) {
					blocks = append(blocks, block)
				}
				if len(blocks) != 1 {
					e = untranslatableError(v, "a sampling message with %d blocks", len(blocks))
					return content
				}
				return blocks[0]
			})
			return olderMessage(v, message)
		})
	})
	return out, e
}

// olderElicitation converts enumerations to the 2025-06-18 form, which allows a single choice and
// lists titles separately.
func olderElicitation(v mcp.Version, params []byte) ([]byte, *mcp.Error) {
	var e *mcp.Error
	out := mcp.Rewrite(params, "requestedSchema", func(schema []byte) []byte {
		return mcp.Rewrite(schema, "properties", func(properties []byte) []byte {
			return mcp.RewriteMembers(properties, func(property strictjson.Member) []byte {
				if kind, _ := mcp.Text(mcp.Field(property.Value, "type")); kind == "array" {
					name, _ := mcp.Text(property.Name)
					e = untranslatableError(v, "a multiple-choice field (%q)", name)
				}
				if choices := mcp.Field(property.Value, "oneOf"); choices != nil {
					return enumOf(property.Value, choices)
				}
				return property.Value
			})
		})
	})
	return out, e
}

// enumOf converts a titled enumeration (oneOf with const and title) to enum and enumNames.
func enumOf(property, choices []byte) []byte {
	var values, titles [][]byte
	for choice := range strictjson.Elements(choices) {
		value, title := mcp.Field(choice, "const"), mcp.Field(choice, "title")
		if value == nil {
			continue
		}
		if title == nil {
			title = value
		}
		values, titles = append(values, value), append(titles, title)
	}
	property = mcp.WithoutField(property, "oneOf")
	property = mcp.WithField(property, mcp.Array(values), "enum")
	return mcp.WithField(property, mcp.Array(titles), "enumNames")
}

func untranslatableError(v mcp.Version, format string, args ...any) *mcp.Error {
	return mcp.InvalidParams("%s is not supported by the client's protocol version, %s", fmt.Sprintf(format, args...), v)
}
