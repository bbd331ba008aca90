package record

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
)

// Limits on REST upstreams.
const (
	MaxOperations     = 2000     // per upstream
	MaxOperationBytes = 2 << 20  // of all specs of an upstream
	MaxOpenAPISource  = 16 << 10 // bytes in Upstream.OpenAPI

	maxOperationName = 64
)

// Bounds of Upstream.MaxResult, in bytes.
const (
	MinResultLimit     = 1 << 10
	DefaultResultLimit = 64 << 10 // for a REST upstream
	MaxResultLimit     = 16 << 20
)

// An Operation is one request of a REST upstream. The admin API validates Spec, so that new rules for
// requests need no cluster version.
type Operation struct {
	Name string `cbor:"1,keyasint"`
	Spec []byte `cbor:"2,keyasint"` // canonical JSON, as in a configuration document
}

// An OperationSet identifies the operations of an upstream, which are too large for its record.
type OperationSet struct {
	Digest string `cbor:"1,keyasint" merge:"merged"` // SHA-256 of their encoding, in hex
	Bytes  uint32 `cbor:"2,keyasint" merge:"merged"` // size of their encoding
}

// OperationSetOf returns the identity of encoded operations, or the zero value if there are none.
func OperationSetOf(encoded []byte) OperationSet {
	if len(encoded) == 0 {
		return OperationSet{}
	}
	sum := sha256.Sum256(encoded)
	return OperationSet{Digest: hex.EncodeToString(sum[:]), Bytes: uint32(len(encoded))}
}

// EncodeOperations sorts list by name and returns its stored form, which is nil for an empty list.
func EncodeOperations(list []Operation) []byte {
	if len(list) == 0 {
		return nil
	}
	slices.SortFunc(list, func(a, b Operation) int { return strings.Compare(a.Name, b.Name) })
	encoded, _ := Marshal(list) // strings and bytes always encode
	return encoded
}

// DecodeOperations decodes and validates a result of EncodeOperations.
func DecodeOperations(encoded []byte) (list []Operation, err error) {
	if len(encoded) == 0 {
		return nil, nil
	}
	if err := Unmarshal(encoded, &list); err != nil {
		return nil, err
	}
	p, size := problems{noun: "upstream"}, 0
	p.count("operations", len(list), MaxOperations)
	for i, o := range list {
		p.text("operations.name", o.Name, maxOperationName, true)
		if i > 0 && o.Name <= list[i-1].Name {
			p.add("operations", "must be sorted by name, without duplicates")
		}
		size += len(o.Spec)
	}
	if size > MaxOperationBytes {
		p.add("operations", "have %d bytes, the limit is %d", size, MaxOperationBytes)
	}
	return list, p.err()
}

// OperationChanges names the operations that differ between two lists.
type OperationChanges struct {
	Added   []string `cbor:"1,keyasint,omitempty" json:"added_operations,omitempty"`
	Removed []string `cbor:"2,keyasint,omitempty" json:"removed_operations,omitempty"`
	Changed []string `cbor:"3,keyasint,omitempty" json:"changed_operations,omitempty"`
}

// CompareOperations returns the changes between two lists that are sorted by name.
func CompareOperations(before, after []Operation) (c OperationChanges) {
	for len(before)+len(after) > 0 {
		switch {
		case len(after) == 0 || len(before) > 0 && before[0].Name < after[0].Name:
			c.Removed, before = append(c.Removed, before[0].Name), before[1:]
		case len(before) == 0 || after[0].Name < before[0].Name:
			c.Added, after = append(c.Added, after[0].Name), after[1:]
		default:
			if !bytes.Equal(before[0].Spec, after[0].Spec) {
				c.Changed = append(c.Changed, after[0].Name)
			}
			before, after = before[1:], after[1:]
		}
	}
	return c
}

// ResultLimit returns the size in bytes at which tool results are truncated, or 0 if there is none.
func (u *Upstream) ResultLimit() int {
	if u.MaxResult == 0 && u.Transport == TransportREST {
		return DefaultResultLimit
	}
	return int(u.MaxResult)
}

func (u *Upstream) validateREST(p *problems) {
	hasOperations := u.Operations != OperationSet{}
	if u.Transport != TransportREST {
		if hasOperations || u.OpenAPI != "" || u.MaxResult != 0 {
			p.add("transport", "%s cannot be used with operations, openapi or max_result, which require transport rest", u.Transport)
		}
		return
	}
	if !hasOperations {
		p.add("operations", "are missing; list them, or convert a description with --openapi")
	}
	if u.SessionMode+u.ProtocolVersion != "" {
		p.add("transport", "rest cannot be used with session_mode or protocol_version, which apply to MCP servers")
	}
	if u.EventWebhooks {
		p.add("event_webhooks", "cannot be used with transport rest, which has no events")
	}
	if u.MaxResult != 0 && (u.MaxResult < MinResultLimit || u.MaxResult > MaxResultLimit) {
		p.add("max_result", "must be from 1KiB to 16MiB")
	}
	if len(u.OpenAPI) > MaxOpenAPISource {
		p.tooLong("openapi", len(u.OpenAPI), MaxOpenAPISource)
	}
}
