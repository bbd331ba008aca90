package openapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/savedfile"
	"github.com/pb33f/go-yaml"
	"github.com/pb33f/libopenapi/datamodel"
)

// maxValues limits the values in a file, with its aliases expanded.
const maxValues = 8 << 20

var errTooManyValues = fmt.Errorf("it has more than %d values, including those that aliases expand to", maxValues)

// A node is a value in a file. The zero node is a missing value. Reading a node as the wrong kind of
// value yields nothing.
type node struct {
	yaml *yaml.Node
	file *file
}

// parseTree returns the syntax tree of JSON or YAML, without aliases and merge keys.
func parseTree(data []byte) (*yaml.Node, error) {
	data, err := savedfile.Text(data)
	if err != nil {
		return nil, err
	}
	if len(bytes.TrimSpace(data)) == 0 {
		return nil, errors.New("it is empty")
	}
	// The library also returns an error for a file that is only a part of a description.
	info, err := datamodel.ExtractSpecInfoWithConfig(data, &datamodel.DocumentConfiguration{SkipJSONConversion: true})
	if info == nil || info.RootNode == nil {
		return nil, fmt.Errorf("it is not valid JSON or YAML: %s", label(strings.TrimPrefix(err.Error(), "unable to parse specification: ")))
	}
	if len(info.RootNode.Content) == 0 {
		return nil, errors.New("it is empty")
	}
	root := info.RootNode.Content[0]
	if expandAliases(root, map[*yaml.Node]int{}) > maxValues {
		return nil, errTooManyValues
	}
	return root, nil
}

// expandAliases links each alias to its value, and returns the number of values in y. It stops above
// maxValues. sizes holds the results for anchors.
func expandAliases(y *yaml.Node, sizes map[*yaml.Node]int) (size int) {
	if y.Anchor != "" {
		if known, ok := sizes[y]; ok {
			return known
		}
		sizes[y] = maxValues // a value that contains itself is infinite
		defer func() { sizes[y] = size }()
	}
	size = 1
	for i, child := range y.Content {
		if child.Kind == yaml.AliasNode {
			y.Content[i] = child.Alias
		}
		if size += expandAliases(y.Content[i], sizes); size > maxValues {
			return size
		}
	}
	if (node{yaml: y}).has("<<") {
		mergeKeys(y)
	}
	return size
}

// mergeKeys replaces the merge key of a map with the members that the map lacks.
func mergeKeys(y *yaml.Node) {
	own := node{yaml: y}
	merged := own.get("<<")
	seen := map[string]bool{"<<": true}
	var content []*yaml.Node
	for _, source := range slices.AppendSeq([]node{own, merged}, merged.elements()) {
		for i := 0; source.isMap() && i+1 < len(source.yaml.Content); i += 2 {
			if member := source.yaml.Content[i : i+2]; !seen[member[0].Value] {
				seen[member[0].Value] = true
				content = append(content, member...)
			}
		}
	}
	y.Content = content
}

func (n node) exists() bool { return n.yaml != nil }
func (n node) isMap() bool  { return n.exists() && n.yaml.Kind == yaml.MappingNode }
func (n node) isList() bool { return n.exists() && n.yaml.Kind == yaml.SequenceNode }
func (n node) isTrue() bool { return strings.EqualFold(n.text(), "true") }

func (n node) has(key string) bool { return n.get(key).exists() }

func (n node) get(key string) node {
	if n.isMap() {
		for i := 0; i+1 < len(n.yaml.Content); i += 2 {
			if n.yaml.Content[i].Value == key {
				return node{n.yaml.Content[i+1], n.file}
			}
		}
	}
	return node{}
}

func (n node) members() iter.Seq2[string, node] {
	return func(yield func(string, node) bool) {
		for i := 0; n.isMap() && i+1 < len(n.yaml.Content); i += 2 {
			if !yield(n.yaml.Content[i].Value, node{n.yaml.Content[i+1], n.file}) {
				return
			}
		}
	}
}

func (n node) elements() iter.Seq[node] {
	return func(yield func(node) bool) {
		for i := 0; n.isList() && i < len(n.yaml.Content); i++ {
			if !yield(node{n.yaml.Content[i], n.file}) {
				return
			}
		}
	}
}

// text returns a scalar other than null as it is written.
func (n node) text() string {
	if !n.exists() || n.yaml.Tag == "!!null" {
		return ""
	}
	return n.yaml.Value
}

// texts returns the scalars of a list.
func (n node) texts() (list []string) {
	for element := range n.elements() {
		if element.yaml.Kind == yaml.ScalarNode {
			list = append(list, element.yaml.Value)
		}
	}
	return list
}

// scalar returns a value for JSON and the name of its type, or "" if n has no such value.
func (n node) scalar() (value any, kind string) {
	if !n.exists() || n.yaml.Kind != yaml.ScalarNode {
		return nil, ""
	}
	switch n.yaml.ShortTag() {
	case "!!null":
		return nil, "null"
	case "!!bool":
		return n.isTrue(), "boolean"
	case "!!int", "!!float":
		if number := json.RawMessage(n.yaml.Value); json.Valid(number) {
			return number, "number"
		}
	}
	return n.yaml.Value, "string"
}
