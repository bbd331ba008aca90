package mcp

import (
	"bytes"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// A FastParse is the fast parse of a client request or notification. It takes one strict pass, without
// copying or allocating. Its slices alias the input and are nil for absent members.
//
// It accepts only simple messages and never rejects a message as invalid; everything else is left
// to [Parse]. Parse with the [Inbound] limits accepts every message that a FastParse accepts, with the
// same result.
type FastParse struct {
	Method string // always a method that the protocol defines
	ID     []byte // nil for a notification

	Params, Name, Arguments, Meta   []byte // the last three are members of Params
	Version, Capabilities, LogLevel []byte // the protocol's members of Meta

	text    []byte
	parts   [partCount]span
	outline strictjson.Outline
}

// Read parses text into g and reports whether text is a simple message.
func (g *FastParse) Read(text []byte) bool {
	if len(text) < 2 || len(text) > Inbound.Bytes || text[0] != '{' || text[len(text)-1] != '}' ||
		!g.outline.Read(text, Inbound.Depth) || hasLineBreak(text) {
		return false
	}
	g.text, g.parts, g.Method, g.ID = text, [partCount]span{}, "", nil
	g.Params, g.Name, g.Arguments, g.Meta, g.Version, g.Capabilities, g.LogLevel = nil, nil, nil, nil, nil, nil, nil
	inMeta, marks := false, g.outline.Marks()
	for i := range marks {
		name := marks[i].Name(text)
		value, at := marks[i].Value(text)
		switch depth := marks[i].Depth; {
		case depth == 1 && !g.member(name, value, at), depth == 2 && !g.param(name, value):
			return false
		case depth == 2:
			inMeta = string(name) == `"_meta"`
		case depth == 3 && inMeta:
			g.meta(name, value)
		}
	}
	return g.Method != "" && !g.parts[partVersion].none()
}

// member handles a member of the envelope. Only params can be an object, so all deeper members
// belong to params.
func (g *FastParse) member(name, value []byte, at int) (plain bool) {
	var p part
	switch string(name) {
	case `"jsonrpc"`:
		p, plain = partVersion, string(value) == `"2.0"`
	case `"id"`:
		p, plain, g.ID = partID, isPlainID(value), value
	case `"method"`:
		if p = partMethod; value[0] == '"' {
			g.Method, plain = methods[string(value[1:len(value)-1])]
		}
	case `"params"`:
		p, plain, g.Params = partParams, value[0] == '{', value
	}
	g.parts[p] = span{at, at + len(value)}
	return plain
}

// isPlainID reports whether raw is an ID in canonical form.
func isPlainID(raw []byte) bool {
	if len(raw) > MaxID {
		return false
	}
	if raw[0] == '"' {
		return bytes.IndexByte(raw, '\\') < 0
	}
	for _, c := range raw {
		if c-'0' > 9 {
			return false
		}
	}
	return true
}

func (g *FastParse) param(name, value []byte) (plain bool) {
	switch string(name) {
	case `"name"`:
		g.Name = value
	case `"arguments"`:
		g.Arguments = value
	case `"_meta"`:
		g.Meta = value
	case `"progressToken"`, `"progress"`, `"total"`, `"message"`:
	default:
		return lookalike(name, routingNames) == nil
	}
	return true
}

func (g *FastParse) meta(name, value []byte) {
	switch string(name[1 : len(name)-1]) {
	case MetaProtocolVersion:
		g.Version = value
	case MetaClientCapabilities:
		g.Capabilities = value
	case MetaLogLevel:
		g.LogLevel = value
	}
}

// Message returns the parsed message as a copy that does not alias the input.
func (g *FastParse) Message() *Message {
	m := &Message{kind: KindRequest, id: ID(g.ID), method: g.Method, wire: bytes.Clone(g.text), parts: g.parts}
	if g.ID == nil {
		m.kind = KindNotification
	}
	return m
}

// AppendAnswer appends the response to the parsed request. The bytes are the same as [Answer]
// produces.
func (g *FastParse) AppendAnswer(to, result []byte) []byte {
	to = append(append(to, opening+`,"id":`...), g.ID...)
	return append(append(append(to, `,"result":`...), result...), '}')
}
