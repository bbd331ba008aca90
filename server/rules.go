package server

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/reload"
)

// ruleSets lists the rules that decide calls. Watching, supervision, readiness, the MCP ports and the
// configuration gate all read this table. The records of upstreams need no row, because their cache is
// invalidated when a change is applied.
func (s *dataPlane) ruleSets() []*reload.Rules {
	return []*reload.Rules{{
		Name: "keys", Supervisor: "auth", Kinds: []string{"key ring"},
		Load: s.auth.Keys().Ready, Changed: s.auth.Changed, Run: s.auth.Run, Health: s.keysHealth, Unusable: s.keysErr,
	}, {
		Name: "access", Supervisor: "auth",
		Kinds: []string{record.KindAccess, record.KindRole, record.KindGrant, record.KindBlock, "directory user", "email address ownership"},
		Load:  discardResult(s.access.Current), Changed: s.access.Changed, Run: s.access.Run,
	}, {
		Name: "firewall", Supervisor: "auth", Kinds: []string{record.KindFirewall},
		Load: s.firewall.Enforce, Changed: s.firewall.Changed, Run: s.firewall.Run,
	}, {
		Name: "limits", Supervisor: "auth", Kinds: []string{record.KindLimit},
		Load: s.limits.Load, Run: s.limits.Run, // limit.New watches the node
	}, {
		Name: "guardrails", Supervisor: "auth", Kinds: []string{record.GuardrailKind.Name}, Changes: []fsm.ChangeKind{fsm.ChangedObject},
		Load:    func(ctx context.Context) error { return s.guardrails.Load(ctx, s.router.SchemasChanged) },
		Changed: s.guardrails.Changed,
	}, {
		Name: "catalogue", Supervisor: "resources", Kinds: []string{"catalog", "review", record.KindHiddenTools, record.KindVirtual},
		Load: discardResult(s.catalog.Current), Changed: s.catalog.Changed, Run: s.catalog.Run, Health: s.catalog.Err,
	}, {
		Name: "audit", Supervisor: "observability", Kinds: []string{record.KindAudit},
		Load: s.audit.Load, Run: s.audit.Run, // audit.New watches the node
	}}
}

func discardResult[T any](load func(context.Context) (T, error)) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := load(ctx)
		return err
	}
}

// keysHealth returns why this node lacks the cluster's latest keys. A new cluster creates no keys while it
// waits for an operator.
func (s *dataPlane) keysHealth() error {
	if err := s.auth.Keys().Err(); fault.Of(err) != fault.Unavailable || s.operatorErr() == nil {
		return err
	}
	return s.operatorErr()
}

// keysErr returns an error while this node lacks the cluster's latest keys. Valid session IDs, task IDs
// and cookies would be rejected as forged, and revoked ones accepted. The error omits why the keys are
// missing, because the caller is not authenticated yet.
func (s *dataPlane) keysErr() error {
	if s.auth.Keys().Loaded() {
		return nil
	}
	return fault.New(fault.Unavailable, "cannot serve MCP yet: this node has not loaded the cluster's latest keys").
		WithHint("try again, or use another node; with the bootstrap token in MCPRAFT_TOKEN, the status command shows the cause").After(time.Second)
}
