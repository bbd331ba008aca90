package fsm

import (
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// LimitAllowsMore reports whether after can admit a call that before rejects.
func LimitAllowsMore(before, after record.Limit) bool {
	if after.Window > before.Window {
		// The same number of calls in a longer window is stricter.
		after.Window = before.Window
	}
	return !limitCovers(&after, &before)
}

// ObjectRestrictsLess reports whether after can allow something that before restricts.
func ObjectRestrictsLess(before, after *record.Object) bool {
	return !objectCovers(after, before)
}

// FirewallAllowsMore reports whether after can allow a connection that before denies.
func FirewallAllowsMore(before, after *record.Firewall) bool {
	hasDenial := slices.ContainsFunc(before.Rules, func(r record.FirewallRule) bool { return r.Deny })
	if !before.Deny && !hasDenial {
		return false
	}
	both := intersectFirewalls(*after, *before)
	if both.Deny != after.Deny {
		return true
	}
	return !slices.EqualFunc(both.Rules, after.Rules, func(x, y record.FirewallRule) bool {
		x.Comment = y.Comment
		return x == y
	})
}

// AuditRulesRecordLess reports whether after can omit a request that before records, or no longer
// persists its event before the call.
func AuditRulesRecordLess(before, after []record.AuditRule) bool {
	before = append(slices.Clip(before), record.AuditRule{})
	after = append(slices.Clip(after), record.AuditRule{})
	for i, old := range before {
		for j, next := range after {
			disjoint := len(old.On) > 0 && len(next.On) > 0 && !overlap(old.On, next.On)
			unreachable := shadowed(old, before[:i], after[:j]) || shadowed(next, before[:i], after[:j])
			if disjoint || unreachable {
				continue
			}
			lowerLevel := ranksHigher(old.Level, next.Level, record.AuditNone, record.AuditCalls, record.AuditEverything)
			if lowerLevel || old.Before && !next.Before {
				return true
			}
		}
	}
	return false
}

// UpstreamSharesMore reports whether after shares its sessions or processes more widely than before.
func UpstreamSharesMore(before, after *record.Upstream) bool {
	if before.Transport != after.Transport {
		return false
	}
	return ranksHigher(sessionModeOf(before), sessionModeOf(after), record.ModeShared, record.ModePerPrincipal, record.ModePerSession, record.ModePerCall)
}

// OverridesAllowMore reports whether after can allow a call that before denies.
func OverridesAllowMore(before, after []record.ToolOverride) bool {
	return overridesConflict(after, before)
}
