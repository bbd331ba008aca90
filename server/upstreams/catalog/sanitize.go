package catalog

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// Mend repairs a listed item for clients by removing null members and any optional parts that
// clients would reject. modern is the upstream's era. Mend returns raw itself if no repair is
// needed, and nil if the item must be hidden. It does not detect duplicate names.
func Mend(k Kind, raw []byte, modern bool) []byte {
	i := inspect(k, raw, modern)
	if i.reason != "" {
		return nil
	}
	return i.raw
}

// Introduced repairs an initialize result so that clients accept it. The result always has
// capabilities and a server name and version.
func Introduced(result []byte) []byte {
	m := sanitizer{from: strictjson.NewScanner(result), out: make([]byte, 0, len(result))}
	if m.value(initializeShape) == "" && m.modified {
		result = m.out
	}
	if mcp.Field(result, "capabilities") == nil {
		result = mcp.WithField(result, []byte("{}"), "capabilities")
	}
	for _, name := range []string{"name", "version"} {
		if mcp.Field(result, "serverInfo", name) == nil {
			result = mcp.WithField(result, []byte(`""`), "serverInfo", name)
		}
	}
	return result
}

const (
	// maxLost limits how many removed parts of an item are reported.
	maxLost = 8

	// maxRead is the size limit for inspecting an item. An item over the storage limit may still
	// fit once parts such as icons are removed.
	maxRead = 2 << 20

	// maxResolved limits the bytes scanned to resolve one item's references. Any remaining
	// references are assumed to be valid.
	maxResolved = 16 << 20
)

// An inspection is the result of checking a listed item.
type inspection struct {
	name   string // if it could be parsed
	raw    []byte // the repaired item
	reason string // why the item must be hidden; "" if it is usable
	lost   []string
}

// inspect checks and repairs an item in a single pass.
func inspect(k Kind, raw []byte, modern bool) inspection {
	if len(raw) == 0 || raw[0] != '{' {
		return inspection{reason: "it is not an object"}
	}
	name, _ := mcp.Text(mcp.Field(raw, NameField(k)))
	if len(raw) > maxRead {
		return inspection{name: name, reason: fmt.Sprintf("it has %d bytes, the limit is %d", len(raw), record.MaxItemBytes)}
	}
	m := sanitizer{raw: raw, from: strictjson.NewScanner(raw), out: make([]byte, 0, len(raw)+len(emptyInput)), modern: modern}
	wrong := m.value(shapes[k])
	out := inspection{name: name, raw: raw, lost: m.lost}
	if m.modified {
		out.raw = m.out
	}
	if len(out.raw) > record.MaxItemBytes {
		out.fit()
	}
	switch {
	case m.reason != "":
		out.reason = m.reason
	case wrong != "":
		out.reason = wrong
	case len(out.raw) > record.MaxItemBytes:
		out.reason = fmt.Sprintf("it has %d bytes, the limit is %d", len(out.raw), record.MaxItemBytes)
	default:
		out.reason = checkName(name)
	}
	return out
}

// fit shrinks an oversized item by removing white space and then optional members.
func (i *inspection) fit() {
	i.raw = strictjson.Compact(i.raw)
	for _, name := range []string{"icons", "outputSchema"} {
		if part := mcp.Field(i.raw, name); part != nil && len(i.raw) > record.MaxItemBytes {
			i.raw = mcp.WithoutField(i.raw, name)
			i.lost = append(i.lost, fmt.Sprintf("its %s left out: %d bytes, where the whole may have %d", plural(name), len(part), record.MaxItemBytes))
		}
	}
}

func plural(name string) string {
	if strings.HasSuffix(name, "s") {
		return name + " are"
	}
	return name + " is"
}

// A sanitizer copies one item, omitting or fixing the parts that clients would reject.
type sanitizer struct {
	raw        []byte // the item
	from       *strictjson.Scanner
	ids        map[string]bool // $id values seen in the outputSchema
	resolved   int             // bytes scanned to resolve references
	out        []byte
	modified   bool     // out differs from the input
	output     bool     // currently inside the outputSchema
	modern     bool     // the upstream is of the modern era
	path       []string // path to the current value
	firstError string   // first error in the current schema
	reason     string   // why the item must be hidden despite repairs
	lost       []string // removed parts worth reporting, with reasons
}

// value copies the next value. It returns why clients would reject the value, or "".
func (m *sanitizer) value(f *shape) (wrong string) {
	switch {
	case f.schema:
		return m.rootSchema()
	case f.accepts != nil:
		value := m.from.Value()
		if !f.accepts(value) {
			return "it is not " + f.description
		}
		m.copy(value)
		return ""
	case f.element != nil:
		return m.list(f)
	default:
		return m.object(f)
	}
}

