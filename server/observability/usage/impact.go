package usage

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/policy/access"
)

// Limits on the size of an adminapi.Impact.
const (
	maxImpactItems    = 10_000
	maxItemSubjects   = 100
	maxImpactSubjects = 50_000
)

// A loss is the effect of a plan on a use. The zero value means that the use is not affected.
type loss struct {
	reason  string
	certain bool
}

// A target holds what is the same for all uses of a record.UsageTarget.
type target struct {
	name     string
	acts     []access.Act // nil if the target cannot be used now, or the reader cannot see it
	planned  []access.Act // acts, with the annotations after the plan
	loss     loss
	findings map[loss]*finding
	unlisted bool // the target is a tool whose annotations the catalog lacks
}

type finding struct {
	adminapi.ImpactItem
	lastUser record.Principal
	lastUsed record.Day
}

// An impactSearch decides each recorded use before and after a plan.
type impactSearch struct {
	*History
	before, after   configuration
	first           record.Day
	changesAccess   bool
	targets         map[record.UsageTarget]*target
	items, subjects int
	partial         bool
}

// Impact returns the uses in a window that are allowed now, but not in draft, which is the state after
// changes. The result is partial if ctx reaches its deadline.
func (h *History) Impact(ctx context.Context, window time.Duration, draft *fsm.View, changes []adminapi.PlannedChange) (_ *adminapi.Impact, err error) {
	from := h.Now.Add(-window)
	s := &impactSearch{History: h, first: record.DayOf(from), targets: make(map[record.UsageTarget]*target)}
	impact := new(adminapi.Impact)
	if impact.Coverage, err = h.coverage(from, h.Now); err != nil {
		return nil, err
	}
	if s.before, err = h.configuration(h.View); err != nil {
		return nil, err
	}
	if s.after, err = h.configuration(draft); err != nil {
		return nil, err
	}
	if impact.NotEvaluated, err = s.classify(changes); err != nil {
		return nil, err
	}
	if err = h.eachRecord(ctx, s.first, math.MaxUint16, s.addRecord); errors.Is(err, context.DeadlineExceeded) {
		s.partial, err = true, nil
	}
	impact.Lost, impact.Undetermined, impact.Partial = s.list(true), s.list(false), s.partial
	return impact, err
}

func (s *impactSearch) addRecord(u *record.UserUsage) error {
	var admitted *record.UsageClient
	var tokens [][2]admission
	for i := range u.Rows {
		r := &u.Rows[i]
		if r.Counts.LastUsed < s.first {
			continue
		}
		t, err := s.target(r.UsageTarget)
		if err != nil {
			return err
		}
		if t.acts == nil || t.loss == (loss{}) && !s.changesAccess {
			continue
		}
		if !u.Attributed() {
			s.add(t, cmp.Or(t.loss, loss{reason: doubtUsers}), u, r)
			continue
		}
		if admitted == nil || *admitted != r.UsageClient {
			admitted = &r.UsageClient
			if tokens, err = s.admit(u, *admitted); err != nil {
				return err
			}
		}
		l := t.compare(&tokens[0][0], &tokens[0][1])
		for i := 1; i < len(tokens) && l == (loss{}); i++ {
			if l = t.compare(&tokens[i][0], &tokens[i][1]); l != (loss{}) {
				l = loss{reason: l.reason + " for a token with other groups"}
			}
		}
		if l != (loss{}) {
			s.add(t, l, u, r)
		}
	}
	return nil
}

// admit authenticates a recorded client before and after the plan, once for each of possibleGroups.
func (s *impactSearch) admit(u *record.UserUsage, client record.UsageClient) (tokens [][2]admission, err error) {
	possible, err := s.possibleGroups(u, client)
	for i := 0; i < len(possible) && err == nil; i++ {
		var pair [2]admission
		if pair[0], err = s.before.admit(u, client, possible[i]); err == nil {
			pair[1], err = s.after.admit(u, client, possible[i])
		}
		if !slices.Contains(tokens, pair) {
			tokens = append(tokens, pair)
		}
	}
	return tokens, err
}

// possibleGroups returns the latest groups of a user. The history has no groups for each call, so if the
// user's JWTs have differed, it also returns all groups of the month, no groups, and each group alone.
func (s *impactSearch) possibleGroups(u *record.UserUsage, client record.UsageClient) ([][]string, error) {
	seen, err := s.View.Presence(0, u.User)
	if seen.Issued == 0 { // the directory of users has never stored groups
		seen.Groups = u.Groups
	}
	latest := exchange.Caller{Principal: u.User, Method: auth.MethodJWT}
	if err = cmp.Or(err, s.Binder.BindStored(s.View, &latest)); latest.DirectoryGroups { // no token changes those groups
		seen.Groups = record.JoinGroups(latest.Groups, latest.GroupsUnknown)
	}
	possible := [][]string{seen.Groups}
	if client.Token == "" && (u.GroupsVary || !slices.Equal(seen.Groups, u.Groups)) {
		possible = slices.AppendSeq(append(possible, u.Groups, nil), slices.Chunk(u.Groups, 1))
	}
	return possible, err
}

