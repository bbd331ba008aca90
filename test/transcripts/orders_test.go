package transcripts

import (
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// order has an administrator change something.
func (s *stage) order(c fsm.Command) error {
	o, _ := s.cluster.Append(person("admin"), c)
	return o.Err()
}

// compose makes a virtual server of items such as tool/files/*, tool/files/add as plus, or
// pinned tool/files/add. More is what it says of itself.
func (s *stage) compose(name, items, more string) error {
	view, err := s.cluster.View()
	if err != nil {
		return err
	}
	defer view.Close()
	old, _ := view.Virtual(0, name) // the zero one: there is none
	v := record.Virtual{Name: name}
	v.Title, _ = mcp.Text(mcp.Field([]byte(more), "title"))
	v.Instructions, _ = mcp.Text(mcp.Field([]byte(more), "instructions"))
	for text := range strings.SplitSeq(items, ", ") {
		text, pinned := strings.CutPrefix(text, "pinned ")
		of, as, _ := strings.Cut(text, " as ")
		v.Items = append(v.Items, record.VirtualItem{Of: of, As: as, Pinned: pinned})
	}
	return s.order(&fsm.PutVirtual{Virtual: v, IfRevision: old.Revision})
}
