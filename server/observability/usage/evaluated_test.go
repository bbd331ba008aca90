package usage

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

func TestEveryFieldOfAnEvaluatedKindDeclaresItsImpact(t *testing.T) {
	for _, k := range adminapi.DocumentKinds() {
		if evaluatedFields()[k.Name] == nil {
			continue
		}
		for _, field := range reflect.VisibleFields(reflect.TypeOf(k.New()).Elem()) {
			declared := slices.Contains([]string{"known", "unknown"}, field.Tag.Get("impact"))
			if !declared && !field.Anonymous {
				t.Errorf(`%s: tag %s with impact:"known" if Impact evaluates it or it cannot stop a call, and otherwise with impact:"unknown"`, k.Name, field.Name)
			}
		}
	}
}

func TestANewFieldOrKindIsNotEvaluated(t *testing.T) {
	for _, c := range []struct{ kind, action, before, after, want string }{
		{"role", adminapi.PlanUpdate, `{"when":"a"}`, `{"when":"b","future":1}`, "future"},
		{"future", adminapi.PlanCreate, ``, `{"on":[]}`, "on"},
		{"upstream", adminapi.PlanUpdate, `{"credential":"a"}`, `{"disabled":true}`, "credential"},
		{"grant", adminapi.PlanUpdate, `{}`, `{"expires":"2030-01-01T00:00:00Z"}`, "expires"},
		{"grant", adminapi.PlanUpdate, `{"expires":"2029-01-01T00:00:00Z"}`, `{"expires":"2030-01-01T00:00:00Z"}`, ""},
	} {
		if got := unevaluatedFields(&adminapi.PlannedChange{Kind: c.kind, Action: c.action, Before: []byte(c.before), After: []byte(c.after)}); strings.Join(got, " ") != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
