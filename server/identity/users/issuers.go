package users

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
)

// AlarmIssuer is raised while rules name a former ID of an issuer, or of its users.
const AlarmIssuer = "issuer_changed"

// checkIssuers records this node's issuer IDs, and updates AlarmIssuer. It returns false if it must
// be repeated soon.
func (d *Directory) checkIssuers(ctx context.Context) (done bool) {
	if len(d.c.Issuers) == 0 {
		return true
	}
	var missing []*fsm.RecordIssuer
	histories := make(map[string]record.IssuerHistory)
	err := d.read(ctx, func(view *fsm.View) error {
		former := make(map[string]string) // names by ID
		for h, err := range view.IssuerHistories(0) {
			if err != nil {
				return err
			}
			histories[h.Name] = h
		}
		for name, id := range d.c.Issuers {
			c := &fsm.RecordIssuer{Name: name, ID: id}
			if !slices.Contains(histories[name].Claims, d.c.Claims[name]) {
				c.Claim = d.c.Claims[name]
			}
			if c.Claim != "" || !slices.Contains(histories[name].IDs, id) {
				missing = append(missing, c)
			}
			ids, err := view.FormerIssuerIDs(0, name, id)
			if err != nil {
				return err
			}
			for _, old := range ids {
				former[old] = name
			}
		}
		for _, id := range d.c.Issuers {
			delete(former, id)
		}
		return d.reportFormer(view, former, histories)
	})
	done = err == nil
	for _, c := range missing {
		done = d.propose(ctx, c) == nil && done
	}
	return done
}

func (d *Directory) reportFormer(view *fsm.View, former map[string]string, histories map[string]record.IssuerHistory) error {
	rules := make(map[string]int) // by former ID
	if len(former) > 0 {
		subjects, err := view.RuleSubjects(0)
		if err != nil {
			return err
		}
		for _, s := range subjects {
			if former[s.Issuer] != "" {
				rules[s.Issuer]++
			}
		}
	}
	var problems []string
	for _, id := range slices.Sorted(maps.Keys(rules)) {
		problems = append(problems, fmt.Sprintf("issuer %[1]s has a new ID, and rules still name %[2]s (%[3]d): its blocks also apply to the new ID, but its other rules do not; "+
			"if its users have the same subjects as before, set auth.issuers.%[1]s.id to %[2]s on every node; otherwise replace those rules", former[id], id, rules[id]))
	}
	for _, name := range slices.Sorted(maps.Keys(d.c.Issuers)) {
		h := histories[name]
		if n := len(h.Claims); n < 2 || h.Claims[n-1] != d.c.Claims[name] {
			continue
		}
		stale, err := rulesBefore(view, d.c.Issuers[name], h.ClaimChanged)
		if err != nil {
			return err
		}
		if len(stale) > 0 {
			problems = append(problems, fmt.Sprintf("auth.issuers.%s.claims.subject has changed from %s, and rules still refer to former user IDs (%s): blocks also match the former claim, but other rules do not; "+
				"restore the setting, or replace those rules and pass each address on with mcpraft users release", name, h.Claims[len(h.Claims)-2], abbreviate(stale)))
		}
	}
	d.setAlarm(AlarmIssuer, problems)
	return nil
}

// rulesBefore returns the rules, except blocks, for users of an issuer who were seen only before a time.
func rulesBefore(view *fsm.View, issuer string, changed record.LogTime) (rules []string, err error) {
	subjects, err := view.RuleSubjects(0)
	for _, s := range subjects {
		if s.Issuer != issuer || s.Rule.Kind == record.KindBlock || s.Kind != record.SubjectUser && s.Kind != record.SubjectEmail {
			continue
		}
		user := s.Principal()
		if s.Kind == record.SubjectEmail {
			if user, err = view.AddressOwner(0, s.Address()); err != nil {
				return nil, err
			}
		}
		seen, err := view.Presence(0, user)
		if err != nil {
			return nil, err
		}
		if seen.LastSeen != 0 && seen.LastSeen < changed {
			rules = append(rules, s.Rule.String())
		}
	}
	return slices.Compact(rules), err
}
