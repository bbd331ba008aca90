package usage

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// BenchmarkCount counts the calls of 1,000 users on all cores.
func BenchmarkCount(b *testing.B) {
	f := newFixture(b)
	calls := make([]*exchange.Message, 1000)
	for i := range calls {
		calls[i] = f.call(fmt.Sprint(i), "crm", "read", "sales")
	}
	b.ReportAllocs()
	b.ResetTimer()
	b.RunParallel(func(pb *testing.PB) {
		for i := 0; pb.Next(); i++ {
			f.Count(calls[i%len(calls)])
		}
	})
}

// fillHistory stores all retained months for 10,000 users. Each user is in 3 of 111 groups, and calls 40
// of 1,000 tools, on 5 of 50 servers.
func fillHistory(f *fixture) {
	var grants []record.Grant
	for i := range 50 {
		f.addServer(fmt.Sprint("server-", i))
		grants = append(grants, record.Grant{Subject: fmt.Sprint("group:https://login.example#team-", i), Role: "user", On: []string{fmt.Sprint("server/server-", i)}})
	}
	f.apply(&fsm.ChangeAccess{PutGrants: grants})
	users := make([]record.UserUsage, 10_000)
	for i := range users {
		u := &users[i]
		u.User = record.Principal{Issuer: "https://login.example", Subject: fmt.Sprintf("00u%017d", i)}
		u.Groups = []string{"staff", fmt.Sprint("division-", i%10), fmt.Sprint("team-", i%100)}
		for n := range 40 {
			u.Rows = append(u.Rows, record.UsageRow{
				Client: fmt.Sprintf("dcr:%032d", i%20), Scopes: "email openid profile",
				Server: fmt.Sprint("server-", (i+n/8)%50), Item: fmt.Sprint("search_records_", (i/50+n)%20),
				Counts: record.UsageCounts{Calls: 55, Errors: 1, Micros: 11e6, LastUsed: record.DayOf(f.now)},
			})
		}
	}
	for age := range retainedMonths + 1 {
		for batch := range slices.Chunk(users, 125) {
			f.apply(&fsm.AddUsage{Since: 1, Day: record.DayOf(f.now).Month(-age), Users: batch})
		}
	}
}

// BenchmarkReports measures reports on the whole history, and the size of that history.
func BenchmarkReports(b *testing.B) {
	f := newFixture(b)
	fillHistory(f)
	h := f.history()
	stored, err := h.View.UsageHistory(0)
	f.must(err)
	run := func(name string, report func() (any, error)) {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if _, err := report(); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(stored.Bytes)/(1<<20), "stored-MiB")
		})
	}
	for _, r := range []adminapi.UsageRequest{{By: "server"}, {By: "tool", Since: "430d"}, {By: "user", Since: "430d"}, {By: "group,server", Since: "430d"}} {
		q, err := ParseQuery(&r, f.now)
		f.must(err)
		run(r.By+"/"+cmp.Or(r.Since, "month"), func() (any, error) { return h.Report(b.Context(), q) })
	}
	run("unused/390d", func() (any, error) { return h.Unused(b.Context(), 390*day) })

	rules, err := h.View.Access(0)
	f.must(err)
	f.apply(&fsm.ChangeAccess{IfRevision: rules.Revision, Settings: &record.AccessSettings{Mode: record.AccessEnforce}})
	enforced, changes := f.history().View, []adminapi.PlannedChange{{Action: adminapi.PlanUpdate, Kind: record.KindAccess}}
	run("impact/30d", func() (any, error) { return h.Impact(b.Context(), 30*day, enforced, changes) })
}
