package provisioning

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/policy/access"
)

const (
	alarmUnmatched = "scim_unmatched_users" // a deactivation would miss some users
	alarmGroups    = "scim_missing_groups"  // rules name groups that the directory lacks
	alarmStopped   = "scim_dependents"      // services or accounts depend on a deactivated user
)

const (
	maxNamed   = 10
	recentJWTs = 24 * time.Hour // a user who was seen within this time can have a valid JWT
)

// findings holds the results of one review. It is immutable afterward.
type findings struct {
	at        adminapi.Time
	unmatched map[string]unmatchedUsers // by issuer
	problems  map[string][]string       // by alarm
}

// unmatchedUsers describes the users of one issuer who have credentials, and no record.
type unmatchedUsers struct {
	count   uint64
	first   []adminapi.Principal
	people  bool // one of them is not just a service with JWTs
	matched bool // another user has a record
}

func (f *findings) alarm(name string) string { return strings.Join(f.problems[name], "; ") }

// A search computes findings from one view.
type search struct {
	*findings
	view   *fsm.View
	now    time.Time
	binder auth.Binder
	policy *access.Policy
}

func find(ctx context.Context, view *fsm.View, now time.Time, binder auth.Binder, policy *access.Policy) (*findings, error) {
	s := search{&findings{adminapi.TimeOf(now), make(map[string]unmatchedUsers), make(map[string][]string)}, view, now, binder, policy}
	holders, err := s.reviewTokens()
	if err = cmp.Or(err, s.countUnmatched(ctx, holders), s.reviewAccounts()); err != nil {
		return nil, err
	}
	rules, err := view.RuleSubjects(0)
	for i := range binder {
		if binder[i].SCIM != nil {
			err = cmp.Or(err, s.reviewLinks(&binder[i]), s.reviewGroups(&binder[i], rules))
		}
	}
	return s.findings, err
}

func (s *search) report(alarm, format string, args ...any) {
	s.problems[alarm] = append(s.problems[alarm], fmt.Sprintf(format, args...))
}

func abbreviate(names []string) string {
	if len(names) > maxNamed {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNamed], ", "), len(names)-maxNamed)
	}
	return strings.Join(names, ", ")
}

// reviewTokens reports the stopped tokens of services, and returns the users behind all valid API tokens.
func (s *search) reviewTokens() (holders map[record.Principal]bool, err error) {
	var stopped []string
	holders = make(map[record.Principal]bool)
	for t, err := range s.view.Tokens(0, "") {
		if err != nil {
			return nil, err
		}
		c := auth.HolderOf(&t)
		if err := s.binder.BindStored(s.view, &c); err != nil {
			return nil, err
		}
		if t.Expires != 0 && t.Expires.Time().Before(s.now) || s.policy.StoredBlock(&c) != nil {
			continue
		}
		for _, user := range append(t.Creators, t.Principal) {
			holders[user] = true
		}
		if l := c.Lockout(nil); l.Denies() && l.User != t.Principal {
			stopped = append(stopped, t.Name)
		}
	}
	if len(stopped) > 0 {
		s.report(alarmStopped, "API tokens have stopped, because the identity provider has deactivated or not provisioned a creator (%s): "+
			"run mcpraft token revoke NAME, and create the token again if a service needs it", abbreviate(stopped))
	}
	return holders, nil
}

// reviewAccounts reports the accounts of deactivated users on which other users depend.
func (s *search) reviewAccounts() error {
	var shared, listing []string
	for u, err := range s.view.Upstreams(0, "") {
		if err != nil {
			return err
		}
		of, err := s.view.Credential(0, u.Credential)
		if fault.Of(err) == fault.NotFound {
			continue
		} else if err != nil {
			return err
		}
		user, list := of.Login.Catalog, &listing
		if c, err := s.view.Connection(0, record.ConnectionKey{Credential: u.Credential}); err == nil && c.ValidFor(&of) {
			user, list = c.By, &shared
		}
		if found, err := s.binder.DirectoryUser(s.view, user, nil); err != nil {
			return err
		} else if found.State.Denies() {
			*list = append(*list, u.Alias)
		}
	}
	if len(shared) > 0 {
		s.report(alarmStopped, "all calls to some upstreams still use the account of a deactivated user (%s): run mcpraft upstreams login ALIAS", abbreviate(shared))
	}
	if len(listing) > 0 {
		s.report(alarmStopped, "some upstreams list their tools with the account of a deactivated user (%s): run mcpraft upstreams login ALIAS --catalog", abbreviate(listing))
	}
	return nil
}

