package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/diagnose"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A TopView is the snapshot of the cluster that top displays.
type TopView struct {
	adminapi.Numbers
	Status *adminapi.ClusterStatus `json:"status,omitempty"` // nil if the caller can read only metrics
}

// A framing holds the user's display choices.
type framing struct {
	table byte // key of the table that gets the most space
	order int  // index into orders
	lines int  // available lines; 0 means no limit
}

// orders lists the sort orders for servers, tools and users.
var orders = []struct {
	name string
	of   func(*adminapi.UseNumbers) float64
}{
	{"calls", func(u *adminapi.UseNumbers) float64 { return float64(u.Calls) }},
	{"errors", func(u *adminapi.UseNumbers) float64 { return float64(u.UpstreamErrors()) }},
	{"p99", func(u *adminapi.UseNumbers) float64 { return *cmp.Or(u.P99, new(float64)) }},
}

const (
	maxProblemLines = 3  // lines for problems
	defaultRows     = 10 // rows per table when there is no screen to fill
	minRows         = 3  // rows for each table before the selected table gets more
)

// A topTable is one table on the screen.
type topTable struct {
	key    byte
	header []string
	rows   [][]string
	empty  string // shown if there are no rows
}

func (c *TopView) draw(p *cli.Page, f framing) {
	remarks := c.problems()
	tables := []topTable{c.nodes(), c.servers(f), c.tools(f)}
	if c.Users != nil {
		tables = append(tables, c.users(f))
	}
	c.summary(p)
	for _, remark := range remarks {
		p.Line("%s", p.Paint(cli.Yellow, remark))
	}
	shares := share(tables, f.table, f.lines-2-len(remarks)-2*len(tables))
	for i, t := range tables {
		if p.CSV() {
			shares[i] = len(t.rows)
		} else if f.lines == 0 {
			shares[i] = min(len(t.rows), defaultRows)
		}
		p.Line("")
		if len(t.rows) == 0 {
			p.Line("%s", t.empty)
			continue
		}
		header := slices.Clone(t.header)
		if shares[i] < len(t.rows) {
			header[0] += fmt.Sprintf(" (%d of %d)", shares[i], len(t.rows))
		}
		p.Table(header, t.rows[:shares[i]])
	}
}

// share allocates rows: a few to each table, then as many as the selected table needs, then the
// remainder to the others.
func share(tables []topTable, chosen byte, room int) []int {
	shares := make([]int, len(tables))
	give := func(i, most int) {
		more := max(min(min(len(tables[i].rows), most)-shares[i], room), 0)
		shares[i], room = shares[i]+more, room-more
	}
	for most := 1; most <= minRows; most++ {
		for i := range tables {
			give(i, most)
		}
	}
	if i := slices.IndexFunc(tables, func(t topTable) bool { return t.key == chosen }); i >= 0 {
		give(i, len(tables[i].rows))
	}
	for i := range tables {
		give(i, len(tables[i].rows))
	}
	return shares
}

// summary prints two lines of cluster totals.
func (c *TopView) summary(p *cli.Page) {
	var now adminapi.AppSample
	if n := len(c.Cluster); n > 0 {
		now = c.Cluster[n-1]
	}
	who := "the cluster"
	if s := c.Status; s != nil {
		ready := 0
		for _, m := range s.Members {
			if m.State == adminapi.MemberReady {
				ready++
			}
		}
		if who = s.Leader + " is the leader"; s.Leader == "" {
			who = "no leader"
		}
		who += fmt.Sprintf(", %d of %s ready", ready, cli.Plural(len(s.Members), "node"))
	}
	p.Line("%s   sessions %d   streams %d", p.Paint(cli.Bold, who), now.Sessions, now.Streams)
	p.Line("%s messages/s   %s errors/s   p50 %s   p99 %s", rateText(now.Messages.Rate), rateText(cmp.Or(now.UpstreamErrorRate, now.ErrorRate)), cli.FormatMillis(now.P50), cli.FormatMillis(now.P99))
}

// problems returns the cluster's problems, and the reasons for missing metrics that those do not
// explain.
func (c *TopView) problems() (list []string) {
	if c.Status != nil {
		list = slices.Clone(c.Status.Problems)
	}
	for _, n := range c.Nodes {
		if m := c.member(n.Node); len(n.Samples) == 0 && m.State != adminapi.MemberUnreachable && m.State != adminapi.MemberDataLost {
			list = append(list, cli.FirstNonEmpty(n.Problem, n.Node+" has no metrics yet"))
		}
	}
	if len(list) > maxProblemLines {
		list = append(list[:maxProblemLines-1], fmt.Sprintf("and %d more; to see all, run: mcpraft status", len(list)-maxProblemLines+1))
	}
	return list
}

