package chart

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/yaml"
)

const (
	stateList = `
state:
  - {kind: limit, name: "no", spec: {limit: 20000000}}
  - {kind: firewall, spec: {default: allow}}
`
	stateText = "# Limits\nkind: limit\nname: a\nspec: {description: '{{ .Release.Name }}'}\n---\nkind: firewall\n"
)

func TestStateIsRenderedAsYAMLDocuments(t *testing.T) {
	for values, want := range map[string]map[string]string{
		"state: []":                          nil,
		`state: ""`:                          nil,
		`state: "# none\n---\n  \n"`:         nil,
		stateList:                            {"state.yaml": "---\nkind: limit\nname: \"no\"\nspec:\n  limit: 20000000\n---\nkind: firewall\nspec:\n  default: allow\n"},
		"state: " + strconv.Quote(stateText): {"state.yaml": stateText},
	} {
		objects := decode(t, render(t, values).manifest())
		equal(t, values, find[*core.ConfigMap](t, objects, "mcpraft-state").Data, want)
	}
}

func TestAChangeOfTheStateRestartsNoPod(t *testing.T) {
	template := func(values string) core.PodTemplateSpec {
		return find[*apps.StatefulSet](t, decode(t, render(t, values).manifest()), "mcpraft").Spec.Template
	}
	for _, values := range []string{`state: ""`, stateList, "state: " + strconv.Quote(stateText)} {
		equal(t, values, template(values), template("state: []"))
	}
	equal(t, "reordered Secrets", template("stateSecrets: [a, b]"), template("stateSecrets: [b, a]"))
}

// stateConfig returns the state section of the nodes' configuration.
func stateConfig(t *testing.T, objects []runtime.Object) map[string]any {
	t.Helper()
	var config struct {
		State map[string]any `json:"state"`
	}
	check(t, yaml.Unmarshal([]byte(configMapOf(t, objects, "mcpraft").Data["mcpraft.yaml"]), &config))
	return config.State
}

func TestStateAndItsSecretsAreMountedWhereTheNodeReadsThem(t *testing.T) {
	objects := decode(t, render(t, `{state: [], stateSecrets: [crm.example, "123"], config: {state: {role: deploy, adopt: true}}}`).manifest())
	const documents, secrets = "/etc/mcpraft-state/documents", "/etc/mcpraft-state/secrets"
	equal(t, "configuration", stateConfig(t, objects), map[string]any{"dir": documents, "secrets_dir": secrets, "role": "deploy", "adopt": true})

	pod := find[*apps.StatefulSet](t, objects, "mcpraft").Spec.Template.Spec
	mounted := map[string]core.VolumeSource{}
	for _, m := range pod.Containers[0].VolumeMounts {
		i := slices.IndexFunc(pod.Volumes, func(v core.Volume) bool { return v.Name == m.Name })
		if i >= 0 && m.ReadOnly && m.SubPath == "" { // Kubernetes does not update a subPath mount
			mounted[m.MountPath] = pod.Volumes[i].VolumeSource
		}
	}
	equal(t, "documents", mounted[documents].ConfigMap, &core.ConfigMapVolumeSource{LocalObjectReference: core.LocalObjectReference{Name: "mcpraft-state"}})
	for _, name := range []string{"crm.example", "123"} {
		equal(t, name, mounted[secrets+"/"+name].Secret, &core.SecretVolumeSource{SecretName: name, DefaultMode: new(int32(0o440))})
	}
}

// An image without the state section rejects a configuration that has the section.
func TestStateDirectoryIsOmittedByDefault(t *testing.T) {
	manifest := render(t, "").manifest()
	for _, values := range []string{"state: false", "state: null"} {
		equal(t, values, render(t, values).manifest(), manifest)
	}
	equal(t, "configuration", stateConfig(t, decode(t, manifest)), nil)
	equal(t, "has the ConfigMap or the volume", strings.Contains(manifest, "mcpraft-state"), false)

	own := decode(t, render(t, "config: {state: {dir: /git}}").manifest())
	equal(t, "configuration with another directory", stateConfig(t, own), map[string]any{"dir": "/git"})
}
