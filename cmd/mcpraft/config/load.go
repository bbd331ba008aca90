package config

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/savedfile"
)

// Layers are the sources of a configuration, from lowest to highest precedence. The zero value
// yields the defaults.
type Layers struct {
	Files    []string               // read in order; later files override earlier ones
	Environ  []string               // as from os.Environ; uses MCPRAFT_SECTION__KEY and some OTEL_* variables
	Set      []string               // "section.key=value", from --set
	Hostname func() (string, error) // provides the default node name; nil means os.Hostname
}

// A Loaded is a valid configuration and the origin of each value.
type Loaded struct {
	Config  Config
	origins map[string]Origin
	files   []string // in the order loaded
	lines   map[string][]string
	otel    map[string]string // OTEL_* variables, including those with no configuration key
}

// A loader accumulates a configuration and its problems.
type loader struct {
	config   Config
	origins  map[string]Origin   // by path: latest origin of a value or section key
	lines    map[string][]string // file contents by name
	files    []string            // in the order loaded
	problems []Problem
	suspect  map[string]bool // values that failed to decode, and sections with an unknown key
	unread   bool            // a file could not be parsed at all
	otel     map[string]string
}

// Load reads and validates all layers. It returns an *Error listing every problem, or the error
// from an unreadable configuration file. It does not open the files that the configuration names;
// see [Loaded.CheckFiles].
func Load(layers Layers) (*Loaded, error) {
	return load(func(l *loader) error { return l.decodeFiles(layers.Files) }, layers)
}

// load is like Load, but calls files to decode the file layer.
func load(files func(*loader) error, layers Layers) (*Loaded, error) {
	l := &loader{config: Default(), origins: make(map[string]Origin), lines: make(map[string][]string), suspect: make(map[string]bool)}
	if err := files(l); err != nil {
		return nil, err
	}
	for _, variable := range slices.Sorted(slices.Values(layers.Environ)) {
		l.setVariable(variable)
	}
	for _, assignment := range layers.Set {
		l.setFlag(assignment)
	}
	l.setTelemetry(layers.Environ)
	l.nameNode(layers.Hostname)
	l.config.chooseBackupCipher()
	l.check()
	if len(l.problems) > 0 {
		return nil, newError(l.problems, l.lines)
	}
	return &Loaded{Config: l.config, origins: l.origins, files: l.files, lines: l.lines, otel: l.otel}, nil
}

func (l *loader) decodeFiles(names []string) error {
	for _, name := range names {
		data, err := savedfile.ReadWith(name, maxFileBytes, savedfile.Decode) // the parser locates invalid UTF-8
		if err != nil {
			return fileFault(err)
		}
		l.decodeFile(name, data)
	}
	return nil
}

func (l *loader) add(o Origin, hint, format string, args ...any) {
	l.problems = append(l.problems, Problem{Origin: o, Message: fmt.Sprintf(format, args...), Hint: hint})
}

const envPrefix = "MCPRAFT_"

// setVariable applies MCPRAFT_SECTION__KEY=value. An empty variable counts as unset, because
// orchestrators pass unset variables that way. Names without a double underscore belong to the CLI
// and are ignored.
func (l *loader) setVariable(variable string) {
	name, value, _ := strings.Cut(variable, "=")
	rest, ok := strings.CutPrefix(name, envPrefix)
	if !ok || value == "" || !strings.Contains(rest, "__") {
		return
	}
	path := strings.Split(strings.ToLower(rest), "__")
	l.set(reflect.ValueOf(&l.config).Elem(), "", path, value, Origin{Layer: FromEnv, Name: name})
}

// setFlag applies section.key=value.
func (l *loader) setFlag(assignment string) {
	path, value, ok := strings.Cut(assignment, "=")
	origin := Origin{Layer: FromFlag, Name: "--set " + path}
	if !ok {
		l.add(origin, "use --set section.key=value", "missing value")
		return
	}
	l.set(reflect.ValueOf(&l.config).Elem(), "", strings.Split(path, "."), value, origin)
}

// set parses the value in and stores it in the field at path, relative to section v. at is the full
// path of v. Lists are comma-separated.
func (l *loader) set(v reflect.Value, at string, path []string, in string, origin Origin) {
	f, ok := fieldNamed(v.Type(), path[0])
	if !ok {
		message, hint, _ := describeUnknown(at, v.Type(), path[0])
		l.problems = append(l.problems, Problem{Origin: origin, Message: message, Hint: hint})
		l.suspect[at] = true
		return
	}
	at, path, v = under(at, f.key), path[1:], v.Field(f.index)
	switch shape := shapeOf(f.typ); {
	case shape == section && len(path) > 0:
		l.set(v, at, path, in, origin)
	case shape == named && len(path) > 1:
		l.setNamed(v, at, path, in, origin)
	case shape == section || shape == named:
		l.add(origin, "", "%s is a section: specify one of its keys", at)
	case len(path) > 0:
		l.add(origin, "", "%s is not a section, so it has no key %q", at, strings.Join(path, "."))
	case shape == list:
		l.origins[at] = origin
		l.setList(f, v, at, in, origin)
	default:
		l.origins[at] = origin
		if err := f.assign(v, in); err != nil {
			l.add(origin, "", "%s: %v", at, err)
			l.suspect[at] = true
		}
	}
}

func (l *loader) setNamed(v reflect.Value, at string, path []string, in string, origin Origin) {
	name := path[0]
	if err := nameError(name); err != nil {
		l.add(origin, "", "%s: %v", at, err)
		return
	}
	inner := l.entry(v, name)
	l.set(inner, under(at, name), path[1:], in, origin)
	v.SetMapIndex(reflect.ValueOf(name), inner)
}

// setList parses a,b,c or the file syntax [a, b, c].
func (l *loader) setList(f field, v reflect.Value, at, in string, origin Origin) {
	items := []string{}
	if inner, ok := strings.CutPrefix(in, "["); ok && strings.HasSuffix(inner, "]") {
		in = strings.TrimSuffix(inner, "]")
	}
	for item := range strings.SplitSeq(in, ",") {
		if item = strings.Trim(item, ` "'`); item == "" {
			continue
		}
		if err := checkPlainText(item); err != nil {
			l.add(origin, "", "%s: %v", at, err)
			return
		}
		items = append(items, item)
	}
	if len(items) > maxListItems {
		l.add(origin, "", "%s has %d items, the limit is %d", at, len(items), maxListItems)
		return
	}
	setItems(v, items)
}

// nameNode derives the node name from the host name if it is not set.
func (l *loader) nameNode(hostname func() (string, error)) {
	if l.config.Node.Name != "" {
		return
	}
	if hostname == nil {
		hostname = os.Hostname
	}
	host, err := hostname()
	if err != nil {
		l.add(Origin{Layer: FromHost}, "set node.name", "node.name is empty and the host name is unavailable: %v", err)
		return
	}
	l.config.Node.Name = NodeName(host)
	l.origins["node.name"] = Origin{Layer: FromHost}
}

// NodeName returns the default node name for a host name.
func NodeName(host string) string {
	host, _, _ = strings.Cut(host, ".")
	return strings.ToLower(host)
}
