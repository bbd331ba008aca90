package provision

import (
	"cmp"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/bundle"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
)

// settings holds the flags from which the first run writes shared.yaml.
type settings struct {
	Nodes, Proxies               []string
	PublicURL, Issuer, ClientID  string
	Backup, Endpoint             string
	AccessKeyFile, secretKeyFile string
	clientSecretFile             string
	KeyFile, AssertionFile       string
	AllowPrivate                 bool

	given      bool // the command line has one of the flags
	askPrivate bool
}

func (s *settings) flags() *pflag.FlagSet {
	f := pflag.NewFlagSet("", pflag.ContinueOnError)
	f.StringSliceVar(&s.Nodes, "nodes", nil, "`HOSTS` of one, three or five nodes, as names or IP addresses separated by commas")
	f.StringVar(&s.PublicURL, "public-url", "", "https `URL` of the load balancer")
	f.StringSliceVar(&s.Proxies, "trusted-proxies", nil, "`ADDRESSES` or ranges of the load balancer, so that nodes see each client's address")
	f.StringVar(&s.Backup, "backup", "", "`DESTINATION` of backups: s3://BUCKET[/PREFIX], a directory that all nodes mount, or none (required for a new cluster)")
	f.StringVar(&s.Endpoint, "s3-endpoint", "", "`URL` of the S3 server (default: Amazon S3)")
	f.StringVar(&s.AccessKeyFile, "s3-access-key-file", "", "`FILE` with the S3 access key (default: each node's environment or, for Amazon S3, its EC2 role)")
	f.StringVar(&s.secretKeyFile, "s3-secret-key-file", "", "`FILE` with the S3 secret key")
	f.StringVar(&s.Issuer, "issuer", "", "`URL` of the OpenID Connect provider at which users sign in; it gets the name corp")
	f.StringVar(&s.ClientID, "client-id", "", "`ID` of the gateway's client at the provider")
	f.StringVar(&s.clientSecretFile, "client-secret-file", "", "`FILE` with that client's secret")
	f.StringVar(&s.KeyFile, "private-key-file", "", "PEM or JWK `FILE` with that client's private key, instead of a secret")
	f.StringVar(&s.AssertionFile, "client-assertion-file", "", "`PATH` on the nodes of a platform's token, which that client sends instead of a secret")
	f.BoolVar(&s.AllowPrivate, "allow-private", false, "allow upstreams at private addresses (default: ask on a terminal)")
	return f
}

// render returns the text of shared.yaml.
func (s *settings) render(name string) ([]byte, error) {
	switch {
	case !slices.Contains([]int{1, 3, 5}, len(s.Nodes)):
		return nil, fault.New(fault.Invalid, "invalid --nodes: a new cluster must have 1, 3 or 5 hosts, not %d", len(s.Nodes)).
			WithHint("use --nodes node-1,node-2,node-3; to change a cluster, name the directory that has its shared.yaml")
	case (s.Issuer != "" || s.PublicURL != "") && !strings.HasPrefix(s.PublicURL, "https://"):
		return nil, fault.New(fault.Invalid, "invalid --public-url: must start with https://, and --issuer requires it").
			WithHint("pass the load balancer's URL, as in --public-url https://mcp.example.org")
	case s.AssertionFile != "" && (!path.IsAbs(s.AssertionFile) || strings.HasPrefix(s.AssertionFile, bundle.Dir+"/")):
		return nil, fault.New(fault.Invalid, "invalid --client-assertion-file: must be an absolute path outside %s", bundle.Dir).
			WithHint("pass the path at which the platform writes its token on each node")
	}
	join, err := peerAddresses(s.Nodes, "7442")
	if err != nil {
		return nil, err
	}
	data := map[string]any{"Flags": s, "Name": name, "Join": join, "Entra": oauth.IsEntraTenant(strings.ToLower(s.Issuer))}
	switch u, err := url.Parse(s.Backup); {
	case err == nil && u.Scheme == "s3" && u.Host != "" && u.User == nil && u.RawQuery+u.Fragment == "":
		data["Bucket"], data["Prefix"], data["Endpoint"] = u.Host, strings.Trim(u.Path, "/"), cmp.Or(s.Endpoint, "https://s3.amazonaws.com")
	case s.Backup != "" && s.Backup != "none" && !path.IsAbs(s.Backup):
		return nil, fault.New(fault.Invalid, "invalid --backup: must be s3://BUCKET[/PREFIX], an absolute path or none").WithHint("for a server other than Amazon S3, add --s3-endpoint URL")
	case s.Endpoint+s.AccessKeyFile != "":
		return nil, fault.New(fault.Invalid, "cannot use the --s3 flags without a bucket").WithHint("add --backup s3://BUCKET")
	case path.IsAbs(s.Backup):
		data["Directory"] = s.Backup
	}
	return render(sharedFile, data)
}

// readSecrets returns the secrets that the flags name, by their names in the secrets directory.
func (s *settings) readSecrets(a *cli.App) (map[string][]byte, error) {
	secrets := make(map[string][]byte)
	for name, file := range map[string]string{"corp.secret": s.clientSecretFile, "s3-access-key.secret": s.AccessKeyFile, "s3-secret-key.secret": s.secretKeyFile} {
		if file == "" {
			continue
		}
		value, err := a.ReadValue(file, cli.MaxTokenBytes)
		if err != nil {
			return nil, err
		}
		if len(strings.Fields(value)) != 1 {
			return nil, fault.New(fault.Invalid, "invalid secret in %s: must be one word", cli.InputName(file)).WithHint("save only the secret's value in the file")
		}
		secrets[name] = []byte(value + "\n")
	}
	if s.KeyFile != "" {
		key, err := a.ReadPrivateKey(s.KeyFile)
		if err != nil {
			return nil, err
		}
		secrets[bundle.LoginKey] = []byte(key + "\n")
	}
	return secrets, nil
}
