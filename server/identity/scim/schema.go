package scim

import (
	"encoding/json"
	"iter"
	"net/http"
	"slices"
	"strings"

	"github.com/elimity-com/scim/schema"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
)

const corePrefix = "urn:ietf:params:scim:schemas:core:2.0:"

// An object is a JSON object.
type object = map[string]any

// A resourceType describes users or groups.
type resourceType struct {
	name   string
	schema schema.Schema     // the attributes that are stored
	known  schema.Attributes // also those that are ignored, and the common attributes

	// load returns nil if there is no such resource. Its result has no members.
	load func(q *request, v *fsm.View, id record.ID) (object, error)
	// list omits the first skip resources.
	list func(q *request, v *fsm.View, skip int) iter.Seq2[object, error]
	// lookup lists the resources whose attribute can equal value. It returns nil without an index.
	lookup func(q *request, v *fsm.View, attribute, value string) iter.Seq2[object, error]
}

var (
	users = describe(&resourceType{name: "User", load: loadUser, list: listUsers, lookup: lookupUsers}, schema.CoreUserSchema(),
		schema.ExtensionEnterpriseUser().Attributes,
		schema.SimpleCoreAttribute(schema.SimpleStringParams(schema.StringParams{Name: "userName", Required: true, Uniqueness: schema.AttributeUniquenessServer()})),
		coreAttribute("name"), coreAttribute("displayName"), coreAttribute("active").WithRequired(true),
		schema.ComplexCoreAttribute(schema.ComplexParams{Name: "emails", MultiValued: true, SubAttributes: []schema.SimpleParams{
			schema.SimpleStringParams(schema.StringParams{Name: "value"}),
			schema.SimpleStringParams(schema.StringParams{Name: "type", CanonicalValues: []string{"work", "home", "other"}}),
			schema.SimpleBooleanParams(schema.BooleanParams{Name: "primary"}),
		}}),
	)
	groups = describe(&resourceType{name: "Group", load: loadGroup, list: listGroups, lookup: lookupGroups}, schema.CoreGroupSchema(), nil,
		schema.SimpleCoreAttribute(schema.SimpleStringParams(schema.StringParams{Name: "displayName", Required: true, Uniqueness: schema.AttributeUniquenessServer()})),
		schema.ComplexCoreAttribute(schema.ComplexParams{Name: "members", MultiValued: true, SubAttributes: []schema.SimpleParams{
			schema.SimpleStringParams(schema.StringParams{Name: "value", Mutability: schema.AttributeMutabilityImmutable()}),
			schema.SimpleReferenceParams(schema.ReferenceParams{Name: "$ref", Mutability: schema.AttributeMutabilityImmutable(), ReferenceTypes: []schema.AttributeReferenceType{"User"}}),
		}}),
	)
)

func coreAttribute(name string) schema.CoreAttribute {
	a, _ := schema.CoreUserSchema().Attributes.ContainsAttribute(name)
	return a
}

func describe(t *resourceType, core schema.Schema, extension schema.Attributes, stored ...schema.CoreAttribute) *resourceType {
	t.known = slices.Concat(core.Attributes, extension, schema.CommonAttributes())
	t.schema, t.schema.Attributes = core, stored
	return t
}

// relative returns an attribute path in lowercase, without the URN of t's schema.
func (t *resourceType) relative(path string) string {
	return strings.TrimPrefix(strings.ToLower(strings.TrimSpace(path)), strings.ToLower(t.schema.ID)+":")
}

// discover serves the endpoints of RFC 7644, section 4.
func (q *request) discover(endpoint, id string) (response, error) {
	var list []object
	add := func(kind, path string, o object) {
		o["schemas"], o["meta"] = []string{corePrefix + kind}, object{"resourceType": kind, "location": q.base + path}
		list = append(list, o)
	}
	switch endpoint {
	case "serviceproviderconfig", "serviceproviderconfigs":
		unsupported := object{"supported": false}
		add("ServiceProviderConfig", "/ServiceProviderConfig", object{
			"patch": object{"supported": true}, "filter": object{"supported": true, "maxResults": maxPage},
			"bulk":           object{"supported": false, "maxOperations": 0, "maxPayloadSize": 0},
			"changePassword": unsupported, "sort": unsupported, "etag": unsupported,
			"authenticationSchemes": []object{{"type": "oauthbearertoken", "name": "Bearer token", "description": "A line of the issuer's scim.token_file.", "primary": true}},
		})
	case "resourcetypes":
		for _, t := range []*resourceType{users, groups} {
			add("ResourceType", "/ResourceTypes/"+t.name, object{"id": t.name, "name": t.name, "description": t.name, "endpoint": "/" + t.name + "s", "schema": t.schema.ID})
		}
	case "schemas":
		for _, t := range []*resourceType{users, groups} {
			var o object
			data, _ := t.schema.MarshalJSON() // the schemas are constant
			_ = json.Unmarshal(data, &o)
			add("Schema", "/Schemas/"+t.schema.ID, o)
		}
	default:
		return response{}, errNoEndpoint
	}
	if err := q.receive(&q.groups, http.MethodGet); err != nil {
		return response{}, err
	}
	if err := q.read(func(*fsm.View) error { return nil }); err != nil { // a connection test must not pass too early
		return response{}, err
	}
	switch {
	case q.query.Has("filter"):
		return response{}, &scimError{status: http.StatusForbidden, detail: "this endpoint has no filters; omit the parameter"}
	case id == "" && len(list) > 1:
		return listResponse(list, len(list), 1), nil
	}
	for _, o := range list {
		if own, _ := o["id"].(string); strings.EqualFold(own, id) {
			return response{http.StatusOK, o}, nil
		}
	}
	return response{}, errNoEndpoint
}
