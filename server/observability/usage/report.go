package usage

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/identity/users"
)

const (
	none     = "(none)" // the group or client of a caller without one
	maxCells = 250_000  // in the memory of a report with a limit
)

// The key of a row of a report has two parts, so that neither is looked up more often than it changes.
type (
	recordKey struct {
		day         record.Day
		user, group string
	}
	rowKey struct{ server, tool, token, client string }
)

// runKeys holds the key that the rows of a run share, and that key with each tool.
type runKeys struct {
	shared rowKey
	tools  map[string]*rowKey
}

func (k *runKeys) withTool(name string) *rowKey {
	key := k.tools[name]
	if key == nil {
		key = new(k.shared)
		key.tool = strings.Clone(name) // name points into a whole record
		k.tools[key.tool] = key
	}
	return key
}

// A cell accumulates one row of a report.
type cell struct {
	record.UsageCounts
	users    uint64
	lastUser int
}

// add adds the calls of the user with the given number, or of no user if it is 0.
func (c *cell) add(counts *record.UsageCounts, user int) {
	c.Add(counts)
	if user > c.lastUser {
		c.users, c.lastUser = c.users+1, user
	}
}

// A table accumulates a report.
type table struct {
	*History
	*Query
	cells   map[recordKey]map[*rowKey]*cell
	rowKeys map[rowKey]*runKeys
	size    int
	total   cell

	unattributed  bool // calls without a user could belong to the selected user or group
	groupsUnknown bool // so could the calls of a user with unknown groups
	groupFound    bool

	user        record.Principal
	userNumber  int
	clientUsers map[record.Principal]bool // users who know the names of the clients
}

// Report returns the totals that q selects.
func (h *History) Report(ctx context.Context, q *Query) (report adminapi.UsageReport, err error) {
	t := &table{History: h, Query: q, cells: make(map[recordKey]map[*rowKey]*cell), rowKeys: make(map[rowKey]*runKeys), clientUsers: make(map[record.Principal]bool)}
	if !q.by.day && q.first == q.first.Month(0) && q.end == q.end.Month(0) {
		err = h.eachRecord(ctx, q.first, q.end, t.addRecord)
	} else {
		err = t.addDays()
	}
	if err != nil {
		return report, err
	}
	report = adminapi.UsageReport{By: q.names, Items: t.rows(), Total: t.countsOf(&t.total)}
	if limit := int(q.request.Limit); limit > 0 && len(report.Items) > limit {
		report.Items, report.Omitted = report.Items[:limit], len(report.Items)-limit
	}
	report.Coverage, err = h.coverage(q.first.Time(), q.end.Time())
	if t.unattributed {
		report.Coverage.Summary += " Some calls were recorded without their user, and are not included."
	}
	if t.groupsUnknown {
		report.Coverage.Summary += " Some users whose groups are not all known are not included."
	}
	if q.request.Group != "" && !t.groupFound {
		report.Coverage.Summary += " No caller in this period had that group; check its spelling in the totals by group."
	}
	return report, err
}

func (t *table) addDays() error {
	for s, err := range t.View.ServerUsage(0, t.first, t.end) {
		if err != nil {
			return err
		}
		rows := record.UsageRows{{Server: s.Server, Counts: s.Counts}}
		if err := t.addRecord(&record.UserUsage{Month: s.Day, User: placeholderUser(none), Rows: rows}); err != nil {
			return err
		}
	}
	return nil
}

func (t *table) addRecord(u *record.UserUsage) error {
	if t.request.Group != "" && !t.inGroup(u) || t.request.User != "" && u.User != t.User {
		t.unattributed = t.unattributed || !u.Attributed() && t.includesServer(u.User.Subject)
		return nil
	}
	if u.User != t.user {
		t.user, t.userNumber = u.User, t.userNumber+1
	}
	user := 0
	if u.Attributed() {
		user = t.userNumber
	}
	targets := t.cellsOf(u)
	for run := range runsOf(u.Rows) {
		if t.includesServer(run[0].Server) {
			t.addRun(targets, t.keysOf(u, &run[0]), run, user)
		}
	}
	if t.size > maxCells || t.size > adminapi.MaxUsageRows && t.request.Limit == 0 {
		return fault.New(fault.TooLarge, "cannot report more than %d rows", adminapi.MaxUsageRows).WithHint("select one server, user or group, or group by fewer fields")
	}
	return nil
}

// inGroup reports whether the user of u had the selected group during its month.
func (t *table) inGroup(u *record.UserUsage) bool {
	if !u.Attributed() || cmp.Or(t.Group.Issuer, u.User.Issuer) != u.User.Issuer {
		return false
	}
	known, unknown := record.SplitGroups(u.Groups)
	found := slices.Contains(known, t.Group.Name)
	t.groupFound, t.groupsUnknown = t.groupFound || found, t.groupsUnknown || unknown && !found
	return found
}

