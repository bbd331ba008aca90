package upstreams

import (
	"cmp"
	"context"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/useraccount"
)

// credentialDocument returns the spec with which an export declares c. For a login, it omits what
// the cluster has discovered or registered.
func credentialDocument(c *record.Credential) any {
	spec := adminapi.CredentialDocument{CredentialSpec: adminapi.CredentialOf(c).CredentialSpec, KeepSecret: len(c.Secret) > 0}
	if !c.HasConnections() {
		return spec
	}
	l := &c.Login
	spec.Login = &adminapi.LoginSpec{Personal: l.Personal, Origins: l.Origins, Issuer: l.Issuer, Registration: l.Registration, Params: l.Params, OmitResource: l.OmitResource}
	if l.Issuer == useraccount.Undiscovered { // in a plan
		spec.Login.Issuer = ""
	}
	if l.Explicit {
		spec.Login.AuthorizeURL = l.AuthorizeURL
	} else {
		spec.TokenURL = ""
	}
	if l.RedirectURL != "" {
		spec.Login.Upstream = useraccount.CallbackAlias(c)
	}
	if l.Registration == record.RegistrationManual {
		spec.Login.AuthMethod = l.AuthMethod
	} else {
		spec.ClientID, spec.KeepSecret = "", false
	}
	return spec
}

// credentialSecrets returns the parts of a credential that its document omits or redacts.
func (h *Handlers) credentialSecrets(p *objects.Planner, o *objects.Stored) string {
	c := objects.RecordOf[record.Credential](o)
	if len(c.Secret) == 0 {
		return ""
	}
	secret, err := h.Keys.Open(record.PurposeCredential, []byte(c.Name), c.Secret)
	if err != nil {
		secret = c.Secret // differs from any new secret, so an apply repairs the credential
	}
	text := string(secret)
	if redact.Listed(c.TokenURL) != c.TokenURL || redact.Text(c.Resource) != c.Resource {
		text += "\n" + c.TokenURL + "\n" + c.Resource
	}
	return text
}

func checkCredentialDocument(d *objects.Document) error {
	spec := d.Value.(*adminapi.CredentialDocument)
	c := credentialRecord(d.Name, &spec.CredentialSpec)
	c.TokenURL, _ = redact.CutListed(c.TokenURL)
	given := spec.ValueFile+spec.ValueEnv+d.Secret != ""
	if given || spec.KeepSecret || c.ClientAssertion == "" {
		c.Secret = []byte("unread")
	}
	switch {
	case spec.ValueFile != "" && spec.ValueEnv != "", given && spec.KeepSecret:
		return fault.New(fault.Invalid, "only one of value_file, value_env and keep_secret can be set")
	case c.HasConnections():
		return record.ValidCredentialName(d.Name) // the other rules depend on the provider
	case !given && !spec.KeepSecret && c.ClientAssertion == "":
		return cmp.Or[error](c.Validate(), fault.New(fault.Invalid, "the secret is missing").WithHint("set value_file or value_env"))
	}
	return c.Validate()
}

func putCredentialDocument(p *objects.Planner, d *objects.Document, old *objects.Stored) error {
	spec := d.Value.(*adminapi.CredentialDocument)
	r := &adminapi.PutCredentialRequest{WriteOptions: old.IfMatch(), Name: d.Name}
	r.CredentialSpec, r.Secret = spec.CredentialSpec, d.Secret
	switch {
	case spec.KeepSecret && old == nil:
		return fault.New(fault.Invalid, "keep_secret is set, but the cluster has no secret to keep").WithHint("replace keep_secret with value_file or value_env")
	case spec.KeepSecret && keepsOnlyStoredLines(&spec.CredentialSpec, objects.RecordOf[record.Credential](old)):
		r.KeepFrom = []string{d.Name}
	case spec.KeepSecret && !IsDiscovered(&spec.CredentialSpec): // a login keeps its secret only for the same client and provider
		return fault.New(fault.Invalid, "cannot change the credential with keep_secret, because the change could send the secret elsewhere").
			WithHint("replace keep_secret with value_file or value_env")
	case (&record.Credential{Kind: spec.Kind}).HasConnections():
		r.Login = new(*cmp.Or(spec.Login, new(adminapi.LoginSpec)))
		r.Login.Disconnect = r.Login.Disconnect || p.Spec.Force
		if err := completeLogin(p, d.Name, r); err != nil {
			return err
		}
	}
	err := p.Run(adminapi.OpPutCredential, r)
	if e := fault.As(err); e != nil && e.Details[adminapi.DetailDisconnects] != "" {
		e.Hint = "to disconnect them, add --force, or set login.disconnect in the document"
	}
	return err
}

// keepsOnlyStoredLines reports whether spec has only headers or variables that stored has too, as after a forced
// command has added one. Each value then goes where it went before.
func keepsOnlyStoredLines(spec *adminapi.CredentialSpec, stored *record.Credential) bool {
	hasLines := spec.Kind == record.CredentialHeader || spec.Kind == record.CredentialVariables
	if !hasLines || spec.Kind != stored.Kind {
		return false
	}
	storedNames := record.HeaderNames(lineNames(stored.Header, stored.Variables))
	isNew := func(name string) bool { return !slices.Contains(storedNames, name) }
	return !slices.ContainsFunc(record.HeaderNames(lineNames(spec.Header, spec.Variables)), isNew)
}

// completeLogin fills in the settings of a login that follow from the upstream that uses it.
func completeLogin(p *objects.Planner, name string, r *adminapi.PutCredentialRequest) error {
	l := r.Login
	var users []record.Upstream
	for _, d := range p.Documents {
		if spec, ok := d.Value.(*adminapi.UpstreamDocument); ok && spec.Credential == name {
			u := upstreamRequest(d)
			users = append(users, u.Record(u.Alias))
		}
	}
	if len(users) == 0 && (l.Origins == nil || r.Kind == record.CredentialLogin && (l.Upstream == "" || l.ServerURL == "")) {
		return fault.New(fault.Invalid, "no upstream in the files uses this credential").
			WithHint("declare the upstream, or set login.origins and, for kind login, also login.upstream and login.server_url")
	}
	derived := l.Origins == nil
	for _, u := range users {
		if derived {
			l.Origins = append(l.Origins, u.Origins()...)
		}
		if IsDiscovered(&r.CredentialSpec) && cmp.Or(l.Upstream, u.Alias) == u.Alias {
			l.Upstream, l.ServerURL, l.ServerCA = u.Alias, cmp.Or(l.ServerURL, u.URL), cmp.Or(l.ServerCA, u.ServerCA)
			if l.ServerURL == u.URL {
				l.HeaderCredential = cmp.Or(l.HeaderCredential, u.HeaderCredential)
			}
		}
	}
	return nil
}

// discovers reports whether saving the named login contacts its server and its provider.
func discovers(c *operation.Call, credential string) bool {
	p := objects.PlanOf(c)
	if p != nil && p.Single {
		return !p.Spec.DryRun
	}
	return p == nil || p.Discover[credential]
}

// configureLogin is Manager.Configure, except in a plan that has not been accepted yet, which must
// not contact a provider or register a client.
func (h *Handlers) configureLogin(ctx context.Context, c *operation.Call, s useraccount.Setup, old *record.Credential) (record.Credential, error) {
	if discovers(c, s.Name) || s.TokenURL != "" { // explicit endpoints need no request
		return h.Connections.Configure(ctx, s, old)
	}
	return h.Connections.Predict(s, old)
}
