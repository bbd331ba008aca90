package problems

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/identity/auth"
)

const (
	scanShare  = 100 // a scan of the users is reused for this many times its duration
	minLeavers = 3   // for a group that still has members
)

// Groups finds the granted groups that have lost their members, and the claims that never arrive. The zero value is ready for concurrent use.
type Groups struct {
	mu      sync.Mutex // held during a scan, so that concurrent requests share it
	emptied map[record.Subject]record.LogTime
	sent    map[string]map[string]record.LogTime // the claims that have arrived, by the ID of each issuer that has users
	until   time.Time
}

// Problems returns an entry for each group that has lost its members since one of grants was made.
func (g *Groups) Problems(view *fsm.View, now time.Time, binder auth.Binder, grants []record.Grant) (list []adminapi.Problem, err error) {
	for _, grant := range grants {
		group, _ := record.ParseSubject(grant.Subject) // stored subjects are valid
		issuer := binder.Issuer(group.Issuer)
		expired := grant.Expires != 0 && grant.Expires <= record.LogTimeAt(now)
		if group.Kind != record.SubjectGroup || issuer == nil || expired {
			continue
		}
		var at record.LogTime
		if issuer.HasDirectoryGroups() && !issuer.IsClaimValue(group.Name) {
			at, err = emptiedInDirectory(view, issuer, group.Name)
		} else {
			at, err = g.emptiedAt(view, binder, group)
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
func (g *Groups) emptiedAt(view *fsm.View, binder auth.Binder, group record.Subject) (record.LogTime, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	err := g.scan(view, binder)
	return g.emptied[group], err
}

// AbsentClaims returns an entry for each expected claim in which an issuer has sent no value for any of its users.
func (g *Groups) AbsentClaims(view *fsm.View, binder auth.Binder) (list []adminapi.Problem, err error) {
	if len(binder) == 0 {
		return nil, nil
	}
	rules, err := view.RuleSubjects(0)
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, issuer := range binder {
		for _, claim := range issuer.ExpectedClaims(rules) {
			if err = cmp.Or(err, g.scan(view, binder)); err != nil {
				return nil, err
			}
			if sent := g.sent[issuer.PrincipalIssuer()]; sent != nil && isAbsent(sent, claim) && claim != "email" { // an alarm reports missing addresses
				list = append(list, adminapi.Problem{
					Level: adminapi.ProblemWarn, Kind: adminapi.ProblemClaimAbsent,
					Text:     fmt.Sprintf("issuer %s has sent no value in the claim %s for any user, so the rules that need it reach nobody", issuer.Name, claim),
					NextStep: fmt.Sprintf("Add the claim at the provider (%s), or correct auth.issuers.%s.claims", auth.ClaimSettings, issuer.Name),
					Step:     string(fault.StepConfigure),
				})
			}
		}
	}
	return list, err
}

const (
	anyClaim = "" // the key for all users of an issuer

	// claimMemory is longer than a weekend, in which only services without groups may call.
	claimMemory = 4 * 24 * time.Hour
)

// isAbsent reports whether none of an issuer's recent users has a claim. sent has the latest visit for each claim.
func isAbsent(sent map[string]record.LogTime, claim string) bool {
	return sent[claim] == 0 || sent[anyClaim].Time().Sub(sent[claim].Time()) > claimMemory
}

// scan updates g, unless it is recent. The caller holds mu. The groups of a user who does not return are never
// updated, so a group also counts as emptied if most of its users have left it since any other member was last seen.
func (g *Groups) scan(view *fsm.View, binder auth.Binder) error {
	began, sent := time.Now(), make(map[string]map[string]record.LogTime)
	if began.Before(g.until) {
		return nil
	}
	left, members, lastSeen := make(map[record.Subject][]record.LogTime), make(map[record.Subject]int), make(map[record.Subject]record.LogTime)
	for m, err := range view.SearchUsers(0, "", "") {
		seen, unread := view.Presence(0, m.User)
		u, unknown := view.UserOrNew(0, m.User)
		if err = cmp.Or(err, unread, unknown); err != nil {
			return err
		}
		if issuer := binder.Issuer(m.User.Issuer); issuer != nil && u.Known() && u.Erased == 0 {
			if sent[m.User.Issuer] == nil {
				sent[m.User.Issuer] = make(map[string]record.LogTime)
			}
			for _, claim := range append(issuer.ArrivedClaims(&u, &seen), anyClaim) {
				sent[m.User.Issuer][claim] = max(sent[m.User.Issuer][claim], seen.LastSeen, 1)
			}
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
	g.emptied, g.sent, g.until = emptied, sent, time.Now().Add(scanShare*time.Since(began))
	return nil
}
