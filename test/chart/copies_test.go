package chart

import (
	"encoding/json"
	"flag"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "write packaging/kubernetes.yaml and the chart's copies of samples")

func hold(t *testing.T, file, want string) {
	t.Helper()
	if *rewrite {
		check(t, os.WriteFile(file, []byte(want), 0o644))
	}
	if read(t, file) != want {
		t.Errorf("%s is not what it is made from; in test/chart: go test -run Copies -rewrite", strings.TrimPrefix(file, root+"/"))
	}
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	check(t, err)
	return string(text)
}

// A packed chart has nothing but its own files.
func TestCopiesOfSamplesAreTheSamples(t *testing.T) {
	for _, name := range []string{"alerts.yaml", "grafana.json"} {
		hold(t, chartDir+"/files/"+name, read(t, root+"/docs/samples/"+name))
	}

	var config map[string]any
	check(t, json.Unmarshal([]byte(read(t, root+"/docs/samples/mcpraft.schema.json")), &config))
	dropProse(config)
	allowBooleans(config)
	line := `  "$defs": {"config": ` + string(must(json.Marshal(config))) + "}"
	file := chartDir + "/values.schema.json"
	hold(t, file, regexp.MustCompile(`(?m)^  "\$defs": .*$`).ReplaceAllLiteralString(read(t, file), line))
}

// dropProse leaves of a schema what checks something.
func dropProse(schema map[string]any) {
	for key, value := range schema {
		switch value := value.(type) {
		case map[string]any:
			dropProse(value)
		case string:
			if key == "description" || key == "title" || key == "$schema" {
				delete(schema, key)
			}
		}
	}
}

// allowBooleans admits the Booleans into which Helm turns on and off, because a schema error cannot
// name that cause. A node accepts them in an enum, and templates/checks.yaml explains them for tls.
func allowBooleans(schema map[string]any) {
	for key, value := range schema {
		inner, _ := value.(map[string]any)
		if enum, _ := inner["enum"].([]any); slices.Contains(enum, "off") {
			if slices.Contains(enum, "on") {
				enum = append(enum, true)
			}
			inner["enum"] = append(enum, false)
			delete(inner, "type")
		} else if key == "tls" && inner["type"] == "string" {
			inner["type"] = []string{"string", "boolean"}
		}
		allowBooleans(inner)
	}
}

const plainHead = `# A three-node mcpraft cluster without Helm: the chart rendered with its default values.
# See docs/operations/kubernetes.md.
#
#   mcpraft cluster cert secret --namespace NAMESPACE | kubectl apply -f -
#   kubectl apply --namespace NAMESPACE -f kubernetes.yaml
#
# To change the configuration, also rename the ConfigMap here and in the StatefulSet. Existing pods
# then keep the old configuration. Apply a change only while all pods are ready and up to date.
`

func TestCopiesOfTheChartAreItsRendering(t *testing.T) {
	manifest := render(t, "").manifest()
	if regexp.MustCompile(`\.` + namespace + `\b|namespace: `).MatchString(manifest) {
		t.Error("the rendering names a namespace, and would work in no other")
	}
	hold(t, root+"/packaging/kubernetes.yaml", plainHead+manifest)
}
