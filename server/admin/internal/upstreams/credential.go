package upstreams

import (
	"context"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

const maxSecret = 16 << 10 // bytes

func (h *Handlers) credentialKind() *objects.Kind {
	return objects.Collection[record.Credential, adminapi.Credential]{
		Pattern: record.PatternCredential,
		Ops:     adminapi.ObjectOps{Put: adminapi.OpPutCredential, List: adminapi.OpCredentials, Show: adminapi.OpCredential, Remove: adminapi.OpRemoveCredential},
		Get:     (*fsm.View).Credential, All: (*fsm.View).Credentials, Size: credentialSize, Convert: adminapi.CredentialOf,
		Identify:    func(r *record.Credential) (string, uint64) { return r.Name, r.Revision },
		GuardRemove: operation.Confined, // rejected while an upstream uses it
		Removal: func(name string, ifRevision uint64) fsm.Command {
			return &fsm.RemoveCredential{Name: name, IfRevision: ifRevision}
		},
		Document: credentialDocument, BeforeRemove: h.beforeRemoveCredential,
	}.Declare(&objects.Kind{Check: checkCredentialDocument, Put: putCredentialDocument, Secret: h.credentialSecrets})
}

// saveCredential stores a credential. If a package uses it, the change is planned, so that it waits for a trial.
func (h *Handlers) saveCredential(ctx context.Context, c *operation.Call, r *adminapi.PutCredentialRequest) (adminapi.Receipt, adminapi.Info, error) {
	if err := operation.RejectOptions(r.WriteOptions, false, true, "the request contains a secret"); err != nil {
		return adminapi.Receipt{}, adminapi.Info{}, err
	}
	if objects.PlanOf(c) != nil {
		return h.putCredential(ctx, c, r)
	}
	needsTrial, err := isUsedByPackage(ctx, c, r.Name)
	if err != nil {
		return adminapi.Receipt{}, adminapi.Info{}, err
	}
	if !needsTrial {
		return h.putCredential(ctx, c, r)
	}
	outcome, info, err := h.Transact(ctx, c, r.WriteOptions, r, func(p *objects.Planner) error {
		return p.Run(adminapi.OpPutCredential, new(*r)) // the handler completes its request
	})
	if err != nil {
		return adminapi.Receipt{}, info, err
	}
	info.Revision = outcome.Revision
	return operation.ReceiptOf(outcome), info, nil
}

func (h *Handlers) putCredential(ctx context.Context, c *operation.Call, r *adminapi.PutCredentialRequest) (adminapi.Receipt, adminapi.Info, error) {
	if err := h.keepValues(ctx, c, r); err != nil {
		return adminapi.Receipt{}, adminapi.Info{}, err
	}
	if r.Kind != record.CredentialOAuth && r.AuthMethod+r.Issuer+r.ClientAssertion != "" {
		return adminapi.Receipt{}, adminapi.Info{}, fault.InvalidField("kind", "must be oauth for auth_method, issuer and client_assertion")
	}
	if (r.Kind == record.CredentialVariables) != (len(r.Variables) > 0) {
		return adminapi.Receipt{}, adminapi.Info{}, fault.InvalidField("variables", "must have at least one name for kind variables, and none for another kind")
	}
	if r.Kind == record.CredentialLogin || r.Kind == record.CredentialKey || r.Kind == record.CredentialExchange {
		credential, err := h.loginCredential(ctx, c, r)
		if err != nil {
			return adminapi.Receipt{}, adminapi.Info{}, err
		}
		return h.putLoginCredential(ctx, c, r, &credential)
	}
	if r.Login != nil {
		return adminapi.Receipt{}, adminapi.Info{}, fault.InvalidField("login", "requires kind login, key or exchange")
	}
	if err := validSecret(r); err != nil {
		return adminapi.Receipt{}, adminapi.Info{}, err
	}
	if err := restoreCredentialURLs(ctx, c, r); err != nil {
		return adminapi.Receipt{}, adminapi.Info{}, err
	}
	credential := credentialRecord(r.Name, &r.CredentialSpec)
	credential.CertificateSubject, credential.CertificateExpires = describeKeyPair(r)
	err := h.checkAssertion(&credential, r.Secret)
	if err == nil && r.Secret != "" {
		credential.Secret, err = h.Sealer.Seal(r.Name, []byte(r.Secret))
	}
	if err != nil {
		return adminapi.Receipt{}, adminapi.Info{}, err
	}
	return c.Write(ctx, r.WriteOptions, r, &fsm.PutCredential{Credential: credential, IfRevision: r.IfMatch})
}

// credentialRecord returns the record for spec, without its secret and its login.
func credentialRecord(name string, spec *adminapi.CredentialSpec) record.Credential {
	return record.Credential{
		Name: name, Kind: spec.Kind, Header: spec.Header, Query: spec.Query, User: spec.User, Basic: spec.Basic,
		TokenURL: spec.TokenURL, ClientID: spec.ClientID, Scopes: spec.Scopes, Resource: spec.Resource,
		AuthMethod: spec.AuthMethod, Issuer: spec.Issuer, ClientAssertion: spec.ClientAssertion, Variables: spec.Variables,
	}
}

// checkAssertion validates the token file or the private key of c, if it has either. It records the expiry of
// the key's certificate in c.
func (h *Handlers) checkAssertion(c *record.Credential, secret string) error {
	if c.ClientAssertion != "" {
		_, err := h.Assertions.File(c.ClientAssertion, c.TokenURL)
		return err
	}
	if c.AuthMethod != record.AuthPrivateKey {
		return nil
	}
	key, err := oauth.ParseKey(secret)
	if err != nil {
		return fault.InvalidField("secret", "%v", err)
	}
	if key.Certificate != nil {
		if c.CertificateExpires = record.LogTimeAt(key.Certificate.NotAfter); time.Now().After(key.Certificate.NotAfter) {
			return fault.New(fault.Invalid, "invalid private key: its certificate expired on %s", key.Certificate.NotAfter.Format(time.DateOnly)).
				AtField("secret").
				WithHint("register a new certificate at the provider, and save it in one file with its key")
		}
	}
	return nil
}

// validSecret validates the secret here, because the state machine sees only its sealed form. Its
// errors never contain the secret.
func validSecret(r *adminapi.PutCredentialRequest) error {
	names := record.HeaderNames(r.Header)
	for _, name := range names {
		if err := upstream.ValidHeader(name); err != nil {
			return fault.New(fault.Invalid, "%v", err)
		}
	}
	noun := "header"
	if len(r.Query) > 0 {
		names, noun = r.Query, "query parameter"
	}
	unfit := func(c rune) bool { return (c < ' ' || c >= 0x7f) && (c != '\n' || len(names) == 1) }
	if r.Kind == record.CredentialBasic { // it is sent in base64
		unfit, noun = unicode.IsControl, "password"
	}
	switch lines := strings.Split(r.Secret, "\n"); {
	case r.ClientAssertion != "": // the record's rules reject a secret
	case strings.TrimSpace(r.Secret) == "":
		return fault.New(fault.Invalid, "secret is missing").
			AtField("secret").
			WithReason(fault.ReasonMissing)
	case len(r.Secret) > maxSecret:
		return fault.New(fault.TooLarge, "invalid secret: it has %d bytes, the limit is %d", len(r.Secret), maxSecret).
			AtField("secret")
	case r.AuthMethod != "": // see checkAssertion
	case r.Kind == record.CredentialVariables:
		_, err := new(credentialRecord(r.Name, &r.CredentialSpec)).Environment(r.Secret)
		return err
	case r.Kind == record.CredentialCertificate:
		return validKeyPair(r.Secret)
	case strings.ContainsFunc(r.Secret, unfit):
		at := strings.IndexFunc(r.Secret, unfit)
		line := strings.Count(r.Secret[:at], "\n")
		if r.Kind == record.CredentialBasic || line >= len(names) {
			return fault.InvalidField("secret", "the character at byte %d is not allowed in a %s", at, noun)
		}
		at -= strings.LastIndexByte(r.Secret[:at], '\n') + 1
		return fault.New(fault.Invalid, "invalid value for %s: the character at byte %d is not allowed in a %s", names[line], at, noun).
			AtField("secret").
			WithHint("use only printable ASCII, and encode other characters as the server expects")
	case len(lines) != len(names):
		return fault.InvalidField("secret", "it has %d lines for %d %ss; put each value on a separate line, in the order of the %[3]ss", len(lines), len(names), noun)
	}
	return nil
}

func (h *Handlers) beforeRemoveCredential(ctx context.Context, c *operation.Call, name string) (done func(uint64), err error) {
	if err := unusedCredential(ctx, c, name); err != nil {
		return nil, err
	}
	old, connected, err := credentialInUse(ctx, c, name)
	if len(connected) > 0 && objects.DocumentPlanOf(c) != nil && !objects.PlanOf(c).Spec.Force { // restoring the file would not restore the accounts
		return nil, fault.New(fault.Conflict, "it has connected accounts, which would be disconnected").WithHint("to disconnect them, add --force")
	}
	return func(uint64) { h.revokeAfterCommit(ctx, c, &old, connected) }, err
}

// revokeAfterCommit asks the provider to revoke the tokens of connections that a change invalidates.
func (h *Handlers) revokeAfterCommit(ctx context.Context, c *operation.Call, old *record.Credential, connected []record.Connection) {
	if len(connected) > 0 {
		objects.AfterCommit(ctx, c, func(ctx context.Context) { h.Connections.Revoke(ctx, old, connected) })
	}
}

// unusedCredential returns an error if an upstream uses the credential. An upstream that is created
// concurrently fails on its first call instead.
func unusedCredential(ctx context.Context, c *operation.Call, name string) error {
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return err
	}
	defer view.Close()
	users, err := view.Referrers(record.ObjectID{Kind: record.KindCredential, Name: name})
	for _, user := range users {
		switch {
		case user.Kind == record.KindUpstream:
			return fault.New(fault.Conflict, "%s uses credential %s", c.UpstreamCalled(user.Name), name).
				WithHint("remove the upstream or change its credential first")
		case objects.DocumentPlanOf(c) == nil: // a plan checks its references itself
			return fault.New(fault.Conflict, "%s uses credential %s", user, name).WithHint("remove it or change its credential first")
		}
	}
	return err
}

func credentialSize(c *record.Credential) int {
	return 512 + len(strings.Join(slices.Concat(c.Query, c.Variables, c.Login.Origins, c.Login.Params), "")) + len(c.Login.Issuer+c.Login.AuthorizeURL+c.Login.RevokeURL+c.Login.RedirectURL) +
		len(c.TokenURL) + len(c.ClientID) + len(c.Issuer) + len(c.User) + len(c.Resource) + len(c.Scopes)*record.MaxKey
}

// A Sealer encrypts the secret of the named upstream credential, and opens the variables for a trial.
type Sealer interface {
	Seal(name string, secret []byte) ([]byte, error)
	OpenVariables(c *record.Credential) (map[string]string, error)
}
