package upstream

import (
	"net/http"
	"strconv"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/receipt"
)

// rejectionFault converts a rejection into the error that the caller receives. Its kind is never
// Unauthenticated or Forbidden, because clients would blame their own token. delivery.conclude corrects the
// kind and the hint if a tool may have run.
func (up *upstream) rejectionFault(r *rejection, f func(fault.Kind, string, ...any) *fault.Error) *fault.Error {
	alias := up.rec.Alias
	if e := up.loginFault(r); e != nil {
		e.Cause = r
		return e.WithDetail("upstream", alias).WithDetail(mcp.DetailUpstreamStatus, strconv.Itoa(r.status))
	}
	var e *fault.Error
	switch {
	case r.mayHaveRun && (r.status == http.StatusNotFound || r.status == http.StatusGone || r.repeatedLoss):
		e = f(fault.OutcomeUnknown, "upstream %q responded to the call with HTTP %d", alias, r.status)
	case r.repeatedLoss:
		return f(fault.Unreachable, "upstream %q %s", alias, up.lossDiagnosis()).WithDetail(callcause.Detail, callcause.SessionsLost).
			WithHint("an administrator can use a name that resolves to all replicas%s", up.setCommand("--url URL --balance dns"))
	case r.status == http.StatusTooManyRequests || r.status == http.StatusServiceUnavailable:
		e = f(fault.Overloaded, "upstream %q is busy (HTTP %d)", alias, r.status)
	case r.status == http.StatusForbidden && r.retryAfter > 0: // a rate limit, regardless of the credential
		e = f(fault.Unreachable, "upstream %q rejected the request (HTTP %d)", alias, r.status)
	case r.challenge.Error == "insufficient_scope" && r.status/100 == 4:
		e = up.scopeFault(r, f).WithDetail(callcause.Detail, callcause.ScopeMissing)
	case r.status == http.StatusForbidden && r.webPage && r.challenge.Error == "" && r.challenge.Metadata == "":
		e = f(fault.Unreachable, "a web page responded in place of upstream %q (HTTP %d)", alias, r.status).WithDetail(callcause.Detail, callcause.WebPage).
			WithHint("an administrator can check whether a firewall or proxy blocks the gateway, and then run: mcpraft upstreams test %s", alias)
	case r.status == http.StatusUnauthorized || r.status == http.StatusForbidden:
		e = up.credentialFault(r, f)
	case r.failure != nil:
		e = f(fault.Unreachable, "upstream %q rejected the request", alias)
	case r.status >= 300 && r.status < 400:
		// The body of a redirect repeats an address that callers need not know.
		return f(fault.Unreachable, "upstream %q redirects to another URL (HTTP %d)", alias, r.status).
			WithDetail(callcause.Detail, callcause.Redirect).
			WithHint("an administrator can register the final URL%s", up.setCommand("--url URL"))
	case r.status == http.StatusNotFound || r.status == http.StatusMethodNotAllowed || r.status == http.StatusGone:
		e = f(fault.Unreachable, "no MCP server found at the URL of upstream %q (HTTP %d)", alias, r.status).
			WithHint("most servers use the path /mcp, and older servers use /sse%s", up.setCommand("--url URL"))
	case r.status >= 500:
		e = f(fault.OutcomeUnknown, "upstream %q failed (HTTP %d)", alias, r.status)
	default:
		e = f(fault.Unreachable, "upstream %q rejected the request (HTTP %d)", alias, r.status)
	}
	if r.proxy != "" && r.failure == nil && (r.status == http.StatusForbidden || r.status == http.StatusProxyAuthRequired || r.status >= 500) {
		e.Message += "; the response may come from " + r.proxy
	}
	reason := r.reason
	if r.status < 300 { // readRejection did not create r
		e.WithDetail(callcause.Detail, callcause.BadResponse)
		reason = r.text
		if r.failure != nil {
			reason = sanitize(r.failure.Err().Message)
		}
	} else {
		e.WithDetail(mcp.DetailUpstreamStatus, strconv.Itoa(r.status))
	}
	if reason != "" && !markup.MatchString(reason) {
		e.WithDetail(mcp.DetailQuote, "true").Message += ": " + reason
	}
	if r.retryAfter > 0 {
		return withRetryAdvice(e, r.retryAfter)
	}
	return e
}

// withRetryAdvice starts the hint of e with the advice to retry after delay.
func withRetryAdvice(e *fault.Error, delay time.Duration) *fault.Error {
	hint := receipt.RetryIn(delay)
	if e.Hint != "" {
		hint += "; " + e.Hint
	}
	return withLastingHint(e).After(delay).WithHint("%s", hint)
}

// withLastingHint records that the current hint of e also holds if the call may have run.
func withLastingHint(e *fault.Error) *fault.Error {
	if e.Hint == "" {
		return e
	}
	return e.WithDetail(mcp.DetailAdvice, e.Hint)
}

