package config

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/server/calls/defaults"
	"github.com/mcpraft/mcpraft/server/operations/configdiff"
)

// nodeKeys lists the keys and sections that are not compared between nodes. File paths are not compared
// either, except in commands. Any other key must be the same on all nodes.
var nodeKeys = append([]string{
	// Identity and addresses.
	"node", "listen", "tls", "cluster.bootstrap_expect", "cluster.join", "cluster.non_voter", "cluster.may_differ", "upstreams.dns_server",
	// Capacity and diagnostics.
	"storage", "cache.memory", "cache.disk", "mcp.max_requests", "mcp.streams_per_principal", "telemetry", "log", "shutdown",
	// The key manager compares the root keys themselves.
	"keys.root",
}, seedKeys...)

// seedKeys lists the keys that only initialize the replicated state of a new cluster.
var seedKeys = []string{
	"access", "firewall.default", "firewall.rules", "limits", "sessions", "audit.calls", "audit.arguments", "audit.keep_for", "audit.keep_bytes", "audit.when_full",
}

// IsSeed reports whether a key applies only to a new cluster.
func IsSeed(key string) bool { return configdiff.Within(key, seedKeys...) }

// Report returns the settings that should be the same on all nodes. fromFile holds the commands of the
// command file.
func (l *Loaded) Report(fromFile map[string]Command) configdiff.Report {
	c := l.Config
	c.Upstreams.Commands = make(map[string]Command)
	maps.Copy(c.Upstreams.Commands, fromFile)
	maps.Copy(c.Upstreams.Commands, l.Config.Upstreams.Commands)
	c.MCP.StreamAfter = cmp.Or(c.MCP.StreamAfter, Duration(defaults.StreamAfter)) // 0 selects the default
	r := configdiff.Report{Values: make(map[string]configdiff.Value), MayDiffer: c.Cluster.MayDiffer}
	addShared(r.Values, "", reflect.ValueOf(c), redacted(reflect.ValueOf(c)))
	return r
}

// addShared adds the shared settings in v, whose key is at. shown is v with its secrets redacted.
func addShared(values map[string]configdiff.Value, at string, v, shown reflect.Value) {
	if configdiff.Within(at, nodeKeys...) {
		return
	}
	switch shapeOf(v.Type()) {
	case section:
		for _, f := range fieldsOf(v.Type()) {
			if v.Type().Field(f.index).Tag.Get("path") == "" || configdiff.Within(at, configdiff.Commands) {
				addShared(values, under(at, f.key), v.Field(f.index), shown.Field(f.index))
			}
		}
	case named:
		values[at] = configdiff.Value{Named: true}
		for name, entry := range v.Seq2() {
			values[under(at, name.String())] = configdiff.Value{Text: configdiff.Defined}
			addShared(values, under(at, name.String()), entry, shown.MapIndex(name))
		}
	default:
		value := configdiff.Value{Text: canonical(at, shown)}
		if whole := canonical(at, v); whole != value.Text {
			value.Hash = fmt.Sprintf("%x", sha256.Sum256([]byte(whole)))
		}
		values[at] = value
	}
}

// canonical formats a value so that equivalent values have the same text. Only the order of a command's
// arguments matters.
func canonical(key string, v reflect.Value) string {
	if shapeOf(v.Type()) != list {
		return write(v)
	}
	var items []string
	for _, item := range itemsOf(v) {
		items = append(items, string(jsonOf(item)))
	}
	if !strings.HasSuffix(key, ".args") {
		slices.Sort(items)
	}
	return "[" + strings.Join(items, ", ") + "]"
}

func (l *loader) checkMayDiffer() {
	for _, key := range l.config.Cluster.MayDiffer {
		if !isKey(key) {
			l.addProblem("cluster.may_differ", "copy the key from the output of: mcpraft config diff", "%q is not a configuration key or section", key)
		}
	}
}

// isKey reports whether a configuration can have the given key or section.
func isKey(key string) bool {
	t := reflect.TypeFor[Config]()
	for part := range strings.SplitSeq(key, ".") {
		switch shapeOf(t) {
		case named:
			if t = t.Elem(); part == "" || strings.Contains(part, "*") {
				return false
			}
		case section:
			f, ok := fieldNamed(t, part)
			if !ok {
				return false
			}
			t = f.typ
		default:
			return false
		}
	}
	return true
}
