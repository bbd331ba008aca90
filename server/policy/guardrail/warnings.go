package guardrail

import (
	"fmt"
	"net/url"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/policy/webhook"
)

// An Environment holds the settings outside a guardrail that its receivers depend on.
type Environment struct {
	Issuers       int  // number of trusted issuers
	HasConsoleURL bool // auth.public_url or mcp.approval_console is set

	// Secret returns the value of a credential, or "" if it is unknown.
	Secret func(name string) string
}

// Warnings returns the reasons why the receivers of a valid spec might not work as intended. They quote
// no secret.
func (e Environment) Warnings(spec *record.Guardrail) (list []string) {
	warn := func(format string, args ...any) { list = append(list, fmt.Sprintf(format, args...)) }
	checkKey := func(name string) {
		secret := e.Secret(name)
		if _, err := webhook.Key(secret); err != nil {
			warn("credential %s cannot sign, so every request fails: %v", name, err)
		} else if secret != "" && !strings.HasPrefix(secret, webhook.SecretPrefix) {
			warn("credential %s does not start with whsec_, so Standard Webhooks libraries reject its signatures by default; to generate a secret, run: echo whsec_$(openssl rand -base64 32)", name)
		}
	}
	if spec.Webhook != "" {
		checkKey(spec.Credential)
	}
	if spec.AuthZEN != "" && !spec.QualifiedIDs && e.Issuers > 1 {
		warn("users of different issuers can have the same AuthZEN subject ID; to send ISSUER#USER, set qualified_ids (--qualified-ids) and update your policies")
	}
	address, signing := spec.NotifyCredentials()
	checkKey(signing)
	if secret := e.Secret(address); secret != "" {
		if u, err := url.Parse(secret); err != nil || u.Scheme != "https" && u.Scheme != "http" {
			warn("credential %s does not hold an HTTP or HTTPS URL, so every notification fails", address)
		}
	}
	if spec.Notifies() && !e.HasConsoleURL {
		warn("notifications link to the leader's own address; if approvers cannot reach it, set auth.public_url on every node")
	}
	return list
}
