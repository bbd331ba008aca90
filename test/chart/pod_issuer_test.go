package chart

import (
	"slices"
	"testing"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/yaml"
)

func TestOneValueAddsTheIssuerOfPods(t *testing.T) {
	objects := decode(t, render(t, loginIssuer+"podIssuer: https://oidc.example.org/cluster\n").manifest())
	var config struct {
		Auth struct{ Issuers map[string]map[string]any }
	}
	check(t, yaml.Unmarshal([]byte(configMapOf(t, objects, "mcpraft").Data["mcpraft.yaml"]), &config))
	equal(t, "issuers", len(config.Auth.Issuers), 2)
	equal(t, "issuer", config.Auth.Issuers["pods"], map[string]any{
		"issuer": "https://oidc.example.org/cluster", "jwks_url": "https://kubernetes.default.svc/openid/v1/jwks",
		"jwks_token_file": "/etc/mcpraft/kubernetes.token", "jwks_ca_file": "/etc/mcpraft/kubernetes.crt",
		"audience": []any{"https://mcp.example.org"}, "advertise": false, "claims": map[string]any{"groups": "kubernetes.io.namespace"},
	})

	volumes := find[*apps.StatefulSet](t, objects, "mcpraft").Spec.Template.Spec.Volumes
	sources := volumes[slices.IndexFunc(volumes, func(v core.Volume) bool { return v.Name == "etc" })].Projected.Sources
	token, ca := sources[len(sources)-2].ServiceAccountToken, sources[len(sources)-1].ConfigMap
	equal(t, "token", *token, core.ServiceAccountTokenProjection{Path: "kubernetes.token"})
	equal(t, "ConfigMap", ca.Name, "kube-root-ca.crt")
	equal(t, "items", ca.Items, []core.KeyToPath{{Key: "ca.crt", Path: "kubernetes.crt"}})
}
