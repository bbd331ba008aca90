// Package strictjson parses untrusted JSON and encodes JSON deterministically. It is the owning
// package of the JSON library. Start with [Decode] or [Rules.Valid].
//
// Unlike common parsers, it rejects:
//   - Duplicate names in an object at any depth, even inside raw values.
//   - Names that differ in case from the target's field, and unknown fields.
//   - Invalid UTF-8 and unpaired surrogates.
//   - Nesting above a limit, and input above a size limit, which is detected while reading.
//   - Any input after the value.
//
// Each of these has been used to make two parsers interpret a message differently, or to exhaust a
// parser's resources.
//
// Invalid input yields an [*Error] with the problem and its position. The caller converts it to an
// error of its protocol.
//
// # Positions
//
// Error.Offset and Error.Path come from the JSON library. For nesting errors they come from a
// separate initial scan, because the library has no configurable depth limit. The offset is the
// first byte of the unknown or duplicate name, the mismatched value or the invalid character. Line
// and column are computed from the offset only on error.
package strictjson

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
)

// DefaultDepth is the default nesting limit for arrays and objects.
const DefaultDepth = 64

// Rules configures validation. The zero value is the strictest.
type Rules struct {
	// Depth limits the nesting of arrays and objects. A scalar has depth 0. Zero means
	// DefaultDepth.
	Depth int

	// AllowUnknown skips fields that the target does not have. Options from a newer client are then
	// silently ignored.
	AllowUnknown bool
}

// Decode decodes one JSON value of at most limit bytes from r into v, using the strictest rules.
// See [Rules.Decode].
func Decode(r io.Reader, limit int64, v any) error { return Rules{}.Decode(r, limit, v) }

// DecodeBytes is like Decode for a byte slice.
func DecodeBytes(data []byte, v any) error { return Rules{}.DecodeBytes(data, v) }

// Decode reads all of r, which must not exceed limit bytes, and decodes the single JSON value into
// the pointer v. It buffers at most limit + 1 bytes of input. Invalid input yields an *Error, and
// read errors are wrapped. After an error, v may be partially filled.
func (rules Rules) Decode(r io.Reader, limit int64, v any) error {
	data, err := io.ReadAll(io.LimitReader(r, limit+1))
	if err != nil {
		return fmt.Errorf("reading JSON: %w", err)
	}
	if int64(len(data)) > limit {
		return at(data, limit, "", ErrTooLarge, fmt.Sprintf("larger than the limit of %d bytes", limit))
	}
	return rules.DecodeBytes(data, v)
}

// DecodeBytes is like Decode for a byte slice. v does not retain data.
func (rules Rules) DecodeBytes(data []byte, v any) error {
	body := withoutBOM(data)
	if err := rules.checkDepth(body); err != nil {
		return shift(err, data, body)
	}
	err := json.Unmarshal(body, v, json.RejectUnknownMembers(!rules.AllowUnknown))
	if err != nil {
		return shift(explain(body, err), data, body)
	}
	return nil
}

// Valid applies all checks that do not depend on a target type. It does not allocate for valid
// data.
func (rules Rules) Valid(data []byte) error {
	body := withoutBOM(data)
	if validFast(body, cmp.Or(rules.Depth, DefaultDepth)) || rules.checkDepth(body) == nil && jsontext.Value(body).IsValid() {
		return nil
	}
	var raw jsontext.Value
	return rules.DecodeBytes(data, &raw)
}

// Marshal encodes v as JSON. Map keys are sorted and nil slices and maps become [] and {}, so equal
// values produce equal bytes.
func Marshal(v any) ([]byte, error) {
	data, err := json.Marshal(v, json.Deterministic(true))
	if err != nil {
		return nil, fmt.Errorf("writing JSON: %w", err)
	}
	return data, nil
}

// withoutBOM removes a byte order mark, which RFC 8259 forbids in output but lets parsers ignore.
func withoutBOM(data []byte) []byte {
	return bytes.TrimPrefix(data, []byte("\xef\xbb\xbf"))
}

// shift converts the offset of an error in body, a suffix of data, to an offset in data.
func shift(err error, data, body []byte) error {
	if e, ok := errors.AsType[*Error](err); ok {
		e.Offset += int64(len(data) - len(body))
	}
	return err
}
