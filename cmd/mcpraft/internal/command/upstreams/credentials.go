package upstreams

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// maxSecretFile limits the size of a secret file.
const maxSecretFile = 16 << 10

func newCredentialsCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "credentials",
		Short: "Manage the credentials that the gateway sends to upstreams",
		Long: `Manage the credentials that the cluster sends to upstreams instead of the clients' tokens:
a header with a fixed value, or access tokens from the OAuth client credentials grant.
Secrets are sealed with the cluster's keys and cannot be read back. One node fetches
each access token for the whole cluster.`,
		Example: `  mcpraft credentials add tracker --value-file key.txt --header X-Api-Key
  mcpraft upstreams add tracker https://tracker.example/mcp --credential tracker`,
	}
	rm := credentialKind.RemoveCommand(a)
	rm.Flag("if-revision").Usage = "remove the credential only if it is at this `REVISION`"
	cmd.AddCommand(newCredentialsAddCommand(a), credentialKind.ListCommand(a), credentialKind.ShowCommand(a), rm)
	return cmd
}

func newCredentialsAddCommand(a *cli.App) *cobra.Command {
	var spec adminapi.CredentialSpec
	var valueFile, secretFile, keyFile string
	var audience string
	var headers []string
	var keyPair keyPairFlags
	var ifRevision uint64
	cmd := &cobra.Command{
		Use:   "add NAME",
		Short: "Add or replace a credential",
		Long: `Add a credential. NAME is 1 to 63 characters from a-z, 0-9 and "-". If the name already
exists, the command fails unless --if-revision matches the current revision, in which
case the whole credential is replaced.

With --value-file, the credential is a header whose value is the file's exact contents,
so for Authorization the file must include "Bearer …". For several headers, repeat
--header and put one value per line in the file, in the same order. With --token-url,
the gateway requests access tokens using --client-id and --client-secret-file. Use "-"
as a file name for standard input. Whitespace around a secret is removed.

Two flags replace the client secret. With --private-key-file, the gateway signs a client
assertion for each request (private_key_jwt). With --client-assertion, it sends a token
file that the nodes' configuration allows for the token URL.

With --query, the file holds a key that a REST API takes in the query. With --basic, it
holds the password for basic authentication. With --variable, it holds the values of a
package's environment variables, one per line. A line in quotation marks is a JSON string.

With --client-cert, it is a TLS client certificate for upstreams add --client-credential.`,
		Example: `  mcpraft credentials add tracker --header X-Api-Key --value-file key.txt
  mcpraft credentials add shop --header X-Api-Key --header X-Tenant --value-file two-lines.txt
  mcpraft credentials add maps --query api_key --value-file key.txt
  mcpraft credentials add crm --token-url https://id.example/token --client-id gateway \
      --client-secret-file secret.txt --scope crm.read --resource https://crm.example/
  mcpraft credentials add billing --token-url https://id.example/token --client-id gateway \
      --private-key-file key.pem --issuer https://id.example
  pass show crm | mcpraft credentials add crm --value-file -`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if audience != "" && spec.Resource != "" && audience != spec.Resource {
				return cli.UsageError(cmd, fmt.Errorf("--audience and --resource are aliases, but have different values: %q and %q", audience, spec.Resource))
			}
			spec.Resource = cli.FirstNonEmpty(spec.Resource, audience)
			spec.Header = strings.Join(headers, ",")
			secret, err := keyPair.read(cmd)
			switch {
			case err != nil:
			case keyFile != "" && spec.ClientAssertion != "", keyFile+spec.ClientAssertion != "" && secret+valueFile+secretFile != "":
				err = cli.UsageError(cmd, errors.New("use only one of --private-key-file, --client-assertion, --client-secret-file, --value-file and --client-cert"))
			case spec.Issuer != "" && keyFile == "":
				err = cli.UsageError(cmd, errors.New("--issuer requires --private-key-file"))
			case keyFile+spec.ClientAssertion != "" && (spec.TokenURL == "" || spec.ClientID == ""):
				err = cli.UsageError(cmd, errors.New("--private-key-file and --client-assertion require --token-url and --client-id"))
			case spec.ClientAssertion != "":
				spec.Kind = record.CredentialOAuth
			case keyFile != "":
				spec.Kind, spec.AuthMethod = record.CredentialOAuth, record.AuthPrivateKey
				secret, err = a.ReadPrivateKey(keyFile)
			case secret != "" && valueFile+secretFile != "":
				err = cli.UsageError(cmd, fmt.Errorf("--client-cert cannot be used with --value-file or --client-secret-file"))
			case secret != "":
				spec.Kind = record.CredentialCertificate
			default:
				var file string
				if file, err = selectSecretFile(cmd, &spec, valueFile, secretFile); err == nil {
					secret, err = readSecret(a, file)
				}
			}
			if err != nil {
				return err
			}
			r := &adminapi.PutCredentialRequest{Name: args[0], CredentialSpec: spec, Secret: secret}
			r.IfMatch = ifRevision
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				receipt, info, err := c.PutCredential(ctx, r)
				if err != nil {
					return err
				}
				done := cli.NamedChange{Name: args[0], Change: cli.NewChange(receipt, info)}
				return a.Show(done, func(p *cli.Page) {
					p.Line("saved credential %s  revision %d  index %d", args[0], done.Revision, done.Index)
				})
			})
		},
	}
	f := cmd.Flags()
	f.StringArrayVar(&headers, "header", nil, "`NAME` of the header to send (default Authorization; repeatable)")
	f.StringArrayVar(&spec.Query, "query", nil, "`NAME` of the query parameter to send to a REST API (repeatable)")
	f.StringArrayVar(&spec.Variables, "variable", nil, "`NAME` of an environment variable of a package (repeatable)")
	f.StringVar(&spec.User, "basic", "", "`USER` for basic authentication; if it is empty, the file holds USER:PASSWORD")
	f.StringVar(&valueFile, "value-file", "", "`FILE` that contains the header value, key or password")
	f.StringVar(&spec.TokenURL, "token-url", "", "OAuth: token endpoint `URL`")
	f.StringVar(&spec.ClientID, "client-id", "", "OAuth: the gateway's client `ID`")
	f.StringVar(&secretFile, "client-secret-file", "", "OAuth: `FILE` that contains the client secret")
	f.StringVar(&keyFile, "private-key-file", "", "OAuth: PEM or JWK `FILE` with the client's private key, which is sealed in the cluster")
	f.StringVar(&spec.Issuer, "issuer", "", "OAuth: the provider's issuer `URL`, as the audience of the key's assertions (default: the token URL)")
	f.StringVar(&spec.ClientAssertion, "client-assertion", "", "OAuth: `NAME` of a token file in the nodes' upstreams.client_assertions")
	f.StringArrayVar(&spec.Scopes, "scope", nil, "OAuth: `SCOPE` to request (repeatable)")
	f.StringVar(&spec.Resource, "resource", "", "OAuth: `URL` of the MCP server that the tokens are for, sent as resource and as audience")
	f.StringVar(&audience, "audience", "", "alias for --resource `URL`")
	keyPair.add(cmd)
	f.Uint64Var(&ifRevision, "if-revision", 0, "replace the credential if it is at this `REVISION`")
	return cmd
}

