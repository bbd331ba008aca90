package problems

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/identity/auth"
)

const (
	scanShare  = 100 // a scan of the users is reused for this many times its duration
	minLeavers = 3   // for a group that still has members
)

// Groups finds the granted groups that have lost their members. The zero value is ready for concurrent use.
type Groups struct {
	mu      sync.Mutex // held during a scan, so that concurrent requests share it
	emptied map[record.Subject]record.LogTime
	until   time.Time
}

// Problems returns an entry for each group that has lost its members since one of grants was made.
func (g *Groups) Problems(view *fsm.View, binder auth.Binder, grants []record.Grant) (list []adminapi.Problem, err error) {
	for _, grant := range grants {
		group, _ := record.ParseSubject(grant.Subject) // stored subjects are valid
		issuer := binder.Issuer(group.Issuer)
		if group.Kind != record.SubjectGroup || issuer == nil || grant.Expires != 0 && grant.Expires <= view.Meta().LogTime {
			continue
		}
		var at record.LogTime
		if issuer.HasDirectoryGroups() && !issuer.IsClaimValue(group.Name) {
			at, err = emptiedInDirectory(view, issuer, group.Name)
		} else {
			at, err = g.emptiedAt(view, group)
		}
		if err != nil {
			return nil, err
		}
		if at > grant.At {
			subject := "group:" + issuer.Name + "#"
			list = append(list, adminapi.Problem{
				Level: adminapi.ProblemWarn, Kind: adminapi.ProblemGroupEmpty,
				Text: fmt.Sprintf("the group %q of issuer %s has lost its members, who no longer get the role %s", group.Name, issuer.Name, grant.Role),
				NextStep: "Check that the provider still sends the users' groups. If it has renamed the group, grant the role to the new name, which mcpraft users show lists, and update " +
					"the limits and guardrails of the group. Then run: mcpraft auth revoke " + grant.Role + " " + shell.Quote(subject+group.Name),
			})
		}
	}
	return abbreviate(slices.Compact(list), "grants name a group that has lost its members", "mcpraft auth review"), nil
}

// emptiedInDirectory returns the last change of a SCIM group that has no members, or 0. An alarm reports a
// missing group.
func emptiedInDirectory(view *fsm.View, issuer *auth.Issuer, name string) (at record.LogTime, _ error) {
	named := view.DirectoryGroupsByName
	if issuer.SCIM.Groups == auth.SCIMGroupsByExternalID {
		named = view.DirectoryGroupsByExternalID
	}
	for group, err := range named(0, issuer.PrincipalIssuer(), name) {
		if err != nil {
			return 0, err
		}
		for _, err := range view.DirectoryMembers(0, group.Issuer, group.ID) {
			return 0, err
		}
		if group.Stamp.Modified > group.Stamp.Created {
			at = max(at, group.Stamp.Modified)
		}
	}
	return at, nil
}

// emptiedAt returns when the tokens of its users stopped listing a group, or 0.
func (g *Groups) emptiedAt(view *fsm.View, group record.Subject) (record.LogTime, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if began := time.Now(); !began.Before(g.until) {
		emptied, err := scanGroups(view)
		if err != nil {
			return 0, err
		}
		g.emptied, g.until = emptied, time.Now().Add(scanShare*time.Since(began))
	}
	return g.emptied[group], nil
}

// scanGroups returns the groups that have lost their members. The groups of a user who does not return are never
// updated, so a group also counts if most of its users have left it since any other member was last seen.
func scanGroups(view *fsm.View) (map[record.Subject]record.LogTime, error) {
	left, members, lastSeen := make(map[record.Subject][]record.LogTime), make(map[record.Subject]int), make(map[record.Subject]record.LogTime)
	for m, err := range view.SearchUsers(0, "", "") {
		seen, unread := view.Presence(0, m.User)
		if err = cmp.Or(err, unread); err != nil {
			return nil, err
		}
		group := record.Subject{Kind: record.SubjectGroup, Issuer: m.User.Issuer}
		for _, group.Name = range seen.Groups {
			members[group]++
			lastSeen[group] = max(lastSeen[group], seen.LastSeen, seen.Issued)
		}
		for _, group.Name = range seen.Left {
			left[group] = append(left[group], seen.Issued)
		}
	}
	emptied := make(map[record.Subject]record.LogTime)
	for group, times := range left {
		times = slices.DeleteFunc(times, func(at record.LogTime) bool { return at < lastSeen[group] })
		if members[group] == 0 || len(times) >= max(minLeavers, members[group]) {
			emptied[group] = slices.Max(times)
		}
	}
	return emptied, nil
}
