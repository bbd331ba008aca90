package toolrules

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
)

// TestEveryKindHasADecision fails for a kind of record that affects access, unless it is a source or has a reason here.
func TestEveryKindHasADecision(t *testing.T) {
	reasons := map[string][]string{
		"selects tools without exceptions, so a new name can only lose access": {record.KindToken},
		"is the result of these rules":                                         {"review"},
		"names no tool": {
			record.ListingKind.Name, record.SourceKind.Name, record.KindFirewall, record.KindBlock, record.KindAccess,
			"taint", "revoked secret", "holders of declared secrets", "session", "user", "email address ownership", "erasure",
			"node", "connection", "directory user", "directory group",
		},
	}
	var decided []string
	for _, source := range sources {
		decided = append(decided, source.kind)
	}
	for _, kinds := range reasons {
		decided = append(decided, kinds...)
	}
	kinds := slices.Concat(fsm.KindsWith(record.EffectAllows), fsm.KindsWith(record.EffectRestricts))
	for _, k := range record.Kinds {
		kinds = append(kinds, k.Name)
	}
	for _, kind := range kinds {
		if !slices.Contains(decided, kind) {
			t.Errorf("the kind %q has no decision: add it to sources if it can deny or confine named tools, and otherwise to this test", kind)
		}
	}
}

// TestEveryListOfARuleHasADecision fails for a new list in a record that can name tools.
func TestEveryListOfARuleHasADecision(t *testing.T) {
	decisions := map[string]string{
		"a source reads it": "Guardrail.On Guardrail.Except Limit.Resources Role.Resources Grant.On Grant.Also GrantPart.On " +
			"Virtual.Items HiddenTools.Rules Upstream.Overrides ToolOverride.Tools ToolOverride.Set",
		"a tool that loses it is only restricted more": "ToolOverride.Except HeldRole.On Upstream.Cache",
		"it denies no call":                            "AuditRule.On AuditRule.Fields",
		"it names no tool": "Guardrail.Who Guardrail.Detect Guardrail.Patterns Limit.Per Limit.Subjects Role.Permissions " +
			"Grant.Scopes GrantPart.Scopes AuditRule.Subjects Upstream.Metadata Upstream.FallbackURLs Upstream.ForwardHeaders " +
			"Upstream.Weights Upstream.SealedURLs Upstream.Locks",
	}
	var decided []string
	for _, fields := range decisions {
		decided = append(decided, strings.Fields(fields)...)
	}
	records := []any{
		record.Guardrail{},
		record.Limit{},
		record.Role{},
		record.Grant{},
		record.GrantPart{},
		record.HeldRole{},
		record.Virtual{},
		record.VirtualItem{},
		record.HiddenTools{},
		record.Upstream{},
		record.ToolOverride{},
		record.AuditRule{},
	}
	for _, r := range records {
		of := reflect.TypeOf(r)
		for field := range of.Fields() {
			name := of.Name() + "." + field.Name
			isList := field.Type.Kind() == reflect.Slice || field.Type.Kind() == reflect.Map
			if isList && !slices.Contains(decided, name) {
				t.Errorf("%s has no decision: read it in sources.go if it can deny or confine named tools, and add it to this test", name)
			}
		}
	}
}

// The decisions for grants, tokens and virtual servers hold only while they cannot exclude a tool.
func TestSelectionsHaveNoExceptions(t *testing.T) {
	for pattern, valid := range map[string]bool{"tool/crm/pay": true, "!tool/crm/pay": false} {
		grant := record.Grant{Subject: "user:corp#bob", Role: "user", On: []string{pattern}} // as in a token's HeldRole
		virtual := record.Virtual{Name: "desk", Items: []record.VirtualItem{{Of: pattern}}}
		for _, err := range []error{grant.Validate(), virtual.Validate()} {
			if (err == nil) != valid {
				t.Errorf("%s: got %v", pattern, err)
			}
		}
	}
}
