package catalog

import (
	"bytes"
	"maps"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/rest"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// FixedArguments holds the values that the gateway sets in every call of a tool, by argument. It must not
// be modified.
type FixedArguments map[string]record.JSONText

// maxCallArguments limits the cost of comparing the names in a call with the fixed names.
const maxCallArguments = 256

func sameValue(a, b []byte) bool {
	return bytes.Equal(strictjson.Canonical(a), strictjson.Canonical(b))
}

// Insert returns the arguments of a call with the fixed values, and without any other member that a lenient
// server could take for one of them. It does so even if it reports a conflict, which means that the call
// has asked for another value. arguments can be nil.
func (f FixedArguments) Insert(arguments []byte) (_ []byte, conflict *mcp.Error) {
	if f == nil {
		return arguments, nil
	}
	if len(arguments) > 0 && arguments[0] != '{' && string(arguments) != "null" {
		conflict = mcp.InvalidParams("invalid params.arguments: must be an object")
	}
	out, count, names := []byte("{"), 0, slices.Sorted(maps.Keys(f))
	for m := range strictjson.Members(arguments) {
		key, _ := mcp.Text(m.Name)
		if count++; count > maxCallArguments || len(key) > record.MaxArgumentName {
			conflict = mcp.InvalidParams("invalid params.arguments: must have at most %d members, with names of at most %d bytes", maxCallArguments, record.MaxArgumentName)
			break
		}
		switch name, match := f.match(key, names); {
		case match == rest.NoMatch:
			out = append(append(append(append(out, m.Name...), ':'), m.Value...), ',')
		case match == rest.PartialMatch || !sameValue(m.Value, []byte(f[name])):
			conflict = mcp.InvalidParams("the gateway sets the argument %s; call again without %q", name, key)
		}
	}
	for _, name := range names {
		out = append(append(append(strictjson.AppendQuote(out, name), ':'), f[name]...), ',')
	}
	out[len(out)-1] = '}'
	return out, conflict
}

// match returns the fixed argument that a key in a call can stand for. names has the sorted keys of f.
func (f FixedArguments) match(key string, names []string) (string, rest.Match) {
	if f[key] != "" {
		return key, rest.FullMatch
	}
	for _, name := range names {
		if match := rest.MatchName(key, name); match != rest.NoMatch {
			return name, match
		}
	}
	return "", rest.NoMatch
}

// InsertInto is like Insert, for a tools/call request. It returns request itself if f is nil.
func (f FixedArguments) InsertInto(request *mcp.Message) (_ *mcp.Message, conflict *mcp.Error) {
	if f == nil {
		return request, nil
	}
	arguments, conflict := f.Insert(mcp.Field(request.Params(), "arguments"))
	return request.WithParams(mcp.WithField(request.Params(), arguments, "arguments")), conflict
}
