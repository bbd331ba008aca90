package blob

import (
	"crypto/fips140"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// keysTimeout bounds one question for temporary keys.
const keysTimeout = 10 * time.Second

// bucketKeys are where the keys of a bucket come from: the files that o names, else
// what the environment of this process says, in the words of Amazon's own tools, else
// the role of the machine if o allows to ask for it, else the shared file of those tools.
// Nothing is sent before the first request. A metadata service is asked only when the
// environment names one or InstanceRole is set.
func (o S3Options) bucketKeys() (credentials.Provider, error) {
	if o.AccessKeyFile != "" || o.SecretKeyFile != "" {
		keys := &keyFiles{access: o.AccessKeyFile, secret: o.SecretKeyFile, session: o.SessionTokenFile}
		_, err := keys.Retrieve()
		return keys, err
	}
	keys := &foundKeys{}
	switch {
	case os.Getenv("AWS_ACCESS_KEY_ID") != "" && os.Getenv("AWS_SECRET_ACCESS_KEY") != "":
		keys.from, keys.Provider = "AWS_ACCESS_KEY_ID", &credentials.EnvAWS{}
	case os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE") != "":
		keys.from, keys.Provider = "AWS_WEB_IDENTITY_TOKEN_FILE", &credentials.IAM{Client: awsClient(http.ProxyFromEnvironment), Endpoint: os.Getenv("AWS_ENDPOINT_URL_STS")}
	case os.Getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") != "" || os.Getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI") != "":
		keys.from, keys.Provider = "the container's credentials service", &credentials.IAM{Client: awsClient(nil)}
	case o.InstanceRole:
		keys.from, keys.Provider = "instance_role", &credentials.IAM{Client: awsClient(nil), Endpoint: os.Getenv("AWS_EC2_METADATA_SERVICE_ENDPOINT")}
	case hasSharedFile():
		keys.from, keys.Provider = "the credentials file of Amazon's tools", &credentials.FileAWSCredentials{}
	default:
		return nil, fault.New(fault.Invalid, "there are no keys for bucket %s: access_key_file and secret_key_file are not set, and the environment of this process names none", o.Bucket).
			WithHint("name both files; or set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY where the node runs; or, on a machine of EC2 that has a role, write instance_role: true")
	}
	return keys, nil
}

// foundKeys are keys from elsewhere than our own files. Errors say from where.
type foundKeys struct {
	credentials.Provider
	from string
}

// RetrieveWithCredContext implements credentials.Provider.
func (k *foundKeys) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	value, err := k.Provider.RetrieveWithCredContext(cc)
	if err != nil {
		return value, fault.New(fault.Unavailable, "the keys of the bucket are to come from %s, which gave none: %v", k.from, err).
			WithHint("fix that, or name access_key_file and secret_key_file")
	}
	return value, complete(value)
}

// temporary is what the access keys begin with that Amazon gives together with a
// session token, and takes only with it.
const temporary = "ASIA"

// minFIPSSecret makes, behind the four bytes that a signature puts before it, the 112 bits of a key of HMAC.
const minFIPSSecret = 10

func complete(v credentials.Value) error {
	if n := len(v.SecretAccessKey); n < minFIPSSecret && fips140.Enforced() { // the module would panic
		return fault.New(fault.Invalid, "the secret key of the bucket has %d characters, and FIPS 140 mode approves none below %d", n, minFIPSSecret).
			WithHint("have the storage server issue a longer one")
	}
	if v.SessionToken != "" || !strings.HasPrefix(v.AccessKeyID, temporary) {
		return nil
	}
	return fault.New(fault.Invalid, "the access key is a temporary one (%s…), which is valid only with its session token", temporary).
		WithHint("write the token into a file and name it in session_token_file (AWS_SESSION_TOKEN in the environment); or use the keys of an IAM user, which do not expire")
}

// awsClient asks for keys. What is on the machine's own link is asked without a proxy.
func awsClient(proxy func(*http.Request) (*url.URL, error)) *http.Client {
	return &http.Client{Timeout: keysTimeout, Transport: &http.Transport{Proxy: proxy, DisableKeepAlives: true}}
}

// hasSharedFile reports whether Amazon's tools have keys or a profile for this user.
func hasSharedFile() bool {
	home, _ := os.UserHomeDir()
	for variable, name := range map[string]string{"AWS_SHARED_CREDENTIALS_FILE": "credentials", "AWS_CONFIG_FILE": "config"} {
		path := os.Getenv(variable)
		if path == "" && home != "" {
			path = filepath.Join(home, ".aws", name)
		}
		if _, err := os.Stat(path); path != "" && err == nil {
			return true
		}
	}
	return false
}
