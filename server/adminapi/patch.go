package adminapi

import (
	"bytes"
	"encoding/json"
	"net/http"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// A MergePatch is the text of a JSON merge patch (RFC 7396). Each of its members replaces a field, and null
// resets a field to its default. Objects are merged, and lists are replaced.
type MergePatch string

// MergePatchType is the media type of a [MergePatch]. Nodes also accept application/json.
const MergePatchType = "application/merge-patch+json"

// CanPatch reports whether op accepts [WriteOptions.Patch], and thus the method PATCH.
func (op Op) CanPatch() bool {
	switch op {
	case OpPutUpstream, OpPutVirtual, OpPutLimit, OpPutFirewall, OpPutAuditSettings, OpPutSessionSettings:
		return true
	}
	return slices.ContainsFunc(record.Kinds, func(k *record.Kind) bool { return OpsOf(k).Put == op })
}

// methodOf returns the HTTP method of r.
func methodOf(r request) string {
	if _, write := r.options(); write != nil && write.Patch != "" {
		return http.MethodPatch
	}
	row, _ := r.op().Operation()
	return row.Method
}

// Changes returns the patch that turns before into after, which are bodies of the same request.
func Changes(before, after any) (MergePatch, error) {
	from, err := json.Marshal(before)
	if err != nil {
		return "", err
	}
	to, err := json.Marshal(after)
	if err != nil {
		return "", err
	}
	patch, err := json.Marshal(changedMembers(membersOf(from), membersOf(to)))
	return MergePatch(patch), err
}

func changedMembers(from, to map[string]json.RawMessage) map[string]any {
	changed := make(map[string]any)
	for name := range from {
		if to[name] == nil {
			changed[name] = nil
		}
	}
	for name, value := range to {
		if bytes.Equal(from[name], value) {
			continue
		}
		changed[name] = value
		old, now := membersOf(from[name]), membersOf(value)
		if old != nil && now != nil {
			changed[name] = changedMembers(old, now)
		}
	}
	return changed
}

// Apply returns the JSON document with the changes of p.
func (p MergePatch) Apply(document []byte) ([]byte, error) {
	changes := membersOf([]byte(p))
	if changes == nil {
		return []byte(p), nil
	}
	members := membersOf(document)
	if members == nil {
		members = make(map[string]json.RawMessage)
	}
	for name, change := range changes {
		if string(change) == "null" {
			delete(members, name)
			continue
		}
		merged, err := MergePatch(change).Apply(members[name])
		if err != nil {
			return nil, err
		}
		members[name] = merged
	}
	return json.Marshal(members)
}

// membersOf returns the members of a JSON object, or nil for any other value.
func membersOf(value []byte) map[string]json.RawMessage {
	var members map[string]json.RawMessage
	if err := json.Unmarshal(value, &members); err != nil {
		return nil
	}
	return members
}