func (m *sanitizer) list(f *shape) (wrong string) {
	if !m.from.Is('[') {
		return "it is not " + f.description
	}
	at := 0
	m.elements(func() (keep bool) {
		at++
		return !m.from.Is('n') && m.part(fmt.Sprintf("[%d]", at-1), f.element) == ""
	})
	return ""
}

func (m *sanitizer) object(f *shape) (wrong string) {
	if !m.from.Is('{') && !m.isEmptyList() {
		return "it is not " + f.description
	}
	found := 0 // bit set of the required members seen
	m.members(func(name string) (keep bool) {
		part := f.member(name)
		switch {
		case part == nil:
			m.copy(m.from.Value())
			return true
		case m.from.Is('n'):
			return false
		case !part.required:
			return m.part(name, part.shape) == ""
		}
		m.path = append(m.path, name)
		problem := m.value(part.shape)
		m.path = m.path[:len(m.path)-1]
		if problem != "" {
			wrong = cmp.Or(wrong, "its "+name+strings.TrimPrefix(problem, "it"))
			return false
		}
		for i := range f.members {
			if &f.members[i] == part {
				found |= 1 << i
			}
		}
		return true
	})
	for i := range f.members {
		if f.members[i].required && found&(1<<i) == 0 && wrong == "" {
			wrong = m.missing(f.members[i].name)
		}
	}
	return wrong
}

// emptyInput is the schema added to a tool that has no inputSchema.
const emptyInput = `"inputSchema":{"type":"object"}`

// missing adds a missing required member if it has a default, and otherwise returns the problem.
func (m *sanitizer) missing(name string) (wrong string) {
	if name != "inputSchema" {
		return "it has no " + name
	}
	m.append(emptyInput)
	return ""
}

// append adds a member to the object that was just copied.
func (m *sanitizer) append(member string) {
	m.modified = true
	m.out = m.out[:len(m.out)-1]
	if m.out[len(m.out)-1] != '{' {
		m.out = append(m.out, ',')
	}
	m.out = append(append(m.out, member...), '}')
}

// part copies the next value, which is optional. If the value is invalid, part records it as
// removed and returns the problem.
func (m *sanitizer) part(name string, f *shape) (wrong string) {
	m.path = append(m.path, name)
	lost := len(m.lost)
	if wrong = m.value(f); wrong != "" {
		m.lost = m.lost[:lost]
		m.dropValue(wrong)
	}
	m.path = m.path[:len(m.path)-1]
	return wrong
}

// dropValue records that the current value is removed.
func (m *sanitizer) dropValue(wrong string) {
	where := strings.ReplaceAll(strings.Join(m.path, "."), ".[", "[")
	if note := fmt.Sprintf("its %s is left out: %s", where, wrong); len(m.lost) < maxLost && !slices.Contains(m.lost, note) {
		m.lost = append(m.lost, note)
	}
}

// isEmptyList reports whether the next value is an empty array. That is accepted in place of an
// object, because some languages encode an empty object as [].
func (m *sanitizer) isEmptyList() bool { return m.from.Is('[') && m.from.IsEmpty() }

// write emits a replacement for a value.
func (m *sanitizer) write(value string) {
	m.out = append(m.out, value...)
	m.modified = true
}

// copy copies a value or member name verbatim. If it contains invisible characters, the whole item
// is hidden.
func (m *sanitizer) copy(value []byte) {
	m.out = append(m.out, value...)
	if r, hidden := hiddenRune(value, false); hidden && m.reason == "" {
		m.reason = "it has " + describeInvisible(r)
	}
}

// copyData is like copy, but allows control characters. It is for values that arguments are
// compared with, such as a separator.
func (m *sanitizer) copyData(value []byte) {
	m.out = append(m.out, value...)
	if r, hidden := hiddenRune(value, true); hidden && m.reason == "" {
		m.reason = "it has " + describeInvisible(r)
	}
}

// members copies the next value, which is an object or an empty array standing in for an object. It
// calls each to copy every member's value, and omits the member if each returns false.
func (m *sanitizer) members(each func(name string) (keep bool)) {
	m.modified = m.modified || m.from.Is('[')
	m.out = append(m.out, '{')
	begun := len(m.out)
	for quoted := range m.from.Members() {
		mark := len(m.out)
		if mark > begun {
			m.out = append(m.out, ',')
		}
		m.copy(quoted)
		m.out = append(m.out, ':')
		name, _ := mcp.Text(quoted)
		m.keep(mark, each(name))
	}
	m.out = append(m.out, '}')
}

// elements is like members, for an array.
func (m *sanitizer) elements(each func() (keep bool)) {
	m.out = append(m.out, '[')
	begun := len(m.out)
	for range m.from.Elements() {
		mark := len(m.out)
		if mark > begun {
			m.out = append(m.out, ',')
		}
		m.keep(mark, each())
	}
	m.out = append(m.out, ']')
}

func (m *sanitizer) keep(mark int, keep bool) {
	if !keep {
		m.out = m.out[:mark]
		m.modified = true
	}
}
