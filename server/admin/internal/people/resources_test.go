package people

import (
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
)

// impersonal lists the record kinds that store nothing for a user. Some name the administrator who changed them.
var impersonal = []string{
	record.SourceKind.Name, record.KindHiddenTools, record.KindUpstream, record.KindVirtual, record.KindFirewall,
	record.KindSessions, record.KindRole, record.KindAccess, "key ring", "review", "revoked secret", "issuer",
	"node", "directory", "catalog", "archive", "origin check", "producer",
}

func TestEveryRecordKindOfAUserHasAResource(t *testing.T) {
	kinds := slices.Concat(fsm.KindsWith(record.EffectNone), fsm.KindsWith(record.EffectAllows), fsm.KindsWith(record.EffectRestricts))
	classified := slices.Clone(impersonal)
	for _, row := range resources {
		classified = append(classified, row.kinds...)
	}
	for _, kind := range kinds {
		if !slices.Contains(classified, kind) {
			t.Errorf("the record kind %q has no row in resources; if it stores nothing for a user, add it to impersonal", kind)
		}
	}
	for _, kind := range classified {
		if !slices.Contains(kinds, kind) {
			t.Errorf("%q is not a record kind", kind)
		}
	}
}

func TestEveryResourceEndsOrIsRetained(t *testing.T) {
	for _, row := range resources {
		ends := row.remove != nil || row.endedBy != ""
		if ends == (row.retained != "") {
			t.Errorf("%s must either end at an offboarding, or state why they are retained", row.name)
		}
		if row.find != nil && row.show == nil && row.list == 0 {
			t.Errorf("users show cannot show %s", row.name)
		}
	}
}
