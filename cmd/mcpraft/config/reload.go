package config

import (
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/operations/configdiff"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

// reloadable lists the keys and sections that a running node can change. They wait for the restart
// if a key in dependsOn has changed too: new retention rules must not prune the old destination, and a new
// command must not run under the old sandbox settings.
var reloadable = []struct{ keys, dependsOn []string }{
	{keys: []string{"log.level", "cluster.may_differ", "upstreams.allow_private", "mcp.allowed_origins", "mcp.trusted_proxies"}},
	{
		keys:      []string{"backup.schedule", "backup.timezone", "backup.verify", "backup.prune", "backup.retention", "backup.alert_if_older", "pitr.retention"},
		dependsOn: []string{"backup.destination", "pitr.enabled"},
	},
	{keys: []string{configdiff.Commands}, dependsOn: []string{"upstreams.sandbox"}},
}

// Reload returns the configuration of a node that runs with l and has read next. It also returns the keys
// that take effect now, and the keys that need a restart. fromFile holds the commands of the command file.
func (l *Loaded) Reload(next *Loaded, fromFile map[string]Command) (now *Loaded, changed, restartNeeded []string, err error) {
	for _, name := range l.files {
		if next.isBlank(name) && !l.isBlank(name) { // a pipe, or a file that is being written
			return nil, nil, nil, fault.New(fault.Invalid, "%s is empty", name)
		}
	}
	if l.Config.Node.Name != next.Config.Node.Name || l.Config.Cluster.Name != next.Config.Cluster.Name {
		return nil, nil, nil, fault.New(fault.Invalid, "the configuration is for node %s of cluster %s", next.Config.Node.Name, next.Config.Cluster.Name)
	}
	now = new(*l)
	now.origins = maps.Clone(l.origins)
	different := l.changedKeys(next)
	for _, group := range reloadable {
		if slices.ContainsFunc(different, func(key string) bool { return configdiff.Within(key, group.dependsOn...) }) {
			continue
		}
		for _, key := range group.keys {
			now.Config.valueOf(key).Set(next.Config.valueOf(key))
		}
	}
	now.Config.Upstreams.Commands = l.withoutNewSecrets(now.Config.Upstreams.Commands, fromFile)
	changed = l.changedKeys(now)
	for _, s := range next.Settings() {
		if configdiff.Within(s.Path, changed...) {
			now.origins[s.Path] = s.Origin
		}
	}
	return now, changed, now.changedKeys(next), nil
}

// Values of the read tag, which every setting with a path tag must have.
const (
	readAtStart = "start" // a change of the file needs a restart, which a reload reports
	readOnUse   = "use"   // the node reads the file again by itself
	readNever   = "never" // the node writes the file, or only passes its path on
)

// StartupSecrets returns the fingerprints of the files that a node reads only at startup, by key.
func (l *Loaded) StartupSecrets() map[string]string {
	fingerprints := make(map[string]string)
	eachSetting("", reflect.ValueOf(l.Config), func(key string, f field, value reflect.Value) {
		switch {
		case f.read != readAtStart || value.Len() == 0:
		case value.Kind() == reflect.Slice:
			for _, file := range value.Seq2() {
				fingerprints[key] += Fingerprint(file.String())
			}
		default:
			fingerprints[key] = Fingerprint(value.String())
		}
	})
	if l.Config.TokenIsToBeMade() {
		delete(fingerprints, "auth.bootstrap_token_file")
	}
	return fingerprints
}

// eachSetting calls visit for each setting of the section v, whose key is at, and of its subsections.
func eachSetting(at string, v reflect.Value, visit func(key string, f field, value reflect.Value)) {
	for _, f := range fieldsOf(v.Type()) {
		switch key, value := under(at, f.key), v.Field(f.index); shapeOf(f.typ) {
		case section:
			eachSetting(key, value, visit)
		case named:
			for _, name := range namesOf(value) {
				eachSetting(under(key, name), value.MapIndex(reflect.ValueOf(name)), visit)
			}
		default:
			visit(key, f, value)
		}
	}
}

func (l *Loaded) isBlank(file string) bool {
	return strings.TrimSpace(strings.Join(l.lines[file], "")) == ""
}

// withoutNewSecrets returns commands, but retains l's version of each command that names a new secret file.
// The sandboxes that are already running cannot hide that file.
func (l *Loaded) withoutNewSecrets(commands, fromFile map[string]Command) map[string]Command {
	hidden := l.protectedPaths(fromFile, confine.Protected{}).Secret
	exposed := func(path string) bool {
		return !slices.ContainsFunc(hidden, func(h string) bool {
			rest, inside := strings.CutPrefix(path, strings.TrimSuffix(h, "/")+"/")
			return path == h || inside && !slices.Contains(strings.Split(rest, "/"), "..")
		})
	}
	result := make(map[string]Command)
	for name, c := range commands {
		var paths confine.Protected
		addTaggedPaths(&paths, reflect.ValueOf(c), "")
		if !slices.ContainsFunc(absolutePaths(paths.Secret), exposed) {
			result[name] = c
		} else if old, ok := l.Config.Upstreams.Commands[name]; ok {
			result[name] = old
		}
	}
	return result
}

// valueOf returns the field of c with the given key, which must not be in a named section.
func (c *Config) valueOf(key string) reflect.Value {
	v := reflect.ValueOf(c).Elem()
	for part := range strings.SplitSeq(key, ".") {
		f, _ := fieldNamed(v.Type(), part)
		v = v.Field(f.index)
	}
	return v
}

func (l *Loaded) changedKeys(next *Loaded) []string {
	return changedKeys("", reflect.ValueOf(l.Config), reflect.ValueOf(next.Config))
}

// changedKeys returns the keys under at whose values differ. An entry of a named section counts as one key.
func changedKeys(at string, a, b reflect.Value) (keys []string) {
	switch shapeOf(a.Type()) {
	case section:
		for _, f := range fieldsOf(a.Type()) {
			keys = append(keys, changedKeys(under(at, f.key), a.Field(f.index), b.Field(f.index))...)
		}
	case named:
		for _, name := range slices.Compact(slices.Sorted(slices.Values(append(namesOf(a), namesOf(b)...)))) {
			x, y := a.MapIndex(reflect.ValueOf(name)), b.MapIndex(reflect.ValueOf(name))
			if !x.IsValid() || !y.IsValid() || len(changedKeys(under(at, name), x, y)) > 0 {
				keys = append(keys, under(at, name))
			}
		}
	default:
		if canonical(at, a) != canonical(at, b) || write(a) != write(b) {
			keys = []string{at}
		}
	}
	return keys
}
