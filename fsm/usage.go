package fsm

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"iter"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// UsageSince is the cluster version from which the cluster stores usage history.
const UsageSince = 4

// Limits on usage history.
const (
	// UsageInterval is how long a node that can reach the leader holds counts before it commits them.
	UsageInterval = 5 * time.Minute

	MaxUsageBytes = 256 << 20 // beyond this, users get no new rows
	maxUsageGaps  = 500       // beyond this, the history starts after the oldest gap
)

func dayKey(id tableID, scope record.Scope, day record.Day) []byte {
	return binary.BigEndian.AppendUint16(id.key(scope), uint16(day))
}

// userUsageKey takes the hash of an Erasure, because a restore repeats erasures without their users.
func userUsageKey(scope record.Scope, month record.Day, user record.Hash) []byte {
	return append(dayKey(tableUserUsage, scope, month), user[:]...)
}

func erasureOf(p record.Principal) record.Hash { return record.ErasureOf(record.UserOf(p).String()) }

// A usageTx changes usage records, and keeps their summary current.
type usageTx struct {
	*tx
	record.UsageHistory
}

// changeUsage calls change, and stores the summary. Without create, it does nothing in a cluster that
// has no history, which includes every cluster below UsageSince.
func (t *tx) changeUsage(create bool, change func(*usageTx)) {
	key := tableUsageHistory.key(t.scope)
	history := decodeRecord[record.UsageHistory](t, key, t.get(key))
	if history == nil && !create {
		return
	}
	u := &usageTx{t, *cmp.Or(history, new(record.UsageHistory))}
	change(u)
	t.put(key, t.encode(&u.UsageHistory))
}

func (t *usageTx) store(key []byte, v any) {
	t.drop(key)
	data := t.encode(v)
	t.put(key, data)
	t.Bytes += uint64(len(key) + len(data))
}

func (t *usageTx) drop(key []byte) {
	if old := t.get(key); old != nil {
		t.Bytes -= uint64(len(key) + len(old))
		t.remove(key)
	}
}

func (t *usageTx) userUsage(month record.Day, user record.Principal) ([]byte, *record.UserUsage) {
	key := userUsageKey(t.scope, month, erasureOf(user))
	return key, cmp.Or(decodeRecord[record.UserUsage](t.tx, key, t.get(key)), &record.UserUsage{Month: month, User: user})
}

// addToUser adds a user's rows. Rows beyond a limit lose their user, but retain their target.
func (t *usageTx) addToUser(month record.Day, more *record.UserUsage) {
	key, u := t.userUsage(month, more.User)
	overflow, maxRows := more.Rows, record.MaxUsageRows
	if t.Bytes >= MaxUsageBytes {
		maxRows = 0
	}
	if u.GroupsVary = u.GroupsVary || more.GroupsVary; u.AddGroups(more.Groups, more.ScopeResources) {
		overflow = u.Rows.Merge(more.Rows, maxRows)
	}
	if len(u.Rows) > 0 {
		t.store(key, u)
	}
	t.addToPlaceholder(month, record.UsageOther, overflow)
}

// addToPlaceholder adds rows without their clients. Rows beyond a limit retain only their server.
func (t *usageTx) addToPlaceholder(month record.Day, placeholder string, rows record.UsageRows) {
	for server, rows := range byServer(rows) {
		key, u := t.userUsage(month, record.Principal{Issuer: placeholder, Subject: server})
		other := record.UsageRow{Server: server, Item: record.UsageOther}
		for _, r := range u.Rows.Merge(rows, record.MaxUsageRows) {
			at, found := u.Rows.Find(&other)
			if !found {
				u.Rows = slices.Insert(u.Rows, at, other)
			}
			u.Rows[at].Counts.Add(&r.Counts)
		}
		t.store(key, u)
	}
}

// byServer groups copies of rows, without their clients, in the order of each server's first row.
func byServer(rows record.UsageRows) iter.Seq2[string, record.UsageRows] {
	return func(yield func(string, record.UsageRows) bool) {
		var servers []string
		grouped := make(map[string]record.UsageRows)
		for _, r := range rows {
			if grouped[r.Server] == nil {
				servers = append(servers, r.Server)
			}
			r.UsageClient = record.UsageClient{}
			grouped[r.Server] = append(grouped[r.Server], r)
		}
		for _, server := range servers {
			if !yield(server, grouped[server]) {
				return
			}
		}
	}
}

func (t *usageTx) addToServers(day record.Day, rows record.UsageRows) {
	for server, rows := range byServer(rows) {
		key := append(dayKey(tableServerUsage, t.scope, day), server...)
		s := cmp.Or(decodeRecord[record.ServerUsage](t.tx, key, t.get(key)), &record.ServerUsage{Day: day, Server: server})
		for i := range rows {
			s.Counts.Add(&rows[i].Counts)
		}
		t.store(key, s)
	}
}

func (t *usageTx) addGap(g record.UsageGap) {
	if slices.Contains(t.Gaps, g) { // a node repeats a gap until it knows that the gap is committed
		return
	}
	if t.Gaps = append(t.Gaps, g); len(t.Gaps) > maxUsageGaps {
		t.Floor, t.Gaps = max(t.Floor, t.Gaps[0].To), t.Gaps[1:]
	}
}

// loseUsage records that the counts that were uncommitted at a time, and all counts since, are lost.
func (t *tx) loseUsage(at record.LogTime, reason, node string) {
	from := record.LogTimeAt(at.Time().Add(-UsageInterval))
	t.changeUsage(false, func(u *usageTx) { u.addGap(record.UsageGap{From: from, To: t.date(), Reason: reason, Node: node}) })
}

