package upstreams

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/rest"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/openapi"
)

// An operationChange describes how an update changes one tool.
type operationChange struct {
	Change  string   `json:"change"` // added, changed, moved or removed
	Tool    string   `json:"tool"`
	Request string   `json:"request"`
	Was     string   `json:"was,omitempty"`     // the previous request, if it differs
	Details []string `json:"details,omitempty"` // one line for each value that differs
}

// changeMoved marks a name that passes to another request, with the grants and guardrails that use it.
const changeMoved = "moved"

func decodeOperations(alias string, spec *adminapi.UpstreamSpec) (list []rest.Operation, err error) {
	list = make([]rest.Operation, len(spec.Operations))
	for at, encoded := range spec.Operations {
		if err := strictjson.DecodeBytes(encoded, &list[at]); err != nil {
			return nil, fault.New(fault.Unsupported, "cannot read the operations of upstream %s: %v", alias, err).WithHint("upgrade the CLI")
		}
	}
	return list, nil
}

func encodeOperation(o rest.Operation) []byte {
	encoded, _ := strictjson.Marshal(o) // it holds only valid JSON
	return encoded
}

func byName(operations []rest.Operation) map[string]rest.Operation {
	named := map[string]rest.Operation{}
	for _, o := range operations {
		named[o.Name] = o
	}
	return named
}

func compareOperations(before, retired, after []rest.Operation) []operationChange {
	changes, removed, former := []operationChange{}, byName(before), byName(retired)
	for _, o := range after {
		old, existed := removed[o.Name]
		delete(removed, o.Name)
		change := operationChange{Change: "added", Tool: o.Name, Request: o.Request}
		if was, ok := former[o.Name]; ok && !existed && !openapi.SameRequest(was, o) && was.Request != openapi.Identity(o) {
			change.Change, change.Was = changeMoved, was.Request
		}
		if existed {
			change.Change, change.Was = "changed", cli.TextIf(old.Request != o.Request, old.Request)
			cli.SetIf(&change.Change, changeMoved, !openapi.SameRequest(old, o))
			old.Request = o.Request
			change.Details = differences("", strictjson.Sorted(encodeOperation(old)), strictjson.Sorted(encodeOperation(o)))
		}
		if !existed || change.Was != "" || change.Details != nil {
			changes = append(changes, change)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(removed)) {
		changes = append(changes, operationChange{Change: "removed", Tool: name, Request: removed[name].Request})
	}
	return changes
}

// maxRetiredBytes limits the removed tools that an upstream remembers.
const maxRetiredBytes = 4 << 10

// retiredOperations returns the removed tools of a stored upstream, whose names can still have grants.
func retiredOperations(source *adminapi.OpenAPISource) (list []rest.Operation) {
	retired := cmp.Or(source, new(adminapi.OpenAPISource)).Retired
	for _, name := range slices.Sorted(maps.Keys(retired)) {
		list = append(list, rest.Operation{Name: name, Request: retired[name]})
	}
	return list
}

// retire returns the requests of the first previous operations whose names are now unused.
func retire(previous, current []rest.Operation) map[string]string {
	retired, used, size := map[string]string{}, byName(current), 0
	for _, o := range previous {
		if used[o.Name].Name != "" {
			continue
		}
		if strings.Join(o.Resources(), "") != "" { // the path alone does not identify it
			o.Request = openapi.Identity(o)
		}
		if size += len(o.Name) + len(o.Request) + len(`"":"",`); size <= maxRetiredBytes {
			retired[o.Name] = o.Request
		}
	}
	return retired
}

// replacedOperations returns the names and requests of the upstream that add --if-revision replaces.
func (i *apiImport) replacedOperations() (list []rest.Operation, err error) {
	if i.flags.ifRevision == 0 || i.flags.print {
		return nil, nil
	}
	err = i.app.WithClient(i.cmd, func(ctx context.Context, c *adminapi.Client) error {
		old, err := checkPut(ctx, c, i.alias, i.flags.ifRevision)
		if err == nil {
			list, err = decodeOperations(i.alias, &old.UpstreamSpec)
		}
		for at, o := range list {
			for name, a := range o.Arguments {
				o.Arguments[name] = rest.Argument{In: a.In, Name: a.Name, Schema: a.Schema}
			}
			list[at] = rest.Operation{Name: o.Name, Request: o.Request, Arguments: o.Arguments}
		}
		list = append(list, retiredOperations(old.OpenAPI)...)
		return err
	})
	return list, err
}

// differences returns a line for each value that differs between two sorted JSON values, which can be nil.
func differences(path string, before, after []byte) (lines []string) {
	var a, b map[string]json.RawMessage
	switch {
	case bytes.Equal(before, after):
		return nil
	case before == nil:
		return []string{fmt.Sprintf("+ %s: %s", path, after)}
	case after == nil:
		return []string{fmt.Sprintf("- %s: %s", path, before)}
	case before[0] != '{' || after[0] != '{' || cmp.Or(json.Unmarshal(before, &a), json.Unmarshal(after, &b)) != nil:
		return append(differences(path, before, nil), differences(path, nil, after)...)
	}
	names := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		lines = append(lines, differences(strings.TrimPrefix(path+"."+name, "."), a[name], b[name])...)
	}
	return lines
}

// drawChanges lists the changed tools, and with details also their changed values.
func drawChanges(p *cli.Page, changes []operationChange, details bool) {
	if len(changes) == 0 {
		p.Line("no operation has changed")
		return
	}
	p.Table([]string{"CHANGE", "TOOL", "REQUEST"}, cli.Map(changes, func(c operationChange) []string {
		return []string{c.Change, c.Tool, c.Request + cli.TextIf(c.Was != "", " (was "+c.Was+")")}
	}))
	for _, c := range changes {
		if !details || c.Details == nil {
			continue
		}
		p.Line("")
		p.Line("%s:", c.Tool)
		for _, line := range c.Details {
			p.Line("  %s", line)
		}
	}
}

// confirmMoves asks before a tool's name passes to another request.
func (s *upstreamSave) confirmMoves(changes []operationChange, yes bool) error {
	var moves []string
	for _, c := range changes {
		if c.Change == changeMoved {
			moves = append(moves, fmt.Sprintf("%s from %s to %s", c.Tool, cmp.Or(c.Was, "another resource"), c.Request))
		}
	}
	if moves == nil {
		return nil
	}
	return s.app.Confirm("move the grants and guardrails of "+strings.Join(moves, ", and of "), s.alias, yes)
}
