package check

import (
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/jepsen/history"
)

// files checks that each result has all notes that its user has seen before, and no note of another user. A user has
// one request at a time.
func (c *checker) files() {
	latest := make(map[string]*history.Operation) // by user
	for i := range c.ops {
		o := &c.ops[i]
		if o.Do != history.Append || o.End != history.OK {
			continue
		}
		notes, needed := strings.Fields(o.Result), []string{o.Key}
		if before := latest[o.Value]; before != nil {
			needed = append(strings.Fields(before.Result), o.Key)
		}
		if i := slices.IndexFunc(needed, func(note string) bool { return !slices.Contains(notes, note) }); i >= 0 {
			c.find("files-kept", "the note %s is missing at %v, through %s", needed[i], at(o.Return), o.Node)
		}
		if i := slices.IndexFunc(notes, func(note string) bool { return !strings.HasPrefix(note, o.Value+"/") }); i >= 0 {
			c.find("files-own", "%s received the note %s at %v", o.Value, notes[i], at(o.Return))
		}
		latest[o.Value] = o
	}
}
