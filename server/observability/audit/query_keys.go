package audit

import (
	"slices"
	"strings"
	"sync"

	"github.com/mcpraft/mcpraft/server/observability/auditstore"
)

// eventKeys holds the indexed fields of an event. An event has one eventKeys for each of its IDs.
type eventKeys struct{ caller, operation, id string }

const (
	keySeparator = "\x00"
	anyKey       = "" // matches every filter
)

// callerFields and operationFields return the fields that form the two keys of an event.
func callerFields(r *auditstore.Row) []*string { return []*string{&r.User, &r.Details.Client} }

func operationFields(r *auditstore.Row) []*string {
	d := &r.Details
	return []*string{&r.Action, &r.Type, &r.Resource, &d.Outcome, &d.Error, &d.Denial, &d.Cause, &d.Endpoint, &d.Guardrails}
}

func joinKey(fields []*string) string {
	key := make([]byte, 0, 256)
	for _, field := range fields {
		if strings.Contains(*field, keySeparator) {
			return anyKey
		}
		key = append(append(key, *field...), keySeparator...)
	}
	return string(key)
}

func keysOfBatch(b *auditstore.Batch, read blockReader) (events []eventKeys, err error) {
	for _, spot := range b.Spots {
		block, err := read(spot)
		if err != nil {
			return nil, err
		}
		for r, err := range block.Read(nil) {
			if err != nil {
				return nil, err
			}
			otherID := r.Details.Task
			if change := changeIn(&r); change != nil {
				c := rowWithoutValues(change)
				r = auditstore.Row{User: c.User, Action: c.Action, Type: c.ResourceType, Resource: c.ResourceID}
				r.Details.Outcome, r.Details.RequestID, otherID = changed, c.Details.RequestID, c.ID
			}
			e := eventKeys{joinKey(callerFields(&r)), joinKey(operationFields(&r)), r.Details.RequestID}
			if events = append(events, e); otherID != "" {
				events = append(events, eventKeys{e.caller, e.operation, otherID})
			}
		}
	}
	return events, nil
}

// A keyMatcher applies a filter to the index of one segment. It ignores times and text.
type keyMatcher struct {
	caller, operation matcher
	ids               map[uint16]bool // empty matches all

	mu      sync.Mutex
	results []keyResult // by position of the key
}

type keyResult struct{ known, matches bool }

func (m *matcher) keyMatcher() *keyMatcher {
	k := &keyMatcher{ids: make(map[uint16]bool)}
	k.caller = matcher{Users: m.Users, issuer: m.issuer, client: m.client}
	k.operation = matcher{
		on:     m.on,
		Action: m.Action, Outcome: m.Outcome, Outcomes: m.Outcomes, Causes: m.Causes, Denials: m.Denials,
		Guardrail: m.Guardrail, Calls: m.Calls, HiddenReads: m.HiddenReads, Changes: m.Changes,
	}
	k.operation.Failures = m.Failures && len(m.IDs) == 0 // with IDs, routine failures match too
	if m.Chain == auditstore.Changes {
		k.ids[hashID(auditstore.ID(m.Chain, m.Number))] = true
	} else if !m.ids[""] { // an empty ID matches every event without a task
		for id := range m.ids {
			k.ids[hashID(id)] = true
		}
	}
	return k
}

// mayMatch reports whether any of the indexed events could match.
func (k *keyMatcher) mayMatch(entries []indexEntry, keys []string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.results = append(k.results, make([]keyResult, max(len(keys)-len(k.results), 0))...)
	matches := func(n uint16, m *matcher, fields func(*auditstore.Row) []*string) bool {
		if !k.results[n].known {
			k.results[n] = keyResult{true, m.mayMatchKey(keys[n], fields)}
		}
		return k.results[n].matches
	}
	return slices.ContainsFunc(entries, func(e indexEntry) bool {
		return (len(k.ids) == 0 || k.ids[e.id]) &&
			matches(e.operation, &k.operation, operationFields) && matches(e.caller, &k.caller, callerFields)
	})
}

// mayMatchKey applies m to an event that has only the fields of key.
func (m *matcher) mayMatchKey(key string, fields func(*auditstore.Row) []*string) bool {
	if key == anyKey {
		return true
	}
	var r auditstore.Row
	for _, field := range fields(&r) {
		*field, key, _ = strings.Cut(key, keySeparator)
	}
	row := RowOf("", &r)
	if m.match(&row) {
		return true
	}
	row.ResourceID = r.Resource // the resource of a change event is not redacted
	return m.match(&row)
}
