package placement_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/server/upstreams/placement"
)

func TestAChangeNamesOnlyTheClaimsThatItAffects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "n1", "n2")
		n1 := c.nodes[0]
		u := record.Upstream{Alias: "mem", Transport: record.TransportStdio, Command: "files", SessionMode: record.ModePerPrincipal, Files: record.FilesKeep}
		apply := func(command fsm.Command) {
			if err := c.append(0, command).Err(); err != nil {
				t.Fatal(err)
			}
		}
		expect := func(event string, wantAll bool, want ...string) {
			t.Helper()
			if got, all := n1.TakeChanges(); all != wantAll || !slices.Equal(got, want) {
				t.Errorf("after %s: got %v and all=%v, want %v and all=%v", event, got, all, want, wantAll)
			}
		}
		settle()
		expect("a new lease", true)
		apply(&fsm.PutUpstream{Upstream: u})
		expect("a new upstream", true)

		for user, node := range map[string]string{"ann": "n1", "bob": "n2"} {
			home := record.FilesID{Alias: "mem", User: record.Principal{Issuer: "corp", Subject: user}}
			name := record.ChildClaim("mem", record.HomeSlot(home, "7"))
			if _, err := n1.find(name, 10); err != nil {
				t.Fatal(err)
			}
			expect("a new claim", false, name)
			apply(&fsm.BindFiles{Files: record.Files{ID: home, Node: node, Home: true}})
			if node == "n1" {
				expect("a home on this node", false)
			} else {
				expect("a home on another node", false, name)
			}
		}
		apply(&fsm.BindFiles{Files: record.Files{ID: record.FilesID{Alias: "mem"}, Node: "n2", Paths: []string{"/srv/notes"}}})
		expect("shared files", true)
	})
}

func TestThePoolCountsReleasesLostNodesAndEarlierTerms(t *testing.T) {
	const limit = 300
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "n1", "n2")
		n1, n2 := c.nodes[0], c.nodes[1]
		settle()
		var last record.Claim
		serial := 0
		// fill starts children until the pool is full, and returns their number.
		fill := func() (started int) {
			for ; ; started++ {
				serial++
				claim, err := n2.find(record.ChildClaim("mem", fmt.Sprint("s", serial)), limit)
				if fault.Of(err) == fault.Overloaded {
					return started
				}
				if err != nil || started > limit {
					t.Fatalf("child %d: %v", started, err)
				}
				last = claim
			}
		}
		if started := fill(); started != limit {
			t.Fatalf("an empty pool has room for %d children", started)
		}
		if err := c.node(last.Node).Release(t.Context(), last.Name, last.Token); err != nil {
			t.Fatal(err)
		}
		if started := fill(); started != 1 {
			t.Errorf("a release makes room for %d children", started)
		}
		c.lead(n2)
		settle()
		if started := fill(); started != 0 {
			t.Errorf("a new leader finds room for %d children", started)
		}
		n1.sever(true)
		time.Sleep(3 * placement.Lease)
		if started := fill(); started != limit/2 {
			t.Errorf("the loss of one of two nodes makes room for %d children", started)
		}
	})
}

func TestConcurrentPlacementsShareCommitsAndRespectTheLimit(t *testing.T) {
	const users, limit = 200, 150
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "n1", "n2", "n3")
		settle()
		// One commit after another would outlast find.
		c.commitTime.Store(int64(time.Second))
		var names []string
		for user := range users {
			name := record.ChildClaim("mem", fmt.Sprint("s", user))
			names = append(names, name, name)
		}
		claims := supervise.Map(names, func(name string) record.Claim {
			claim, err := c.nodes[1].find(name, limit)
			if err != nil && fault.Of(err) != fault.Overloaded {
				t.Errorf("%s: %v", name, err)
			}
			return claim
		})
		load := make(map[string]int)
		for pair := range slices.Chunk(claims, 2) {
			if pair[0].Token != pair[1].Token {
				t.Errorf("two requests for one child got %v", pair)
			}
			load[pair[0].Node]++
		}
		if load["n1"] != limit/3 || load["n2"] != limit/3 || load["n3"] != limit/3 {
			t.Errorf("the children are on %v", load)
		}
	})
}
