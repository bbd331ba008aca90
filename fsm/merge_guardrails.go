package fsm

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// withoutNewRecipients returns the version of a later guardrail that a restore can store. An
// intruder may have set its URLs, so it sends content only where the restored state does. Without a
// service that it can trust, an external check blocks its calls.
func (m *merging) withoutNewRecipients(own, later *record.Object) *record.Object {
	g := guardrailOf(later)
	if g == nil {
		return later
	}
	known := cmp.Or(guardrailOf(own), new(record.Guardrail))
	if g.Action != record.ActionApprove && g.Webhook == "" {
		known.Notify, known.NotifyURLCredential, known.NotifyCredential, known.NotifyFormat, known.NotifyArguments = "", "", "", "", false
	}
	if g.Notifies() {
		g.Notify, g.NotifyURLCredential, g.NotifyCredential, g.NotifyFormat = known.Notify, known.NotifyURLCredential, known.NotifyCredential, known.NotifyFormat
		g.NotifyArguments = g.NotifyArguments && known.NotifyArguments
	}
	effect := "the restore stores no new URL or credential"
	if service := m.restoredService(known, g); service != nil {
		g.MayChange = g.MayChange && service.MayChange
	} else if g.External() {
		g = blockingAll(g)
		effect += ", so the guardrail blocks its calls instead"
	}
	trusted := *later
	if trusted.Spec, _ = record.Encode(g); !bytes.Equal(trusted.Spec, later.Spec) { // it was just decoded
		effect += m.missingCredentials(later.References())
		m.adopt.Write = &PutObject{Object: *later}
		m.list(Unresolved, "was set to send content elsewhere"+changedValues(valuesOf(&trusted), valuesOf(later))+"; "+effect)
	}
	return &trusted
}

// blockingAll returns a guardrail that blocks every call in the scope of g.
func blockingAll(g *record.Guardrail) *record.Guardrail {
	return &record.Guardrail{Description: g.Description, On: g.On, Except: g.Except, Who: g.Who, When: g.When, Observe: g.Observe, Action: record.ActionBlock}
}

// suspendCheck blocks the calls of g, a guardrail of the later state, if its external check uses a
// changed credential. The service may apply another policy to the restored secret, or reject it, which a
// guardrail can treat as an approval.
func (m *merging) suspendCheck(g *record.Guardrail, credential, change string) {
	guardrails := objectsOfKind(record.GuardrailKind)
	own, _ := guardrails.find(m.t, m.id.Name)
	if stored := guardrailOf(own); g == nil || !g.External() || g.Observe || g.Credential != credential || stored != nil && !stored.External() {
		return
	}
	blocking := &record.Object{Kind: record.GuardrailKind.ID}
	blocking.Spec, _ = record.Encode(blockingAll(g)) // it is plain data
	for n := 1; ; n++ {
		blocking.Name = keptName(m.id.Name, n)
		switch other, _ := guardrails.find(m.t, blocking.Name); {
		case other == nil:
			m.restrict(change+m.by("blocking its calls with "+blocking.Name)+"; for the later version, first set the credential again", &PutObject{Object: *blocking},
				record.GuardrailKind.Plural, "rm", blocking.Name)
			return
		case objectCovers(other, blocking):
			return
		}
	}
}

// missingCredentials returns the steps that must precede a command that names the credentials.
func (m *merging) missingCredentials(ids []record.ObjectID) (steps string) {
	for _, id := range ids {
		if !m.t.exists(id) {
			steps += "; for the later version, first add " + id.String() + " again with mcpraft credentials add"
		}
	}
	return steps
}

// restoredService returns a restored guardrail that has the service and the credential of g, or nil. Another
// service could allow what the service of g denies, and a credential can select a policy.
func (m *merging) restoredService(own, g *record.Guardrail) *record.Guardrail {
	if !g.External() {
		return nil
	}
	same := func(other *record.Guardrail) bool {
		return other.Webhook == g.Webhook && other.AuthZEN == g.AuthZEN && other.Credential == g.Credential
	}
	if same(own) {
		return own
	}
	for o, err := range m.restored.Objects(0, record.GuardrailKind, "") {
		if m.t.fail(err); err == nil {
			if other := guardrailOf(&o); same(other) {
				return other
			}
		}
	}
	return nil
}