// loginFault returns the error for a rejection that a new login might resolve, or nil.
func (up *upstream) loginFault(r *rejection) *fault.Error {
	switch {
	case up.account == nil:
		return nil
	case r.challenge.Error == "insufficient_scope":
		return up.account.LacksScopes(up.rec.Alias, r.challenge.Scopes)
	case r.status == http.StatusUnauthorized:
		return up.account.Unauthorized(up.rec.Alias, up.user == record.Catalog)
	}
	return nil
}

// scopeFault returns the error for a request that needs a scope that no login can add. Other requests
// still work, and a retry cannot succeed. The reason of r names the scope.
func (up *upstream) scopeFault(r *rejection, f func(fault.Kind, string, ...any) *fault.Error) *fault.Error {
	e := f(fault.Unsupported, "upstream %q requires another scope for this request (HTTP %d)", up.rec.Alias, r.status)
	if up.account != nil {
		return e.WithHint("the provider must grant the scope to the account; for a login, an administrator can add it to the scopes of%s", up.setCommand("--scope SCOPE"))
	}
	return e.WithHint("an administrator can give the gateway a token with that scope")
}

// credentialFault returns the error for an upstream that rejects the gateway's credential, or
// requires one.
func (up *upstream) credentialFault(r *rejection, f func(fault.Kind, string, ...any) *fault.Error) *fault.Error {
	alias := up.rec.Alias
	connected, personal, _ := up.mode() // on error, the general message applies
	because := func(code, format string, args ...any) *fault.Error {
		return f(fault.Unreachable, format, args...).WithDetail(callcause.Detail, code)
	}
	// A server that asks for authentication has not rejected a header that only holds a setting.
	asks, main := r.status == http.StatusUnauthorized || r.challenge.Metadata != "", up.lastCredential.Load()
	onlySettings := asks && main != nil && !main.mayAuthenticate()
	rejected := func(credential string) *fault.Error {
		return because(callcause.CredentialRejected, "upstream %q rejected this gateway's credentials (HTTP %d)", alias, r.status).
			WithHint("an administrator can replace credential %q: mcpraft credentials add --help", credential)
	}
	switch {
	case up.account != nil:
		return because(callcause.CredentialRejected, "upstream %q denied the request of the connected account (HTTP %d)", alias, r.status)
	case connected:
		return because(callcause.CredentialMissing, "upstream %q cannot be listed without an account (HTTP %d)", alias, r.status).
			WithHint("an administrator can connect one: mcpraft upstreams login %s%s", alias, map[bool]string{true: " --catalog"}[personal])
	case up.rec.Credential != "" && !onlySettings:
		return rejected(up.rec.Credential)
	case up.signer != nil:
		return because(callcause.CredentialRejected, "upstream %q rejected this gateway's AWS signature for region %s and service %s (HTTP %d)", alias, up.signer.Region, up.signer.Service, r.status).
			WithStep(fault.StepConfigure).
			WithHint("an administrator can check the region, the service and the keys in upstreams.secrets.%s.aws, the IAM policy, and the node's clock", up.rec.SecretRef)
	case up.rec.SecretRef != "":
		return because(callcause.CredentialRejected, "upstream %q rejected this gateway's credentials (HTTP %d)", alias, r.status).
			WithStep(fault.StepConfigure).
			WithHint("an administrator can update the file of upstream secret %q on every node", up.rec.SecretRef)
	case up.lastHeaders.Load().mayAuthenticate():
		return rejected(up.rec.HeaderCredential)
	case up.rec.ClientCredential != "":
		return because(callcause.CredentialRejected, "upstream %q does not accept the client certificate %q (HTTP %d)", alias, up.rec.ClientCredential, r.status).
			WithHint("%s, or add the token that it requires with --header", up.clientCertificateHint())
	case up.rec.IdentityHeader != "":
		return because(callcause.CredentialRejected, "upstream %q does not accept the caller's identity (HTTP %d)", alias, r.status).
			WithHint("check the server's rules; the gateway lists tools as %s#%s", record.Catalog.Issuer, record.Catalog.Subject)
	case r.challenge.Metadata != "":
		return because(callcause.LoginMissing, "upstream %q requires an OAuth login, but none is configured (HTTP %d)", alias, r.status).
			WithHint("an administrator can run: mcpraft upstreams set %s --login personal (an account for each user) or --login shared (one account)", alias)
	case r.status == http.StatusForbidden && up.era.Load() != nil: // it has accepted other requests
		return f(fault.Unreachable, "upstream %q denied this request (HTTP %d)", alias, r.status).
			WithHint("an administrator can check what the server allows; the gateway sends it no credentials")
	case onlySettings:
		return because(callcause.CredentialMissing, "upstream %q requires credentials, but none are configured besides the headers %s (HTTP %d)", alias, main.header, r.status).
			WithHint("an administrator can run: mcpraft upstreams set %s --login personal, or for a key --header 'NAME: VALUE'", alias)
	default:
		return because(callcause.CredentialMissing, "upstream %q requires credentials, but none are configured (HTTP %d)", alias, r.status).
			WithHint("an administrator can add credentials%s", up.setCommand("--header 'Authorization: Bearer TOKEN'"))
	}
}
