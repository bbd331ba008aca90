package upstreams

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/credential"
	"github.com/mcpraft/mcpraft/server/upstreams/ownsecret"
)

// maxKeepFrom allows for both of an upstream's credentials that can have headers.
const maxKeepFrom = 2

// hasHeader reports whether names has a header, in any letter case.
func hasHeader(names []string, header string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, header) })
}

// fixedHeaderNames returns the names of the fixed headers of u, or nil if their credential does not exist.
func fixedHeaderNames(view *fsm.View, u *record.Upstream) ([]string, error) {
	if u.HeaderCredential == "" {
		return nil, nil
	}
	c, err := operation.Optional(view.Credential(0, u.HeaderCredential))
	if err != nil || c.Name == "" {
		return nil, err
	}
	return record.HeaderNames(c.Header), nil
}

// lineNames returns the names of the lines in the secret of a credential of kind header or variables,
// separated by commas.
func lineNames(header string, variables []string) string {
	return cmp.Or(strings.Join(variables, ","), header)
}

// openLines returns the names and values in a credential of kind header or variables. field names it in the request.
func (h *Handlers) openLines(ctx context.Context, c *operation.Call, kind, field, name string) (none credential.Header, err error) {
	if objects.PlanOf(c) != nil { // the plan may store it later
		for _, d := range objects.PlanOf(c).Documents {
			if spec, ok := d.Value.(*adminapi.CredentialDocument); ok && d.Name == name && spec.Kind == kind && d.Secret != "" {
				return credential.Header{Name: lineNames(spec.Header, spec.Variables), Value: d.Secret}, nil
			}
		}
	}
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return none, err
	}
	defer view.Close()
	stored, err := operation.Optional(view.Credential(0, name))
	switch {
	case err != nil:
		return none, err
	case stored.Kind != kind:
		return none, fault.InvalidField(field, "there is no credential %.80q of kind %s", name, kind).WithHint("to list the credentials, run: mcpraft credentials ls")
	}
	values, err := h.Keys.Open(record.PurposeCredential, []byte(stored.Name), stored.Secret)
	return credential.Header{Name: lineNames(stored.Header, stored.Variables), Value: string(values)}, err
}

// keepValues appends to the secret of r the values that r.KeepFrom provides. No client can read them, so
// only a node can carry a header into another credential.
func (h *Handlers) keepValues(ctx context.Context, c *operation.Call, r *adminapi.PutCredentialRequest) error {
	if len(r.KeepFrom) == 0 {
		return nil
	}
	if r.Kind != record.CredentialHeader && r.Kind != record.CredentialVariables || len(r.KeepFrom) > maxKeepFrom {
		return fault.InvalidField("keep_from", "must have at most %d names, and requires kind header or variables", maxKeepFrom)
	}
	var storedNames, storedValues, values []string
	for _, from := range r.KeepFrom {
		header, err := h.openLines(ctx, c, r.Kind, "keep_from", from)
		if err != nil {
			return err
		}
		names, lines := record.HeaderNames(header.Name), strings.Split(header.Value, "\n")
		n := min(len(names), len(lines))
		storedNames, storedValues = append(storedNames, names[:n]...), append(storedValues, lines[:n]...)
	}
	if r.Secret != "" {
		values = strings.Split(r.Secret, "\n")
	}
	names, noun, same := record.HeaderNames(r.Header), "header", strings.EqualFold
	if r.Kind == record.CredentialVariables {
		names, noun, same = r.Variables, "variable", func(a, b string) bool { return a == b }
	}
	for _, name := range names[min(len(values), len(names)):] {
		i := slices.IndexFunc(storedNames, func(stored string) bool { return same(stored, name) })
		if i < 0 {
			return fault.InvalidField("keep_from", "none of its credentials has the %s %.80q", noun, name).WithHint("add the value of that %s to the secret", noun)
		}
		values = append(values, storedValues[i])
	}
	r.Secret = strings.Join(values, "\n")
	return nil
}

