package strictyaml

import "go.yaml.in/yaml/v4"

// Marshal returns v as YAML that [Rules.Unmarshal] reads back unchanged with AllowEmpty. It is for
// files that the program writes and users may edit.
func Marshal(v any) ([]byte, error) {
	var root yaml.Node
	if err := root.Encode(v); err != nil {
		return nil, err
	}
	quote(&root)
	return yaml.Dump(&root, yaml.WithIndent(2), yaml.WithCompactSeqIndent(), yaml.WithLineWidth(-1))
}

// quote makes every string that needs quotes use double quotes, in which any character can be
// escaped.
func quote(y *yaml.Node) {
	if y.Kind == yaml.ScalarNode && (y.Style != 0 || y.Tag == "!!merge") {
		y.Tag, y.Style = "!!str", yaml.DoubleQuotedStyle
	}
	for _, child := range y.Content {
		quote(child)
	}
}
