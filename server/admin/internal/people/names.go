package people

import (
	"context"
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/identity/users"
)

// WithNames adds the member names to the JSON object of a result that mentions users. It finds them by
// reflection, so that every operation shows names in the same way.
func (h *Handlers) WithNames(ctx context.Context, c *operation.Call, result any) any {
	if len(h.Names.Issuers) == 0 {
		return result
	}
	m := mentions{Call: c, users: make(map[record.Principal]bool), clients: make(map[string]bool), groups: make(map[record.Subject]bool)}
	m.walk(reflect.ValueOf(result), c.CheckReadsUsers() == nil)
	if len(m.users) == 0 && (len(m.groups) == 0 || len(h.SCIMGroups) == 0) {
		return result
	}
	view, _, err := c.Replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return result
	}
	defer view.Close()
	names := users.Names(view, h.Names.Issuers, m.users, m.clients)
	for g := range m.groups {
		if label := h.sources().GroupLabel(view, g); label != "" {
			names[g.String()] = label
		}
	}
	if len(names) == 0 {
		return result
	}
	object, err := json.Marshal(result)
	if err != nil || len(object) <= len("{}") || object[0] != '{' {
		return result
	}
	member, _ := json.Marshal(names) // strings always encode
	return json.RawMessage(slices.Concat(object[:len(object)-1], []byte(`,"names":`), member, []byte("}")))
}

// mentions collects the clients in a result, and the users and groups whose names the caller is allowed to read.
type mentions struct {
	*operation.Call
	users   map[record.Principal]bool
	clients map[string]bool
	groups  map[record.Subject]bool
}

var (
	principalType = reflect.TypeFor[adminapi.Principal]()
	approvalType  = reflect.TypeFor[adminapi.Approval]()
	objectType    = reflect.TypeFor[adminapi.Object]()
	useType       = reflect.TypeFor[adminapi.UseNumbers]()
	userType      = reflect.TypeFor[adminapi.User]()
	explainedType = reflect.TypeFor[adminapi.Explanation]()
)

func (m *mentions) walk(v reflect.Value, visible bool) {
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		m.walk(v.Elem(), visible)
	case reflect.Slice:
		for i := 0; v.Type().Elem().Kind() != reflect.Uint8 && i < v.Len(); i++ {
			m.walk(v.Index(i), visible)
		}
	case reflect.String:
		if _, id, ok := strings.Cut(v.String(), string(record.SubjectUser)+":"); ok {
			issuer, subject, _ := strings.Cut(id, "#")
			m.add(record.Principal{Issuer: issuer, Subject: subject}, visible)
		}
		if _, id, ok := strings.Cut(v.String(), string(record.SubjectGroup)+":"); ok {
			issuer, name, _ := strings.Cut(id, "#")
			m.addGroup(issuer, name, visible)
		}
	case reflect.Struct:
		m.walkStruct(v, visible)
	default:
	}
}

func (m *mentions) walkStruct(v reflect.Value, visible bool) {
	switch v.Type() {
	case principalType:
		m.add(record.Principal(v.Interface().(adminapi.Principal)), visible)
		return
	case userType:
		u := v.Interface().(adminapi.User)
		for _, name := range u.Groups {
			m.addGroup(u.User.Issuer, name, visible)
		}
	case explainedType:
		if e := v.Interface().(adminapi.Explanation); e.Provisioning != nil {
			who, _ := record.ParseSubject(e.Who)
			for _, g := range e.Provisioning.Groups {
				m.addGroup(who.Issuer, g.Name, visible)
			}
		}
	case objectType:
		var spec map[string]any
		_ = json.Unmarshal(v.Interface().(adminapi.Object).Spec, &spec) // names are optional
		for _, value := range spec {
			m.walk(reflect.ValueOf(value), visible)
		}
	case approvalType: // an approver has to know who is asking
		shown := v.Interface().(adminapi.Approval)
		if m.AllowedAny(record.Pattern{What: record.PatternTool, Server: shown.Server, Name: shown.Tool}, adminapi.OpDecideApproval) {
			m.add(record.Principal(shown.User), true)
			for _, d := range shown.Decisions {
				m.add(record.Principal(d.By), true)
			}
		}
	}
	for field, value := range v.Fields() {
		switch {
		case !field.IsExported():
		case value.Kind() == reflect.String && (field.Name == "Client" || field.Name == "ClientID"):
			m.clients[value.String()] = true
		case value.Kind() == reflect.String && (field.Name == "By" || v.Type() == useType):
			issuer, subject, _ := strings.Cut(value.String(), "#")
			m.add(record.Principal{Issuer: issuer, Subject: subject}, visible)
		default:
			m.walk(value, visible)
		}
	}
}

func (m *mentions) addGroup(issuer, name string, visible bool) {
	if visible && name != "" {
		m.groups[record.Subject{Kind: record.SubjectGroup, Issuer: issuer, Name: name}] = true
	}
}

func (m *mentions) add(p record.Principal, visible bool) {
	if p.Subject != "" && p.Issuer != record.TokenIssuer && (visible || p == m.Caller.Principal) {
		m.users[p] = true
	}
}
