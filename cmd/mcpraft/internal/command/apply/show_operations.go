package apply

import (
	"encoding/json"
	"slices"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
)

// showOperations prints the operations that differ between two versions of a REST upstream: one line for
// each that is added or removed, and the fields of each that is changed.
func showOperations(p *cli.Page, before, after json.RawMessage) {
	old, now := parseOperations(before), parseOperations(after)
	changes := record.CompareOperations(old.list, now.list)
	p.Line("    operations: %d added, %d removed, %d changed", len(changes.Added), len(changes.Removed), len(changes.Changed))
	for _, name := range changes.Removed {
		p.Line("%s", p.Paint(cli.Red, "-     "+name+": "+old.requests[name]))
	}
	for _, name := range changes.Added {
		p.Line("%s", p.Paint(cli.Green, "+     "+name+": "+now.requests[name]))
	}
	for _, name := range changes.Changed {
		p.Line("%s", p.Paint(cli.Yellow, "~     "+name+": "+now.requests[name]))
		showFields(p, "    ", old.spec(name), now.spec(name))
	}
}

type operations struct {
	list     []record.Operation
	requests map[string]string // by name
}

// parseOperations parses a list that the cluster has validated and sorted, or nil.
func parseOperations(list json.RawMessage) operations {
	all := operations{requests: make(map[string]string)}
	var specs []json.RawMessage
	_ = json.Unmarshal(list, &specs)
	for _, spec := range specs {
		var o struct{ Name, Request string }
		_ = json.Unmarshal(spec, &o)
		all.list, all.requests[o.Name] = append(all.list, record.Operation{Name: o.Name, Spec: spec}), o.Request
	}
	return all
}

func (all operations) spec(name string) []byte {
	return all.list[slices.IndexFunc(all.list, func(o record.Operation) bool { return o.Name == name })].Spec
}
