package scim

import (
	"cmp"
	"errors"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/elimity-com/scim/schema"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
)

// Limits on pages.
const (
	defaultPage    = 100
	maxPage        = 1000
	maxPageMembers = 100_000 // a page ends with the group that reaches this total
	maxAttributes  = 100     // in attributes or excludedAttributes
)

// timeLayout has a fixed width, so that filters can compare times as strings.
const timeLayout = "2006-01-02T15:04:05.000Z"

func (q *request) location(kind, id string) string { return q.base + "/" + kind + "s/" + id }

// render returns the common attributes of a resource.
func (q *request) render(kind string, id record.ID, s record.DirectoryStamp) object {
	return object{"schemas": []string{corePrefix + kind}, "id": id.String(), "meta": object{
		"resourceType": kind, "location": q.location(kind, id.String()),
		"created": q.offsets.Date(s.Created).Time().UTC().Format(timeLayout), "lastModified": q.offsets.Date(s.Modified).Time().UTC().Format(timeLayout),
	}}
}

func putText(o object, name, text string) {
	if text != "" {
		o[name] = text
	}
}

func only[T any](value T, err error) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) { yield(value, err) }
}

// rendered converts records to resources, and omits those for which render returns nil.
func rendered[T any](records iter.Seq2[T, error], render func(T) object) iter.Seq2[object, error] {
	return func(yield func(object, error) bool) {
		for r, err := range records {
			if o := render(r); (o != nil || err != nil) && !yield(o, err) {
				return
			}
		}
	}
}

// A projection holds the parameters attributes and excludedAttributes, in lowercase.
type projection struct{ included, excluded []string }

func (q *request) projection(t *resourceType) projection {
	paths := func(parameter string) (list []string) {
		for path := range strings.SplitSeq(strings.Join(q.query[parameter], ","), ",") {
			if path = t.relative(path); path != "" && len(list) < maxAttributes {
				list = append(list, path)
			}
		}
		return list
	}
	return projection{paths("attributes"), paths("excludedattributes")}
}

// returns reports whether the response has an attribute, or a sub-attribute such as name.givenname.
func (p projection) returns(path string) bool {
	parent, _, _ := strings.Cut(path, ".")
	covers := func(listed string) bool { return listed == path || listed == parent }
	return path == "id" || path == "schemas" || !slices.ContainsFunc(p.excluded, covers) &&
		(p.included == nil || slices.ContainsFunc(p.included, func(listed string) bool { return covers(listed) || strings.HasPrefix(listed, path+".") }))
}

func (p projection) apply(o object, prefix string) {
	maps.DeleteFunc(o, func(name string, value any) bool {
		path := prefix + strings.ToLower(name)
		for _, element := range elementsOf(value) {
			p.apply(element, path+".")
		}
		return !p.returns(path)
	})
}

type member struct {
	Value string `json:"value,omitempty"`
	Ref   string `json:"$ref,omitempty"`
}

// finish applies the projection to o, and adds the members of a group. It returns their number.
func (q *request) finish(v *fsm.View, t *resourceType, p projection, o object) (int, error) {
	if p.apply(o, ""); t != groups || !p.returns("members") {
		return 0, nil
	}
	group, _ := record.ParseID(o["id"].(string))
	hasValue, hasRef := p.returns("members.value"), p.returns("members.$ref")
	members := []member{} // authentik adds no members to a group that lacks the attribute
	for id, err := range v.DirectoryMembers(0, q.ID, group) {
		if err == nil && len(members) == maxPage {
			err = q.switchTo(q.scans)
		}
		if err != nil {
			return 0, err
		}
		var m member
		if hasValue {
			m.Value = id.String()
		}
		if hasRef {
			m.Ref = q.location("User", id.String())
		}
		members = append(members, m)
	}
	o["members"] = members
	return len(members), nil
}

// get responds with one resource.
func (q *request) get(t *resourceType, id record.ID, status int) (response, error) {
	var o object
	err := q.read(func(v *fsm.View) (err error) {
		if o, err = t.load(q, v, id); err != nil || o == nil {
			return cmp.Or[error](err, errNotFound)
		}
		_, err = q.finish(v, t, q.projection(t), o)
		return err
	})
	if err == nil {
		q.Writer.Header().Set("Location", q.location(t.name, id.String()))
	}
	return response{status, o}, err
}

// readSearchRequest copies the members of a body to the query.
func (q *request) readSearchRequest() error {
	for _, name := range []string{"filter", "startindex", "count", "attributes", "excludedattributes"} {
		for raw := range valuesOf(field(q.body, name)) {
			text, isText := asText(raw)
			if !isText {
				text = string(raw)
			}
			if q.query.Add(name, text); len(q.query[name]) > maxAttributes {
				return invalid(invalidValue, "invalid %s: must have at most %d elements", name, maxAttributes)
			}
		}
	}
	return checkDepth(q.body)
}

