package trace

import (
	"encoding/binary"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

// A message is an OpenTelemetry message in protobuf wire format. Spans are encoded directly, field
// by field, because building the generated types and then marshaling them would use most of the
// overhead budget of a recorded call. The tests decode the output with the generated code.
type message []byte

// Field numbers from opentelemetry/proto/trace/v1/trace.proto and related files.
const (
	spanTrace      = 1
	spanID         = 2
	spanState      = 3
	spanParent     = 4
	spanName       = 5
	spanKind       = 6
	spanStartTime  = 7
	spanEnded      = 8
	spanAttributes = 9
	spanEvents     = 11
	spanLinks      = 13
	spanStatus     = 15
	spanFlags      = 16

	spanLostAttributes, spanLostEvents, spanLostLinks = 10, 12, 14
	eventLostAttributes                               = 4

	eventTime, eventName, eventAttributes     = 1, 2, 3
	linkTrace, linkSpan, linkState, linkFlags = 1, 2, 3, 6

	statusCode, statusError = 3, 2

	requestResources              = 1
	resourceField, resourceScopes = 1, 2
	resourceAttributes            = 1
	scopeField, scopeSpans        = 1, 2
	scopeName                     = 1
	attributeKey, attributeValue  = 1, 2
	valueText                     = 1
	flagHasRemote, flagRemote     = 1 << 8, 1 << 9
)

func (m *message) text(field protowire.Number, s string) {
	if s != "" {
		*m = protowire.AppendString(protowire.AppendTag(*m, field, protowire.BytesType), s)
	}
}

func (m *message) bytes(field protowire.Number, b []byte) {
	*m = protowire.AppendBytes(protowire.AppendTag(*m, field, protowire.BytesType), b)
}

func (m *message) number(field protowire.Number, n uint64) {
	*m = protowire.AppendVarint(protowire.AppendTag(*m, field, protowire.VarintType), n)
}

func (m *message) flags(field protowire.Number, n uint32) {
	*m = binary.LittleEndian.AppendUint32(protowire.AppendTag(*m, field, protowire.Fixed32Type), n)
}

func (m *message) time(field protowire.Number, t time.Time) {
	*m = binary.LittleEndian.AppendUint64(protowire.AppendTag(*m, field, protowire.Fixed64Type), uint64(t.UnixNano()))
}

// excess writes the amount by which n exceeds limit, if any.
func (m *message) excess(field protowire.Number, n, limit int) {
	if n > limit {
		m.number(field, uint64(n-limit))
	}
}

// pairs writes up to room attributes, truncating each value to length characters. It skips
// attributes with an empty value and returns the number of the others, including those that did not
// fit.
func (m *message) pairs(field protowire.Number, pairs []string, room, length int) (n int) {
	for i := 0; i+1 < len(pairs); i += 2 {
		if pairs[i+1] == "" {
			continue
		}
		if n++; n > room {
			continue
		}
		key, value := pairs[i], text(pairs[i+1], length)
		inner := 1 + protowire.SizeBytes(len(value)) // every tag is one byte
		*m = protowire.AppendTag(*m, field, protowire.BytesType)
		*m = protowire.AppendVarint(*m, uint64(1+protowire.SizeBytes(len(key))+1+protowire.SizeBytes(inner)))
		m.text(attributeKey, key)
		*m = protowire.AppendTag(*m, attributeValue, protowire.BytesType)
		*m = protowire.AppendVarint(*m, uint64(inner))
		*m = protowire.AppendString(protowire.AppendTag(*m, valueText, protowire.BytesType), value)
	}
	return n
}