// member returns the status of a node, or the zero value if it is unknown.
func (c *TopView) member(node string) adminapi.MemberStatus {
	if c.Status != nil {
		for _, m := range c.Status.Members {
			if m.Node == node && m.State != adminapi.MemberReplaced {
				return m
			}
		}
	}
	return adminapi.MemberStatus{}
}

func (c *TopView) nodes() topTable {
	t := topTable{key: 'n', header: []string{"NODE", "ROLE", "STATE", "MSG/S", "ERR/S", "P99", "CPU", "MEMORY", "DISK", "LAG"}}
	for _, n := range c.Nodes {
		var v adminapi.Sample
		p99 := "?"
		if len(n.Samples) > 0 {
			v = n.Samples[len(n.Samples)-1]
			p99 = cli.FormatMillis(v.App.P99)
		}
		var memory *float64
		if v.System.Memory != nil && v.System.MemoryTotal != nil {
			memory = new(float64(*v.System.Memory) / float64(*v.System.MemoryTotal) * 100)
		}
		m := c.member(n.Node)
		t.rows = append(t.rows, []string{
			n.Node, cli.FirstNonEmpty(m.Role, v.Raft.Role, "?"), cli.FirstNonEmpty(m.State, "?"), rateText(v.App.Messages.Rate), rateText(cmp.Or(v.App.UpstreamErrorRate, v.App.ErrorRate)), p99,
			percentText(v.System.CPU), percentText(memory), percentText(v.System.Disk), cli.FormatLag(m.Lag),
		})
	}
	return t
}

var useColumns = []string{"CALLS/S", "CALLS/MIN", "ERRORS/MIN", "P50", "P99"}

// servers returns the server table: failing servers first, then active ones, then the rest.
func (c *TopView) servers(f framing) topTable {
	s := cmp.Or(c.Status, new(adminapi.ClusterStatus))
	list := f.sorted(c.Servers)
	for _, name := range s.Upstreams {
		if !slices.ContainsFunc(c.Servers, func(u adminapi.UseNumbers) bool { return u.Name == name }) {
			list = append(list, adminapi.UseNumbers{Name: name})
		}
	}
	var failing, others [][]string
	for _, u := range list {
		switch row := useRow(&u); {
		case slices.Contains(s.Failing, u.Name):
			failing = append(failing, append(row, "failing"))
		case slices.Contains(s.Disabled, u.Name):
			others = append(others, append(row, "disabled"))
		case slices.ContainsFunc(s.Attention, func(p adminapi.Problem) bool { return p.Upstream == u.Name && p.Kind == adminapi.ProblemUpstreamErrors }):
			others = append(others, append(row, "has errors"))
		default:
			others = append(others, append(row, ""))
		}
	}
	return topTable{'u', slices.Concat([]string{"SERVER"}, useColumns, []string{"NOTE"}), append(failing, others...), "no server was called in the last minute"}
}

func (c *TopView) tools(f framing) topTable {
	t := topTable{key: 't', header: append([]string{"TOOL"}, useColumns...), empty: "no tool was called in the last minute"}
	for _, u := range f.sorted(c.Tools) {
		t.rows = append(t.rows, useRow(&u))
	}
	return t
}

func (c *TopView) users(f framing) topTable {
	t := topTable{key: 'w', header: []string{"USER", "REQUESTS/S", "REQUESTS/MIN", "ERRORS/MIN"}, empty: "no user sent a request in the last minute"}
	for _, u := range f.sorted(c.Users) {
		u.Name = strings.TrimPrefix(u.Name, record.TokenIssuer+"#")
		t.rows = append(t.rows, useRow(&u)[:len(t.header)])
	}
	return t
}

func (f framing) sorted(list []adminapi.UseNumbers) []adminapi.UseNumbers {
	of := orders[f.order].of
	return slices.SortedStableFunc(slices.Values(list), func(a, b adminapi.UseNumbers) int { return cmp.Compare(of(&b), of(&a)) })
}

func useRow(u *adminapi.UseNumbers) []string {
	name := u.Name
	if name == "_other" {
		name = "(others)"
	} else if server, ok := strings.CutSuffix(name, "___other"); ok {
		name = server + " (others)"
	}
	return []string{name, diagnose.PerSecond(u.Rate), strconv.FormatUint(u.Calls, 10), strconv.FormatUint(u.UpstreamErrors(), 10), cli.FormatMillis(u.P50), cli.FormatMillis(u.P99)}
}

// rateText, FormatMillis and percentText format a value that is nil if unknown.
func rateText(n *float64) string {
	if n == nil {
		return "?"
	}
	return diagnose.PerSecond(*n)
}

func percentText(n *float64) string {
	if n == nil {
		return "?"
	}
	return strconv.FormatFloat(*n, 'f', 0, 64) + " %"
}
