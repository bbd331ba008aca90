package consequences

import (
	"cmp"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/notation"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func (c *comparison) compareLimit(object *change) {
	before := objects.RecordOf[record.Limit](object.before)
	after := objects.RecordOf[record.Limit](object.after)
	switch {
	case object.after == nil:
		c.add(adminapi.EffectWeakened, object.ObjectID, "rate limit %s no longer limits calls", object.Name)
	case fsm.LimitAllowsMore(*before, *after):
		c.add(adminapi.EffectWeakened, object.ObjectID, "rate limit %s can allow calls that it rejected", object.Name)
	}
}

func (c *comparison) compareGuardrail(object *change) error {
	if object.after == nil {
		c.add(adminapi.EffectWeakened, object.ObjectID, "guardrail %s no longer checks calls", object.Name)
		return nil
	}
	before, err := specOf[record.Guardrail](object.before)
	if err != nil {
		return err
	}
	after, err := specOf[record.Guardrail](object.after)
	if err != nil {
		return err
	}
	switch {
	case before.Observe:
		// It has stopped no call.
	case after.Observe:
		c.add(adminapi.EffectWeakened, object.ObjectID, "guardrail %s only observes calls, and no longer acts on them", object.Name)
	case fsm.ObjectRestrictsLess(objects.RecordOf[record.Object](object.before), objects.RecordOf[record.Object](object.after)):
		c.add(adminapi.EffectWeakened, object.ObjectID, "guardrail %s can allow calls that it acted on", object.Name)
	}
	return nil
}

// specOf decodes an object of a kind in record.Kinds.
func specOf[S any](stored *objects.Stored) (none S, err error) {
	spec, err := objects.RecordOf[record.Object](stored).Decode()
	if err != nil {
		return none, err
	}
	return *any(spec).(*S), nil
}

func (c *comparison) compareFirewall(object *change) {
	before := objects.RecordOf[record.Firewall](object.before)
	after := objects.RecordOf[record.Firewall](object.after)
	switch {
	case before.Deny && !after.Deny:
		c.add(adminapi.EffectWeakened, object.ObjectID, "the firewall allows every connection that no rule denies")
	case fsm.FirewallAllowsMore(before, after):
		c.add(adminapi.EffectWeakened, object.ObjectID, "the firewall can allow connections that it denied")
	}
}

func (c *comparison) compareAudit(object *change) {
	before := objects.RecordOf[record.AuditSettings](object.before)
	after := objects.RecordOf[record.AuditSettings](object.after)
	switch {
	case !before.Calls:
	case !after.Calls:
		c.add(adminapi.EffectWeakened, object.ObjectID, "the audit log no longer records calls")
	case fsm.AuditRulesRecordLess(before.Rules, after.Rules):
		c.add(adminapi.EffectWeakened, object.ObjectID, "the audit log can miss requests that its rules recorded")
	}
	if after.Drop && !before.Drop {
		c.add(adminapi.EffectWeakened, object.ObjectID, "a node that cannot write audit events drops them, and serves the requests")
	}
	if maxAge(after) < maxAge(before) {
		c.add(adminapi.EffectEventsDeleted, object.ObjectID, "audit events that are older than %v are deleted", notation.Duration(maxAge(after)))
	}
	if maxSize(after) < maxSize(before) {
		c.add(adminapi.EffectEventsDeleted, object.ObjectID, "a node that stores more than %v of audit events deletes the oldest", maxSize(after))
	}
}

func maxAge(s *record.AuditSettings) time.Duration {
	return cmp.Or(time.Duration(s.MaxAge)*time.Millisecond, record.DefaultAuditAge)
}

func maxSize(s *record.AuditSettings) notation.Size {
	return notation.Size(cmp.Or(s.MaxBytes, record.DefaultAuditBytes))
}
