package users

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

const (
	// AlarmUnknown is raised while users have unknown groups, or while rules name addresses that are
	// unverified or missing.
	AlarmUnknown = "identity_unknown"
	// AlarmRejected is raised while API tokens work although the identity provider has rejected a creator.
	AlarmRejected = "rejected_user_tokens"
)

const (
	maxDoubts   = 10_000
	doubtAge    = 2 * fsm.PresenceInterval // an active user is admitted again in that time
	reviewDelay = time.Second
	maxNamed    = 10
)

// A doubt holds the unknown facts of a user's latest credentials.
type doubt struct {
	groups    bool
	noAddress bool // of a person
	addresses []record.Hash
	at        time.Time
}

// Admitted records the unknown facts of a user for AlarmUnknown. It does not block.
func (d *Directory) Admitted(c *exchange.Caller) {
	d.mu.Lock()
	defer d.mu.Unlock()
	old, had := d.doubts[c.Principal]
	noAddress := len(c.Addresses)+len(c.Unverified) == 0 && !isService(c)
	if !c.GroupsUnknown && len(c.Unverified) == 0 && !noAddress {
		delete(d.doubts, c.Principal)
	} else if had || len(d.doubts) < maxDoubts/2 || len(d.doubts) < maxDoubts && (c.GroupsUnknown || !noAddress) { // many issuers send no address
		d.doubts[c.Principal] = doubt{c.GroupsUnknown, noAddress, c.Unverified, time.Now()}
	}
	if now := d.doubts[c.Principal]; now.groups != old.groups || now.noAddress != old.noAddress || !slices.Equal(now.addresses, old.addresses) {
		wait.Wake(d.stale)
	}
}

// isService reports whether c has a token from client credentials, as RFC 9068, Auth0 and Keycloak mark it.
func isService(c *exchange.Caller) bool {
	return strings.TrimSuffix(c.Principal.Subject, "@clients") == c.ClientID ||
		c.Identity != nil && strings.EqualFold(c.Identity.Username, "service-account-"+c.ClientID)
}

// NamesAddress reports whether a rule names an email address at an issuer. It reads the rules only after a change.
func (d *Directory) NamesAddress(ctx context.Context, issuer string) bool {
	d.named.Lock()
	defer d.named.Unlock()
	if !d.named.current.Swap(true) {
		d.named.issuers = make(map[string]bool)
		if d.read(context.WithoutCancel(ctx), func(view *fsm.View) error {
			subjects, err := view.RuleSubjects(0)
			for _, s := range subjects {
				d.named.issuers[s.Issuer] = d.named.issuers[s.Issuer] || s.Kind == record.SubjectEmail
			}
			return err
		}) != nil {
			d.named.current.Store(false)
			return true
		}
	}
	return d.named.issuers[issuer]
}

// checkIdentities updates AlarmUnknown and AlarmRejected.
func (d *Directory) checkIdentities(view *fsm.View) error {
	if len(d.c.Issuers) == 0 {
		return nil
	}
	if err := d.reportDoubts(view); err != nil {
		return err
	}
	return d.reportRejected(view)
}

func (d *Directory) reportDoubts(view *fsm.View) error {
	withoutGroups, withoutAddress, unverified := make(map[string]int), make(map[string]int), make(map[record.Hash]bool)
	d.mu.Lock()
	maps.DeleteFunc(d.doubts, func(_ record.Principal, one doubt) bool { return time.Since(one.at) > doubtAge })
	for user, one := range d.doubts {
		if one.groups {
			withoutGroups[user.Issuer]++
		}
		if one.noAddress {
			withoutAddress[user.Issuer]++
		}
		for _, address := range one.addresses {
			unverified[address] = true
		}
	}
	d.mu.Unlock()
	rules := make(map[string]int) // by issuer
	if len(unverified) > 0 {
		subjects, err := view.RuleSubjects(0)
		if err != nil {
			return err
		}
		for _, s := range subjects {
			if s.Kind == record.SubjectEmail && unverified[s.Address()] {
				rules[s.Issuer]++
			}
		}
	}
	var problems []string
	for _, name := range slices.Sorted(maps.Keys(d.c.Issuers)) {
		if n := withoutGroups[d.c.Issuers[name]]; n > 0 {
			problems = append(problems, fmt.Sprintf("issuer %[1]s did not report all groups of some users (%[2]d), so every restriction on a group applies to them, and grants to their missing groups do not: "+
				"let it send only the groups that are assigned to this application, or set auth.issuers.%[1]s.claims.groups to a complete list of strings, such as roles; if its ID-JAGs have no groups, set auth.issuers.%[1]s.scim.groups", name, n))
		}
		if n := rules[d.c.Issuers[name]]; n > 0 {
			problems = append(problems, fmt.Sprintf("rules name email addresses that issuer %[1]s has not verified (%[2]d), so restrictions match them and grants do not: "+
				"let it send email_verified (Entra ID: xms_edov), or set auth.issuers.%[1]s.trust_email if users cannot choose their address", name, n))
		}
		if n := withoutAddress[d.c.Issuers[name]]; n > 0 && d.NamesAddress(context.Background(), d.c.Issuers[name]) {
			problems = append(problems, fmt.Sprintf("rules name email addresses, but issuer %[1]s has sent no address for some users (%[2]d), so no block, guardrail or grant by address reaches them: "+
				"let it send the claim email to every client (Keycloak: the mappers of the client scope email), or name these users by their IDs", name, n))
		}
	}
	d.setAlarm(AlarmUnknown, problems)
	return nil
}

func (d *Directory) reportRejected(view *fsm.View) error {
	var names []string
	now := record.LogTimeAt(d.replica.Now())
	for t, err := range view.Tokens(0, "") {
		if err != nil {
			return err
		}
		if t.Expires != 0 && t.Expires <= now {
			continue
		}
		rejected := slices.ContainsFunc(t.Creators, func(p record.Principal) bool {
			if p.Issuer == record.TokenIssuer {
				return false
			}
			u, err := view.UserOrNew(0, p)
			return err != nil || u.Rejected != 0
		})
		if !rejected {
			continue
		}
		if works, err := d.tokenWorks(view, &t); err != nil {
			return err
		} else if works {
			names = append(names, t.Name)
		}
	}
	var problems []string
	if len(names) > 0 {
		problems = append(problems, "the identity provider has rejected a creator of API tokens that still work ("+abbreviate(names)+
			"): if the user has left, run mcpraft users offboard USER; otherwise ask the user to sign in again")
	}
	d.setAlarm(AlarmRejected, problems)
	return nil
}

func (d *Directory) setAlarm(name string, problems []string) {
	if len(problems) == 0 {
		d.alarms.Clear(name)
	} else {
		d.alarms.Raise(name, strings.Join(problems, "; "))
	}
}

func abbreviate(names []string) string {
	if len(names) > maxNamed {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNamed], ", "), len(names)-maxNamed)
	}
	return strings.Join(names, ", ")
}
