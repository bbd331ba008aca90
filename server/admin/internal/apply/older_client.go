package apply

import (
	"cmp"
	"context"
	"encoding/json"
	"reflect"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/server/admin/internal/kinds"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/admin/internal/upstreams"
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

// PreserveUnknownFields adds the stored fields that the client does not know to r. It must run
// before the guard, which has to see everything that will be stored.
func (h *Handlers) PreserveUnknownFields(ctx context.Context, c *operation.Call, r operation.Request) error {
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
	var body []byte
	if _, nested := r.(*adminapi.ChangeAccessRequest); c.Args != nil && !nested {
		body = c.Args.Data
	}
	for _, next := range list {
		k, _ := objects.KindNamed(h.AllKinds, next.Kind)
		old, err := k.Get(view, next.name)
		if err != nil {
			return err
		}
		if err := preserve(next.spec, old, max(c.Version, objects.VersionUsed(next.spec, body))); err != nil {
			return err
		}
	}
	if put, ok := r.(*adminapi.PutUpstreamRequest); ok && upstreams.RejectsExtendedOperations(c) {
		return upstreams.RestoreOperations(view, put)
	}
	return nil
}

// preserve copies the fields that are newer than version from old, which can be nil, to spec. It
// skips the fields that spec rules out.
func preserve(spec any, old *objects.Stored, version int) error {
	if old == nil {
		return nil
	}
	from := reflect.New(reflect.TypeOf(spec).Elem())
	_ = json.Unmarshal(old.Spec, from.Interface()) // a document has the same fields as a request
	switch had := from.Interface().(type) {
	case *adminapi.TokenSpec:
		if spec.(*adminapi.TokenSpec).Admin {
			had.Roles = nil
		}
	case *adminapi.UpstreamSpec:
		if (had.Transport == record.TransportStdio) != (spec.(*adminapi.UpstreamSpec).Transport == record.TransportStdio) {
			return nil
		}
		if spec.(*adminapi.UpstreamSpec).Transport != record.TransportREST {
			had.Operations, had.OpenAPI, had.MaxResult = nil, nil, 0
		} else {
			had.EventWebhooks = false
		}
	case *adminapi.CredentialSpec:
		if next := spec.(*adminapi.CredentialSpec); next.Kind != had.Kind || next.Header != "" {
			had.Query, had.User, had.Basic = nil, "", false
		}
		if next := spec.(*adminapi.CredentialSpec); version < fsm.IDJAGSince && had.Kind == record.CredentialExchange && next.Kind == had.Kind {
			next.ClientID = cmp.Or(next.ClientID, had.ClientID) // the client does not know that an exchange can have one
		}
		fitLogin(spec.(*adminapi.CredentialSpec), had)
	case *adminapi.CredentialDocument:
		fitLogin(&spec.(*adminapi.CredentialDocument).CredentialSpec, &had.CredentialSpec)
	case *record.Guardrail:
		if version < 4 {
			fitGuardrail(spec.(*record.Guardrail), had)
		}
	}
	objects.CopyNewer(reflect.ValueOf(spec), from, version)
	if d, ok := spec.(*adminapi.UpstreamDocument); ok {
		spec = &d.UpstreamSpec
	}
	next, ok := spec.(*adminapi.UpstreamSpec)
	if ok && version < fsm.FixedHeadersSince && next.HeaderCredential != "" {
		if err := checkSameOrigins(next, objects.RecordOf[record.Upstream](old)); err != nil {
			return err
		}
	}
	if ok && version < 4 && len(next.Weights) > 0 {
		return fitWeights(next, objects.RecordOf[record.Upstream](old))
	}
	return nil
}

// fitLogin clears the fields of had that next rules out.
func fitLogin(next, had *adminapi.CredentialSpec) {
	if had.Login != nil && (next.Kind != had.Kind || next.Resource != "") {
		had.Login.OmitResource = false
	}
}

// checkSameOrigins rejects a new origin from a client that does not know the fixed headers that it would receive.
func checkSameOrigins(next *adminapi.UpstreamSpec, old *record.Upstream) error {
	u := next.Record(old.Alias)
	u.URL, u.HostHeader = cmp.Or(u.URL, old.URL), "" // url_file leaves URL empty
	if origin := (&record.Login{Origins: old.Origins()}).Unpinned(&u); origin != "" {
		return fault.New(fault.Invalid, "invalid upstream: %s would receive the fixed headers of %s", origin, old.Alias).
			WithHint("upgrade the client, or send header_credential")
	}
	return nil
}

// fitWeights gives each URL of next the weight that it has in old. Otherwise a new order would drain
// the wrong replica.
func fitWeights(next *adminapi.UpstreamSpec, old *record.Upstream) error {
	urls, weights := old.URLs(), slices.Clone(old.Weights)
	next.Weights = nil
	for _, given := range append([]string{cmp.Or(next.URL, old.URL)}, next.FallbackURLs...) { // url_file leaves URL empty
		address, _ := redact.Restore(given, urls...)
		i := slices.Index(urls, address)
		if i < 0 {
			return fault.New(fault.Invalid, "invalid upstream: a new URL of %s needs a weight", old.Alias).
				WithHint("upgrade the client, or send balance and weights")
		}
		next.Weights = append(next.Weights, weights[i])
		urls, weights = slices.Delete(urls, i, i+1), slices.Delete(weights, i, i+1)
	}
	return nil
}

// fitGuardrail clears the version 4 fields of had that next rules out. A secret URL retains its format,
// which an older client cannot send without a URL.
func fitGuardrail(next, had *record.Guardrail) {
	had.QualifiedIDs = had.QualifiedIDs && next.AuthZEN != ""
	address, _ := next.NotifyCredentials()
	if next.Notify+address != "" || next.Action != record.ActionApprove && next.Webhook == "" {
		had.NotifyURLCredential = ""
	} else if had.NotifyURLCredential != "" && next.NotifyFormat+next.NotifyCredential == "" {
		next.NotifyFormat = had.NotifyFormat
	}
}
