package config

import (
	"reflect"

	"github.com/mcpraft/mcpraft/internal/net/awsauth"
)

// AWSSigning configures an upstream secret that signs requests with AWS Signature Version 4.
type AWSSigning struct {
	Region           string `yaml:"region" help:"Region of the server, such as us-west-2."`
	Service          string `yaml:"service" help:"Signing name of the service, such as bedrock-agentcore, lambda or execute-api."`
	Hosts            Lines  `yaml:"hosts" help:"Hosts for which requests are signed, as HOST for any port, or HOST:PORT. The node sends no request with this secret to another host."`
	AccessKeyFile    string `yaml:"access_key_file" path:"secret" read:"use" help:"File with the access key. Reloaded when it changes. Empty: use credentials from the environment, as the AWS tools do (AWS_ACCESS_KEY_ID, a pod or task role, ~/.aws)."`
	SecretKeyFile    string `yaml:"secret_key_file" path:"secret" read:"use" help:"File with the secret key. Reloaded when it changes. Must not be readable by other users."`
	SessionTokenFile string `yaml:"session_token_file" path:"secret" read:"use" help:"File with the session token for temporary keys (ASIA…). Reloaded when it changes. Must not be readable by other users."`
	InstanceRole     bool   `yaml:"instance_role" help:"Get credentials for the instance role from the EC2 metadata service if neither files nor the environment provide any."`
}

func (s *UpstreamSecret) signs() bool { return s.AWS != AWSSigning{} }

func (a *AWSSigning) config() *awsauth.Config {
	return &awsauth.Config{
		Region: a.Region, Service: a.Service, Hosts: itemsOf(reflect.ValueOf(a.Hosts)),
		AccessKeyFile: a.AccessKeyFile, SecretKeyFile: a.SecretKeyFile, SessionTokenFile: a.SessionTokenFile, InstanceRole: a.InstanceRole,
	}
}

// checkSigning checks the section aws of s, whose key is at.
func (l *loader) checkSigning(at string, s UpstreamSecret) {
	if s.File != "" || s.Header != "Authorization" || s.Scheme != "" {
		l.addProblem(at, "remove them; to send a header with the signature, pass --header together with --secret", "cannot be used with file, header or scheme")
	}
	l.checkOptionalPaths(at, map[string]string{"access_key_file": s.AWS.AccessKeyFile, "secret_key_file": s.AWS.SecretKeyFile, "session_token_file": s.AWS.SessionTokenFile})
	s.AWS.config().Check(func(field, hint, format string, args ...any) { l.addProblem(at+"."+field, hint, format, args...) })
}

// signing checks the key files of a, whose key is at. Any other source can fail without stopping the node.
func (c *fileChecker) signing(at string, a AWSSigning) {
	if a.AccessKeyFile == "" || !c.privateKeyFiles(at, a.SecretKeyFile, a.SessionTokenFile) {
		return
	}
	if _, err := a.config().Provider("AWS"); err != nil {
		c.addProblem(at, err)
	}
}

// privateKeyFiles checks the files with an AWS secret key and session token, and reports whether they passed.
func (c *fileChecker) privateKeyFiles(at, secretKey, sessionToken string) bool {
	for key, file := range map[string]string{"secret_key_file": secretKey, "session_token_file": sessionToken} {
		if file == "" {
			continue
		}
		if err := checkPrivate(file); err != nil {
			c.addProblem(at+"."+key, err)
			return false
		}
	}
	return true
}