// selectSecretFile sets spec.Kind from the flags and returns the file that holds the secret.
func selectSecretFile(cmd *cobra.Command, spec *adminapi.CredentialSpec, valueFile, secretFile string) (file string, err error) {
	switch {
	case valueFile != "" && (spec.TokenURL != "" || secretFile != ""):
		return "", cli.UsageError(cmd, fmt.Errorf("--value-file cannot be used with --token-url or --client-secret-file"))
	case valueFile != "" && len(spec.Variables) > 0:
		spec.Kind = record.CredentialVariables
		return valueFile, nil
	case valueFile != "" && cmd.Flags().Changed("basic"):
		spec.Kind = record.CredentialBasic
		return valueFile, nil
	case valueFile != "" && len(spec.Query) > 0:
		spec.Kind = record.CredentialQuery
		return valueFile, nil
	case valueFile != "":
		spec.Kind = record.CredentialHeader
		return valueFile, nil
	case spec.TokenURL == "":
		return "", cli.UsageError(cmd, fmt.Errorf("--value-file or --token-url is required"))
	case spec.ClientID == "" || secretFile == "":
		return "", cli.UsageError(cmd, fmt.Errorf("--token-url requires --client-id and --client-secret-file, --private-key-file or --client-assertion"))
	}
	spec.Kind = record.CredentialOAuth
	return secretFile, nil
}

// readSecret reads one secret per line from a file or standard input.
func readSecret(a *cli.App, file string) (string, error) {
	secret, err := a.ReadValue(file, maxSecretFile)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return "", fault.New(fault.NotFound, "cannot read the secret: %v", err)
	case err != nil:
		return "", fault.New(fault.Invalid, "cannot read the secret: %v", err)
	case secret == "":
		return "", fault.New(fault.Invalid, "cannot read the secret: %s is empty", cli.InputName(file))
	}
	return strings.Join(cli.Map(strings.Split(secret, "\n"), savedfile.Trim), "\n"), nil
}

