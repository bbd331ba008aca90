package connection

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/mcpraft/mcpraft/raftnode"
)

// A clientAlarm holds this node's causes of raftnode.AlarmLoginClient. A rejection during a refresh is
// in the replicated state, and the leader reports it. A rejection during a login is only in the memory
// of one node, because a failed login commits nothing.
type clientAlarm struct {
	mu        sync.Mutex // never held while blocking
	refreshes []string
	logins    map[string]string // by credential name
}

// setRejectedRefreshes replaces the problems that the leader has found.
func (m *Manager) setRejectedRefreshes(problems []string) {
	m.changeClientAlarm(func(a *clientAlarm) { a.refreshes = problems })
}

// reportRejectedLogin raises the alarm for the client of t.
func (m *Manager) reportRejectedLogin(t *Target) {
	alias, c := t.Upstream.Alias, &t.Credential
	m.changeClientAlarm(func(a *clientAlarm) {
		a.logins[c.Name] = fmt.Sprintf("the provider of upstream %s rejects the gateway's OAuth client, so users cannot log in; run: %s", alias, clientHint(alias, c))
	})
}

// clearRejectedLogin is called when the provider accepts a credential's client, or the credential changes.
func (m *Manager) clearRejectedLogin(credential string) {
	m.changeClientAlarm(func(a *clientAlarm) { delete(a.logins, credential) })
}

func (m *Manager) changeClientAlarm(change func(*clientAlarm)) {
	a := &m.alarm
	a.mu.Lock()
	defer a.mu.Unlock()
	before := len(a.refreshes) + len(a.logins)
	change(a)
	if problems := slices.Concat(a.refreshes, slices.Sorted(maps.Values(a.logins))); before+len(problems) > 0 {
		m.setAlarm(raftnode.AlarmLoginClient, problems)
	}
}

func (m *Manager) setAlarm(name string, problems []string) {
	const most = 3
	switch {
	case len(problems) == 0:
		m.c.Alarms.Clear(name)
	case len(problems) > most:
		m.c.Alarms.Raise(name, fmt.Sprintf("%s; and %d more", strings.Join(problems[:most], "; "), len(problems)-most))
	default:
		m.c.Alarms.Raise(name, strings.Join(problems, "; "))
	}
}