// blockingInstead returns a version of own that decides without changing content, or nil if none is needed.
// Changes run first. If own was removed or narrowed, it would thus hide content from the guardrails that
// have replaced it.
func (m *merging) blockingInstead(own, later *record.Object) *record.Object {
	g := guardrailOf(own)
	if g == nil || g.Observe || g.Action != record.ActionRedact && !g.MayChange || later != nil && objectCovers(later, own) || !m.hidesContent(g) {
		return nil
	}
	if g.In, g.MayChange = g.Inspects(), false; g.Action == record.ActionRedact {
		g.Action = record.ActionBlock
	}
	blocking := *own
	blocking.Spec, _ = record.Encode(g) // it was just decoded
	return &blocking
}

// hidesContent reports whether a guardrail of the later state decides on content that g can change.
func (m *merging) hidesContent(g *record.Guardrail) bool {
	for _, key := range slices.Sorted(maps.Keys(m.later.tables[m.kind.tables[0]])) {
		if m.readsChangedContent(guardrailOf(laterRecord[record.Object](m, []byte(key))), g) {
			return true
		}
	}
	return false
}

// listHiddenMatches names the restored guardrails from which a later guardrail can hide content.
func (m *merging) listHiddenMatches(own, later *record.Object) {
	g := guardrailOf(later)
	if g == nil || g.Observe || g.Action != record.ActionRedact && !g.MayChange || own != nil && objectCovers(own, later) {
		return
	}
	for o, err := range m.restored.Objects(0, record.GuardrailKind, "") {
		if m.t.fail(err); o.Name != later.Name && m.readsChangedContent(guardrailOf(&o), g) {
			m.list(Unresolved, "changes content before guardrail "+o.Name+" reads it; if it is preserved, calls that "+o.Name+" stopped can pass without that content")
		}
	}
}

// readsChangedContent reports whether next, which can be nil, decides on content that g can change.
func (m *merging) readsChangedContent(next, g *record.Guardrail) bool {
	if next == nil || next.Observe {
		return false
	}
	in := []string{g.Inspects(), next.Inspects()}
	opposite := slices.Contains(in, record.InArguments) && slices.Contains(in, record.InResults)
	decides := next.Action != record.ActionRedact && next.Action != record.ActionTruncate && (next.Detects() || next.External() || next.MaxSize != 0)
	reads := decides && !opposite || strings.Contains(next.When, "args") && in[0] != record.InResults
	return reads && (overlap(g.On, m.withVirtualItems(next.On)) || overlap(m.withVirtualItems(g.On), next.On))
}

// withVirtualItems adds to resources the items of the later virtual servers that they name.
func (m *merging) withVirtualItems(resources []string) []string {
	all := slices.Clone(resources)
	for _, key := range slices.Sorted(maps.Keys(m.later.tables[tableVirtual])) {
		if v := laterRecord[record.Virtual](m, []byte(key)); v != nil && overlap(resources, []string{"server/" + v.Name}) {
			for _, item := range v.Items {
				all = append(all, item.Of)
			}
		}
	}
	return all
}

// overlap reports whether two lists of resources can match the same item.
func overlap(first, second []string) bool {
	for _, a := range first {
		x, errA := record.ParseResource(a)
		for _, b := range second {
			if y, errB := record.ParseResource(b); errA != nil || errB != nil || x.Meets(y) {
				return true
			}
		}
	}
	return false
}

// guardrailOf returns the spec of o, or nil if o is not a guardrail.
func guardrailOf(o *record.Object) *record.Guardrail {
	if o == nil {
		return nil
	}
	spec, _ := o.Decode() // a stored object is valid
	g, _ := spec.(*record.Guardrail)
	return g
}