// startUsageWithTotals keeps an upgrade from starting to record users.
func (t *tx) startUsageWithTotals() {
	key := tableAuditSettings.key(t.scope)
	if s := auditSettings.get(t, key); s != nil && s.Calls {
		s.TotalsByDefault = true
		t.put(key, t.encode(s))
	}
}

// precedesRestore reports whether the gap of a restore covers the counts of a process that started at
// the given time.
func (t *tx) precedesRestore(started record.LogTime) (covered bool) {
	t.changeUsage(false, func(u *usageTx) {
		covered = slices.ContainsFunc(u.Gaps, func(g record.UsageGap) bool { return g.Reason == record.GapRestore && g.To > started })
	})
	return covered
}

// setUsageMode records the periods in which nothing is counted.
func (t *tx) setUsageMode(mode record.UsageMode) {
	t.changeUsage(mode == record.UsageOff, func(u *usageTx) {
		if mode == record.UsageOff {
			u.OffSince = cmp.Or(u.OffSince, t.date())
		} else if u.OffSince != 0 {
			u.addGap(record.UsageGap{From: u.OffSince, To: t.date(), Reason: record.GapOff})
			u.OffSince = 0
		}
	})
}

// eraseUsage moves the rows of a user to record.UsageErased.
func (t *tx) eraseUsage(user record.Hash) {
	t.changeUsage(false, func(u *usageTx) {
		for _, month := range u.Months {
			key := userUsageKey(t.scope, month, user)
			if old := decodeRecord[record.UserUsage](t, key, t.get(key)); old != nil {
				u.drop(key)
				u.addToPlaceholder(month, record.UsageErased, old.Rows)
			}
		}
	})
}

// UsageHistory returns the summary of usage history, or the zero value.
func (v *View) UsageHistory(scope record.Scope) (h record.UsageHistory, err error) {
	_, err = v.read(tableUsageHistory.key(scope), &h)
	return h, err
}

// ServerUsage lists the records of the days from first up to, but excluding, end.
func (v *View) ServerUsage(scope record.Scope, first, end record.Day) iter.Seq2[record.ServerUsage, error] {
	return viewRecords[record.ServerUsage](v, dayKey(tableServerUsage, scope, first), dayKey(tableServerUsage, scope, end))
}

// UsageOfUser returns one month of a user, or the zero value.
func (v *View) UsageOfUser(scope record.Scope, month record.Day, user record.Principal) (u record.UserUsage, err error) {
	_, err = v.read(userUsageKey(scope, month, erasureOf(user)), &u)
	return u, err
}

// UserUsage lists the records of some months. The records of one user are adjacent, so that a report
// can count users without a set. A record is valid until the next iteration; its strings stay valid.
func (v *View) UserUsage(scope record.Scope, months []record.Day) iter.Seq2[*record.UserUsage, error] {
	return func(yield func(*record.UserUsage, error) bool) {
		cursors := make([]*usageCursor, len(months))
		for i, month := range months {
			prefix := dayKey(tableUserUsage, scope, month)
			next, stop := iter.Pull2(v.scan(prefix, prefixEnd(prefix)))
			defer stop()
			cursors[i] = &usageCursor{next: next, prefix: prefix}
			cursors[i].advance()
		}
		var u record.UserUsage
		for {
			if cursors = slices.DeleteFunc(cursors, func(c *usageCursor) bool { return !c.valid }); len(cursors) == 0 {
				return
			}
			c := slices.MinFunc(cursors, func(a, b *usageCursor) int { return bytes.Compare(a.user, b.user) })
			u = record.UserUsage{Rows: u.Rows[:0]}
			if err := record.Unmarshal(c.value, &u); err != nil {
				yield(nil, cmp.Or[error](c.err, decodeFault(c.key, err)))
				return
			}
			if !yield(&u, nil) {
				return
			}
			c.advance()
		}
	}
}

// A usageCursor is a position in the records of one month.
type usageCursor struct {
	pair
	next         func() (pair, error, bool)
	prefix, user []byte
	err          error
	valid        bool
}

func (c *usageCursor) advance() {
	c.pair, c.err, c.valid = c.next()
	c.user = bytes.TrimPrefix(c.key, c.prefix)
}

// TokenLastUsed returns the last day on which an API token was presented, or 0.
func (v *View) TokenLastUsed(scope record.Scope, name string) (record.Day, error) {
	day, err := v.count(tableTokenUsage.textKey(scope, name))
	return record.Day(day), err
}

// ToolAges returns the ages of a server's tools, or the zero value.
func (v *View) ToolAges(scope record.Scope, server string) (ages record.ToolAges, err error) {
	_, err = v.read(tableToolAges.textKey(scope, server), &ages)
	return ages, err
}

// ExpiredUsage returns a command that removes the next batch of records of the months before a month.
func (v *View) ExpiredUsage(scope record.Scope, before record.Day) (*MaintainUsage, error) {
	c := &MaintainUsage{Before: before}
	for _, id := range []tableID{tableUserUsage, tableServerUsage} {
		for kv, err := range v.scan(id.key(scope), dayKey(id, scope, before)) {
			if c.More = len(c.Keys) == MaxBatchItems; err != nil || c.More {
				return c, err
			}
			c.Keys = append(c.Keys, bytes.Clone(kv.key))
		}
	}
	return c, nil
}
