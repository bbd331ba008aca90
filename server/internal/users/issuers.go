package users

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
)

// AlarmIssuer is raised while rules name a former ID of an issuer.
const AlarmIssuer = "issuer_changed"

// checkIssuers records this node's issuer IDs, and updates AlarmIssuer. It returns false if it must
// be repeated soon.
func (d *Directory) checkIssuers(ctx context.Context) (done bool) {
	if len(d.c.Issuers) == 0 {
		return true
	}
	var missing []*fsm.RecordIssuer
	err := d.read(ctx, func(view *fsm.View) error {
		done = view.Meta().ClusterVersion >= fsm.UsersSince
		former := make(map[string]string) // names by ID
		for name, id := range d.c.Issuers {
			ids, err := view.IssuerIDs(0, name)
			if err != nil {
				return err
			}
			if done && !slices.Contains(ids, id) {
				missing = append(missing, &fsm.RecordIssuer{Name: name, ID: id})
			}
			if ids, err = view.FormerIssuerIDs(0, name, id); err != nil {
				return err
			}
			for _, old := range ids {
				former[old] = name
			}
		}
		for _, id := range d.c.Issuers {
			delete(former, id)
		}
		return d.reportFormer(view, former)
	})
	for _, c := range missing {
		done = d.propose(ctx, c) == nil && done
	}
	return done && err == nil
}

func (d *Directory) reportFormer(view *fsm.View, former map[string]string) error {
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
	if len(problems) == 0 {
		d.c.Alarms.Clear(AlarmIssuer)
	} else {
		d.c.Alarms.Raise(AlarmIssuer, strings.Join(problems, "; "))
	}
	return nil
}
