package provision

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/strictyaml"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
)

// splitLines returns the lines of text as the YAML parser counts them.
func splitLines(text []byte) []string {
	return strings.Split(savedfile.UnixLines(string(text)), "\n")
}

// cutLine splits line before a column, which counts characters from 1.
func cutLine(line string, column int) (before, rest string) {
	runes := []rune(line)
	at := min(column-1, len(runes))
	return string(runes[:at]), string(runes[at:])
}

// withNodes returns c with the hosts in cluster.join, or c itself if it has them. It edits the text,
// so that comments survive.
func (c *cluster) withNodes(hosts []string) (*cluster, error) {
	addrs, err := peerAddresses(hosts, portOf(c.config.Listen.Peer))
	if err != nil {
		return nil, err
	}
	for _, addr := range addrs {
		if slices.Contains(c.config.Cluster.Join, addr) {
			continue
		}
		if c, err = c.withItem("cluster.join", addr); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// withItem returns c with item in the list at path, which must not be empty.
func (c *cluster) withItem(path, item string) (*cluster, error) {
	items := c.lookup(path).Items
	if len(items) == 0 {
		return nil, fault.New(fault.Unsupported, "cannot add %s to %s: init cannot edit the form of %s", item, sharedFile, path).
			WithHint("add it yourself, and run mcpraft init again")
	}
	last, lines := items[len(items)-1], splitLines(c.text)
	if before, rest := cutLine(lines[last.Line-1], last.Column); strings.TrimSpace(before) == "-" {
		lines = slices.Insert(lines, last.Line, before+strconv.Quote(item))
	} else {
		lines[last.Line-1] = before + strconv.Quote(item) + ", " + rest
	}
	return parseCluster([]byte(strings.Join(lines, "\n")))
}

// withEntry returns c with value at path, which must be unset. It edits the text, so that comments
// survive, and verifies that the edit changes nothing else.
func (c *cluster) withEntry(value any, path ...string) (*cluster, error) {
	parent, depth := c.root, 0
	for ; depth < len(path)-1 && parent.Get(path[depth]) != nil; depth++ {
		parent = parent.Get(path[depth])
	}
	for _, key := range slices.Backward(path[depth:]) {
		value = map[string]any{key: value}
	}
	entry, err := cli.EncodeJSON(value)
	if err != nil {
		return nil, err
	}
	added, err := strictyaml.Parse(entry)
	if err != nil {
		return nil, fault.New(fault.Invalid, "cannot use the flags: %v", err).WithHint("remove any invisible characters")
	}
	text := insertEntry(c.text, parent, added)
	if root, _ := strictyaml.Parse(text); root == nil || !sameValue(root, withNode(c.root, added.Entries[0].Value, path[:depth+1]...)) {
		return nil, fault.New(fault.Unsupported, "cannot add %s to %s: init cannot edit the form of line %d", strings.Join(path, "."), sharedFile, parent.Line).
			WithHint("add the key yourself, and run mcpraft init again")
	}
	return parseCluster(text)
}

// insertEntry returns text with the entry of added in parent, which is a mapping or an empty value.
func insertEntry(text []byte, parent, added *strictyaml.Node) []byte {
	lines := splitLines(text)
	row, entry := parent.Line-1, added.AppendJSON(nil)
	before, rest := cutLine(lines[row], parent.Column)
	if inside, ok := strings.CutPrefix(rest, "{"); ok {
		lines[row] = before + string(entry[:len(entry)-1]) + strings.Repeat(", ", min(len(parent.Entries), 1)) + inside
		return []byte(strings.Join(lines, "\n"))
	}
	indent := parent.Column - 1
	if parent.Kind == strictyaml.Null { // an empty value has the position of its key
		row, indent = row+1, indent+2
	}
	for indent > 0 && row > 0 && strings.HasPrefix(lines[row-1], strings.Repeat(" ", indent)+"#") {
		row-- // the comment belongs to the first key
	}
	block, _ := cli.ToYAML(entry) // valid JSON
	indented := cli.Map(splitLines(bytes.TrimSpace(block)), func(line string) string { return fmt.Sprintf("%*s%s", indent, "", line) })
	return []byte(strings.Join(slices.Insert(lines, row, indented...), "\n"))
}

// sameValue reports whether a and b are equal, whatever the order of their keys.
func sameValue(a, b *strictyaml.Node) bool {
	var x, y any
	return json.Unmarshal(a.LowerBooleans().AppendJSON(nil), &x) == nil && json.Unmarshal(b.AppendJSON(nil), &y) == nil && reflect.DeepEqual(x, y)
}
