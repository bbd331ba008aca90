package fsm

import (
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
)

func TestRestoreCarriesTheLatestGroupsForward(t *testing.T) {
	hal := record.Principal{Issuer: "corp", Subject: "hal"}
	token := func(issued record.LogTime, groups ...string) Command {
		o := Observation{User: hal, Identity: record.Identity{Issued: issued}, Groups: groups}
		return &ObserveUsers{Observations: []Observation{o}}
	}
	point := token(10, "hr")
	for name, c := range map[string]struct {
		timelines [][]Command
		want      []string
		lines     int
	}{
		"a lost group":           {[][]Command{{point, token(20, "sales")}}, []string{"sales"}, 1},
		"the last group":         {[][]Command{{point, token(20)}}, nil, 1},
		"the same groups":        {[][]Command{{point, token(20, "hr")}}, []string{"hr"}, 0},
		"an older timeline":      {[][]Command{{token(5, "admins")}}, []string{"hr"}, 0},
		"the newest comes first": {[][]Command{{point, token(30, "sales")}, {point, token(20, "admins")}}, []string{"sales"}, 1},
	} {
		m := stateAfter(t, point)
		var merge Merge
		for _, commands := range c.timelines {
			later, err := viewOf(t, stateAfter(t, commands...)).LaterStateBeyond(viewOf(t, m), merge.Later)
			if err != nil {
				t.Fatal(err)
			}
			merge.Later = append(merge.Later, later)
		}
		plan, err := merge.Plan(viewOf(t, m), 0)
		if err != nil {
			t.Fatal(err)
		}
		if err := m.Recover(Recovery{Actor: testActor, Merge: merge}); err != nil {
			t.Fatal(err)
		}
		seen, err := viewOf(t, m).Presence(0, hal)
		if err != nil || !slices.Equal(seen.Groups, c.want) || len(plan) != c.lines {
			t.Errorf("%s: the groups are %q, and the plan is %+v: %v", name, seen.Groups, plan, err)
		}
	}
}
