package record

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// Limits on the overrides of one upstream.
const (
	MaxOverrides      = 64
	MaxFixedArguments = 16  // per rule
	MaxArgumentName   = 256 // in bytes

	maxOverrideBytes = 32 << 10 // of all rules
	maxFixedDepth    = 32       // leaves room for the levels of a request
)

// Values of ToolOverride.Hint.
const (
	HintReadOnly    = "read_only"
	HintDestructive = "destructive"
)

// A ToolOverride changes some tools of an upstream. All rules that select a tool apply, in any order.
type ToolOverride struct {
	// The server's own tool names; * matches any text, except with the hint read_only.
	Tools []string `cbor:"1,keyasint,omitempty" json:"tools" title:"Tools" schema:"minItems=1" merge:"exclusive"`

	// Tools that the rule does not apply to.
	Except []string `cbor:"2,keyasint,omitempty" json:"except,omitempty" title:"Except" merge:"exclusive"`

	// Values that the gateway inserts into every call; a tool without such an argument is withheld.
	//
	// They are JSON values, and are not secret.
	Set map[string]JSONText `cbor:"3,keyasint,omitempty" json:"set,omitempty" title:"Fixed arguments" merge:"exclusive"`

	// Empty retains the server's annotations.
	Hint string `cbor:"4,keyasint,omitempty" json:"hint,omitempty" title:"Hint" enum:"read_only,destructive" merge:"exclusive"`
}

// JSONText is a JSON value without white space. In JSON, it appears as that value.
type JSONText string

// MarshalJSON returns t.
func (t JSONText) MarshalJSON() ([]byte, error) { return []byte(t), nil }

// UnmarshalJSON sorts the members of objects, so that a value does not change in an export.
func (t *JSONText) UnmarshalJSON(value []byte) error {
	*t = JSONText(strictjson.Sorted(value))
	return nil
}

// Selects reports whether r applies to the tool with the given upstream name. An exception and the hint
// read_only allow more, so they match only that name. Other rules also match its sanitized form.
func (r *ToolOverride) Selects(tool string) bool {
	name := NameLookup(nil).Tool("", tool)
	pattern := Pattern{What: PatternTool, Server: AnyServer}
	switch {
	case slices.ContainsFunc(r.Except, func(text string) bool { return pattern.named(text).MatchTool(name) }):
		return false
	case r.Hint == HintReadOnly:
		return slices.Contains(r.Tools, tool)
	}
	return slices.ContainsFunc(r.Tools, func(text string) bool { return pattern.named(text).CoversTool(name) })
}

// Restricts reports whether r does more than mark tools as read-only.
func (r *ToolOverride) Restricts() bool { return len(r.Set) > 0 || r.Hint != HintReadOnly }

// Equal reports whether two rules are the same.
func (r ToolOverride) Equal(other ToolOverride) bool {
	return slices.Equal(r.Tools, other.Tools) && slices.Equal(r.Except, other.Except) && maps.Equal(r.Set, other.Set) && r.Hint == other.Hint
}

// SameOverrides reports whether two lists of rules are the same.
func SameOverrides(a, b []ToolOverride) bool { return slices.EqualFunc(a, b, ToolOverride.Equal) }

// OverrideBytes returns the size of the stored form of the overrides of u.
func (u *Upstream) OverrideBytes() int {
	data, _ := Marshal(u.Overrides) // strings always encode
	return len(data)
}

func (u *Upstream) validateOverrides(p *problems) {
	switch {
	case len(u.Overrides) == 0:
	case u.Transport == TransportREST:
		p.add("overrides", "cannot be used with transport rest, whose operations have their own constants and hints")
	case len(u.Overrides) > MaxOverrides:
		p.add("overrides", "%d rules exceed the limit of %d; use a wildcard, such as get_*", len(u.Overrides), MaxOverrides)
	default:
		p.bounded("overrides", u.OverrideBytes(), maxOverrideBytes)
		for i := range u.Overrides {
			u.Overrides[i].validate(p, fmt.Sprintf("overrides[%d]", i))
		}
	}
}

func (r *ToolOverride) validate(p *problems, field string) {
	if len(r.Tools) == 0 {
		p.add(field+".tools", "is empty: specify the server's name of a tool, or * for all tools")
	}
	for _, name := range r.Tools {
		if p.text(field+".tools", name, MaxItemName, true); r.Hint == HintReadOnly && strings.Contains(name, "*") {
			p.add(field+".tools", "%.80q has a wildcard, but the hint read_only requires exact names, so that it covers no future tool", name)
		}
	}
	for _, name := range r.Except {
		p.text(field+".except", name, MaxItemName, true)
	}
	if p.oneOf(field+".hint", r.Hint, HintReadOnly, HintDestructive); r.Hint == "" && len(r.Set) == 0 {
		p.add(field, "changes nothing: specify set or hint")
	}
	p.atMost(field+".set", len(r.Set), MaxFixedArguments)
	for _, name := range slices.Sorted(maps.Keys(r.Set)) {
		p.text(field+".set: an argument's name", name, MaxArgumentName, true)
		if v := []byte(r.Set[name]); (strictjson.Rules{Depth: maxFixedDepth}).Valid(v) != nil || len(strictjson.Compact(v)) != len(v) {
			p.add(field+".set", "the value of %.80q must be compact JSON with at most %d levels", name, maxFixedDepth)
		}
	}
}
