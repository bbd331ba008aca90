package config

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
)

// A Setting is one configuration value and its origin.
type Setting struct {
	Path        string // "listen.mcp.addr"
	Value       string // in file syntax
	Origin      Origin
	Fingerprint string // of the secret file that Value names, if any
}

// Settings lists every value, in the order of the annotated example.
func (l *Loaded) Settings() []Setting {
	return l.settings(reflect.ValueOf(l.Config), "")
}

func (l *Loaded) settings(v reflect.Value, path string) []Setting {
	var all []Setting
	for _, f := range fieldsOf(v.Type()) {
		at, value := under(path, f.key), v.Field(f.index)
		switch shapeOf(f.typ) {
		case section:
			all = append(all, l.settings(value, at)...)
		case named:
			for _, name := range namesOf(value) {
				all = append(all, l.settings(value.MapIndex(reflect.ValueOf(name)), under(at, name))...)
			}
		default:
			s := Setting{Path: at, Value: write(value), Origin: l.Origin(at)}
			if s.Value != "" && slices.Contains(secretFiles, f.key) {
				s.Fingerprint = Fingerprint(s.Value)
			}
			all = append(all, s)
		}
	}
	return all
}

// Origin returns the origin of the value at path.
func (l *Loaded) Origin(path string) Origin {
	if o, ok := l.origins[path]; ok {
		return o
	}
	return Origin{Layer: FromDefault}
}

// A Seed is a section that provides the initial settings of a new cluster.
type Seed struct {
	Section string
	Shows   string // command that shows the cluster's current settings
}

var seeds = []Seed{
	{"access", "mcpraft auth mode"},
	{"audit", "mcpraft audit settings"},
	{"limits", "mcpraft limits ls"},
	{"firewall", "mcpraft firewall show"},
	{"sessions", "mcpraft sessions settings show"},
}

// Seeds returns the seed sections in which l sets any value explicitly.
func (l *Loaded) Seeds() []Seed {
	settings := l.Settings()
	return slices.DeleteFunc(slices.Clone(seeds), func(seed Seed) bool {
		return !slices.ContainsFunc(settings, func(s Setting) bool {
			return s.Origin.Layer != FromDefault && strings.HasPrefix(s.Path, seed.Section+".") && !strings.HasPrefix(s.Path, "audit.sinks") && s.Path != "firewall.nft_file"
		})
	})
}

// secretFiles lists the keys whose files are fingerprinted as secrets.
var secretFiles = []string{"key_file", "bootstrap_token_file", "secret_file"}

// namesOf returns the sorted keys of v, a mapping of names to sections.
func namesOf(v reflect.Value) []string {
	var names []string
	for name := range v.Seq() {
		names = append(names, name.String())
	}
	slices.Sort(names)
	return names
}

// MarshalJSON encodes c with the same keys, order and value syntax as a configuration file.
func (c Config) MarshalJSON() ([]byte, error) {
	var b bytes.Buffer
	writeJSON(&b, reflect.ValueOf(c))
	return b.Bytes(), nil
}

func writeJSON(b *bytes.Buffer, v reflect.Value) {
	member := func(i int, key string, value reflect.Value) {
		if i > 0 {
			b.WriteByte(',')
		}
		b.Write(jsonOf(key))
		b.WriteByte(':')
		writeJSON(b, value)
	}
	switch shapeOf(v.Type()) {
	case section:
		b.WriteByte('{')
		for i, f := range fieldsOf(v.Type()) {
			member(i, f.key, v.Field(f.index))
		}
		b.WriteByte('}')
	case named:
		b.WriteByte('{')
		for i, name := range namesOf(v) {
			member(i, name, v.MapIndex(reflect.ValueOf(name)))
		}
		b.WriteByte('}')
	case list:
		b.Write(jsonOf(itemsOf(v)))
	case measured:
		b.Write(jsonOf(write(v)))
	case boolean:
		b.WriteString(write(v))
	default:
		b.Write(jsonOf(v.Interface()))
	}
}

// jsonOf returns v as JSON. The type of v must always be encodable.
func jsonOf(v any) []byte {
	text, err := json.Marshal(v)
	if err != nil {
		return []byte("null")
	}
	return text
}
