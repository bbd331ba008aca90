package audit

import (
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

func TestRulesAndQueriesMatchListedNames(t *testing.T) {
	call := record.Pattern{What: record.PatternTool, Server: "crm", Name: "admin.delete"}
	row := &adminapi.AuditRow{ResourceType: "tool", ResourceID: "crm/admin.delete"}
	for on, want := range map[string]struct{ rule, query bool }{
		"tool/crm__admin_*":      {true, true},
		"tool/c*__*_delete":      {true, true},
		"tool/crm__admin_delete": {true, true},
		"tool/crm/*.del*":        {true, true},
		"tool/crm/admin_*":       {false, true}, // a rule of an older release must not suppress more
		"tool/crm__*_get":        {false, false},
	} {
		r := newRules(&record.AuditSettings{Rules: []record.AuditRule{{On: []string{on}, Level: record.AuditNone}}})
		if got := r.of(new(exchange.Caller), call).Level == record.AuditNone; got != want.rule {
			t.Errorf("a rule on %s applies: %t", on, got)
		}
		m, err := (&Filter{On: on, Since: row.Timestamp.UnixMicro()}).matcher()
		if err != nil {
			t.Fatal(err)
		}
		if got := m.mayMatch([]byte(row.ResourceID)) && m.match(row); got != want.query {
			t.Errorf("a query on %s finds the event: %t", on, got)
		}
	}
}
