package auth

import (
	"maps"
	"slices"
	"strings"
	"sync"
)

// Alarms raises and clears a node's alarms. *raftnode.Node implements it.
type Alarms interface {
	Raise(name, message string)
	Clear(name string)
}

// An issuerAlarm is active while any issuer has a problem of one kind.
type issuerAlarm struct {
	name   string
	alarms Alarms // nil disables the alarm

	mu       sync.Mutex
	problems map[string]string
}

// set replaces the problem with the given key, or removes it if problem is "".
func (a *issuerAlarm) set(key, problem string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.alarms == nil || problem == a.problems[key] {
		return
	}
	if a.problems == nil {
		a.problems = make(map[string]string)
	}
	if delete(a.problems, key); problem != "" {
		a.problems[key] = problem
	}
	if len(a.problems) == 0 {
		a.alarms.Clear(a.name)
		return
	}
	a.alarms.Raise(a.name, strings.Join(slices.Sorted(maps.Values(a.problems)), "; "))
}