// withFixedHeaders returns a context in which OAuth discovery sends the headers of the named credential to the
// origin of server. An empty name means none.
func (h *Handlers) withFixedHeaders(ctx context.Context, c *operation.Call, server, name string) (context.Context, error) {
	if name == "" {
		return ctx, nil
	}
	header, err := h.openLines(ctx, c, record.CredentialHeader, "header_credential", name)
	return credential.ForOrigin(ctx, server, header), err
}

// inheritedHeaders returns the fixed headers that the login of r can send without a permission of its own: those
// of the upstream u, if u uses the login and has the origin.
func inheritedHeaders(r *adminapi.PutCredentialRequest, u *record.Upstream) string {
	if u.Credential != r.Name || (&record.Login{Origins: u.Origins()}).Unpinned(&record.Upstream{URL: r.Login.ServerURL}) != "" {
		return ""
	}
	return u.HeaderCredential
}

// leavesUpstream reports whether the discovery of l could send the fixed headers of u to another server, which
// can be at another path of the same origin. A stored issuer is no exception, because the caller may have stored it.
func leavesUpstream(l *adminapi.LoginSpec, u *record.Upstream) bool {
	address, _ := redact.Restore(l.ServerURL, u.URL)
	return !slices.Contains(u.URLs(), address) || oauth.SameOrigin(l.Issuer, address)
}

// checkControls denies the request unless the caller is allowed to replace the values of a credential.
func checkControls(d *objects.Delegate, credential string) error {
	if err := d.Require(d.Backing, adminapi.OpPutCredential.String(), operation.CredentialNamed(credential)); err != nil {
		return err
	}
	return checkCredentialUsers(d, credential)
}

// checkLiftHeaders denies a change after which the server of u could be called without its fixed headers,
// which can restrict it, unless the caller could also replace their values.
func checkLiftHeaders(d *objects.Delegate, u *record.Upstream) error {
	var err error
	if u.HeaderCredential != "" {
		err = checkControls(d, u.HeaderCredential)
	}
	if err == nil && ownsecret.Headers.Is(u.Alias, u.Credential) { // they have no other credential to accompany
		var own record.Credential
		own, err = operation.Optional(d.View.Credential(0, u.Credential))
		if slices.ContainsFunc(record.HeaderNames(own.Header), func(name string) bool { return !redact.IsKeyHeader(name) }) {
			err = checkControls(d, u.Credential)
		}
	}
	if fault.Of(err) != fault.Forbidden {
		return err
	}
	return fault.New(fault.Forbidden, "permission denied: this change would avoid the fixed headers of %s, and you are not allowed to change their credential", d.UpstreamCalled(u.Alias)).
		WithHint("ask an administrator to make the change")
}

// checkHeaderUse checks the stored headers that r copies or sends, and the fixed headers that it would override.
func (h *Handlers) checkHeaderUse(d *objects.Delegate, r *adminapi.PutCredentialRequest) error {
	old, err := operation.Optional(d.View.Credential(0, r.Name))
	if err != nil {
		return err
	}
	used := slices.Clone(r.KeepFrom)
	if l := r.Login; l != nil {
		named, err := h.openUpstream(d.View, l.Upstream)
		if err != nil {
			return err
		}
		inherited := inheritedHeaders(r, &named)
		if sent := cmp.Or(l.HeaderCredential, inherited); sent != "" && (sent != inherited || leavesUpstream(l, &named)) {
			used = append(used, sent)
		}
	}
	for _, name := range used[:min(len(used), maxKeepFrom+1)] { // the handler rejects more
		if err := checkControls(d, name); err != nil {
			return err
		}
	}
	added := slices.DeleteFunc(record.HeaderNames((&record.Credential{Header: r.Header, Query: r.Query}).SentIn()), func(name string) bool {
		return old.Name != "" && hasHeader(record.HeaderNames(old.SentIn()), name)
	})
	aliases, err := upstreamsUsing(d, r.Name)
	for _, alias := range aliases {
		u, err := d.View.Upstream(0, alias)
		if err != nil {
			return err
		}
		fixed, err := fixedHeaderNames(d.View, &u)
		if err == nil && u.Credential == r.Name && slices.ContainsFunc(added, func(name string) bool { return hasHeader(fixed, name) }) {
			err = checkLiftHeaders(d, &u)
		}
		if err != nil {
			return err
		}
	}
	return err
}
