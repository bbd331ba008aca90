package fsm

import (
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
)

func TestAnOffboardingOfAnEarlierReleaseIsRecognized(t *testing.T) {
	bob := record.Principal{Issuer: "corp", Subject: "bob"}
	subject, revoke := record.UserOf(bob).String(), &SignOutUser{User: bob, All: true}
	block := func(b record.Block, revoked *record.Principal) Command {
		b.Subject = subject
		return &ChangeAccess{PutBlocks: []record.Block{b}, Revoke: revoked}
	}
	for name, c := range map[string]struct {
		commands []Command
		want     bool
	}{
		"an offboarding with a reason":      {[]Command{block(record.Block{Reason: "left"}, &bob)}, true},
		"an offboarding after a block":      {[]Command{block(record.Block{}, nil), &ChangeAccess{Revoke: &bob}}, true},
		"an offboarding that files rewrote": {[]Command{revoke, block(record.Block{Reason: record.OffboardingReason}, nil)}, true},
		"a block":                           {[]Command{block(record.Block{}, nil)}, false},
		"a block after a revocation":        {[]Command{revoke, block(record.Block{}, nil)}, false},
		"a temporary block":                 {[]Command{block(record.Block{Until: 1 << 60}, nil), revoke}, false},
		"a revocation after a current rule": {[]Command{block(record.Block{Kind: record.BlockRule}, nil), revoke}, false},
	} {
		v, err := stateAfter(t, c.commands...).View()
		if err != nil {
			t.Fatal(err)
		}
		if got, err := v.IsOffboarded(0, subject); got != c.want || err != nil {
			t.Errorf("%s: offboarded = %t, %v", name, got, err)
		}
		v.Close()
	}
}

func TestAnUpgradeDoesNotStartToRecordUsers(t *testing.T) {
	m := newTest(t)
	var revision uint64
	modeAfter := func(c Command) record.UsageMode {
		put, isPut := c.(*PutAuditSettings)
		if isPut {
			put.IfRevision = revision
		}
		results, err := m.Apply([]Entry{envelopeEntry(t, m.Meta().Index+1, m.Meta().LogTime+1, Proposal{Actor: testActor, Command: c})})
		v, errView := m.View()
		if err != nil || errView != nil || results[0][0].Kind != 0 {
			t.Fatalf("%T: %v, %v, %v", c, results, err, errView)
		}
		defer v.Close()
		s, _ := v.AuditSettings(0)
		revision = s.Revision
		return s.UsageMode()
	}
	calls := func(usage record.UsageMode) Command {
		return &PutAuditSettings{Settings: record.AuditSettings{Calls: true, Usage: usage}}
	}
	modeAfter(&InitCluster{ID: testID(1), Name: "prod", Timeline: record.Timeline{Number: 1}})
	modeAfter(&SetClusterVersion{Version: UsageSince - 1})
	modeAfter(calls(""))
	for i, step := range []struct {
		command Command
		want    record.UsageMode
	}{
		{&SetClusterVersion{Version: MaxVersion}, record.UsageTotals},
		{calls(""), record.UsageTotals}, // an unchanged file is applied
		{calls(record.UsageUsers), record.UsageUsers},
		{calls(""), record.UsageUsers},
	} {
		if got := modeAfter(step.command); got != step.want {
			t.Errorf("step %d: the mode is %s, want %s", i, got, step.want)
		}
	}
}
