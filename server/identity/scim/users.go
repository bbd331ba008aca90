package scim

import (
	"cmp"
	"context"
	"crypto/rand"
	"iter"
	"net/http"
	"reflect"
	"regexp"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

var guid = regexp.MustCompile(`^(?i)[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)

func newID() (id record.ID) {
	rand.Read(id[:])
	return id
}

// subjectOf returns the subject for an externalId.
func (d *directory) subjectOf(externalID string) (string, error) {
	switch {
	case d.Entra && !guid.MatchString(externalID):
		return "", invalid(invalidValue, "invalid externalId: must be the user's object ID; in the attribute mappings of Entra ID, map objectId to externalId")
	case d.Entra:
		return strings.ToLower(externalID), nil // as in the oid claim
	case externalID == "":
		return "", nil
	}
	return externalID, record.ValidText("externalId", externalID, record.MaxPrincipal)
}

// changeUser serves POST, PUT, PATCH and DELETE.
func (q *request) changeUser(idText string) (response, error) {
	method, status := q.Request.Method, http.StatusOK
	id, _ := record.ParseID(idText) // no user has the zero ID
	var subject string              // selects the user of a POST
	switch method {
	case http.MethodDelete:
		return response{status: http.StatusNoContent}, q.deleteUser(id)
	case http.MethodPost:
		var err error
		if subject, err = q.subjectOf(q.externalID); err != nil {
			return response{}, err
		}
		id, status = newID(), http.StatusCreated
	}

	var u record.DirectoryUser
	load := func() error {
		return q.read(func(v *fsm.View) (err error) {
			if subject != "" {
				u, err = v.DirectoryUser(0, record.Principal{Issuer: q.ID, Subject: subject})
			} else {
				u, err = v.DirectoryUserByID(0, q.ID, id)
			}
			if err == nil && !u.State.Listed() && method != http.MethodPost {
				return errNotFound
			}
			return err
		})
	}
	if err := load(); err != nil {
		return response{}, err
	}
	deactivated := q.deactivates && u.State != record.DirectoryInactive && (subject != "" || u.State.Listed())
	if deactivated {
		if err := q.deactivate(&fsm.DeactivateDirectoryUser{User: fsm.DirectoryRef{Issuer: q.ID, ID: id}, Subject: subject}); err != nil {
			return response{}, err
		}
		if err := load(); err != nil {
			return response{}, err
		}
	}
	err := retry(func(attempt int) error {
		if attempt > 0 {
			if err := load(); err != nil {
				return err
			}
		}
		if u.State.Listed() {
			id = u.ID
		}
		return q.putUser(&u, id, deactivated)
	})
	if err != nil && (!q.deactivates || u.State != record.DirectoryInactive) {
		return response{}, err
	}
	if err != nil { // an error would report to the provider that the user still has access
		q.log.Warn("deactivated a user, but ignored other attributes of the request", "scim_id", u.ID, "error", err)
		if err := q.deactivateNewSubject(&u); err != nil {
			return response{}, err
		}
	}
	return q.get(users, id, status)
}

// deactivateNewSubject moves the inactive user u to the externalId of a request whose other attributes
// failed, because that subject is the one who must lose access. It returns only temporary errors.
func (q *request) deactivateNewSubject(u *record.DirectoryUser) error {
	subject, err := q.subjectOf(q.externalID)
	if err != nil || subject == "" || subject == u.Subject {
		return nil
	}
	err = q.commit(q.ctx, &fsm.PutDirectoryUser{
		User: fsm.DirectoryRef{Issuer: q.ID, ID: u.ID}, Subject: subject, Names: withUserName(u), IfVersion: u.Stamp.Version,
	})
	if fault.Of(err) != fault.Conflict {
		return err
	}
	if u.Subject != "" { // two records have two subjects, and the path selects one
		return nil
	}
	// u has no subject, so only the subject's own record can deny access.
	var other record.DirectoryUser
	err = q.read(func(v *fsm.View) (err error) {
		other, err = v.DirectoryUser(0, record.Principal{Issuer: q.ID, Subject: subject})
		return err
	})
	if err != nil || other.State.Denies() {
		return err
	}
	return q.deactivate(&fsm.DeactivateDirectoryUser{User: fsm.DirectoryRef{Issuer: q.ID, ID: newID()}, Subject: subject})
}

// deactivate commits c even if the client leaves.
func (q *request) deactivate(c *fsm.DeactivateDirectoryUser) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(q.ctx), readTimeout)
	defer cancel()
	return q.commit(ctx, c)
}

func (q *request) deleteUser(id record.ID) error {
	err := q.read(func(v *fsm.View) error {
		u, err := v.DirectoryUserByID(0, q.ID, id)
		if err == nil && !u.State.Listed() {
			return errNotFound
		}
		return err
	})
	if err != nil {
		return err
	}
	return q.deactivate(&fsm.DeactivateDirectoryUser{User: fsm.DirectoryRef{Issuer: q.ID, ID: id}, Delete: true})
}

// retry repeats f while another request changes the record first.
func retry(f func(attempt int) error) (err error) {
	for attempt := range maxAttempts {
		if err = f(attempt); fault.Of(err) != fault.Precondition {
			break
		}
	}
	return err
}

// putUser commits the result of the request for u, unless nothing changes.
func (q *request) putUser(u *record.DirectoryUser, id record.ID, hasEvent bool) error {
	method := q.Request.Method
	old := userState{u.Subject, u.State == record.DirectoryActive, u.Names}
	start := old
	if start.names = withUserName(u); method == http.MethodPost {
		start = userState{active: true}
	}
	next, err := patchUser(start, method, q.body)
	if err == nil && method == http.MethodPost && old.active && u.Names.UserName != "" { // after an erasure, no search by userName finds the user
		return &scimError{http.StatusConflict, uniqueness, "an active user has this externalId; find the user with a filter on externalId"}
	}
	if err == nil && (next.subject != old.subject || method == http.MethodPost) {
		next.subject, err = q.subjectOf(next.subject)
	}
	if err != nil || u.State.Listed() && (reflect.DeepEqual(next, old) || method != http.MethodPost && reflect.DeepEqual(next, start)) {
		return err
	}
	c := &fsm.PutDirectoryUser{
		User: fsm.DirectoryRef{Issuer: q.ID, ID: id}, Subject: next.subject, Active: next.active, Names: next.names,
		Continued: hasEvent && next.subject == old.subject,
	}
	if u.State.Listed() {
		c.IfVersion = u.Stamp.Version
	}
	return q.commit(q.ctx, c)
}

// withUserName returns the names of u. The ID replaces an erased userName, because the attribute is required.
func withUserName(u *record.DirectoryUser) record.DirectoryNames {
	names := u.Names
	names.UserName = cmp.Or(names.UserName, u.ID.String())
	return names
}

func (q *request) renderUser(u record.DirectoryUser) object {
	if !u.State.Listed() {
		return nil
	}
	o, name := q.render("User", u.ID, u.Stamp), object{}
	o["userName"], o["active"] = withUserName(&u).UserName, u.State == record.DirectoryActive
	putText(o, "externalId", u.Subject)
	putText(o, "displayName", u.Names.DisplayName)
	for part, text := range nameParts(&u.Names) {
		putText(name, part, *text)
	}
	if len(name) > 0 {
		o["name"] = name
	}
	for _, e := range u.Names.Emails {
		o["emails"] = append(elementsOf(o["emails"]), renderEmail(e))
	}
	return o
}

func renderEmail(e record.DirectoryEmail) object {
	o := object{}
	putText(o, "value", e.Value)
	putText(o, "type", e.Type)
	if e.Primary != nil {
		o["primary"] = *e.Primary
	}
	return o
}

func loadUser(q *request, v *fsm.View, id record.ID) (object, error) {
	u, err := v.DirectoryUserByID(0, q.ID, id)
	return q.renderUser(u), err
}

func listUsers(q *request, v *fsm.View, skip int) iter.Seq2[object, error] {
	return rendered(v.DirectoryUsers(0, q.ID, skip), q.renderUser)
}

func lookupUsers(q *request, v *fsm.View, attribute, value string) iter.Seq2[object, error] {
	switch attribute {
	case "username":
		return rendered(only(v.DirectoryUserByLogin(0, q.ID, value)), q.renderUser)
	case "externalid":
		return rendered(only(v.DirectoryUser(0, record.Principal{Issuer: q.ID, Subject: value})), q.renderUser)
	case "emails", "emails.value":
		return rendered(q.usersByAddress(v, value), q.renderUser)
	case "displayname":
		if value != "" {
			return rendered(v.DirectoryUsersByName(0, q.ID, value), q.renderUser)
		}
	}
	return nil
}
