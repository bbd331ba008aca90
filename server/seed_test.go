package server

import (
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/operations/seed"
)

// A cluster begins with the seeds of its first leader. One that a release without some of them
// formed, or whose first leader died with a part of them applied, keeps what it has.
func TestSeedsAreAppliedOnce(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		has      string // mark of the seed that the cluster has already
		mode     record.AccessMode
		sessions uint64
	}{
		"a new cluster":                     {"", record.AccessEnforce, 7},
		"its first leader died":             {"seed/access", record.AccessOpen, 7},
		"formed by a release without roles": {"seed/settings", record.AccessOpen, record.DefaultSessionSettings().MaxPerPrincipal},
	} {
		t.Run(name, func(t *testing.T) {
			node := start(t, testConfig(t, t.TempDir())).server.node
			wanted := Seed{Sessions: record.DefaultSessionSettings(), Access: record.AccessSettings{Mode: record.AccessEnforce}}
			for _, name := range []string{"a", "b"} {
				wanted.Limits = append(wanted.Limits, record.Limit{Name: name, Window: 1000, Limit: 5, Algorithm: record.FixedWindow})
			}
			wanted.Sessions.MaxPerPrincipal = 7
			now := node.Status()
			s := &seed.Seeder{Node: node, Actor: record.Principal{Issuer: record.NodeIssuer, Subject: "n1"}, Name: "n1", Process: now.Process, Seeds: wanted.seeds()}
			if c.has != "" {
				if _, err := node.Propose(t.Context(), raftnode.Request{Actor: s.Actor, Command: &fsm.AcquireClaim{Claim: record.Claim{Name: c.has, Node: "n1", Process: now.Process}}}); err != nil {
					t.Fatal(err)
				}
			}
			for range 2 {
				if err := s.Run(t.Context(), raftnode.Term(now.Term)); err != nil {
					t.Fatal(err)
				}
				wanted.Sessions.MaxPerPrincipal = 8 // the second time all is there
			}
			view, _, err := node.Read(t.Context(), raftnode.ReadOptions{Mode: raftnode.Linearizable})
			if err != nil {
				t.Fatal(err)
			}
			defer view.Close()
			access, err := view.Access(0)
			if err != nil || access.Settings.Mode != c.mode {
				t.Errorf("the mode is %v, %v, want %v", access.Settings.Mode, err, c.mode)
			}
			if _, err := view.Limit(0, "b"); (err == nil) != (c.has == "") {
				t.Errorf("the limit b: %v", err)
			}
			if sessions, err := view.SessionSettings(0); err != nil || sessions.MaxPerPrincipal != c.sessions {
				t.Errorf("one caller may have %d sessions, %v, want %d", sessions.MaxPerPrincipal, err, c.sessions)
			}
		})
	}
}
