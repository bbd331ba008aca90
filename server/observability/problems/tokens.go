package problems

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/identity/auth"
)

const (
	inUseDays    = 32                  // since the last use of a token, so that monthly jobs count
	warnBefore   = 30 * 24 * time.Hour // or for the last third of a shorter lifetime, as for certificates
	minWarnAfter = time.Hour           // an expired token is listed for as long as before its expiry, and at least this long
	maxEntries   = 10                  // for tokens, and for groups
)

// OfTokens returns the problems of the visible API tokens that are in use.
func OfTokens(view *fsm.View, now time.Time, isVisible func(name string) bool, isBlocked func(*exchange.Caller) bool) (list []adminapi.Problem, _ error) {
	settings, err := view.AuditSettings(0)
	if err != nil {
		return nil, err
	}
	var tokens []record.Token
	for t, err := range view.Tokens(0, "") {
		if err != nil {
			return nil, err
		}
		tokens = append(tokens, t)
	}
	slices.SortStableFunc(tokens, func(a, b record.Token) int { return cmp.Compare(a.Expires, b.Expires) })
	for i := range tokens {
		p := ofToken(&tokens[i], now, isBlocked)
		if p.Text == "" || !isVisible(tokens[i].Name) {
			continue
		}
		last, err := view.TokenLastUsed(0, tokens[i].Name)
		if err != nil {
			return nil, err
		}
		if last+inUseDays >= record.DayOf(now) || settings.UsageMode() == record.UsageOff { // then any token can be in use
			list = append(list, p)
		}
	}
	return abbreviate(list, "API tokens in use expire soon or have stopped", "mcpraft token ls"), nil
}

// ofToken returns the problem that t has if it is in use. Its text is empty if there is none.
func ofToken(t *record.Token, now time.Time, isBlocked func(*exchange.Caller) bool) adminapi.Problem {
	holder, expires := auth.HolderOf(t), t.Expires.Time()
	_, stopped := auth.StoppingCreator(&holder, isBlocked)
	period, at := min(warnBefore, t.Expires.Sub(t.Created)/3), expires.UTC().Format(time.RFC3339)
	p := adminapi.Problem{Level: adminapi.ProblemWarn, Kind: adminapi.ProblemToken}
	rotate := "mcpraft token rotate " + t.Name + " --expires 90d"
	switch expiring := t.Expires != 0 && now.After(expires.Add(-period)); {
	case expiring && now.After(expires.Add(max(period, minWarnAfter))), !stopped && isBlocked(&holder):
	case stopped:
		p.Text, rotate = "the API token "+t.Name+" has stopped, because one of its creators is blocked", "mcpraft token rotate "+t.Name
	case expiring && now.After(expires):
		p.Text = "the API token " + t.Name + " expired at " + at
	case expiring:
		p.Text = "the API token " + t.Name + " expires at " + at
	}
	p.NextStep = "If nothing needs it, revoke it. To get a new secret for its service, run: " + rotate
	if t.Declared {
		p.NextStep = "Change or remove the token in the files that declare it, and apply them"
	}
	return p
}

// abbreviate replaces the entries beyond maxEntries with their number.
func abbreviate(list []adminapi.Problem, what, command string) []adminapi.Problem {
	if len(list) <= maxEntries {
		return list
	}
	rest := &list[maxEntries-1]
	rest.Text, rest.NextStep = fmt.Sprintf("%d more %s", len(list)-maxEntries+1, what), "To find them, run: "+command
	return list[:maxEntries]
}
