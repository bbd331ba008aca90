package condition

import (
	"bytes"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/strictjson"
)

const (
	// maxArgumentBytes is the maximum size in bytes of an array or object argument that a condition
	// can inspect.
	maxArgumentBytes = 256 << 10

	// maxExact is the smallest integer that shares its float64 representation with another integer.
	// From there on, parsers can disagree about a number's value.
	maxExact = 1 << 53
)

// read decodes the call arguments that the condition uses. It parses them strictly, as untrusted
// input, so that the upstream cannot interpret them differently.
func (p *program) read(args []byte, notStored []string) (map[string]any, error) {
	seen := make(map[string]any)
	for _, name := range notStored {
		seen[name] = unknown
	}
	args = bytes.TrimSpace(args)
	if len(args) == 0 || string(args) == "null" {
		return seen, nil
	}
	if err := (strictjson.Rules{}).Valid(args); err != nil {
		return nil, fault.New(fault.Forbidden, "cannot parse the arguments: %v", err)
	}
	if args[0] != '{' {
		return nil, fault.New(fault.Forbidden, "the arguments are not a JSON object")
	}
	for m := range strictjson.Members(args) {
		name, _ := strictjson.Text(m.Name)
		if !p.anyArg && !slices.Contains(p.args, name) {
			if slices.ContainsFunc(p.args, func(asked string) bool { return strings.EqualFold(asked, name) }) {
				return nil, fault.New(fault.Forbidden, "argument %.80q differs only in case from an argument in the condition, and servers could treat them as the same", name)
			}
			continue
		}
		if slices.Contains(notStored, name) {
			continue
		}
		if len(m.Value) > maxArgumentBytes && m.Value[0] != '"' {
			return nil, fault.New(fault.Forbidden, "args.%.80s has %d bytes; the limit for lists and objects is %d", name, len(m.Value), maxArgumentBytes)
		}
		var v any
		if err := strictjson.DecodeBytes(m.Value, &v); err != nil {
			return nil, fault.New(fault.Forbidden, "cannot parse args.%.80s: %v", name, err)
		}
		seen[name] = v
	}
	if why := ambiguity(seen); why != "" {
		return nil, fault.New(fault.Forbidden, "the arguments are ambiguous: %s", why)
	}
	return seen, nil
}

// ambiguity returns the reason why two parsers could interpret v differently, or "" if v is
// unambiguous.
func ambiguity(v any) string {
	switch v := v.(type) {
	case float64:
		if v <= -maxExact || v >= maxExact {
			return "a number exceeds 2^53, so servers could read a different value"
		}
	case []any:
		for _, v := range v {
			if why := ambiguity(v); why != "" {
				return why
			}
		}
	case map[string]any:
		names := make(map[string]struct{}, len(v))
		for name, v := range v {
			if why := ambiguity(v); why != "" {
				return why
			}
			names[strings.ToLower(name)] = struct{}{}
		}
		if len(names) < len(v) {
			return "two names differ only in case, so servers could treat them as the same"
		}
	}
	return ""
}
