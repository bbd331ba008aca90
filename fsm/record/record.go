// Package record defines the records of the replicated state, along with their validation rules and
// encoding. Use [Marshal] and [Unmarshal] to convert a record to and from its stored form. The
// package does no I/O and uses no clock or randomness; callers pass in IDs and times.
//
// # Encoding
//
// A record is one version byte followed by CBOR in the core deterministic encoding of RFC 8949
// section 4.2.1, with integer map keys (docs/format/record.md). A given value always encodes to the
// same bytes, which the state digest relies on. Field numbers are permanent.
//
// # Validation
//
// Each Validate method reports every error in a record, with the field name and the limit. The
// leader validates a record before proposing it, and every node validates it again when applying
// it, so an invalid record is rejected and never stored.
package record

import (
	"bytes"
	"fmt"
	"sync"

	"github.com/fxamacker/cbor/v2"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// Version is the encoding version written before each record.
const Version = 1

// MaxBytes is the maximum size of an encoded record.
const MaxBytes = 128 << 10

var (
	encMode     = must(cbor.CoreDetEncOptions().UserBufferEncMode())
	decMode     = must(decoding(cbor.ExtraDecErrorUnknownField).DecMode())
	messageMode = must(decoding(cbor.ExtraDecErrorNone).DecMode())
)

func decoding(extra cbor.ExtraDecErrorCond) cbor.DecOptions {
	return cbor.DecOptions{
		DupMapKey:         cbor.DupMapKeyEnforcedAPF,
		IndefLength:       cbor.IndefLengthForbidden,
		TagsMd:            cbor.TagsForbidden,
		ExtraReturnErrors: extra,
		MaxArrayElements:  65536,
		MaxMapPairs:       65536,
		MaxNestedLevels:   16,
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err) // only invalid options cause this, at startup
	}
	return v
}

// Encode returns the CBOR encoding of v, without a version byte. It is the only CBOR encoder for
// the replicated state, and package fsm uses it for envelopes and commands.
func Encode(v any) ([]byte, error) { return encMode.Marshal(v) }

// Decode decodes exactly one CBOR item from data into v. Duplicate keys, unknown fields, indefinite
// lengths, tags and trailing bytes are errors.
func Decode(data []byte, v any) error { return decMode.Unmarshal(data, v) }

// DecodeMessage is like Decode but ignores unknown fields. It is for messages between nodes, whose
// sender may run a newer version (docs/format/peer.md). Never use it for data in the log or on
// disk, because replicas would diverge.
func DecodeMessage(data []byte, v any) error { return messageMode.Unmarshal(data, v) }

// DecodeFirst is like Decode but decodes only the first item in data and returns the rest.
func DecodeFirst(data []byte, v any) (rest []byte, err error) {
	return decMode.UnmarshalFirst(data, v)
}

// DecodeFixed decodes one CBOR item that must be a byte string of len(into) bytes, with its length
// in the shortest form. len(into) must be between 1 and 255.
func DecodeFixed(into, data []byte) error {
	const byteString = 2 << 5
	head := []byte{byteString | byte(len(into))}
	if len(into) >= 24 {
		head = []byte{byteString | 24, byte(len(into))}
	}
	body, ok := bytes.CutPrefix(data, head)
	if !ok || len(body) != len(into) {
		return fmt.Errorf("item %x is not a byte string of length %d", data[:min(len(data), 40)], len(into))
	}
	copy(into, body)
	return nil
}

// Raw is an encoded CBOR item that is stored without being parsed.
type Raw = cbor.RawMessage

// Marshal returns the stored form of a record: the version byte followed by CBOR.
func Marshal(v any) ([]byte, error) {
	buf := buffers.Get().(*bytes.Buffer)
	defer buffers.Put(buf)
	buf.Reset()
	buf.WriteByte(Version)
	if err := encMode.MarshalToBuffer(v, buf); err != nil {
		return nil, err
	}
	return bytes.Clone(buf.Bytes()), nil
}

// buffers pools encoding buffers. Each grows to the size of the largest record encoded in it.
var buffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// Unmarshal decodes the stored form of a record into v.
func Unmarshal(data []byte, v any) error {
	if len(data) == 0 {
		return fault.New(fault.Integrity, "record is empty")
	}
	if data[0] != Version {
		return fault.New(fault.Integrity, "record has encoding version %d, but this binary supports %d", data[0], Version)
	}
	if err := decMode.Unmarshal(data[1:], v); err != nil {
		return fault.New(fault.Integrity, "cannot decode the record: %w", err)
	}
	return nil
}

// maxProblems is the maximum number of errors reported for one record.
const maxProblems = 20

// problems collects the validation errors of one record.
type problems struct {
	noun string
	list []fault.FieldError
}

func (p *problems) add(field, format string, args ...any) {
	p.list = append(p.list, fault.FieldError{Path: field, Problem: fmt.Sprintf(format, args...)})
}

// missing reports that a required field has no value.
func (p *problems) missing(field string) {
	p.list = append(p.list, fault.FieldError{Path: field, Problem: "is missing", Reason: fault.ReasonMissing})
}

// tooLong reports that a value of size bytes exceeds limit.
func (p *problems) tooLong(field string, size, limit int) {
	problem := fmt.Sprintf("has %d bytes, the limit is %d", size, limit)
	p.list = append(p.list, fault.FieldError{Path: field, Problem: problem, Reason: fault.ReasonTooLong, Limit: limit})
}

// relabel gives the errors from index first on the field at path. The message retains their labels.
func (p *problems) relabel(first int, path string) {
	for i := first; i < len(p.list); i++ {
		p.list[i].Label = p.list[i].Path
		p.list[i].Path = path
	}
}

// size checks that the stored form of v does not exceed MaxBytes.
func (p *problems) size(field string, v any) {
	if data, err := Marshal(v); err != nil || len(data) > MaxBytes {
		p.add(field, "the record has %d bytes, the limit is %d", len(data), MaxBytes)
	}
}

// err returns an Invalid error that lists up to maxProblems errors, or nil if none were added.
func (p *problems) err() error {
	if len(p.list) == 0 {
		return nil
	}
	return fault.InvalidObject(p.noun, p.list, maxProblems)
}
