package strictyaml

import (
	"iter"
	"slices"
)

// A Kind is the type that a value appears to have.
type Kind int

const (
	Null   Kind = iota // empty, ~ or null
	String             // quoted text, or unquoted text that is none of the other kinds
	Bool               // true or false, also capitalized or in upper case
	Int                // an integer in any notation, such as 10, 010 or 0x10
	Float              // digits with a decimal point
	List
	Map
)

// A Node is one value of a file. An alias shares the items and entries of its anchor.
type Node struct {
	Position
	Kind    Kind
	Path    string  // such as grants[2].on; "" for the root
	Text    string  // scalars only: the original text, with quotes and escapes resolved
	Items   []*Node // List only
	Entries []Entry // Map only: in file order, including any merge key
	Shared  bool    // the value has an anchor or is an alias

	comment  string // text after " #" following an unquoted scalar, unless it starts with a space
	unquoted bool   // the node is a plain scalar
	merge    bool   // the node is the key <<
	size     int    // node count plus text bytes, with aliases expanded
}

// An Entry is a key-value pair in a Map. The key is a scalar.
type Entry struct{ Key, Value *Node }

// IsMerge reports whether e has the merge key, <<.
func (e Entry) IsMerge() bool { return e.Key.merge }

// sources returns the mappings to which a merge key refers.
func (e Entry) sources() []*Node {
	if e.Value.Kind == List {
		return e.Value.Items
	}
	return []*Node{e.Value}
}

// merged returns the entries of n with its merge key resolved. The keys of n override merged keys,
// wherever they are written, and an earlier source overrides a later one.
func (n *Node) merged() []Entry {
	at := slices.IndexFunc(n.Entries, Entry.IsMerge)
	if at < 0 {
		return n.Entries
	}
	all := slices.Concat(n.Entries[:at], n.Entries[at+1:])
	for _, source := range n.Entries[at].sources() {
		all = append(all, source.merged()...)
	}
	seen := make(map[string]bool, len(all))
	return slices.DeleteFunc(all, func(e Entry) bool {
		overridden := seen[e.Key.Text]
		seen[e.Key.Text] = true
		return overridden
	})
}

// Get returns the value of a key of the mapping n, or nil.
func (n *Node) Get(key string) *Node {
	for _, e := range n.merged() {
		if e.Key.Text == key {
			return e.Value
		}
	}
	return nil
}

// All yields n and every value below it, parents first.
func (n *Node) All() iter.Seq[*Node] {
	return func(yield func(*Node) bool) { n.walk(yield) }
}

func (n *Node) walk(yield func(*Node) bool) bool {
	return yield(n) &&
		!slices.ContainsFunc(n.Items, func(item *Node) bool { return !item.walk(yield) }) &&
		!slices.ContainsFunc(n.Entries, func(e Entry) bool { return !e.Value.walk(yield) })
}