func (t *table) includesServer(name string) bool {
	return cmp.Or(t.request.Server, name) == name && t.seesServer(name)
}

func (t *table) addRun(targets []map[*rowKey]*cell, keys *runKeys, run record.UsageRows, user int) {
	var sum record.UsageCounts
	for i := range run {
		if r := &run[i]; !t.by.tool {
			sum.Add(&r.Counts)
		} else if r.Counts.Calls > 0 {
			t.add(targets, keys.withTool(r.Item), &r.Counts, user)
		}
	}
	if sum.Calls > 0 {
		t.add(targets, &keys.shared, &sum, user)
	}
}

func (t *table) add(targets []map[*rowKey]*cell, key *rowKey, counts *record.UsageCounts, user int) {
	t.total.add(counts, user)
	for _, cells := range targets {
		c := cells[key]
		if c == nil {
			c = new(cell)
			cells[key] = c
			t.size++
		}
		c.add(counts, user)
	}
}

// cellsOf returns the cells to which u adds its rows: one map, or a map for each group.
func (t *table) cellsOf(u *record.UserUsage) (list []map[*rowKey]*cell) {
	var key recordKey
	if t.by.day {
		key.day = u.Month
	} else if t.by.month {
		key.day = u.Month.Month(0)
	}
	if t.by.user {
		key.user = subjectOf(u)
	}
	groups := []string{""}
	if t.by.group && t.request.Group != "" {
		groups = groupsOf(&record.UserUsage{User: u.User, Groups: []string{t.Group.Name}})
	} else if t.by.group {
		groups = groupsOf(u)
	}
	for _, key.group = range groups {
		if t.cells[key] == nil {
			t.cells[key] = make(map[*rowKey]*cell)
		}
		list = append(list, t.cells[key])
	}
	return list
}

func subjectOf(u *record.UserUsage) string {
	if !u.Attributed() {
		return u.User.Issuer
	}
	return record.UserOf(u.User).String()
}

func groupsOf(u *record.UserUsage) (groups []string) {
	switch {
	case !u.Attributed():
		return []string{u.User.Issuer}
	case len(u.Groups) == 0:
		return []string{none}
	}
	for _, name := range u.Groups {
		groups = append(groups, record.Subject{Kind: record.SubjectGroup, Issuer: u.User.Issuer, Name: name}.String())
	}
	return groups
}

// keysOf returns the same pointer for all runs that the query does not distinguish.
func (t *table) keysOf(u *record.UserUsage, r *record.UsageRow) *runKeys {
	var key rowKey
	if t.by.server {
		key.server = r.Server
	}
	switch {
	case !t.by.client:
	case !u.Attributed():
		key.client = u.User.Issuer
	case r.Token == record.UsageStatic:
		key.token = u.User.Subject
	default:
		key.token, key.client = r.Token, cmp.Or(r.Client, none)
	}
	known := t.rowKeys[key]
	if known == nil {
		known = &runKeys{shared: key, tools: make(map[string]*rowKey)}
		if t.rowKeys[key] = known; t.by.client {
			t.clientUsers[u.User] = true
		}
	}
	return known
}

func (t *table) rows() []adminapi.UsageRow {
	clients := make(map[string]bool)
	for key := range t.rowKeys {
		clients[key.client] = true
	}
	names := users.Names(t.View, t.Issuers, t.clientUsers, clients)
	rows := make([]adminapi.UsageRow, 0, t.size)
	for of, cells := range t.cells {
		for key, c := range cells {
			row := adminapi.UsageRow{
				Server: key.server, Tool: key.tool, User: of.user, Group: of.group,
				Client: key.client, ClientName: names["client:"+key.client], UsageCounts: t.countsOf(c),
			}
			if key.token != "" {
				row.Client = "token/" + key.token
			}
			if t.by.day {
				row.Day = of.day.String()
			}
			if t.by.month {
				row.Month = of.day.Time().Format(monthLayout)
			}
			rows = append(rows, row)
		}
	}
	slices.SortFunc(rows, func(a, b adminapi.UsageRow) int {
		return cmp.Or(strings.Compare(a.Month, b.Month), strings.Compare(a.Day, b.Day), cmp.Compare(b.Calls, a.Calls),
			slices.Compare([]string{a.Server, a.Tool, a.User, a.Group, a.Client}, []string{b.Server, b.Tool, b.User, b.Group, b.Client}))
	})
	return rows
}

func (t *table) countsOf(c *cell) adminapi.UsageCounts {
	out := adminapi.UsageCounts{Calls: c.Calls, Errors: c.Errors, Denied: c.Denied, Other: c.Other, LastUsed: dateOf(c.LastUsed)}
	if timed := c.Calls - c.Denied - c.Other; timed > 0 {
		out.Mean = float64(c.Micros/timed) / 1000
	}
	if t.SeesUsers {
		out.Users = c.users
	}
	return out
}
