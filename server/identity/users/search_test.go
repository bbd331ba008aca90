package users

import (
	"fmt"
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

func TestSearchFindsProvisionedUsersAndGroups(t *testing.T) {
	const corp = "https://id.example.com"
	replica, actor, id := solo.New(t), record.Principal{Issuer: record.NodeIssuer, Subject: solo.Node}, byte(0)
	put := func(subject, login, name string) {
		id++
		replica.Must(t, actor, &fsm.PutDirectoryUser{
			User: fsm.DirectoryRef{Issuer: corp, ID: record.ID{id}}, Subject: subject, Active: true, Names: record.DirectoryNames{UserName: login, DisplayName: name},
		})
	}
	put("u1", "erin@example.org", "Erin <root@example.org>")
	put("", "eric@example.org", "Eric Unlinked")
	put("u2", "dan@example.org", "Daniel Wu")
	for _, g := range [][2]string{{"SG Finance", "g1"}, {"Finance EU", "g2"}, {"Finance US", "g2"}, {"Finance Local", ""}} {
		id++
		replica.Must(t, actor, &fsm.PutDirectoryGroup{Group: record.DirectoryGroup{Issuer: corp, ID: record.ID{id}, DisplayName: g[0], ExternalID: g[1]}})
	}
	replica.Must(t, actor, &fsm.ObserveUsers{Observations: []fsm.Observation{
		{User: record.Principal{Issuer: corp, Subject: "u2"}, Identity: record.Identity{Name: "Dan Wu", Issued: 1}, Groups: []string{"claimed", "claimed=1"}},
		{User: record.Principal{Issuer: corp, Subject: "u3"}, Identity: record.Identity{Name: "Service", Issued: 1}, Groups: []string{record.UnknownGroups}},
	}})
	view, _, err := replica.Read(t.Context(), raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	for _, c := range []struct {
		groupsBy, query string
		want            []string
	}{
		{"", "ERI", []string{"u1: Erin ‹root@example.org› (erin@example.org, corp#u1)"}},
		{"", "u1", []string{"u1: Erin ‹root@example.org› (erin@example.org, corp#u1)"}},
		{"", "dan", []string{"u2: Dan Wu (corp#u2)"}},
		{"", "finance", nil},
		{"", "unknown", nil},
		{"", "claimed", []string{"claimed: ", "claimed=1: "}},
		{"displayName", "claimed", []string{"claimed=1: "}},
		{"displayName", "fin sg", []string{"SG Finance: "}},
		{byExternalID, "g1", []string{"g1: SG Finance (group:corp#g1)"}},
		{byExternalID, "finance", []string{"g2: Finance EU, Finance US (group:corp#g2)", "g1: SG Finance (group:corp#g1)"}},
	} {
		found, err := new(Search).Find(view, Sources{map[string]string{"corp": corp}, map[string]string{corp: c.groupsBy}}, c.query)
		var got []string
		for _, m := range found.Matches {
			got = append(got, fmt.Sprintf("%s: %s", m.Subject.Name, m.Name))
		}
		if err != nil || !slices.Equal(got, c.want) {
			t.Errorf("Find(%q) with groups by %q = %q, %v; want %q", c.query, c.groupsBy, got, err, c.want)
		}
	}
}