var credentialKind = cli.Kind[adminapi.Credential]{
	Noun:       "credential",
	Sample:     "tracker",
	ListHelp:   cli.Help{Short: "List credentials without their secrets", Example: `  mcpraft credentials ls -o json`},
	ShowHelp:   cli.Help{Short: "Show a credential without its secret"},
	RemoveHelp: cli.Help{Short: "Remove a credential that no upstream uses"},
	List: func(ctx context.Context, c *adminapi.Client, q cli.ListQuery) (adminapi.Page[adminapi.Credential], adminapi.Info, error) {
		return c.Credentials(ctx, &adminapi.CredentialsRequest{ReadOptions: q.ReadOptions, After: q.After, Limit: q.Limit})
	},
	Get: func(ctx context.Context, c *adminapi.Client, name string, o adminapi.ReadOptions) (adminapi.Credential, adminapi.Info, error) {
		return c.Credential(ctx, &adminapi.CredentialRequest{ReadOptions: o, Name: name})
	},
	RemoveOp:    adminapi.OpRemoveCredential,
	HasAccounts: true,
	Remove: func(ctx context.Context, c *adminapi.Client, name string, o adminapi.WriteOptions) (adminapi.Receipt, adminapi.Info, error) {
		return c.RemoveCredential(ctx, &adminapi.RemoveCredentialRequest{WriteOptions: o, Name: name})
	},
	Header: []string{"NAME", "KIND", "HEADER", "TOKEN URL", "ACCESS TOKEN", "UPDATED", "REVISION"},
	NamedRow: func(p *cli.Page, c adminapi.Credential) []string {
		return []string{
			c.Name, c.Kind, credentialHeaders(c), cli.FirstNonEmpty(c.TokenURL, "-"), tokenState(c),
			p.Age(c.Updated), strconv.FormatUint(c.Revision, 10),
		}
	},
	Detail: func(_ context.Context, _ *adminapi.Client, p *cli.Page, c adminapi.Credential) {
		p.Fields(credentialFields(c)...)
	},
}

// credentialHeaders returns the names of the headers, query parameters or variables that carry a credential.
func credentialHeaders(c adminapi.Credential) string {
	if len(c.Variables) > 0 {
		return "env:" + strings.Join(c.Variables, ", env:")
	}
	if len(c.Query) > 0 {
		return record.QueryPrefix + strings.Join(c.Query, ", "+record.QueryPrefix)
	}
	if c.Kind == record.CredentialCertificate || c.Kind == record.CredentialKey && c.Header == "" && !c.Basic {
		return "-"
	}
	return strings.Join(record.HeaderNames(c.Header), ", ")
}

// tokenState describes when the current access token expires.
func tokenState(c adminapi.Credential) string {
	switch {
	case c.Kind != record.CredentialOAuth:
		return "-"
	case c.TokenExpires == 0:
		return "none yet"
	}
	return "until " + cli.FormatTime(c.TokenExpires)
}

func assertionFields(c adminapi.Credential) (fields [][2]string) {
	if c.ClientAssertion != "" {
		return [][2]string{{"client assertion", c.ClientAssertion}}
	}
	if c.AuthMethod != "" {
		fields = [][2]string{{"auth method", c.AuthMethod}, {"issuer", cli.FirstNonEmpty(c.Issuer, "-")}}
	}
	if c.CertificateExpires != 0 {
		fields = append(fields, [2]string{"certificate", "until " + cli.FormatTime(c.CertificateExpires)})
	}
	return fields
}

func credentialFields(c adminapi.Credential) [][2]string {
	fields := [][2]string{{"name", c.Name}, {"kind", c.Kind}, {"header", credentialHeaders(c)}}
	if c.Kind == record.CredentialCertificate {
		fields = append(fields[:2], [][2]string{{"subject", cli.FirstNonEmpty(c.CertificateSubject, "-")}, {"expires", cli.FormatTime(c.CertificateExpires)}}...)
	}
	if c.User != "" {
		fields = append(fields, [2]string{"user", c.User})
	}
	if c.Login != nil {
		fields = append(append(fields, [2]string{"origins", strings.Join(c.Login.Origins, ", ")}), loginFields(c)...)
	}
	if c.Kind == record.CredentialOAuth {
		fields = append(fields, [2]string{"token url", c.TokenURL}, [2]string{"client id", c.ClientID})
		fields = append(append(fields, assertionFields(c)...), [][2]string{
			{"scopes", cli.FirstNonEmpty(strings.Join(c.Scopes, " "), "-")},
			{"resource", cli.FirstNonEmpty(c.Resource, "-")},
			{"access token", tokenState(c)},
		}...)
	}
	return append(fields, [][2]string{
		{"created", cli.FormatTime(c.Created)}, {"updated", cli.FormatTime(c.Updated)}, {"revision", strconv.FormatUint(c.Revision, 10)},
	}...)
}
