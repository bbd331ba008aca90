package upstreams

import (
	"cmp"
	"context"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/rest"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/openapi"
)

// readCredential reads the settings of the upstream's credential, except for --print, which needs no
// cluster. Without them, the node still rejects an argument that would overwrite the credential.
func (i *apiImport) readCredential(spec *adminapi.UpstreamSpec) error {
	if spec.Credential+spec.HeaderCredential == "" || i.flags.print {
		return nil
	}
	return i.app.WithClient(i.cmd, func(ctx context.Context, c *adminapi.Client) error {
		i.fixedHeaders, _ = sealedHeaders(ctx, c, spec.HeaderCredential) // on error, the node checks them
		if spec.Credential == "" {
			return nil
		}
		stored, _, err := c.Credential(ctx, &adminapi.CredentialRequest{Name: spec.Credential})
		if i.credential = stored.CredentialSpec; fault.Of(err) == fault.Forbidden {
			return nil
		}
		return err
	})
}

// reserved returns the parameters that the gateway adds to the upstream's requests.
func (i *apiImport) reserved(spec *adminapi.UpstreamSpec) rest.Reserved {
	r := rest.Reserved{
		Headers: slices.Concat(record.HeaderNames(i.credential.Header), i.fixedHeaders, spec.ForwardHeaders, []string{spec.IdentityHeader}),
		Query:   slices.Clone(i.credential.Query),
	}
	for _, h := range i.headers {
		r.Headers = append(r.Headers, h.name)
	}
	if name, inQuery := strings.CutPrefix(i.flags.accounts.key, record.QueryPrefix); inQuery {
		r.Query = append(r.Query, name)
	} else {
		r.Headers = append(r.Headers, name)
	}
	if base, err := url.Parse(spec.URL); err == nil {
		r.Query = slices.AppendSeq(r.Query, maps.Keys(base.Query()))
	}
	return r
}

func (i *apiImport) sendsCredentials(spec *adminapi.UpstreamSpec) bool {
	return i.accounts != nil || len(i.headers)+len(spec.ForwardHeaders) > 0 ||
		cmp.Or(spec.Credential, spec.SecretRef, spec.ClientCredential, spec.HeaderCredential, spec.IdentityHeader, i.keyPair) != ""
}

// scheme returns the first scheme of the description that has one of the kinds, or nil.
func (i *apiImport) scheme(kinds ...string) *openapi.Scheme {
	for _, scheme := range i.result.Schemes {
		if slices.Contains(kinds, scheme.Kind) {
			return &scheme
		}
	}
	return nil
}

// completeLogin takes the scopes and endpoints of a new login from the description, unless flags set
// them. With --issuer, the cluster discovers the endpoints instead.
func (i *apiImport) completeLogin() error {
	l := i.accounts
	if l == nil || l.mode != adminapi.LoginPersonal && l.mode != adminapi.LoginShared || i.credential.Kind == record.CredentialLogin {
		return nil
	}
	if scheme := i.scheme(openapi.AuthorizationCode, "openIdConnect"); scheme != nil {
		l.scopes = orList(l.scopes, scheme.Scopes)
	}
	code, unsafe := i.scheme(openapi.AuthorizationCode), i.scheme("implicit", "password")
	switch {
	case l.issuer != "" || l.authorizeURL != "" && l.tokenURL != "", code == nil && unsafe == nil:
		return nil
	case code == nil:
		return fault.New(fault.Invalid, "cannot set up a login: the description has the OAuth %s flow, but not the authorization code flow", unsafe.Kind).
			WithHint("if the provider supports authorization codes, add --authorize-url and --token-url; otherwise use --personal-key")
	case l.clientID == "" || l.secret == "":
		return fault.New(fault.Invalid, "a login at the description's OAuth endpoints requires a registered client with a secret").
			WithHint("add --client-id and --client-secret-file; if the provider publishes OAuth metadata, use --issuer instead")
	}
	suggest := func(flag *string, address string) {
		if *flag == "" && address != "" {
			*flag, i.suggested = address, append(i.suggested, address)
		}
	}
	suggest(&l.authorizeURL, code.AuthorizeURL)
	suggest(&l.tokenURL, code.TokenURL)
	return nil
}

// reportAuthentication warns if the API needs a credential or scopes that the upstream lacks.
func (i *apiImport) reportAuthentication(spec *adminapi.UpstreamSpec) {
	if code := i.scheme(openapi.AuthorizationCode); code != nil && i.credential.Kind == record.CredentialLogin {
		granted := orList(i.flags.accounts.scopes, i.credential.Scopes)
		missing := slices.DeleteFunc(slices.Clone(code.Scopes), func(scope string) bool { return slices.Contains(granted, scope) })
		if len(missing) > 0 {
			i.app.Note("warning: the login does not request these scopes of the operations: %s; to change its scopes, use --scope", strings.Join(missing, " "))
		}
	}
	if i.sendsCredentials(spec) || len(i.result.Schemes) == 0 {
		return
	}
	i.app.Note("warning: %s has no credential, but the API declares authentication:", i.alias)
	for _, scheme := range i.result.Schemes {
		i.app.Note("  %s: %s", scheme.Kind, adviceFor(scheme))
	}
}

func adviceFor(scheme openapi.Scheme) string {
	const stored = "use --credential after: mcpraft credentials add NAME "
	switch scheme.Kind {
	case openapi.HeaderKey:
		return "use --header " + shell.Quote(scheme.Name+": KEY")
	case openapi.Bearer:
		return "use --header 'Authorization: Bearer TOKEN'"
	case openapi.QueryKey:
		return stored + "--query " + shell.Quote(scheme.Name) + " --value-file FILE"
	case openapi.Basic:
		return stored + "--basic USER --value-file FILE"
	case openapi.ClientCredentials:
		return stored + "--token-url " + shell.Quote(cmp.Or(scheme.TokenURL, "URL")) + " --client-id ID --client-secret-file FILE"
	case openapi.AuthorizationCode:
		return "use --openapi with --login personal --client-id ID --client-secret-file FILE"
	case "openIdConnect":
		return "use --login personal --issuer URL"
	case "mutualTLS":
		return "use --client-cert FILE --client-key FILE"
	}
	return "if you have a fixed token, use --header"
}

func orList(list, otherwise []string) []string {
	if len(list) > 0 {
		return list
	}
	return otherwise
}
