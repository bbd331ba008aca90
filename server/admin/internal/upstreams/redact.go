package upstreams

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/sealedurl"
)

// restoreUpstreamURLs replaces each redacted URL of r with the stored URL that it stands for, so
// that a client can read an upstream and write it back without losing a key. It returns the stored
// upstream, with its URLs opened.
func (h *Handlers) restoreUpstreamURLs(ctx context.Context, c *operation.Call, r *adminapi.PutUpstreamRequest) (old record.Upstream, err error) {
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return old, err
	}
	defer view.Close()
	old, err = view.Upstream(0, r.Alias)
	if err != nil && fault.Of(err) != fault.NotFound {
		return old, err
	}
	unopened := sealedurl.Open(h.Keys, &old) // complete URLs can still replace them
	// URLs that differ only in their keys are matched in order.
	unused := append([]string{old.URL}, old.FallbackURLs...)
	given := append([]string{r.URL}, r.FallbackURLs...)
	for i := range given {
		address, ok := redact.Restore(given[i], unused...)
		switch {
		case !ok:
			return old, redactedURLError("URL", r.IfMatch, old.Revision)
		case unopened != nil && redact.IsListed(address):
			return old, unopened
		}
		if at := slices.Index(unused, address); at >= 0 {
			unused = slices.Delete(unused, at, at+1)
		}
		given[i] = address
	}
	r.URL = given[0]
	copy(r.FallbackURLs, given[1:])
	return old, nil
}

// openUpstream returns an upstream with its URLs opened, or the zero value if it does not exist.
func (h *Handlers) openUpstream(view *fsm.View, alias string) (record.Upstream, error) {
	u, err := operation.Optional(view.Upstream(0, alias))
	if err == nil {
		err = sealedurl.Open(h.Keys, &u)
	}
	return u, err
}

// sealURLs seals the secrets in the URLs of u.
func (h *Handlers) sealURLs(ctx context.Context, c *operation.Call, u *record.Upstream) error {
	if !sealedurl.Exposed(u) {
		return nil
	}
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return err
	}
	defer view.Close()
	old, err := operation.Optional(view.Upstream(0, u.Alias))
	if err != nil {
		return err
	}
	return sealedurl.Seal(h.Keys, u, old.SealedURLs)
}

// restoreMetadata returns a copy of given with the stored values in place of their redacted forms.
func restoreMetadata(given, stored map[string]string) (map[string]string, error) {
	restored, shown := maps.Clone(given), redact.Metadata(stored)
	for _, name := range slices.Sorted(maps.Keys(given)) {
		switch given[name] {
		case shown[name]:
			restored[name] = stored[name]
		case redact.HiddenValue:
			return nil, fault.New(fault.Invalid, "metadata.%s is redacted, and the cluster has no value to keep", name).WithHint("give the value, or remove the key")
		}
	}
	return restored, nil
}

// restoreOrigin returns a copy of r's origin with the stored values of its hidden inputs. Only a full
// administrator can write a value that responses hide, or retain such a value with another URL. Other
// callers could use the result to test a guess.
func restoreOrigin(c *operation.Call, r *adminapi.PutUpstreamRequest, old *record.Upstream) *record.UpstreamOrigin {
	if r.Origin == nil {
		return nil
	}
	origin, stored := *r.Origin, maps.Clone(cmp.Or(old.Origin, new(record.UpstreamOrigin)).Inputs)
	plan, _ := c.Plan.(*objects.Planner)
	if plan != nil {
		c = plan.Call // a viewer's dry run simulates an administrator
	}
	if !c.IsAdmin() {
		maps.DeleteFunc(stored, func(name, _ string) bool { return r.URL != old.URL || origin.Inputs[name] != redact.HiddenValue })
		origin.Inputs = redact.Inputs(origin.Inputs, r.URL)
	}
	origin.Inputs = redact.RestoreInputs(origin.Inputs, stored)
	for _, name := range slices.Sorted(maps.Keys(r.Origin.Inputs)) {
		if _, ok := origin.Inputs[name]; !ok && plan != nil {
			plan.Warn("upstream %s: the value of input %.80q is not stored, so an upgrade can require it again; a full administrator can replace its key in origin.inputs with NAME: VALUE", r.Alias, name)
		}
	}
	return &origin
}

// restoreCredentialURLs is restoreUpstreamURLs for a credential.
func restoreCredentialURLs(ctx context.Context, c *operation.Call, r *adminapi.PutCredentialRequest) error {
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return err
	}
	defer view.Close()
	old, err := view.Credential(0, r.Name)
	if err != nil && fault.Of(err) != fault.NotFound {
		return err
	}
	address, ok := redact.Restore(r.TokenURL, old.TokenURL)
	if !ok {
		return redactedURLError("token_url", r.IfMatch, old.Revision)
	}
	if address == old.TokenURL && r.Resource == redact.Text(old.Resource) {
		r.Resource = old.Resource
	}
	r.TokenURL = address
	return nil
}

// redactedURLError rejects a redacted URL that matches no stored URL. If the record has changed
// since the client read it, the error makes the client read it again.
func redactedURLError(field string, ifMatch, revision uint64) error {
	if ifMatch != 0 && revision != 0 && ifMatch != revision {
		return fault.New(fault.Precondition, "cannot replace the record: it is at revision %d, not %d", revision, ifMatch).
			WithHint("read the record again")
	}
	return fault.InvalidField(field, "must be complete, or exactly as listed: a redacted key is kept only if the URL is unchanged").
		WithHint("give the whole URL, with the key in place of %s and without #redacted", redact.Mask)
}
