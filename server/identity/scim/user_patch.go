package scim

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// maxUserChanges limits the operations on stored attributes of a user, each of which can have a filter.
const maxUserChanges = 1000

// A userState holds the attributes that a request can change.
type userState struct {
	subject string
	active  bool
	names   record.DirectoryNames
}

// intentOf returns the externalId of a request for a user, and whether the request leaves the user
// inactive. It ignores all errors and all other attributes.
func intentOf(method string, body []byte) (subject string, deactivates bool) {
	for o, err := range users.operations(method, body) {
		if active, ok := o.setsActive(); ok && err == nil {
			deactivates = !active
		}
		if err == nil && o.op != opRemove && users.relative(o.path) == "externalid" {
			text, _ := asText(o.value)
			subject = cmp.Or(text, subject)
		}
	}
	return subject, deactivates
}

// setsActive returns the state that o assigns, if it assigns one.
func (o operation) setsActive() (active, ok bool) {
	if o.op == opRemove || users.relative(o.path) != "active" {
		return false, false
	}
	value, _ := scalar(o.value)
	return asBool(value)
}

// patchUser returns u after a request. A PUT retains the externalId and the state if it omits them.
func patchUser(u userState, method string, body []byte) (userState, error) {
	if u.names.Emails = slices.Clone(u.names.Emails); method != http.MethodPatch {
		u.names = record.DirectoryNames{}
	}
	count := 0
	err := users.apply(method, body, func(o operation, at target) error {
		if count++; count > maxUserChanges {
			return invalid(invalidValue, "invalid request: must have at most %d operations for a user", maxUserChanges)
		}
		return u.apply(o, at)
	})
	if len(u.names.Emails) == 0 {
		u.names.Emails = nil
	}
	if err == nil {
		err = u.names.Validate()
	}
	return u, err
}

func (u *userState) apply(o operation, at target) error {
	switch at.attribute {
	case "username":
		return o.setText("userName", &u.names.UserName)
	case "displayname":
		return o.setText("displayName", &u.names.DisplayName)
	case "externalid":
		if text, ok := asText(o.value); ok && text == "" && o.op != opRemove {
			return nil
		}
		return o.setText("externalId", &u.subject)
	case "name":
		return u.applyName(o, at.sub)
	case "emails":
		return u.applyEmails(o, at)
	}
	switch active, ok := o.setsActive(); {
	case o.op == opRemove:
		return invalid(mutability, "cannot remove active: replace it with true or false")
	case ok:
		u.active = active
	case o.value != nil || !o.implicit:
		return invalid(invalidValue, "invalid active: must be true or false")
	}
	return nil
}

func nameParts(n *record.DirectoryNames) map[string]*string {
	return map[string]*string{
		"formatted": &n.Formatted, "familyName": &n.Family, "givenName": &n.Given,
		"middleName": &n.Middle, "honorificPrefix": &n.Prefix, "honorificSuffix": &n.Suffix,
	}
}

func (u *userState) applyName(o operation, sub string) error {
	clears := o.op == opRemove || o.value == nil
	if sub == "" && !clears && !isObject(o.value) {
		return invalid(invalidValue, "invalid name: must be an object")
	}
	found := sub == ""
	for name, part := range nameParts(&u.names) {
		change := o
		switch {
		case strings.EqualFold(name, sub):
			found = true
		case sub != "":
			continue
		case !clears:
			raw := rawField(o.value, name)
			if change.value = nonNull(raw); raw == nil {
				continue
			}
		}
		if err := change.setText("name."+name, part); err != nil {
			return err
		}
	}
	if !found && !o.implicit {
		return invalid(invalidPath, "invalid path: name has no such part; /Schemas lists the attributes")
	}
	return nil
}

func (u *userState) applyEmails(o operation, at target) error {
	list := &u.names.Emails
	if at.where.expression == nil && at.sub == "" {
		return applyEmailList(list, o)
	}
	matches := predicate(func(object) bool { return true })
	if at.where.expression != nil {
		var err error
		if matches, err = at.where.compile(coreEmails.SubAttributes(), false); err != nil {
			return err
		}
	}
	selected := func(e record.DirectoryEmail) bool { return matches(renderEmail(e)) }
	if (o.op == opRemove || o.value == nil) && (at.sub == "" || at.sub == "value") {
		*list = slices.DeleteFunc(*list, selected)
		return nil
	}
	var targets []int
	for i, e := range *list {
		if selected(e) {
			targets = append(targets, i)
		}
	}
	if len(targets) == 0 && o.op != opRemove { // Entra ID replaces addresses that do not exist yet
		equal := at.where.equalities()
		e := record.DirectoryEmail{Type: equal["type"], Value: equal["value"]}
		if !selected(e) {
			e.Primary = new(true)
		}
		if !selected(e) {
			return invalid(noTarget, `invalid path: the filter matches no address; to create one, select it as in emails[type eq "work"]`)
		}
		*list, targets = append(*list, e), []int{len(*list)}
	}
	for _, i := range targets {
		var err error
		if at.sub != "" {
			err = setEmailPart(&(*list)[i], at.sub, o)
		} else {
			for raw := range valuesOf(o.value) {
				if err = mergeEmail(&(*list)[i], raw); err != nil {
					break
				}
			}
		}
		if err != nil {
			return err
		}
		keepPrimary(*list, i)
	}
	return nil
}

var coreEmails = coreAttribute("emails")

func applyEmailList(list *[]record.DirectoryEmail, o operation) error {
	if o.op == opReplace || o.op == opRemove && o.value == nil {
		*list = nil
	}
	for raw := range valuesOf(o.value) {
		var e record.DirectoryEmail
		if err := mergeEmail(&e, raw); err != nil {
			return err
		}
		*list = slices.DeleteFunc(*list, func(old record.DirectoryEmail) bool {
			return strings.EqualFold(old.Value, e.Value) && (old.Type == e.Type || o.op == opRemove && e.Type == "")
		})
		if o.op != opRemove {
			*list = append(*list, e)
			keepPrimary(*list, len(*list)-1)
		}
		if len(*list) > record.MaxDirectoryEmails {
			return invalid(invalidValue, "invalid emails: must have at most %d addresses", record.MaxDirectoryEmails)
		}
	}
	return nil
}

func mergeEmail(e *record.DirectoryEmail, raw []byte) error {
	if !isObject(raw) {
		return invalid(invalidValue, "invalid emails: each element must be an object")
	}
	for m := range strictjson.Members(raw) {
		if err := setEmailPart(e, strings.ToLower(nameOf(m)), operation{op: opReplace, value: nonNull(m.Value)}); err != nil {
			return err
		}
	}
	return nil
}

func setEmailPart(e *record.DirectoryEmail, part string, o operation) error {
	switch part {
	case "value":
		return o.setText("emails.value", &e.Value)
	case "type":
		return o.setText("emails.type", &e.Type)
	case "primary":
		if e.Primary = nil; o.op != opRemove && o.value != nil {
			value, _ := scalar(o.value)
			primary, ok := asBool(value)
			if e.Primary = &primary; !ok {
				return invalid(invalidValue, "invalid emails.primary: must be true or false")
			}
		}
	}
	return nil
}

// keepPrimary makes address i the only primary address, if it is primary.
func keepPrimary(list []record.DirectoryEmail, i int) {
	isPrimary := func(i int) bool { return list[i].Primary != nil && *list[i].Primary }
	for other := range list {
		if other != i && isPrimary(i) && isPrimary(other) {
			list[other].Primary = new(false)
		}
	}
}
