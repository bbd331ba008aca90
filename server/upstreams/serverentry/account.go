package serverentry

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// A Use states what a plan does with a URL, header, variable or argument of an entry.
type Use string

// Values of Use.
const (
	Sent    Use = "sent"  // it has the values or the defaults of its inputs
	Fixed   Use = "fixed" // the entry states all of it
	Dropped Use = "dropped"
)

// A Field accounts for one URL, header, variable or argument of an entry.
type Field struct {
	Name   string
	Use    Use
	Inputs []string

	// Problem states why the inputs do not reach their place, and fix what the administrator can do.
	Problem, fix string

	retained bool   // the caller has a value from an earlier version
	setting  bool   // a header or a variable
	template string // see builder.template
}

// account records a resolved field. The result is valid until the next field is recorded.
func (b *builder) account(f field, v value) *Field {
	entry := Field{Name: f.name, Use: Sent, Inputs: v.Inputs, setting: f.setting, template: b.template(f)}
	switch {
	case v.state == omitted:
		lacking := strings.Join(v.lacking, " and ")
		entry.Use, entry.retained = Dropped, f.supplied
		entry.Problem, entry.fix = "the template of "+f.name+" also needs a value for "+lacking, "also enter "+lacking
	case len(v.Inputs) == 0:
		entry.Use = Fixed
	}
	for _, name := range slices.Sorted(maps.Keys(f.variables)) {
		if !strings.Contains(f.Value, "{"+name+"}") && b.spend(name) {
			b.warn("the input %s is dropped: the entry declares it for %s, but does not use it there", name, f.name)
		}
	}
	b.Fields = append(b.Fields, entry)
	return &b.Fields[len(b.Fields)-1]
}

// Cleared returns the headers or variables for which an empty input was entered.
func (p *Plan) Cleared(entered map[string]string) (names []string) {
	for _, f := range p.Fields {
		if f.setting && slices.ContainsFunc(f.Inputs, func(name string) bool { value, ok := entered[name]; return ok && value == "" }) {
			names = append(names, f.Name)
		}
	}
	return names
}

// drop records and reports a header or a variable that no input can restore.
func (b *builder) drop(name, reason string) {
	if b.spend(name) {
		b.Fields = append(b.Fields, Field{Name: name, Use: Dropped, Problem: reason})
		b.warn("the entry's %s is not sent: %s", name, reason)
	}
}

// Account returns an error if an entered input reaches none of its places. It adds a warning for every
// other value that misses a place, such as an input of an earlier version. Call it on the final plan.
func (p *Plan) Account(entered map[string]string) error {
	names := slices.Concat(slices.Collect(maps.Keys(p.options.Inputs)), p.options.Withheld)
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if value, given := p.options.Inputs[name]; given && value == "" {
			continue
		}
		_, isEntered := entered[name]
		missed, reached := p.trace(name, isEntered)
		switch {
		case missed == nil:
		case isEntered && !reached:
			return fault.New(fault.Invalid, "cannot use input %s: %s", Line(name), Line(missed.Problem)).WithHint("%s", Line(missed.fix))
		default:
			p.Warnings = append(p.Warnings, Line(fmt.Sprintf("the value of input %s misses a place: %s", name, missed.Problem)))
		}
	}
	return nil
}

// trace returns a field that the input does not reach, if there is one, and whether it reaches any field.
func (p *Plan) trace(input string, isEntered bool) (missed *Field, reached bool) {
	for _, f := range p.Fields {
		switch {
		case !slices.Contains(f.Inputs, input):
		case f.Problem == "", f.retained && !isEntered:
			reached = true
		default:
			missed = &f
		}
	}
	switch {
	case missed != nil || reached:
		return missed, reached
	case p.options.OmitHeaders && !p.IsPackage():
		return &Field{Problem: "the URL does not use it, and no header is sent: " + headersOmitted, fix: "omit the input"}, false
	case p.options.HasCredential:
		return &Field{Problem: "neither the URL nor a header that accompanies the upstream's credential uses it", fix: "omit the input"}, false
	}
	return &Field{Problem: "this variant has no such input", fix: "omit the input"}, false
}
