package admin

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

type description struct {
	Paths      map[string]map[string]any `yaml:"paths"`
	Components map[string]map[string]any `yaml:"components"`
}

func openAPI(t *testing.T) (d description, text string) {
	t.Helper()
	data, err := os.ReadFile("../../docs/api/openapi.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if err := yaml.Unmarshal(data, &d); err != nil {
		t.Fatal(err)
	}
	return d, string(data)
}

func TestEveryRouteIsDescribedAndNothingElse(t *testing.T) {
	defer func(kinds []*record.Kind) { record.Kinds = kinds }(record.Kinds)
	record.Kinds = nil // their routes have one common description
	d, _ := openAPI(t)
	var described []string
	for path, item := range d.Paths {
		for method := range item {
			described = append(described, strings.ToUpper(method)+" "+path)
		}
	}
	slices.Sort(described)
	var served []string
	for _, pattern := range newFixture(t, refusing{}).api.served {
		served = append(served, strings.ReplaceAll(pattern, "...}", "}"))
	}
	slices.Sort(served)
	if !slices.Equal(described, served) {
		t.Errorf("described and served routes differ\ndescribed: %q\nserved:    %q", described, served)
	}
}

// TestDescriptionMeansTheSameInYAML11 rejects plain scalars, such as the key on, that YAML 1.1 and 1.2
// resolve differently. Many code generators use YAML 1.1.
func TestDescriptionMeansTheSameInYAML11(t *testing.T) {
	ambiguous := regexp.MustCompile(`^(?:(?i:y|n|yes|no|on|off)|=|<<` +
		`|[-+]?(?:0[\d_]+|0b[01_]+|0o[0-7]+|[\d.]+[eE][-+]?\d+|\d[\d.]*_[\d._]*|\d+(?::[0-5]?\d)+(?:\.\d*)?)` + // numbers
		`|\d{4}-\d\d?-\d\d?(?:[Tt ]+\d\d?:\d\d:\d\d.*)?)$`) // timestamps
	_, text := openAPI(t)
	var root yaml.Node
	if err := yaml.Unmarshal([]byte(text), &root); err != nil {
		t.Fatal(err)
	}
	var check func(node *yaml.Node)
	check = func(node *yaml.Node) {
		plain := node.Kind == yaml.ScalarNode && node.Style == 0
		if plain && ambiguous.MatchString(node.Value) {
			t.Errorf("line %d: quote %s", node.Line, node.Value)
		}
		for _, child := range node.Content {
			check(child)
		}
	}
	check(&root)
}

func TestEveryErrorCodeIsDescribed(t *testing.T) {
	_, text := openAPI(t)
	for k := fault.Kind(1); k.Known(); k++ {
		if !strings.Contains(text, k.String()) {
			t.Errorf("code %s is not described", k)
		}
	}
}
