package roles

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// The functions in this file take a grant as the result of record.Grant.Parts. They compare resources as
// they are written, so that revoking server/crm leaves a tool of crm that was granted separately.

// wholeRole names the resources of a part that has no list of resources.
const wholeRole = string(record.PatternAll)

// EndOf returns when the last part of a grant ends, or 0 if a part is permanent.
func EndOf(spec *adminapi.GrantSpec) (end adminapi.Time) {
	for _, part := range spec.Parts() {
		if part.Expires == 0 {
			return 0
		}
		end = max(end, part.Expires)
	}
	return end
}

// partField returns the prefix of the fields of a part in errors.
func partField(prefix string, i int) string {
	if i == 0 {
		return prefix
	}
	return fmt.Sprintf("%salso[%d].", prefix, i-1)
}

func resolveParts(prefix, subject string, spec *adminapi.GrantSpec, pattern func(field, text string) (string, error)) (parts []record.Grant, err error) {
	for i, given := range spec.Parts() {
		part := record.Grant{Subject: subject, Role: spec.Role, Scopes: given.Scopes, Expires: LogTime(given.Expires)}
		for _, text := range given.On {
			if text, err = pattern(partField(prefix, i)+"on", text); err != nil {
				return nil, err
			}
			part.On = append(part.On, text)
		}
		parts = append(parts, part)
	}
	return parts, nil
}

func checkParts(parts []record.Grant, check func(record.HeldRole) error) error {
	for _, part := range parts {
		if err := check(part.Held()); err != nil {
			return err
		}
	}
	return nil
}

// combineParts returns the parts that a grant has after the request.
func (d *proposedChange) combineParts(prefix string, stored, given []record.Grant) (parts []record.Grant, err error) {
	if d.r.Add { // the resources of an expired part must not return
		parts = slices.DeleteFunc(slices.Clone(stored), d.expired)
	}
	skipsExpired := d.Plan != nil && slices.ContainsFunc(given, func(part record.Grant) bool { return !d.expired(part) }) // files outlive their times
	for i, part := range given {
		isNew := !slices.ContainsFunc(stored, func(old record.Grant) bool { return sameTerms(old, part) && containsAll(onOf(old), onOf(part)) })
		if isNew && d.expired(part) && skipsExpired {
			d.warn(fmt.Sprintf("a part of the grant of %s to %s expired at %v and is ignored", part.Role, d.resolver.Short(part.Subject), adminapi.TimeAt(part.Expires)))
			continue
		}
		if isNew {
			if err := cmp.Or(inFuture(d.Call, partField(prefix, i)+"expires", adminapi.TimeAt(part.Expires)), mayGiveUntil(d.Call, part.Role, part.Expires)); err != nil {
				return nil, err
			}
		}
		if d.r.Add {
			parts = d.addPart(parts, part)
		} else {
			parts = append(parts, part)
		}
	}
	return parts, nil
}

// addPart returns parts that also allow what more allows. It shortens no access.
func (d *proposedChange) addPart(parts []record.Grant, more record.Grant) []record.Grant {
	for _, old := range parts {
		if !outlasts(old, more) {
			continue
		}
		rest := uncovered(more, old)
		if more.Expires != old.Expires && !slices.Equal(resourcesOf(rest), onOf(more)) {
			d.warnOutlasted(old, more)
		}
		if len(rest) == 0 {
			return parts
		}
		more = rest[0]
	}
	var result []record.Grant
	joined := false
	for _, old := range parts {
		switch {
		case sameTerms(old, more) && len(more.On) > 0 && !joined:
			old.On, joined = slices.Concat(old.On, more.On), true
			result = append(result, old)
		case outlasts(more, old):
			result = append(result, uncovered(old, more)...)
		default:
			result = append(result, old)
		}
	}
	if joined {
		return result
	}
	return append(result, more)
}

// warnOutlasted explains that some resources of more stay accessible after its end.
func (d *proposedChange) warnOutlasted(old, more record.Grant) {
	subject, until := d.resolver.Short(old.Subject), "permanently"
	if old.Expires != 0 {
		until = "until " + adminapi.TimeAt(old.Expires).String()
	}
	on := slices.DeleteFunc(slices.Clone(onOf(old)), func(text string) bool { return text != wholeRole && !slices.Contains(more.On, text) })
	revoke := []string{"mcpraft", "auth", "revoke", old.Role, subject}
	for _, text := range on {
		revoke = append(revoke, "--on", text)
	}
	d.caution(fmt.Sprintf("%s already has the role %s on %s %s, and retains that access; to end it earlier, first run: %s",
		subject, old.Role, operation.AbbreviateList(on), until, shell.Join(revoke...)))
}

// uncovered returns the part of g whose resources other does not name, or nothing.
func uncovered(g, other record.Grant) []record.Grant {
	if len(other.On) == 0 {
		return nil
	}
	return withoutResources([]record.Grant{g}, other.On)
}

// withoutResources removes resources from each part, and omits the parts that have none left.
func withoutResources(parts []record.Grant, resources []string) (left []record.Grant) {
	for _, part := range parts {
		on := slices.DeleteFunc(slices.Clone(onOf(part)), func(text string) bool { return slices.Contains(resources, text) })
		if len(part.On) > 0 {
			part.On = on
		}
		if len(on) > 0 {
			left = append(left, part)
		}
	}
	return left
}

func onOf(part record.Grant) []string {
	if len(part.On) == 0 {
		return []string{wholeRole}
	}
	return part.On
}

func resourcesOf(parts []record.Grant) (all []string) {
	for _, part := range parts {
		all = append(all, onOf(part)...)
	}
	return all
}

// outlasts reports whether a applies whenever b does, apart from their resources.
func outlasts(a, b record.Grant) bool {
	return (a.Expires == 0 || b.Expires != 0 && a.Expires >= b.Expires) && containsAll(b.Scopes, a.Scopes)
}

func sameTerms(a, b record.Grant) bool { return outlasts(a, b) && outlasts(b, a) }

func (d *proposedChange) expired(part record.Grant) bool {
	return d.Call.HasPassed(adminapi.TimeAt(part.Expires))
}

func containsAll(list, values []string) bool {
	return !slices.ContainsFunc(values, func(v string) bool { return !slices.Contains(list, v) })
}
