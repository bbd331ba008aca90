package apply

import (
	"context"
	"encoding/json"
	"reflect"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/kinds"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A Replacement is the part of a request that replaces one stored object.
type Replacement struct {
	Kind, name string
	spec       any // a pointer into the request
}

// Replacements returns the objects that r can replace. The requests for the access mode and for
// hidden tools change only what they name, so they need no entry.
func (h *Handlers) Replacements(ctx context.Context, c *operation.Call, r operation.Request) (list []Replacement, err error) {
	add := func(kind, name string, spec any) { list = append(list, Replacement{kind, name, spec}) }
	switch r := r.(type) {
	case *adminapi.PutUpstreamRequest:
		add(record.KindUpstream, r.Alias, &r.UpstreamSpec)
	case *adminapi.PutCredentialRequest:
		add(record.KindCredential, r.Name, &r.CredentialSpec)
	case *adminapi.PutVirtualRequest:
		add(record.KindVirtual, r.Name, &r.VirtualSpec)
	case *adminapi.CreateTokenRequest:
		add(record.KindToken, r.Name, &r.TokenSpec)
	case *adminapi.PutTokenRolesRequest:
		add(record.KindToken, r.Name, &r.TokenRoles)
	case *adminapi.PutLimitRequest:
		add(record.KindLimit, r.Name, &r.LimitSpec)
	case *adminapi.PutFirewallRequest:
		add(record.KindFirewall, "", &r.FirewallSpec)
	case *adminapi.PutAuditSettingsRequest:
		add(record.KindAudit, "", &r.AuditSettings)
	case *adminapi.PutSessionSettingsRequest:
		add(record.KindSessions, "", &r.SessionSettings)
	case *kinds.PutObjectRequest:
		add(r.Kind(), r.Name, r.Spec)
	case *adminapi.ChangeAccessRequest:
		n, err := h.Names.NewResolver(ctx, c)
		if err != nil {
			return nil, err
		}
		for i, role := range r.Roles {
			add(record.KindRole, role.Name, &r.Roles[i])
		}
		for i, grant := range r.Grants {
			if r.Add { // the stored parts remain
				break
			}
			subject, _ := n.ResolveSubject("subject", grant.Subject) // the handler reports errors
			add(record.KindGrant, record.GrantName(grant.Role, subject), &r.Grants[i])
		}
		for i, block := range r.Blocks {
			subject, _ := n.ResolveSubject("subject", block.Subject)
			add(record.KindBlock, subject, &r.Blocks[i])
		}
	}
	return list, nil
}

// CheckClientVersion calls checkKnownFields for each object that r replaces.
func (h *Handlers) CheckClientVersion(ctx context.Context, c *operation.Call, r operation.Request) error {
	if c.Version == 0 {
		return nil
	}
	list, err := h.Replacements(ctx, c, r)
	if len(list) == 0 {
		return err
	}
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return err
	}
	defer view.Close()
	for _, next := range list {
		k, _ := objects.KindNamed(h.AllKinds, next.Kind)
		old, err := k.Get(view, next.name)
		if err != nil {
			return err
		}
		if err := checkKnownFields(c, next.spec, old); err != nil {
			return objects.Prefixed(record.ObjectID{Kind: next.Kind, Name: next.name}.String(), err)
		}
	}
	return nil
}

// checkKnownFields rejects the replacement of old, which can be nil, if old has a value in a field of spec that
// is newer than the client. The client would drop the value, which can be a restriction.
func checkKnownFields(c *operation.Call, spec any, old *objects.Stored) error {
	if c.Version == 0 || old == nil {
		return nil
	}
	stored := reflect.New(reflect.TypeOf(spec).Elem())
	_ = json.Unmarshal(old.Spec, stored.Interface()) // a document has the same fields as a request
	if field := newerField(stored, c.Version); field != "" {
		return fault.New(fault.Invalid, "cannot update with a client of version %d: that would remove the field %s; upgrade the CLI", c.Version, field).
			WithHint("an API client must send every field, and state version %d in %s", fsm.MaxVersion, adminapi.HeaderClientVersion)
	}
	return nil
}

// newerField returns the path of a field in v that has a value and a since tag above version, or "".
func newerField(v reflect.Value, version int) string {
	switch v = reflect.Indirect(v); v.Kind() {
	case reflect.Slice:
		for i := range v.Len() {
			if path := newerField(v.Index(i), version); path != "" {
				return path
			}
		}
	case reflect.Struct:
		for f, value := range v.Fields() {
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",") // "" for an embedded struct
			if since, _ := strconv.Atoi(f.Tag.Get("since")); since > version && !value.IsZero() {
				return name
			}
			if path := newerField(value, version); path != "" {
				return strings.TrimPrefix(name+"."+path, ".")
			}
		}
	}
	return ""
}
