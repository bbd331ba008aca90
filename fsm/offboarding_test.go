package fsm

import (
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
)

func TestAnOffboardingOfAnEarlierReleaseIsRecognized(t *testing.T) {
	bob := record.Principal{Issuer: "corp", Subject: "bob"}
	subject := record.UserOf(bob).String()
	block := func(b record.Block) *ChangeAccess {
		b.Subject = subject
		return &ChangeAccess{PutBlocks: []record.Block{b}}
	}
	steps := map[string]func() Command{
		"offboard":   func() Command { c := block(record.Block{Reason: "left"}); c.Revoke = &bob; return c },
		"retain":     func() Command { return &ChangeAccess{Revoke: &bob} },                                  // an offboarding of a blocked user
		"restore":    func() Command { c := block(record.Block{Reason: "left"}); c.Revoke = &bob; return c }, // of a later offboarding
		"block":      func() Command { return block(record.Block{}) },
		"block-rule": func() Command { return block(record.Block{Kind: record.BlockRule}) },
		"suspend":    func() Command { return block(record.Block{Until: 1 << 60}) },
		"unblock":    func() Command { return &ChangeAccess{RemoveBlocks: []string{subject}} },
		"sign-out":   func() Command { return &SignOutUser{User: bob, All: true} },
	}
	for history, want := range map[string]bool{
		"offboard": true, "block retain": true, "offboard block": true, "offboard sign-out block": true,
		"restore sign-out": true, "block restore sign-out": true, "restore block sign-out": true, "restore unblock block sign-out": false,
		"block": false, "sign-out block": false, "block sign-out": false, "suspend sign-out": false, "block-rule sign-out": false, "offboard unblock block": false,
	} {
		m := stateAfter(t)
		var revision uint64
		for name := range strings.FieldsSeq(history) {
			p := Proposal{Actor: testActor, Command: steps[name]()}
			change, changesRules := p.Command.(*ChangeAccess)
			if changesRules {
				if change.IfRevision = revision; name == "restore" {
					if err := m.Recover(Recovery{Actor: testActor, Commands: []Command{change}}); err != nil {
						t.Fatal(err)
					}
					revision = m.Meta().Revision
					continue
				} else if change.Revoke != nil {
					p.Origin.Action = actionOffboard
				}
			}
			results, err := m.Apply([]Entry{envelopeEntry(t, m.Meta().Index+1, m.Meta().LogTime+1, p)})
			if err != nil || results[0][0].Kind != 0 {
				t.Fatalf("%s: %v, %v", history, results, err)
			} else if changesRules {
				revision = results[0][0].Revision
			}
		}
		if got, err := viewOf(t, m).IsOffboarded(0, subject); got != want || err != nil {
			t.Errorf("after %s: offboarded = %t, %v", history, got, err)
		}
	}
}

func viewOf(t *testing.T, m *Machine) *View {
	v, err := m.View()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(v.Close)
	return v
}

func TestADeclaredSecretRetainsItsHolders(t *testing.T) {
	alice, bob, own := record.Principal{Issuer: "corp", Subject: "alice"}, record.Principal{Issuer: "corp", Subject: "bob"}, record.Principal{Issuer: record.TokenIssuer, Subject: "ci"}
	declare := func(user record.Principal, creators ...record.Principal) Command {
		return &PutToken{Token: record.Token{Name: "ci", Hash: make([]byte, record.TokenHashBytes), Declared: true, Principal: user, Creators: creators}}
	}
	token, err := viewOf(t, stateAfter(t, declare(bob, alice), &RevokeToken{Name: "ci"}, declare(own))).Token(0, "ci")
	if err != nil || !slices.Equal(token.Creators, []record.Principal{alice, bob}) {
		t.Errorf("the creators are %v, %v", token.Creators, err)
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