func (q *request) number(name string, fallback int) (int, error) {
	if q.query.Get(name) == "" {
		return fallback, nil
	}
	n, err := strconv.ParseInt(q.query.Get(name), 10, 32)
	if err != nil && !errors.Is(err, strconv.ErrRange) {
		return 0, invalid(invalidValue, "invalid startIndex or count: must be an integer")
	}
	return int(n), nil
}

// A page collects the results of a search.
type page struct {
	start, count int
	resources    []object
	total        int
	members      int
}

func (p *page) isFull() bool { return len(p.resources) >= p.count || p.members >= maxPageMembers }

// search responds with a page of the resources that match the filter.
func (q *request) search(types ...*resourceType) (response, error) {
	bodyErr := q.readSearchRequest()
	start, startErr := q.number("startindex", 1)
	count, countErr := q.number("count", defaultPage)
	if err := cmp.Or(bodyErr, startErr, countErr); err != nil {
		return response{}, err
	}
	p := &page{start: max(start, 1), count: min(count, maxPage)}
	known := slices.Concat(types[0].known, types[len(types)-1].known) // an attribute of the other type is absent
	err := q.read(func(v *fsm.View) error {
		for _, t := range types {
			var err error
			if text := q.query.Get("filter"); text == "" {
				err = q.listAll(v, t, p)
			} else {
				err = q.listMatches(v, t, p, text, known)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	return listResponse(p.resources, p.total, p.start), err
}

func (q *request) add(v *fsm.View, t *resourceType, p *page, o object) error {
	members, err := q.finish(v, t, q.projection(t), o)
	p.resources, p.members = append(p.resources, o), p.members+members
	if err == nil && p.members > maxPage {
		err = q.switchTo(q.scans)
	}
	return err
}

func (q *request) listAll(v *fsm.View, t *resourceType, p *page) error {
	d, err := v.Directory(0, q.ID)
	if err = cmp.Or(err, q.switchTo(q.scans)); err != nil {
		return err
	}
	for o, err := range t.list(q, v, p.start-1-p.total) {
		if err == nil && p.isFull() {
			break
		}
		if err == nil {
			err = q.add(v, t, p, o)
		}
		if err != nil {
			return err
		}
	}
	if t == users {
		p.total += int(d.Users)
	} else {
		p.total += int(d.Groups)
	}
	return nil
}

func (q *request) listMatches(v *fsm.View, t *resourceType, p *page, text string, known schema.Attributes) error {
	c, err := t.parseFilter(text)
	if err != nil {
		return err
	}
	if t == users && q.Entra { // object IDs are stored in lowercase
		for i, literal := range c.literals {
			if guid.MatchString(literal) {
				c.literals[i] = strings.ToLower(literal)
			}
		}
	}
	matches, err := c.compile(known, false)
	if err != nil {
		return err
	}
	candidates, err := q.candidates(v, t, c)
	if err != nil {
		return err
	}
	// A filter can only test members for equality, so a group needs only the members that the filter names.
	memberships := make(map[string][]object)
	for _, literal := range c.literals {
		if id, err := record.ParseID(literal); err == nil && t == groups {
			u, err := v.DirectoryUserByID(0, q.ID, id)
			if err != nil {
				return err
			}
			for _, group := range u.Groups {
				memberships[group.String()] = append(memberships[group.String()], object{"value": literal})
			}
		}
	}
	for o, err := range candidates {
		if err = cmp.Or(err, q.ctx.Err()); err != nil {
			return err
		}
		o["members"] = memberships[o["id"].(string)]
		matched := matches(o)
		if delete(o, "members"); !matched {
			continue
		}
		if p.total++; p.total >= p.start && !p.isFull() {
			if err := q.add(v, t, p, o); err != nil {
				return err
			}
		}
	}
	return nil
}

// candidates lists the resources that can match c. Without an index, it takes a slot for a scan.
func (q *request) candidates(v *fsm.View, t *resourceType, c condition) (iter.Seq2[object, error], error) {
	equal := c.equalities()
	if text, ok := equal["id"]; ok {
		id, _ := record.ParseID(text) // no resource has the zero ID
		return rendered(only(t.load(q, v, id)), func(o object) object { return o }), nil
	}
	for _, attribute := range []string{"externalid", "username", "emails", "emails.value", "displayname"} {
		if value, ok := equal[attribute]; ok {
			if list := t.lookup(q, v, attribute, value); list != nil {
				return list, nil
			}
		}
	}
	return t.list(q, v, 0), q.switchTo(q.scans)
}
