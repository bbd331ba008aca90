package workspace

import (
	"regexp"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/strictyaml"
)

// maxYAML limits the size in bytes of a file that is parsed as YAML.
const maxYAML = 1 << 20

// yamlKey matches a top-level YAML key, which cannot occur in JSON or TOML.
var yamlKey = regexp.MustCompile(`(?m)^[\w.-]+:(\s|$)`)

// ReadConfig applies read, a function of package clientfile, to any client's configuration. That includes YAML,
// and thus the JSON without outer braces that some READMEs show.
func ReadConfig[T any](text []byte, read func(doc []byte) (T, error)) (T, error) {
	result, err := read(text)
	if err == nil || len(text) > maxYAML {
		return result, err
	}
	switch root, yamlErr := strictyaml.Parse(text); {
	case root != nil && root.Kind == strictyaml.Map:
		for _, e := range root.Entries {
			if err := e.Value.CheckUncut(); err != nil && e.Value.Kind != strictyaml.String { // a single setting is no server
				return result, err
			}
		}
		return read(root.AppendJSON(nil))
	case yamlErr != nil && yamlKey.Match(text):
		return result, yamlErr
	}
	return result, err
}
