package backup

import (
	"encoding/json"
	"maps"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// This file converts the edits of a recovery's plan to documents for apply --patch.

// patchOf returns the document that makes an edit.
func patchOf(e *fsm.Edit) adminapi.Document {
	_, from := specOf(e.From)
	id, to := specOf(e.To)
	changes, _ := adminapi.Changes(from, to) // wire types always encode
	d := adminapi.Document{Kind: id.Kind, Name: id.Name, Spec: json.RawMessage(changes)}
	switch id.Kind {
	case record.KindGrant, record.KindBlock: // an apply replaces them, and their specs name them
		d.Name = ""
		d.Spec, _ = json.Marshal(to)
	case record.KindRole, record.KindLimit: // a part of such a rule could allow more than the whole rule
		d.Spec = withAllFields(changes, to)
	}
	return d
}

// withAllFields adds the unchanged fields of spec to a patch.
func withAllFields(changes adminapi.MergePatch, spec any) json.RawMessage {
	var members, all map[string]json.RawMessage
	whole, _ := json.Marshal(spec)
	_ = json.Unmarshal(whole, &all) // both are JSON objects
	_ = json.Unmarshal([]byte(changes), &members)
	maps.Copy(members, all)
	patch, _ := json.Marshal(members)
	return patch
}

// specOf returns the object of a record in an fsm.Edit, and the fields of its document that an edit can change.
func specOf(stored any) (record.ObjectID, any) {
	switch r := stored.(type) {
	case *record.Upstream:
		return record.ObjectID{Kind: record.KindUpstream, Name: r.Alias}, adminapi.UpstreamOf(r).UpstreamSpec
	case *record.Token:
		return record.ObjectID{Kind: record.KindToken, Name: r.Name}, adminapi.TokenDocument{Roles: adminapi.TokenOf(r).Roles}
	case *record.AccessSettings:
		return record.ObjectID{Kind: record.KindAccess}, adminapi.AccessSettingsOf(r)
	case *record.Role:
		spec := adminapi.RoleDocument{Description: r.Description, Permissions: r.Permissions, Resources: r.Resources, When: r.When}
		return record.ObjectID{Kind: record.KindRole, Name: r.Name}, spec
	case *record.Grant:
		return record.ObjectID{Kind: record.KindGrant, Name: record.GrantName(r.Role, r.Subject)}, adminapi.GrantSpecOf(r)
	case *record.Block:
		return record.ObjectID{Kind: record.KindBlock, Name: r.Subject}, adminapi.BlockOf(r).BlockSpec
	case *record.Limit:
		return record.ObjectID{Kind: record.KindLimit, Name: r.Name}, adminapi.LimitOf(r).LimitSpec
	case *record.AuditSettings:
		return record.ObjectID{Kind: record.KindAudit}, adminapi.AuditSettingsOf(r)
	case *record.SessionSettings:
		return record.ObjectID{Kind: record.KindSessions}, adminapi.SessionSettingsOf(r)
	}
	return record.ObjectID{}, nil // an apply rejects the document, because it has no kind
}
