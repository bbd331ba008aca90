package catalog

import "unicode/utf16"

// The limits that clients apply to one server, and therefore to all upstreams of an endpoint together.
// docs/reference/tool-schemas.md cites the sources.
const (
	ClientTools        = 128  // OpenAI and Copilot reject a request with more
	ClientInstructions = 4096 // characters that Claude Code retains
)

// A Footprint holds the properties of a View that clients and model providers limit.
type Footprint struct {
	Tools           map[string]int // tools for the model, by alias
	Incompatible    []string       // upstreams that list a tool whose schema a provider rejects
	CutInstructions []string       // upstreams whose instructions do not end within ClientInstructions
	OwnInstructions int            // characters in a virtual server's own instructions
}

// Footprint returns the footprint of v, which is computed once. The caller must not modify it.
func (v *View) Footprint() *Footprint { return v.footprint() }

func (v *View) measure() *Footprint {
	f := &Footprint{Tools: make(map[string]int, len(v.order))}
	for s := range v.Slices() {
		tools, incompatible := 0, false
		for _, i := range s.items[Tool] {
			if !i.AppOnly() {
				tools, incompatible = tools+1, incompatible || len(i.Incompatible) > 0
			}
		}
		if f.Tools[s.Alias] = tools; incompatible {
			f.Incompatible = append(f.Incompatible, s.Alias)
		}
	}
	_, f.CutInstructions = v.Instructions()
	if v.Virtual != nil {
		f.OwnInstructions = runeSize(utf16.RuneLen).of(v.Virtual.Instructions)
	}
	return f
}
