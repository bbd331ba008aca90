package problems

import (
	"cmp"
	"net/http"
	"net/url"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/callcause"
)

func loginStep(u *adminapi.Upstream) callcause.Step {
	step := callcause.Run("To connect an account,", "mcpraft upstreams login "+u.Alias)
	if isPersonal(u) {
		step.Command += " --catalog"
	}
	return step
}

// explain returns the cause of a failure at u, and the next step.
func explain(u *adminapi.Upstream, o Outcome) (sentence string, next callcause.Step) {
	switch {
	case o.Activity >= Logins:
		return "The reason: " + o.Reason, callcause.ProviderStep(u.Alias)
	case o.Cause == callcause.LoginRequired && u.NeedsLogin():
		return "No working account is connected", loginStep(u)
	}
	if o.Target != "" {
		o.Target = shell.Quote(o.Target)
	}
	sentence, next = callcause.Outage{
		Cause: o.Cause, UpstreamStatus: o.Status, Reason: o.Reason, Server: u.Alias, Node: o.Node, InClients: u.Transport == record.TransportClient,
		Connecting: o.Activity != Calls, Process: u.Transport == record.TransportStdio, Target: o.Target,
	}.Explain()
	return sentence, cmp.Or(settingStep(u, o), next)
}

// settingStep returns the next step for a failure that a setting of u explains, or the zero Step.
func settingStep(u *adminapi.Upstream, o Outcome) callcause.Step {
	set := "mcpraft upstreams set " + u.Alias
	noEndpoint := o.Cause == callcause.NotMCP || o.Cause == callcause.HTTPStatus && (o.Status == http.StatusNotFound || o.Status == http.StatusMethodNotAllowed)
	rejected := o.Cause == callcause.CredentialRejected || o.Cause == callcause.ToolError && o.Status == http.StatusUnauthorized
	switch at, err := url.Parse(u.URL); {
	case o.Cause == callcause.UnsupportedVersion && u.ProtocolVersion != "":
		return callcause.Run("The protocol version is pinned. To detect it,", set+" --protocol-version auto")
	case o.Cause == callcause.SessionsLost && u.Balance == record.BalanceDNS:
		return callcause.Run("To use a name that resolves to the replicas themselves,", set+" --url URL")
	case o.Cause == callcause.SessionsLost && u.Balance == record.BalanceURLs:
		return callcause.Run("To give each replica its own URL,", set+" --url URL --fallback-url URL")
	case rejected && u.SecretRef != "":
		return callcause.Run("Check what upstreams.secrets."+u.SecretRef+" allows, or replace it on every node. Then", "mcpraft upstreams test "+u.Alias)
	case rejected && u.Login == nil && u.Credential != "":
		return callcause.Run("Replace the credential, or check what it allows. To see it,", "mcpraft credentials show "+u.Credential)
	case noEndpoint && o.Activity != Calls && err == nil && at.Host != "" && at.Fragment == "" && strings.Trim(at.Path, "/") == "" && u.Transport != record.TransportTCP: // a fragment marks a redacted URL
		return callcause.Run("Most servers respond at /mcp. If this server does, and no proxy or sign-in page is in front of it,", set+" --url "+shell.Quote(at.JoinPath("mcp").String()))
	}
	return callcause.Step{}
}
