package audit

import (
	"reflect"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

func TestUnknownGroupsNeverRecordLess(t *testing.T) {
	c := &exchange.Caller{Principal: record.Principal{Issuer: "corp", Subject: "ann"}, Method: "jwt", GroupsUnknown: true}
	for level, want := range map[record.AuditLevel]record.AuditLevel{record.AuditNone: defaultRule.Level, record.AuditEverything: record.AuditEverything} {
		r := newRules(&record.AuditSettings{Rules: []record.AuditRule{{Subjects: []string{"group:corp#temps"}, Level: level}}})
		if got := r.of(c, record.Pattern{What: record.PatternAll}).Level; got != want {
			t.Errorf("under a rule with the level %q, the level is %q", level, got)
		}
	}
}

func TestAnUnknownMatchLosesNothingThatARuleRecords(t *testing.T) {
	plain := record.AuditRule{Arguments: record.ArgumentsPlain}
	fields := func(names ...string) record.AuditRule {
		return record.AuditRule{Arguments: record.ArgumentsPlain, Fields: names}
	}
	for _, c := range []struct{ possible, certain, want record.AuditRule }{
		{plain, record.AuditRule{}, plain},
		{record.AuditRule{Errors: record.ErrorsText}, record.AuditRule{}, record.AuditRule{Errors: record.ErrorsText}},
		{record.AuditRule{Before: true}, plain, record.AuditRule{Before: true, Arguments: record.ArgumentsPlain}},
		{record.AuditRule{Level: record.AuditEverything}, plain, record.AuditRule{Level: record.AuditEverything, Arguments: record.ArgumentsPlain}},
		{fields("a"), fields("b"), fields("b", "a")},
		{fields("a"), plain, plain},
	} {
		c.possible.Subjects = []string{"group:corp#temps"}
		r := newRules(&record.AuditSettings{Rules: []record.AuditRule{c.possible, c.certain}})
		got := *r.of(&exchange.Caller{Principal: record.Principal{Issuer: "corp", Subject: "ann"}, GroupsUnknown: true}, record.Pattern{})
		if got.Subjects = nil; !reflect.DeepEqual(got, c.want) {
			t.Errorf("got %+v, want %+v", got, c.want)
		}
	}
}
