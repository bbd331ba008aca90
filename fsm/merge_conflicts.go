package fsm

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/rest"
)

// This file handles the changes that can be a protection as well as an intruder's work. The restored version
// is stored, but stays unavailable until an administrator chooses a version.

// maxWithheldOperations limits the operations of an upstream that are hidden one by one. Beyond it, the
// upstream is disabled, because hiding rules are limited.
const maxWithheldOperations = 100

// suspend disables the current upstream until an administrator chooses a version. steps must precede adopt.
func (m *merging) suspend(change, steps string, adopt Remedy) {
	u, revision := m.t.upstream(m.id.Name)
	u.Disabled = true
	m.adopt = adopt
	m.restrict(change+m.by("disabling it")+steps, &PutUpstream{Upstream: *u, IfRevision: revision}, "upstreams", "enable", u.Alias)
}

// upstreamConflicts is Conflicts, except that added replicas and new weights restrict nothing. A removed or
// drained replica does, and so does any change among sealed URLs, which cannot be told apart. Overrides
// conflict only if the later ones can be stricter.
func upstreamConflicts(own *record.Upstream, later record.Upstream) []string {
	if !own.HasRedactedURL() && containsAll(later.URLs(), own.URLs()) && (later.URL == own.URL || len(later.URLs()) == len(own.URLs())) {
		drained := func(u *record.Upstream, url string) bool {
			return len(u.Weights) > 0 && u.Weights[slices.Index(u.URLs(), url)] == 0
		}
		if !slices.ContainsFunc(own.URLs(), func(url string) bool { return drained(&later, url) && !drained(own, url) }) {
			later.URL, later.FallbackURLs, later.SealedURLs, later.Weights = own.URL, own.FallbackURLs, nil, own.Weights
		}
	}
	if !overridesConflict(own.Overrides, later.Overrides) {
		later.Overrides = own.Overrides
	}
	return Conflicts(own, &later)
}

// mergeCredential suspends the upstreams and external checks of a changed credential. A secret can select a
// tenant or a level of access, and the restored secret may have leaked.
func mergeCredential(m *merging, own, later *record.Credential) {
	if own == nil {
		return
	}
	id, change := m.id, "lost its "+m.id.String()
	if later != nil {
		if own.Login.Registration == record.RegistrationDynamic && later.Login.Registration == record.RegistrationDynamic {
			later.ClientID, later.Secret = own.ClientID, own.Secret // nodes renew such a client themselves
		}
		fields := Conflicts(own, later)
		if later.Updated > own.Updated && !bytes.Equal(own.Secret, later.Secret) { // resealing does not set Updated
			fields = append(fields, "secret")
			m.list(Undone, "was replaced; its previous secret may no longer work")
		}
		if len(fields) == 0 {
			return
		}
		change = "uses " + id.String() + ", which was changed in " + strings.Join(fields, ", ")
	}
	users, err := m.restored.Referrers(id)
	m.t.fail(err)
	named := m.named
	for _, m.id = range users {
		u, _ := m.t.upstream(m.id.Name)
		next := laterRecord[record.Upstream](m, upstreams.keyOf(0, m.id.Name))
		if m.id.Kind == record.KindUpstream && !u.Disabled && next != nil && !next.Disabled && slices.Contains(next.References(), id) {
			m.suspend(change, "; for the later version, first set the credential again", Remedy{})
		}
	}
	prefix := string(kindKey(tableObject, 0, record.GuardrailKind))
	for _, key := range slices.Sorted(maps.Keys(m.later.tables[tableObject])) { // including the guardrails that were added later
		if strings.HasPrefix(key, prefix) {
			if o := laterRecord[record.Object](m, []byte(key)); o != nil {
				m.id = record.ObjectID{Kind: record.GuardrailKind.Name, Name: o.Name}
				m.suspendCheck(guardrailOf(o), id.Name, change)
			}
		}
	}
	m.id, m.named = id, named
}

// conflictingOperations returns why each operation in list can send a request that the later operations
// cannot. It lists the changes that cannot have that effect.
func (m *merging) conflictingOperations(list, next []record.Operation) map[string]string {
	reasons := make(map[string]string)
	var newRoutes []rest.Operation
	for _, o := range next {
		old := operationNamed(list, o.Name)
		if bytes.Equal(old.Spec, o.Spec) {
			continue
		}
		both := restOperations([]record.Operation{old, o})
		if len(both) < 2 || both[0].Request != both[1].Request {
			newRoutes = append(newRoutes, restOperations([]record.Operation{o})...)
		}
		switch change := "has a changed operation " + o.Name + changedValues(membersOf(old.Spec), membersOf(o.Spec)); {
		case old.Name == "":
		case len(both) == 2 && len(Conflicts(&both[0], &both[1])) == 0:
			m.list(Undone, change)
		default:
			reasons[o.Name] = change
		}
	}
	remaining := restOperations(list)
	exposed := rest.StillReachable(remaining, newRoutes) // an operation is protected from the others only while it exists
	newRoutes = slices.DeleteFunc(newRoutes, func(o rest.Operation) bool { return !slices.Contains(exposed, o.Name) })
	for _, o := range remaining {
		if names := rest.StillReachable([]rest.Operation{o}, newRoutes); len(names) > 0 && reasons[o.Name] == "" {
			reasons[o.Name] = "has the operation " + o.Name + ", which can form the path of the later operation " + names[0]
		}
	}
	return reasons
}

func operationNamed(sorted []record.Operation, name string) record.Operation {
	if at, ok := slices.BinarySearchFunc(sorted, name, func(o record.Operation, name string) int { return strings.Compare(o.Name, name) }); ok {
		return sorted[at]
	}
	return record.Operation{}
}

// withholdOperations hides the operations in list that conflict with the later operations. Every release
// enforces a hiding rule, and the other operations still cannot form the path of a hidden operation.
func (m *merging) withholdOperations(own *record.Upstream, list, next []record.Operation) {
	reasons, key := m.conflictingOperations(list, next), tableHiddenTools.key(0)
	hidden := cmp.Or(hiddenTools.get(m.t, key), new(record.HiddenTools))
	hiding, oneByOne := hidden.Compile(), len(reasons) <= maxWithheldOperations && len(hidden.Rules)+len(reasons) <= record.MaxHidingRules
	for _, o := range list {
		change, rule := reasons[o.Name], hiding.Rule(own.Alias, o.Name)
		of := record.Pattern{What: record.PatternTool, Server: own.Alias, Name: o.Name}.String()
		switch {
		case change == "" || rule != nil && rule.By == record.RestoreActor:
		case rule != nil || !oneByOne: // a command that releases it would override the other rule
			m.list(Undone, change)
		default:
			if spec := operationNamed(next, o.Name).Spec; !bytes.Equal(spec, o.Spec) {
				m.adopt = Remedy{Args: []string{"upstreams", "set", own.Alias, "--operation", "-"}, Input: spec}
			}
			m.preserve(Restriction, change+m.by("hiding it"), func() error {
				if err := m.t.applyRecovered(&HideTools{Of: []string{of}}); err != nil {
					oneByOne = false
					return err
				}
				h := hiddenTools.get(m.t, key)
				h.Rules[len(h.Rules)-1].By = record.RestoreActor
				hiddenTools.put(m.t, nil, h)
				return nil
			}, "tools", "unhide", of)
		}
	}
	if len(reasons) > 0 && !oneByOne && !own.Disabled {
		own.Disabled = true
		m.suspend(fmt.Sprintf("has %d changed operations, too many to hide", len(reasons)), "", Remedy{})
	}
}
