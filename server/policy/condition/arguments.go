package condition

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// maxExact is the smallest integer that shares its float64 representation with another integer.
// From there on, parsers can disagree about a number's value.
const maxExact = 1 << 53

// An argument is a value that the client has sent, at any depth. CEL's functions cannot use it, so it
// reaches them only through the checks in operators.go.
type argument struct {
	ref.Val // for an array or object, its elements are *argument, errors or unknown

	parent *argument // nil for args
	name   string    // in the parent object
	index  int       // in the parent array, or -1

	declared bool // the tool's schema declares the type of the value
	listed   bool // the tool's schema has a property with this name
	isName   bool // the value is the name of a member, from a loop over an object

	members []*argument          // of an object, in order
	folded  map[string]*argument // the members by their folded names
}

// plain returns v without its origin.
func plain(v ref.Val) ref.Val {
	if a, ok := v.(*argument); ok {
		return a.Val
	}
	return v
}

func isArgument(v ref.Val) bool {
	_, ok := v.(*argument)
	return ok
}

// value returns a, or the error or unknown that takes its place.
func (a *argument) value() ref.Val {
	if types.IsUnknownOrError(a.Val) {
		return a.Val
	}
	return a
}

// path returns the expression that selects a, such as args.rows[2].id.
func (a *argument) path() string {
	switch {
	case a.parent == nil:
		return "args"
	case a.index >= 0:
		return fmt.Sprintf("%s[%d]", a.parent.path(), a.index)
	default:
		return a.parent.pathOf(a.name)
	}
}

func (a *argument) pathOf(member string) string {
	if len(member) > 40 || strings.ContainsFunc(member, func(r rune) bool { return r != '_' && !unicode.IsLetter(r) && !unicode.IsDigit(r) }) {
		return fmt.Sprintf("%s[%.40q]", a.path(), member)
	}
	return a.path() + "." + member
}

// A decoder converts JSON to arguments.
type decoder struct {
	*budget
	values int
}

// count adds decoded values and their steps, and returns an error if either exceeds its limit.
func (d *decoder) count(values, steps int) error {
	if d.values += values; d.values > maxValues {
		return errorf("the arguments that the condition reads have more than %d values", maxValues)
	}
	return d.spend(steps)
}

// member decodes a member of the object a, whose schema is s, and adds it to a.
func (d *decoder) member(a *argument, name string, text []byte, s *schema) (*argument, error) {
	of, listed := s.member(name, d.budget)
	member := &argument{parent: a, name: name, index: -1, listed: listed}
	if err := a.addUnique(member); err != nil {
		return nil, err
	}
	return member, d.decode(member, text, of)
}

// setObject sets the value of a from its members.
func (a *argument) setObject() {
	entries := make(map[ref.Val]ref.Val, len(a.members))
	for _, m := range a.members {
		entries[types.String(m.name)] = m.value()
	}
	a.Val = types.NewRefValMap(types.DefaultTypeAdapter, entries)
}

// addUnique is like add, but returns an error if another member's name differs only in case.
func (a *argument) addUnique(member *argument) error {
	if other := a.add(member); other != nil {
		return wrongCase(member, "that of "+other.path())
	}
	return nil
}

// add adds a member to an object, and returns the member whose name differs only in case, if any.
func (a *argument) add(member *argument) (other *argument) {
	if a.folded == nil {
		a.folded = make(map[string]*argument)
	}
	key := strictjson.FoldName(member.name)
	other, a.folded[key], a.members = a.folded[key], member, append(a.members, member)
	return other
}

// decode sets the value of a. A value that contradicts s becomes an error, which has an effect only if
// the condition reads it.
func (d *decoder) decode(a *argument, text []byte, s *schema) error {
	if err := d.count(1, 1); err != nil {
		return err
	}
	switch text[0] {
	case '{':
		for m := range strictjson.Members(text) {
			name, _ := strictjson.Text(m.Name)
			if _, err := d.member(a, name, m.Value, s); err != nil {
				return err
			}
		}
		a.setObject()
	case '[':
		var elements []ref.Val
		for item := range strictjson.Elements(text) {
			element := &argument{parent: a, index: len(elements)}
			if err := d.decode(element, item, s.element(element.index)); err != nil {
				return err
			}
			elements = append(elements, element.value())
		}
		a.Val = types.NewRefValList(types.DefaultTypeAdapter, elements)
	case '"':
		value, _ := strictjson.Text(text)
		if a.Val = types.String(value); s != nil && s.encodes(value) {
			a.Val = mustBe(a, (s.kinds&(kindList|kindObject)).String()+", not a string that contains JSON")
			return nil
		}
		if s != nil && s.kinds&kindNull != 0 && strings.TrimSpace(value) == "null" { // the Python SDK parses this too
			a.Val = mustBe(a, `null, not the string "null"`)
			return nil
		}
	case 't', 'f':
		a.Val = types.Bool(text[0] == 't')
	case 'n':
		a.Val = types.NullValue
		return nil // clients send null for any optional argument
	default:
		n, err := strconv.ParseFloat(string(text), 64)
		if err != nil || n <= -maxExact || n >= maxExact {
			a.Val = types.WrapErr(errorf("%s exceeds 2^53, so servers could read a different value", a.path()))
			return nil
		}
		if a.Val = types.Double(n); s != nil && s.kinds&kindNumber != 0 && !s.fractions && n != math.Trunc(n) {
			a.Val = mustBe(a, "an integer")
			return nil
		}
	}
	if s != nil && s.kinds&kindOf(a) != 0 {
		a.declared = !s.open
	} else if s != nil && (!s.open || s.converts(a)) {
		a.Val = mustBe(a, s.kinds)
	}
	return nil
}
