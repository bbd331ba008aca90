package auth

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// alarmOpenIssuer is raised while this node accepts the credentials of everyone in the world.
const alarmOpenIssuer = "open_issuer"

// publicHosts lists the issuers at which everyone can get a token, whatever their path.
var publicHosts = []string{
	"accounts.google.com", "github.com", "gitlab.com", "codeberg.org", "gitea.com", "huggingface.co", "login.live.com",
	"appleid.apple.com", "account.apple.com", "facebook.com", "limited.facebook.com", "linkedin.com", "slack.com", "discord.com",
	"id.twitch.tv", "api.login.yahoo.com", "orcid.org", "auth.openai.com", "login.salesforce.com", "test.salesforce.com",
	"agent.buildkite.com", "app.terraform.io", "app.eu.terraform.io", "api.pulumi.com", "oidc.codefresh.io", "oidc.deno.com",
	"oauth2.sigstore.dev", "issuer.enforce.dev", "cognito-identity.amazonaws.com",
}

// tenantHosts lists the issuers that are public unless their path names one customer.
var tenantHosts = []string{
	"token.actions.githubusercontent.com", "vstoken.actions.githubusercontent.com", "oidc.vercel.com", "oidc.circleci.com",
	"login.microsoftonline.com", "login.microsoftonline.us", "login.microsoft.com", "login.windows.net", "sts.windows.net",
	"login.partner.microsoftonline.cn", "login.chinacloudapi.cn", "sts.chinacloudapi.cn",
}

// publicTenants lists the paths that name no customer. The IDs are the tenants of personal Microsoft accounts.
var publicTenants = []string{
	"", "common", "organizations", "consumers", "{tenantid}", "9188040d-6c67-4c5b-b112-36a304b66dad", "f8cdef31-a31e-4b4a-93e4-5f571e91255a",
}

// sharedClaims lists the claims whose values a stranger's token can have too.
var sharedClaims = []string{
	"iss", "aud", "azp", "appid", "client_id", "ver", "scope", "scp", "acr", "amr", "email_verified", "xms_edov",
	"name", "given_name", "family_name", "locale",
	"ref", "ref_type", "ref_path", "ref_protected", "base_ref", "head_ref", "sha", "event_name", "run_attempt", "run_number",
	"workflow", "workflow_sha", "job_workflow_ref", "job_workflow_sha", // strangers can call a public reusable workflow
	"environment", "environment_protected", "environment_action", "deployment_tier", "repository_visibility", "project_visibility",
	"runner_environment", "pipeline_source", "user_access_level", "build_branch", "build_tag", "build_source", "pipeline_slug", "step_key",
	"terraform_run_phase", "terraform_workspace_name", "terraform_project_name",
}

// isPublic reports whether i is known to give tokens to everyone.
func (i *Issuer) isPublic() bool {
	text := strings.ToLower(strings.TrimSpace(i.Issuer))
	if !strings.Contains(text, "://") { // Google also uses its bare host name
		text = "https://" + text
	}
	u, err := url.Parse(text)
	if err != nil {
		return false
	}
	host := strings.TrimPrefix(strings.TrimSuffix(u.Hostname(), "."), "www.")
	tenant, _, _ := strings.Cut(strings.TrimLeft(u.Path, "/"), "/")
	return slices.Contains(publicHosts, host) || slices.Contains(tenantHosts, host) && slices.Contains(publicTenants, tenant)
}

// narrows reports whether a requirement excludes strangers. One matching entry admits a user.
func narrows(require []string) bool {
	return len(require) > 0 && !slices.ContainsFunc(require, func(entry string) bool {
		name, value, isClaim := strings.Cut(entry, "=")
		return isClaim && (slices.Contains(sharedClaims, name) || name == "tid" && slices.Contains(publicTenants, strings.ToLower(value)))
	})
}

func (i *Issuer) acceptsJWTs() bool { return len(i.Audiences) > 0 || i.AdminAudience != "" }
func (i *Issuer) opensJWTs() bool   { return i.acceptsJWTs() && i.isPublic() && !narrows(i.RequireJWT) }

func (i *Issuer) opensLogins() bool {
	return i.Login.ClientID != "" && i.isPublic() && !narrows(i.Require)
}

// OutsideAnyone reports whether the subject anyone includes none of the credentials from i.
func (i *Issuer) OutsideAnyone() bool {
	return i.isPublic() && i.opensJWTs() == i.acceptsJWTs() && i.opensLogins() == (i.Login.ClientID != "")
}

// openProblem returns the text of alarmOpenIssuer for i, or "".
func (i *Issuer) openProblem() string {
	var settings []string
	if i.opensJWTs() {
		settings = append(settings, "auth.issuers."+i.Name+".require")
	}
	if i.opensLogins() {
		settings = append(settings, "auth.issuers."+i.Name+".login.require")
	}
	if settings == nil {
		return ""
	}
	return fmt.Sprintf("everyone in the world can get a token from issuer %[1]s: grants to anyone exclude it, but a grant to issuer:%[1]s or a mode other than enforce admits strangers; "+
		"set %[2]s to a claim that names your organization, such as [repository_owner_id=ID] or [hd=example.org]", i.Name, strings.Join(settings, " and "))
}