// countUnmatched fills s.unmatched. It consumes holders.
func (s *search) countUnmatched(ctx context.Context, holders map[record.Principal]bool) error {
	for m, err := range s.view.SearchUsers(0, "", "") {
		if err = cmp.Or(err, ctx.Err(), s.countUser(m.User, holders[m.User])); err != nil {
			return err
		}
		delete(holders, m.User)
	}
	for user := range holders {
		if err := s.countUser(user, true); err != nil {
			return err
		}
	}
	return nil
}

func (s *search) countUser(user record.Principal, hasTokens bool) error {
	if i := s.binder.Issuer(user.Issuer); i == nil || i.SCIM == nil {
		return nil
	}
	all := s.unmatched[user.Issuer]
	defer func() { s.unmatched[user.Issuer] = all }()
	if found, err := s.view.DirectoryUser(0, user); err != nil || found.State != record.DirectoryAbsent {
		all.matched = true
		return err
	}
	c := exchange.Caller{Principal: user, Method: auth.MethodJWT}
	u, err := s.view.UserOrNew(0, user)
	seen, unread := s.view.Presence(0, user)
	isPerson := hasTokens || len(u.SignIns) > 0
	if err = cmp.Or(err, unread); err != nil || !isPerson && time.Since(seen.LastSeen.Time()) > recentJWTs {
		return err
	}
	if err := s.binder.BindUser(s.view, &u, &c); err != nil || c.Standing == exchange.Deactivated || s.policy.StoredBlock(&c) != nil {
		return err
	}
	if all.count++; len(all.first) < maxNamed {
		all.first = append(all.first, adminapi.Principal(user))
	}
	all.people = all.people || isPerson || u.Identity.Name != "" || u.Identity.Email != ""
	return nil
}

// reviewLinks reports the signs of a wrong mapping. Providers do not provision services, so those raise the
// alarm only while nobody matches. With scim.required, an unmatched user has no access.
func (s *search) reviewLinks(i *auth.Issuer) error {
	d, err := s.view.Directory(0, i.PrincipalIssuer())
	claim := cmp.Or(i.Subject, "sub")
	if d.Unlinked > 0 {
		s.report(alarmUnmatched, "issuer %s has provisioned users without an externalId (%d), so their deactivation has no effect: map externalId to the value of the claim %s", i.Name, d.Unlinked, claim)
	}
	if all := s.unmatched[d.Issuer]; d.Users > 0 && all.count > 0 && (!all.matched || all.people && !i.SCIM.Required) {
		s.report(alarmUnmatched, "users of issuer %s have credentials but match no SCIM record (%d), so the provider cannot deactivate them: "+
			"find them with mcpraft users ls; check that externalId has the value of the claim %s, and provision or offboard them", i.Name, all.count, claim)
	}
	return err
}

func (s *search) reviewGroups(i *auth.Issuer, rules []fsm.RuleSubject) error {
	if !i.HasDirectoryGroups() {
		return nil
	}
	names := slices.DeleteFunc(slices.Concat(i.Require, i.RequireJWT), func(entry string) bool { return strings.Contains(entry, "=") })
	for _, r := range rules {
		if r.Kind == record.SubjectGroup && r.Issuer == i.PrincipalIssuer() && !i.IsClaimValue(r.Name) {
			names = append(names, r.Name)
		}
	}
	var missing []string
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		if exists, err := s.hasGroup(i, strings.TrimSuffix(name, exchange.Subgroups)); err != nil {
			return err
		} else if !exists {
			missing = append(missing, fmt.Sprintf("%q", name))
		}
	}
	if len(missing) > 0 {
		s.report(alarmGroups, "rules name groups that the directory of issuer %s lacks (%s), so they match no provisioned user: "+
			"provision each group, or replace it in the rules with its current %s", i.Name, abbreviate(missing), i.SCIM.Groups)
	}
	return nil
}

func (s *search) hasGroup(i *auth.Issuer, name string) (bool, error) {
	if i.SCIM.Groups == auth.SCIMGroupsByName {
		g, err := s.view.DirectoryGroupByName(0, i.PrincipalIssuer(), name)
		return g.DisplayName == name, err // rules match the exact case
	}
	for _, err := range s.view.DirectoryGroupsByExternalID(0, i.PrincipalIssuer(), name) {
		return true, err
	}
	return false, nil
}
