package router

import (
	"crypto/sha256"
	"encoding/base64"
	"strconv"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/calls/session"
	"github.com/mcpraft/mcpraft/server/calls/task"
)

// The format of a request state (docs/format/ids.md).
const (
	statePrefix  = "mcpraft-input-1."
	statePurpose = "request state"
	maxState     = 8 << 10 // characters
)

// A requestState is a modern client's position in the stream of its detached call.
type requestState struct {
	Session string      `cbor:"1,keyasint"` // the shared session
	Request mcp.ID      `cbor:"2,keyasint"` // of the call in that session
	Expires int64       `cbor:"3,keyasint"` // Unix time in ms
	Last    string      `cbor:"4,keyasint"` // the last event that the client has seen
	First   string      `cbor:"5,keyasint"` // the event before the first open request
	Asked   uint32      `cbor:"6,keyasint"` // number of keys issued
	Open    []openInput `cbor:"7,keyasint"`
}

// An openInput is a request that the client has received under Key.
type openInput struct {
	Key    string    `cbor:"1,keyasint"`
	Method string    `cbor:"2,keyasint"`
	Token  mcp.ID    `cbor:"3,keyasint"` // routes the response to the call
	Digest record.ID `cbor:"4,keyasint"` // of the method and the params
}

// errState is the only error for a request state, so that it does not reveal whether a call exists.
var errState = mcp.InvalidParams("invalid params.requestState: it has expired, or was not issued for this call; the tool may have run; to start again, send the call without requestState")

func digestOf(parts ...[]byte) record.ID {
	h := sha256.New()
	for _, part := range parts {
		h.Write(part)
		h.Write([]byte{0}) // occurs in no part
	}
	return record.ID(h.Sum(nil))
}

// stateBinding returns the additional data of a request state: the caller, the endpoint and the call.
func stateBinding(q *exchange.Request, to *dispatch.Target) []byte {
	user := q.Caller.Principal
	client := task.ClientOf(&q.Caller)
	m := to.Request()
	parts := [][]byte{
		[]byte(user.Issuer), []byte(user.Subject), mcp.Quote(client.ID), strconv.AppendBool(nil, client.Delegated),
		[]byte(q.Alias), []byte(to.Server()), []byte(m.Method()), mcp.Quote(to.Item()), strictjson.Sorted(object(mcp.Field(m.Params(), "arguments"))),
	}
	if holder := q.Caller.StoredHolder(); !holder.IsZero() {
		parts = append(parts, mcp.Quote(holder.Suffix()))
	}
	digest := digestOf(parts...)
	return digest[:]
}

func (s *requestState) seal(keys session.Sealer, binding []byte) (string, error) {
	plain, err := record.Encode(s)
	if err != nil {
		return "", err
	}
	sealed, err := keys.Seal(statePurpose, binding, plain)
	return statePrefix + base64.RawURLEncoding.EncodeToString(sealed), err
}

// openState reports whether text is a request state that was issued with binding and is valid at now.
func openState(keys session.Sealer, binding []byte, text string, now time.Time) (s requestState, ok bool) {
	encoded, ok := strings.CutPrefix(text, statePrefix)
	if !ok || len(text) > maxState || strings.ContainsAny(text, "\r\n") { // the decoder ignores line breaks
		return s, false
	}
	sealed, err := base64.RawURLEncoding.Strict().DecodeString(encoded)
	if err != nil {
		return s, false
	}
	plain, err := keys.Open(statePurpose, binding, sealed)
	return s, err == nil && record.DecodeMessage(plain, &s) == nil && now.UnixMilli() < s.Expires
}
