package condition

import (
	"bytes"
	"slices"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// Decoded retains the arguments that conditions have decoded, so that the conditions on one message share that
// work. It holds at most maxValues values, and starts again for other arguments or another tool. The zero value
// is ready for use. It is not safe for concurrent use.
type Decoded struct{ current *decodedArguments }

// Release frees the arguments, which need many times the memory of their text.
func (d *Decoded) Release() { d.current = nil }

type decodedArguments struct {
	text, tool []byte
	err        error // why text is invalid
	schema     *schema
	members    []decodedMember
	values     int // in all members
}

// A decodedMember is a member of the arguments.
type decodedMember struct {
	name, folded string
	text         []byte

	value         *argument // nil until a condition reads the member
	values, steps int       // every condition that reads the member counts these against its limits
}

// of returns the arguments of r. It parses them strictly, as untrusted input, so that the upstream cannot
// interpret them differently. d can be nil.
func (d *Decoded) of(r *Request) *decodedArguments {
	text := bytes.TrimSpace(r.Args)
	if len(text) == 0 || string(text) == "null" {
		text = []byte("{}")
	}
	if d != nil && d.current != nil && bytes.Equal(d.current.text, text) && bytes.Equal(d.current.tool, r.Tool) {
		return d.current
	}
	a := &decodedArguments{text: text, tool: r.Tool}
	if err := (strictjson.Rules{}).Valid(text); err != nil {
		a.err = &Error{Reason: "cannot parse the arguments", cause: err}
	} else if text[0] != '{' {
		a.err = &Error{Reason: "args must be an object", Mistyped: true}
	} else {
		input := mcp.Field(r.Tool, "inputSchema")
		a.schema = newSchema(input, input)
		for m := range strictjson.Members(text) {
			name, _ := strictjson.Text(m.Name)
			a.members = append(a.members, decodedMember{name: name, folded: strictjson.FoldName(name), text: m.Value})
		}
	}
	if d != nil {
		d.current = a
	}
	return a
}

// read returns the call arguments that the condition uses.
func (p *program) read(r *Request, b *budget) (*argument, error) {
	all := r.Decoded.of(r)
	if all.err != nil {
		return nil, all.err
	}
	args, d := new(argument), decoder{budget: b}
	for _, name := range r.Unknown {
		if args.folded[strictjson.FoldName(name)] == nil {
			args.add(&argument{Val: unknown, parent: args, name: name, index: -1})
		}
	}
	for i := range all.members {
		m := &all.members[i]
		if !p.anyArg && !slices.Contains(p.foldedArgs, m.folded) || slices.Contains(r.Unknown, m.name) {
			continue
		}
		if err := all.addTo(args, m, &d); err != nil {
			return nil, err
		}
	}
	args.setObject()
	return args, nil
}

// addTo adds m to args. It decodes m unless an earlier condition has done so.
func (a *decodedArguments) addTo(args *argument, m *decodedMember, d *decoder) error {
	if m.value != nil {
		if err := args.addUnique(m.value); err != nil {
			return err
		}
		return d.count(m.values, m.steps)
	}
	values, steps := d.values, d.steps
	value, err := d.member(args, m.name, m.text, a.schema)
	if m.values, m.steps = d.values-values, d.steps-steps; err == nil && a.values+m.values <= maxValues {
		m.value, a.values = value, a.values+m.values
	}
	return err
}
