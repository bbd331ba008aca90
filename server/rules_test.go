package server

import (
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// withoutRow gives, for each kind that restricts access and has no row in ruleSets, the reason why no call
// can be decided under an old copy of it.
var withoutRow = map[string]string{
	"taint":                       "each check reads the taints linearizably",
	"user":                        "authentication reads the user from the replica, and a change evicts the cached tokens",
	"revoked secret":              "only plans read it",
	"holders of declared secrets": "only the state machine reads it",
	"erasure":                     "it decides what the audit log retains, and no call",
	"node":                        "a revoked node affects connections between nodes, and no call",
}

func TestEveryRestrictingKindHasARowOrAReason(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t, t.TempDir())).server
	var listed []string
	for _, r := range s.rules.Rows() {
		listed = append(listed, r.Kinds...)
	}
	restricting := fsm.KindsWith(record.EffectRestricts)
	for _, kind := range restricting {
		if slices.Contains(listed, kind) == (withoutRow[kind] != "") {
			t.Errorf("the kind %q restricts access: give it either a row in ruleSets or a reason in withoutRow", kind)
		}
	}
	for kind := range withoutRow {
		if !slices.Contains(restricting, kind) {
			t.Errorf("withoutRow lists %q, which is not a kind that restricts access", kind)
		}
	}
	all := slices.Concat(restricting, fsm.KindsWith(record.EffectAllows), fsm.KindsWith(record.EffectNone))
	for _, kind := range listed {
		if !slices.Contains(all, kind) {
			t.Errorf("ruleSets lists %q, which is not a record kind", kind)
		}
	}
}

func TestEverySetOfRulesHasItsWorker(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t, t.TempDir())).server
	workers := make(map[string]int)
	var count func(adminapi.Worker)
	count = func(w adminapi.Worker) {
		for _, child := range w.Children {
			workers[w.Name+"/"+child.Name]++
			count(child)
		}
	}
	count(s.Workers())
	for _, r := range s.rules.Rows() {
		if n := workers[r.Supervisor+"/"+r.Name]; n != 1 {
			t.Errorf("%d workers are named %s/%s, want 1: use a supervisor from withRules", n, r.Supervisor, r.Name)
		}
		if r.Run == nil && len(r.Changes) == 0 {
			t.Errorf("no change reloads %s: set Changes", r.Name)
		}
	}
}
