// Package configdiff compares the configurations of nodes. Each node describes its configuration in a
// [Report], and [Compare] finds the differences.
package configdiff

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// A Report lists the settings that should be the same on all nodes. Nodes exchange reports
// (docs/format/peer.md), but must not return a Value's hash to clients.
type Report struct {
	Values        map[string]Value `cbor:"1,keyasint,omitempty"` // by key
	MayDiffer     []string         `cbor:"2,keyasint,omitempty"` // keys and sections
	RestartNeeded []string         `cbor:"3,keyasint,omitempty"` // keys that the last reload could not change
	Invalid       bool             `cbor:"4,keyasint,omitempty"` // the last reload failed
}

// A Value is a setting on one node.
type Value struct {
	Text string `cbor:"1,keyasint,omitempty"` // with secrets redacted
	Hash string `cbor:"2,keyasint,omitempty"` // of the whole value, if Text does not identify it

	// Named marks a section whose entries have names, such as auth.issuers. A missing entry is a difference.
	// Any other missing key is unknown to the node's release, or belongs to a missing entry.
	Named bool `cbor:"3,keyasint,omitempty"`
}

// Commands is the section that defines stdio servers.
const Commands = "upstreams.commands"

// Texts for an entry of a named section.
const (
	Defined = "(defined)"
	Missing = "(missing)"
)

// A Difference is a key with its text on each node that has the key.
type Difference struct {
	Key    string
	Values map[string]string
}

// Placement reports whether d only determines which nodes can run a command. The other nodes forward
// their calls, so no call fails.
func (d Difference) Placement() bool { return parent(d.Key) == Commands }

// String names the key and the groups of nodes that agree. It reveals no value.
func (d Difference) String() string {
	nodes := make(map[string][]string)
	for _, node := range slices.Sorted(maps.Keys(d.Values)) {
		nodes[d.Values[node]] = append(nodes[d.Values[node]], node)
	}
	var groups []string
	for _, group := range nodes {
		groups = append(groups, strings.Join(group, ", "))
	}
	slices.Sort(groups)
	return fmt.Sprintf("%s (%s)", d.Key, strings.Join(groups, " vs. "))
}

// Compare returns the differences between the reports of nodes, sorted by key. It omits a key that any
// node allows to differ.
func Compare(reports map[string]Report) (list []Difference) {
	all := make(map[string]Value)
	var mayDiffer []string
	for _, r := range reports {
		maps.Copy(all, r.Values)
		mayDiffer = append(mayDiffer, r.MayDiffer...)
	}
	nodes := slices.Sorted(maps.Keys(reports))
	for _, key := range slices.Sorted(maps.Keys(all)) {
		d := Difference{key, make(map[string]string)}
		texts := make(map[Value]string)
		for _, node := range nodes {
			v, ok := reports[node].Values[key]
			if !ok && !reports[node].Values[parent(key)].Named {
				continue
			} else if !ok {
				v.Text = Missing
			}
			if texts[v] == "" {
				texts[v] = cmp.Or(v.Text, `""`)
				if v.Hash != "" {
					texts[v] += fmt.Sprintf(" (value %d)", len(texts))
				}
			}
			d.Values[node] = texts[v]
		}
		if len(texts) > 1 && !Within(key, mayDiffer...) {
			list = append(list, d)
		}
	}
	return list
}

// Within reports whether key is one of the given keys, or is in one of the given sections.
func Within(key string, sections ...string) bool {
	return slices.ContainsFunc(sections, func(s string) bool { return key == s || strings.HasPrefix(key, s+".") })
}

func parent(key string) string { return key[:max(0, strings.LastIndexByte(key, '.'))] }
