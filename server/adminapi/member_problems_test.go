package adminapi

import (
	"strings"
	"testing"
)

func TestTheStepWithoutALeaderFollowsTheMembers(t *testing.T) {
	up, down, empty := Member{Voter: true, Reachable: true, Serving: true}, Member{Voter: true}, Member{Voter: true, DataLost: true}
	for _, test := range []struct {
		members []Member
		want    string
	}{
		{[]Member{up, down, down}, "Start the voters"},
		{[]Member{up, down, empty}, "Start the voters"},
		{[]Member{up, empty, empty}, "force-new-cluster"},
		{[]Member{up, empty, {Voter: true, Former: true}, {Reachable: true}}, "force-new-cluster"},
		{[]Member{up, up, up, empty, empty}, "check their disks"},
	} {
		s := ClusterStatusOf(Status{Members: test.members}, "", make([]*Status, len(test.members)), 0)
		if p := s.Attention[0]; p.Name != "no_leader" || !strings.Contains(p.NextStep, test.want) || s.Problems[0] != p.Text {
			t.Errorf("%+v: got %+v, want %q", test.members, p, test.want)
		}
	}
}

func TestTheTextOfAnAlarmSelectsNothing(t *testing.T) {
	members := []Member{{Node: "n1", Reachable: true, Serving: true, Alarms: []string{"new: mcpraft is unreachable"}}, {Node: "n2", Hint: "renew it"}}
	s := ClusterStatusOf(Status{Leader: "n1", Members: members}, "", make([]*Status, 2), 0)
	if a := s.Attention; len(a) != 2 || a[0].Name != "new" || !strings.HasSuffix(a[0].NextStep, "logs n1") || a[1].NextStep != "renew it" {
		t.Errorf("got %+v", a)
	}
}
