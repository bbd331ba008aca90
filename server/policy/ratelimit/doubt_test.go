package ratelimit

import (
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

func TestADenialExplainsAnInheritedLimit(t *testing.T) {
	l := new(Limits)
	l.plans.Store(newPlans(map[string]*rule{
		"all":   newRule(record.Limit{Name: "all"}),
		"staff": newRule(record.Limit{Name: "staff", Subjects: []string{"group:corp#staff"}}),
	}))
	token := &exchange.Caller{Inherited: []exchange.Caller{{Principal: record.Principal{Issuer: "corp", Subject: "ann"}, Method: methodJWT, Groups: []string{"staff"}}}}
	if staff, all := l.Doubt("staff", token), l.Doubt("all", token); !strings.Contains(staff, "creator") || all != "" {
		t.Errorf("got %q and %q", staff, all)
	}
}
