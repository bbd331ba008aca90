package audit

import (
	"encoding/hex"
	"encoding/json"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/logdate"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
)

// changed is the outcome of every change event, because only applied changes are recorded in the
// state.
const changed = "ok"

// RowOfChange converts a change event to its API form. The result is the same whether r was read
// from the state or from the chain that it was moved to.
func RowOfChange(r *record.ChangeRow) adminapi.AuditRow {
	row := rowWithoutValues(r)
	if before, after, err := fsm.Changed(r); err == nil { // fails if a newer release wrote the event
		var offsets record.ClockOffsets
		if r.Offset.From != 0 {
			offsets = append(offsets, r.Offset)
		}
		row.Details.Before = apiForm(before, offsets)
		row.Details.After = apiForm(after, offsets)
	}
	return row
}

// rowWithoutValues is like RowOfChange, but omits Before and After, which are expensive to convert.
func rowWithoutValues(r *record.ChangeRow) adminapi.AuditRow {
	row := adminapi.AuditRow{
		ID:        auditstore.ID(auditstore.Changes, r.Number),
		Timestamp: r.Date().Time(),
		User:      UserOf(r.Actor),
		Action:    r.Origin.Action,
		IPAddress: r.Origin.Address,
		UserAgent: r.Origin.Agent,
		Details:   adminapi.AuditDetails{Outcome: changed, RequestID: r.RequestID, Revision: r.Revision, Left: r.Bytes, Plan: r.Origin.Plan, Forced: r.Origin.Forced},
	}
	row.ResourceType, row.ResourceID = resourceOf(r.On)
	return row
}

// apiForm returns a record in its admin API form, or nil if there is no record or it is not useful
// to display.
func apiForm(of any, offsets record.ClockOffsets) json.RawMessage {
	var v any
	switch r := of.(type) {
	case *record.RevokedNode:
		v = map[string]any{"node": r.Node, "certificates_revoked": adminapi.TimeAt(r.Cutoff)}
	case *record.Files:
		v = adminapi.FilesOf(r)
	case *record.Member:
		v = memberOf(r)
	case *record.KeyRing:
		v = struct {
			Updated  adminapi.Time `json:"updated,omitzero"`
			Revision uint64        `json:"revision"`
		}{adminapi.TimeAt(r.Updated), r.Revision}
	case *record.Upstream:
		v = struct {
			adminapi.Upstream
			Revision *uint64 `json:"revision,omitempty"` // omitted: the event has its own revision
		}{Upstream: adminapi.UpstreamOf(r)}
	case *record.OperationChanges, *record.DirectoryEvent:
		v = r
	case *record.SessionSettings:
		v = adminapi.SessionSettingsOf(r)
	case *record.Token:
		v = struct {
			adminapi.Token
			Revision *uint64 `json:"revision,omitempty"` // omitted: the event has its own revision
		}{Token: adminapi.TokenOf(r)}
	case *record.Credential:
		v = struct {
			adminapi.Credential
			Revision *uint64 `json:"revision,omitempty"` // omitted: the event has its own revision
		}{Credential: adminapi.CredentialOf(r)}
	case *record.Connection:
		v = adminapi.ConnectionOf(r)
	case *record.SignIn:
		v = adminapi.SignInOf(r)
	case *record.User:
		v = adminapi.UserCutoffs{SignedOut: adminapi.TimeAt(r.SignedOut), Revoked: adminapi.TimeAt(r.Revoked)}
	case *record.Approval:
		v = adminapi.ApprovalOf(r)
	case *record.Task:
		v = adminapi.TaskOf(r)
	case *record.Taints:
		v = adminapi.TaintedCallerOf(r)
	case *record.Label:
		v = struct {
			Name     string `json:"name"`
			Timeline string `json:"timeline"`
			Index    uint64 `json:"index"`
		}{r.Name, r.Timeline.String(), r.Index}
	case *record.Virtual:
		v = adminapi.VirtualSpecOf(r)
	case *record.Limit:
		v = adminapi.LimitOf(r).LimitSpec
	case *record.HidingRule:
		v = adminapi.HideToolsSpec{Tools: []string{r.Of}, Show: r.Shown}
	case *record.AccessSettings:
		v = adminapi.AccessSettingsOf(r)
	case *record.Role:
		v = adminapi.RoleSpecOf(r)
	case *record.Grant:
		v = adminapi.GrantSpecOf(r)
	case *record.Block:
		v = adminapi.BlockOf(r).BlockSpec
	case *record.Review:
		v = adminapi.JudgeSpec{Approve: hashes(r.Approved), Reject: hashes(r.Rejected)}
	case *record.Firewall:
		v = adminapi.FirewallOf(r).FirewallSpec
	case *record.AuditSettings:
		v = adminapi.AuditSettingsOf(r)
	case *record.Object:
		v = adminapi.ObjectOf(r).Spec
	case *record.Ownership:
		v = adminapi.OwnedObjectOf(r)
	case *record.Applied:
		v = struct {
			Owner string `json:"owner"`
			Plan  string `json:"plan"`
		}{r.Owner, r.Plan}
	case *record.AuditLoss:
		v = adminapi.AuditLossOf(r)
	case *record.Recovery:
		v = recoveryOf(r)
	case *record.AuditHead:
		v = struct {
			Chain string `json:"chain"`
			Floor uint64 `json:"first_block"`
			Block uint64 `json:"last_block"`
		}{r.Chain, max(r.Floor, 1), r.Block}
	default:
		return nil
	}
	data, err := json.Marshal(logdate.Convert(offsets, v))
	if err != nil {
		return nil // cannot happen: strings and numbers always encode
	}
	return data
}

// memberOf returns the stored attributes of a member. It omits the live status, which the API gets
// by querying the member.
func memberOf(m *record.Member) any {
	return struct {
		Node      string   `json:"node"`
		Disk      string   `json:"disk,omitempty"`
		PeerAddr  string   `json:"peer_addr,omitempty"`
		AdminAddr string   `json:"admin_addr,omitempty"`
		MCPAddr   string   `json:"mcp_addr,omitempty"`
		Binary    string   `json:"binary,omitempty"`
		Supports  uint32   `json:"supports,omitempty"`
		Commands  []string `json:"commands,omitempty"`
	}{m.Node, m.Disk.String(), m.PeerAddr, m.AdminAddr, m.MCPAddr, m.Binary, m.Supports, m.Commands}
}

func hashes(list [][]byte) (texts []string) {
	for _, h := range list {
		texts = append(texts, hex.EncodeToString(h))
	}
	return texts
}
