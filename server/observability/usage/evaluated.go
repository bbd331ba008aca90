package usage

import (
	"bytes"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// evaluatedFields returns, by document kind, the fields with the tag impact:"known". Impact knows their effect on
// a recorded use: it decides the use with them, or they cannot stop a call. A change of any other field or kind
// is reported as not evaluated.
var evaluatedFields = sync.OnceValue(func() map[string][]string {
	byKind := make(map[string][]string)
	for _, k := range adminapi.DocumentKinds() {
		for _, field := range reflect.VisibleFields(reflect.TypeOf(k.New()).Elem()) {
			if field.Tag.Get("impact") == "known" {
				name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
				byKind[k.Name] = append(byKind[k.Name], name)
			}
		}
	}
	return byKind
})

// wholeKinds lists the kinds for which Impact also knows the effect of adding or removing an object,
// whatever its fields are.
var wholeKinds = []string{record.KindUpstream, record.KindVirtual, record.KindToken, record.KindRole, record.KindGrant, record.ListingKind.Name, record.SourceKind.Name}

// classify sets s.changesAccess, and returns the changes that Impact does not evaluate.
func (s *impactSearch) classify(changes []adminapi.PlannedChange) (notEvaluated []string, err error) {
	administrators, err := s.administrators()
	if err != nil {
		return nil, err
	}
	for _, c := range changes {
		switch {
		case c.Action == adminapi.PlanAdopt || c.Action == adminapi.PlanRelease:
			continue
		case c.Kind == record.KindRole || c.Kind == record.KindGrant || c.Kind == record.KindToken:
			s.changesAccess = s.changesAccess || c.Action != adminapi.PlanCreate
		case c.Kind == record.KindBlock || c.Kind == record.KindAccess:
			s.changesAccess = s.changesAccess || c.Action != adminapi.PlanRemove
		}
		fields := unevaluatedFields(&c)
		if renames, err := s.mayRenameTools(&c); err != nil {
			return nil, err
		} else if renames {
			fields = append(fields, "names at virtual servers")
		}
		if removes, err := s.mayRemoveAdminPermissions(&c, administrators); err != nil {
			return nil, err
		} else if removes {
			fields = append(fields, adminPermissions)
		}
		switch id := (record.ObjectID{Kind: c.Kind, Name: c.Name}).String(); {
		case len(fields) == 0:
		case c.Kind == record.GuardrailKind.Name || evaluatedFields()[c.Kind] == nil:
			notEvaluated = append(notEvaluated, id)
		default:
			notEvaluated = append(notEvaluated, id+" ("+strings.Join(fields, ", ")+")")
		}
	}
	return notEvaluated, nil
}

// unevaluatedFields returns the fields that c changes and that evaluatedFields lacks.
func unevaluatedFields(c *adminapi.PlannedChange) (fields []string) {
	if c.Action != adminapi.PlanUpdate && slices.Contains(wholeKinds, c.Kind) {
		return nil
	}
	before, after := membersOf(c.Before), membersOf(c.After)
	for _, name := range changedFields(c) {
		widens := name == "expires" && isExtended(before[name], after[name]) || name == "also" && onlyAdds(before[name], after[name])
		if !slices.Contains(evaluatedFields()[c.Kind], name) && !widens {
			fields = append(fields, name)
		}
	}
	if c.SecretChanged && c.Kind != record.KindToken { // admit compares the secrets of tokens
		fields = append(fields, "a secret value")
	}
	return fields
}

func changedFields(c *adminapi.PlannedChange) []string {
	before, after := membersOf(c.Before), membersOf(c.After)
	all := maps.Clone(before)
	maps.Copy(all, after)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(name string) bool { return bytes.Equal(before[name], after[name]) })
}

func membersOf(spec json.RawMessage) map[string]json.RawMessage {
	members := make(map[string]json.RawMessage)
	_ = json.Unmarshal(spec, &members) // an object that does not exist has none
	return members
}

// isExtended reports whether an expiration moves to a later time, or is removed.
func isExtended(before, after json.RawMessage) bool {
	var from, to adminapi.Time
	return after == nil || json.Unmarshal(before, &from) == nil && json.Unmarshal(after, &to) == nil && to > from
}

// mayRenameTools reports whether c changes the tools of an upstream in a virtual server that has other
// upstreams. The tools compete for names there, and the catalog of a draft lacks the new listing.
func (s *impactSearch) mayRenameTools(c *adminapi.PlannedChange) (bool, error) {
	names := func(spec json.RawMessage) (list []struct{ Name string }) {
		_ = json.Unmarshal(membersOf(spec)["operations"], &list) // only a REST upstream has them
		return list
	}
	enables := membersOf(c.Before)["disabled"] != nil && membersOf(c.After)["disabled"] == nil
	if c.Kind != record.KindUpstream || c.Action == adminapi.PlanRemove || c.Action == adminapi.PlanUpdate && !enables && slices.Equal(names(c.Before), names(c.After)) {
		return false, nil
	}
	for v, err := range s.after.view.Virtuals(0, "") {
		if err != nil {
			return false, err
		}
		var own, others bool
		for _, item := range v.Items {
			of, _ := record.ParsePattern(item.Of) // stored patterns are valid
			own, others = own || of.MatchServer(c.Name), others || of.Server != c.Name
		}
		if own && others {
			return true, nil
		}
	}
	return false, nil
}
