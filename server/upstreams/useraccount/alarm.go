package useraccount

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/raftnode"
)

const (
	// alarmSettings is raised if the settings of a login do not suit its provider.
	alarmSettings = "login_settings"

	// suspicionAge is how long an alarm reports logins that users may simply have abandoned.
	suspicionAge = time.Hour
)

// loginAlarms holds this node's causes of raftnode.AlarmLoginClient and alarmSettings. A rejection of the
// client during a refresh is in the replicated state, and the leader reports it. Any other problem is only
// in the memory of one node, because a failed login commits nothing.
type loginAlarms struct {
	mu        sync.Mutex // never held while blocking
	refreshes []string
	problems  map[string]problem // by credential name
	shown     map[string]bool    // by alarm name
}

// A problem lasts until its credential changes, or a login at this node succeeds.
type problem struct {
	alarm, message string
	ofRefreshes    bool      // a login does not end it
	until          time.Time // set for a suspicion, which also ends by itself
}

// setRejectedRefreshes replaces the problems that the leader has found.
func (m *Manager) setRejectedRefreshes(problems []string) {
	m.changeAlarms(func(a *loginAlarms) { a.refreshes = problems })
}

// reportRejectedClient raises the alarm for the client of t, which command replaces.
func (m *Manager) reportRejectedClient(t *Target, command string) {
	m.report(t.Credential.Name, problem{
		alarm:   raftnode.AlarmLoginClient,
		message: fmt.Sprintf("the provider of upstream %s rejects the gateway's OAuth client, so users cannot log in; run: %s", t.Upstream.Alias, command),
	})
}

func (m *Manager) reportRejectedResource(c *record.Credential, alias string, inRefresh bool) {
	m.report(c.Name, problem{
		ofRefreshes: inRefresh,
		alarm:       alarmSettings,
		message:     fmt.Sprintf("the provider of upstream %s rejects the parameter resource; to request tokens without it, run: %s", alias, resourceHint(alias)),
	})
}

// reportUnfinished raises the alarm for logins that fail for an unknown reason.
func (m *Manager) reportUnfinished(t *Target) {
	alias, c := t.Upstream.Alias, &t.Credential
	message := fmt.Sprintf("a user's last %d logins at upstream %s did not finish; see the error that the provider shows", maxUnfinished, alias)
	if c.Resource != "" {
		message += "; if it rejects the parameter resource, run: " + resourceHint(alias)
	}
	if c.Login.Registration == record.RegistrationDynamic {
		message += "; if it rejects the client, run: " + registerHint(alias, c)
	}
	m.report(c.Name, problem{alarm: alarmSettings, message: message, until: time.Now().Add(suspicionAge)})
}

// checkRefreshable raises the alarm if a new login ends with its first token, or is shortLived, and a scope would
// prevent that.
func (m *Manager) checkRefreshable(ctx context.Context, t *Target, login *record.Connection, shortLived bool) {
	alias, c := t.Upstream.Alias, &t.Credential
	effect := "ends a login that is idle for less than a day; allow offline_access there, and log in again, or run: " + offlineCommand(alias, c, login)
	if !shortLived {
		command := offlineHint(alias, c, login)
		if command == "" || login.Tokens.Expires == 0 || !oauth.OffersOfflineAccess(ctx, m.httpFor(c, alias), c.Login.Issuer) {
			return
		}
		effect = "issues no refresh token, so each login ends with its first access token; run: " + command
	}
	_, _ = m.connectionOf(ctx, t) // waits for the login, which can change the credential and would then clear the alarm
	m.report(c.Name, problem{alarm: alarmSettings, message: "the provider of upstream " + alias + " " + effect})
}

// report records the problem of a credential. A suspicion does not replace a known problem.
func (m *Manager) report(credential string, p problem) {
	m.changeAlarms(func(a *loginAlarms) {
		if old, ok := a.problems[credential]; !ok || p.until.IsZero() || !old.until.IsZero() {
			a.problems[credential] = p
		}
	})
}

// clearProblem is called after a successful login, or after a change to the credential.
func (m *Manager) clearProblem(credential string, changed bool) {
	m.changeAlarms(func(a *loginAlarms) {
		if changed || !a.problems[credential].ofRefreshes {
			delete(a.problems, credential)
		}
	})
}

func (m *Manager) expireProblems() {
	m.changeAlarms(func(a *loginAlarms) {
		maps.DeleteFunc(a.problems, func(_ string, p problem) bool { return !p.until.IsZero() && time.Now().After(p.until) })
	})
}

// blamesClient reports whether this node has seen the provider reject the client of a credential.
func (a *loginAlarms) blamesClient(credential string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.problems[credential].alarm == raftnode.AlarmLoginClient
}

func (m *Manager) changeAlarms(change func(*loginAlarms)) {
	a := &m.alarm
	a.mu.Lock()
	defer a.mu.Unlock()
	change(a)
	messages := map[string][]string{raftnode.AlarmLoginClient: slices.Clone(a.refreshes), alarmSettings: nil}
	suspicionsLast := func(p, q problem) int { return cmp.Or(p.until.Compare(q.until), strings.Compare(p.message, q.message)) }
	for _, p := range slices.SortedFunc(maps.Values(a.problems), suspicionsLast) {
		messages[p.alarm] = append(messages[p.alarm], p.message)
	}
	for name, list := range messages {
		if a.shown[name] || len(list) > 0 {
			m.setAlarm(name, list)
		}
		a.shown[name] = len(list) > 0
	}
}

func (m *Manager) setAlarm(name string, problems []string) {
	const most = 3
	switch {
	case len(problems) == 0:
		m.node.Clear(name)
	case len(problems) > most:
		m.node.Raise(name, fmt.Sprintf("%s; and %d more", strings.Join(problems[:most], "; "), len(problems)-most))
	default:
		m.node.Raise(name, strings.Join(problems, "; "))
	}
}