func (s *impactSearch) target(key record.UsageTarget) (*target, error) {
	if t := s.targets[key]; t != nil {
		return t, nil
	}
	t := &target{name: key.Server + " " + key.Item, findings: make(map[loss]*finding)}
	s.targets[key] = t
	before, err := s.before.offer(key)
	if err != nil || before.withdrawn != "" || !s.seesServer(key.Server) {
		return t, err
	}
	isTool := !record.IsUsagePlaceholder(key.Item)
	if listing, ok := s.before.catalog.All.Slice(key.Server); ok && isTool {
		if tool := listing.Tool(key.Item); tool != nil {
			t.name = tool.Public
		} else if t.unlisted = listing.Err != ""; !t.unlisted { // a failed listing does not show that the tool is gone
			return t, nil
		}
	}
	if t.unlisted = t.unlisted || before.inClients && isTool; t.unlisted {
		t.name = key.Server + "__" + key.Item
	}
	after, err := s.after.offer(key)
	t.acts, t.planned = actsOf(key, before.tool.Hints()), actsOf(key, after.tool.Hints())
	gone := slices.DeleteFunc(slices.Clone(before.entries), func(entry string) bool { return slices.Contains(after.entries, entry) })
	switch {
	case after.withdrawn != "":
		t.loss = loss{after.withdrawn, true}
	case before.inClients != after.inClients:
		t.loss = loss{reason: "the server moves into or out of its clients"}
	case len(gone) > 0 && isTool:
		t.loss = loss{"the virtual server renames it", len(gone) == len(before.entries)}
	case len(gone) > 0:
		t.loss = loss{reason: "the virtual server selects other items"}
	case !maps.Equal(before.tool.Fixed, after.tool.Fixed), t.unlisted && before.tool.Hints() != after.tool.Hints():
		t.loss = loss{reason: "an override changes the tool"}
	case changesCalls(before.operation, after.operation):
		t.loss = loss{reason: "the operation changes"}
	}
	return t, err
}

// changesCalls reports whether two definitions of an operation differ in more than their description.
func changesCalls(before, after []byte) bool {
	return slices.ContainsFunc([]string{"inputSchema", "annotations", "_meta"}, func(member string) bool {
		return !bytes.Equal(mcp.Field(before, member), mcp.Field(after, member))
	})
}

// compare returns the effect of the plan on one client's use of t.
func (t *target) compare(before, after *admission) loss {
	if before.rejected != "" {
		return loss{}
	}
	if t.unlisted {
		return t.compareUnlisted(before, after)
	}
	result := t.loss
	for i := range t.acts {
		act := &t.acts[i]
		was := before.rights.Predict(act)
		switch {
		case was.Denied():
			return loss{}
		case result.certain:
		case after.rejected != "":
			result = loss{after.rejected, true}
		case after.secret != before.secret:
			result = loss{"the API token gets another secret", true}
		default:
			result = cmp.Or(compareRoles(act, was, after.rights.Predict(&t.planned[i])), result)
		}
	}
	return result
}

// compareUnlisted is like compare, for all annotations with which the tool can be used now.
func (t *target) compareUnlisted(before, after *admission) (result loss) {
	first := true
	for _, facts := range []access.Facts{{ReadOnly: true}, {}, {Destructive: true}} {
		acts := []access.Act{{On: t.acts[0].On, Facts: facts}}
		if before.rights.Predict(&acts[0]).Denied() {
			continue
		}
		l := (&target{acts: acts, planned: acts, loss: t.loss}).compare(before, after)
		if !first && l != result {
			return loss{reason: "a condition reads annotations that only the clients know"}
		}
		result, first = l, false
	}
	return result
}

func compareRoles(act *access.Act, before, after access.Prediction) loss {
	switch {
	case before.Within(after):
		return loss{}
	case after.Denied():
		return loss{"no role allows it", true}
	case act.On.Prefix:
		return loss{reason: "a pattern or condition selects some items"}
	}
	return loss{reason: "a condition reads arguments, the address or the time"}
}

func (s *impactSearch) add(t *target, l loss, u *record.UserUsage, r *record.UsageRow) {
	f := t.findings[l]
	if f == nil {
		if s.items++; s.items > maxImpactItems {
			s.partial = true
			return
		}
		f = &finding{Name: t.name, Server: r.Server, Tool: r.Item, Via: r.Via, Reason: l.reason, Subjects: []string{}}
		t.findings[l] = f
	}
	f.Calls += r.Counts.Calls - r.Counts.Denied
	f.lastUsed = max(f.lastUsed, r.Counts.LastUsed)
	if !u.Attributed() || f.lastUser == u.User {
		return
	}
	f.Users, f.lastUser = f.Users+1, u.User
	if len(f.Subjects) < maxItemSubjects && s.subjects < maxImpactSubjects {
		f.Subjects = append(f.Subjects, subjectOf(u))
		s.subjects++
	}
}

// list returns the certain or the other findings, with the most users first.
func (s *impactSearch) list(certain bool) []adminapi.ImpactItem {
	items := []adminapi.ImpactItem{}
	for _, t := range s.targets {
		for l, f := range t.findings {
			if l.certain == certain {
				f.LastUsed = f.lastUsed.String()
				slices.Sort(f.Subjects)
				items = append(items, f.ImpactItem)
			}
		}
	}
	slices.SortFunc(items, func(a, b adminapi.ImpactItem) int {
		return cmp.Or(cmp.Compare(b.Users, a.Users), slices.Compare([]string{a.Name, a.Via, a.Reason}, []string{b.Name, b.Via, b.Reason}))
	})
	return items
}
