package chart

import (
	"slices"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/yaml"
)

const loginIssuer = `
config:
  auth:
    public_url: https://mcp.example.org/
    issuers:
      corp: {issuer: "https://id.example.org", login: {client_id: gateway}}
`

func TestLoginKeysAreFilesThatFollowTheirSecrets(t *testing.T) {
	for _, more := range []string{"", "scimSecrets: {corp: corp-scim}"} {
		objects := decode(t, render(t, loginIssuer+"loginKeySecrets: {corp: corp-key}\n"+more).manifest())
		var config struct {
			Auth struct {
				Issuers map[string]struct{ Login, SCIM map[string]string }
			}
		}
		check(t, yaml.Unmarshal([]byte(configMapOf(t, objects, "mcpraft").Data["mcpraft.yaml"]), &config))
		equal(t, "login", config.Auth.Issuers["corp"].Login, map[string]string{"client_id": "gateway", "private_key_file": "/etc/mcpraft/corp.login.pem"})
		equal(t, "SCIM", config.Auth.Issuers["corp"].SCIM != nil, more != "")

		volumes := find[*apps.StatefulSet](t, objects, "mcpraft").Spec.Template.Spec.Volumes
		etc := volumes[slices.IndexFunc(volumes, func(v core.Volume) bool { return v.Name == "etc" })].Projected
		source := etc.Sources[len(etc.Sources)-1].Secret
		equal(t, "Secret", source.Name, "corp-key")
		equal(t, "items", source.Items, []core.KeyToPath{{Key: "key", Path: "corp.login.pem"}})
	}
}

func TestLoginKeyValuesThatCannotWorkAreRejected(t *testing.T) {
	for values, want := range map[string]string{
		"loginKeySecrets: {corp: a}":                  "needs config.auth.issuers.corp.login.client_id",
		loginIssuer + "loginKeySecrets: {corp: ../a}": "does not match pattern",

		strings.Replace(loginIssuer, "gateway", "gateway, client_secret_file: /s", 1) + "loginKeySecrets: {corp: a}": "client_secret_file cannot be used with",
	} {
		if _, err := tryRender(values); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", values, err, want)
		}
	}
}
