// Package awsauth finds a node's AWS credentials, and signs requests with them. Buckets call
// [Source.Provider]. Upstreams call [NewSigner], and then [Signer.Run].
package awsauth

import (
	"bytes"
	"cmp"
	"crypto/fips140"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/netdial"
)

// keysTimeout limits one request for temporary credentials.
const keysTimeout = 10 * time.Second

// A Source selects where credentials come from. The zero value selects the environment.
type Source struct {
	AccessKeyFile, SecretKeyFile, SessionTokenFile string // each contains one line
	InstanceRole                                   bool
}

// Check calls add for the errors in o that can be detected without I/O. field is the configuration key.
func (o Source) Check(add func(field, hint, format string, args ...any)) {
	switch files := o.AccessKeyFile != "" || o.SecretKeyFile != ""; {
	case files && o.AccessKeyFile == "":
		add("access_key_file", "", "is required when secret_key_file is set")
	case files && o.SecretKeyFile == "":
		add("secret_key_file", "", "is required when access_key_file is set")
	case files && o.InstanceRole:
		add("instance_role", "remove one of the two", "cannot be used with access_key_file")
	case !files && o.SessionTokenFile != "":
		add("session_token_file", "set the key files that the session token belongs to", "cannot be used without access_key_file and secret_key_file")
	}
}

// Provider returns the provider of the credentials. purpose names their use in errors. In order of
// preference, it uses the files named in o, the standard AWS environment variables, the instance
// role if o allows it, and the AWS shared credentials file. It sends nothing. The provider contacts
// a metadata service only if the environment names one or InstanceRole is set.
func (o Source) Provider(purpose string) (credentials.Provider, error) {
	if o.AccessKeyFile != "" || o.SecretKeyFile != "" {
		keys := &keyFiles{access: o.AccessKeyFile, secret: o.SecretKeyFile, session: o.SessionTokenFile}
		_, err := keys.Retrieve()
		return keys, err
	}
	keys := &namedProvider{purpose: purpose}
	switch {
	case os.Getenv("AWS_ACCESS_KEY_ID") != "" && os.Getenv("AWS_SECRET_ACCESS_KEY") != "":
		keys.from, keys.Provider = "AWS_ACCESS_KEY_ID", &credentials.EnvAWS{}
	case os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE") != "":
		keys.from, keys.Provider = "AWS_WEB_IDENTITY_TOKEN_FILE", &credentials.IAM{Client: awsClient(http.ProxyFromEnvironment), Endpoint: os.Getenv("AWS_ENDPOINT_URL_STS")}
	case os.Getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") != "" || os.Getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI") != "":
		keys.from, keys.Provider = "the container's credentials service", &credentials.IAM{Client: awsClient(nil)}
	case o.InstanceRole:
		keys.from, keys.Provider = "instance_role", &credentials.IAM{Client: awsClient(nil), Endpoint: os.Getenv("AWS_EC2_METADATA_SERVICE_ENDPOINT")}
	case slices.ContainsFunc(sharedFiles(), exists):
		keys.from, keys.Provider = "the AWS credentials file", &credentials.FileAWSCredentials{}
	default:
		return nil, fault.New(fault.Invalid, "no credentials for %s: access_key_file and secret_key_file are not set, and the environment provides none", purpose).
			WithHint("set both files; or set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY in the node's environment; or, on an EC2 instance with a role, set instance_role: true")
	}
	return keys, nil
}

// namedProvider wraps a provider other than keyFiles and names the source in its errors.
type namedProvider struct {
	credentials.Provider
	purpose, from string
}

// quotedLine matches the end of an error that quotes the AWS credentials file, and thus possibly a key.
var quotedLine = regexp.MustCompile(`(?s)(delimiter not found|closing key quote|empty key name|unclosed section).*`)

// RetrieveWithCredContext implements credentials.Provider.
func (k *namedProvider) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	value, err := k.Provider.RetrieveWithCredContext(cc)
	if err != nil {
		return value, fault.New(fault.Unavailable, "cannot get credentials for %s from %s: %s", k.purpose, k.from, quotedLine.ReplaceAllString(err.Error(), "$1")).
			WithHint("fix the credential source, or set access_key_file and secret_key_file")
	}
	if value.AccessKeyID == "" || value.SecretAccessKey == "" { // the library would send unsigned requests
		return value, fault.New(fault.Invalid, "cannot get credentials for %s from %s: it provides no access key", k.purpose, k.from).
			WithHint("set access_key_file and secret_key_file; an AWS profile needs keys, SSO or credential_process, because mcpraft does not assume its role_arn")
	}
	return value, complete(value)
}

// temporary is the prefix of AWS access keys that are valid only with a session token.
const temporary = "ASIA"

// minFIPSSecret is the minimum secret key length in FIPS mode. With the four-byte prefix that
// signing adds, it yields the 112 bits required for an HMAC key.
const minFIPSSecret = 10

func complete(v credentials.Value) error {
	if n := len(v.SecretAccessKey); n < minFIPSSecret && fips140.Enforced() { // the FIPS module would panic
		return fault.New(fault.Invalid, "the secret key has %d characters, but FIPS 140 mode requires at least %d", n, minFIPSSecret).
			WithHint("create a longer secret key")
	}
	if v.SessionToken != "" || !strings.HasPrefix(v.AccessKeyID, temporary) {
		return nil
	}
	return fault.New(fault.Invalid, "the access key is temporary (%s…) and requires a session token", temporary).
		WithHint("set session_token_file to a file with the token (or set AWS_SESSION_TOKEN in the environment); or use the keys of an IAM user, which do not expire")
}

// awsClient returns an HTTP client for fetching credentials. Pass a nil proxy for link-local
// services.
func awsClient(proxy func(*http.Request) (*url.URL, error)) *http.Client {
	return &http.Client{Timeout: keysTimeout, Transport: &http.Transport{DialContext: netdial.Dialer{}.DialContext, Proxy: proxy, DisableKeepAlives: true}}
}

// sharedFiles returns the paths of the user's AWS credentials and config files.
func sharedFiles() []string {
	return []string{cmp.Or(os.Getenv("AWS_SHARED_CREDENTIALS_FILE"), userFile("credentials")), cmp.Or(os.Getenv("AWS_CONFIG_FILE"), userFile("config"))}
}

// userFile returns a path in ~/.aws, or "" if the user has no home directory.
func userFile(name string) string {
	home, err := os.UserHomeDir()
	if err != nil {
		return ""
	}
	return filepath.Join(home, ".aws", name)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// mayRunProcess reports whether loading keys from a profile can run a program, which may prompt its user.
func mayRunProcess() bool {
	return slices.ContainsFunc(sharedFiles(), func(path string) bool {
		text, _ := os.ReadFile(path) // loading the keys reports the error
		return bytes.Contains(text, []byte("credential_process"))
	})
}

// CredentialFiles returns the paths from which a Source without key files can get its credentials. They need
// not exist, because a later "aws configure" or "aws sso login" creates them. The list can include directories
// and empty strings.
func CredentialFiles() []string {
	return append(sharedFiles(), userFile("sso/cache"), os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE"), os.Getenv("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"))
}
