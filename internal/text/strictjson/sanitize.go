package strictjson

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/mcpraft/mcpraft/internal/text/safetext"
)

// MaxRepairs is the maximum number of repairs that [Rules.Mend] makes before it rejects the input.
const MaxRepairs = 1000

// ErrInvalidUTF8 is the Reason of a Repair of invalid UTF-8 or an unpaired surrogate.
var ErrInvalidUTF8 = errors.New("invalid UTF-8 or an unpaired surrogate")

// A Repair describes one change that Mend made.
type Repair struct {
	Path   string // JSON pointer (RFC 6901) to the value or renamed member; at most 256 bytes
	Reason error  // ErrInvalidUTF8, ErrDuplicateName or ErrTooDeep
}

// Tolerance selects what [Rules.Mend] repairs.
type Tolerance uint8

const (
	// MendStrings replaces invalid characters in string values with U+FFFD. Names must be valid.
	MendStrings Tolerance = iota

	// MendStructure also repairs names, retains the last of duplicate members as most parsers do,
	// and replaces values that are nested too deeply with null.
	MendStructure
)

// Mend repairs data as far as tolerance allows, and returns the valid result and the repairs. All
// other bytes are preserved, except for white space between tokens. It is the slow path for input
// that Valid has rejected.
//
// It returns errors like those from Valid, and also fails if more than MaxRepairs repairs are
// needed.
func (rules Rules) Mend(data []byte, tolerance Tolerance) ([]byte, []Repair, error) {
	body := withoutBOM(data)
	all := tolerance == MendStructure
	if !all {
		if err := rules.checkDepth(body); err != nil {
			return nil, nil, shift(err, data, body)
		}
	}
	m := sanitizer{
		text:  body,
		dec:   jsontext.NewDecoder(bytes.NewBuffer(body), jsontext.AllowInvalidUTF8(true), jsontext.AllowDuplicateNames(all)),
		out:   make([]byte, 0, len(body)+len(body)/8),
		limit: cmp.Or(rules.Depth, DefaultDepth),
		names: all,
	}
	err := m.value(0)
	switch {
	case err == nil:
		err = m.end()
	case err == io.EOF:
		err = at(body, 0, "", ErrSyntax, "expected a JSON value, got empty input")
	}
	if err != nil {
		if _, ours := errors.AsType[*Error](err); !ours {
			err = explain(body, err)
		}
		return nil, nil, shift(err, data, body)
	}
	return m.out, m.repairs, nil
}

// A sanitizer copies and repairs a text token by token.
type sanitizer struct {
	text    []byte
	dec     *jsontext.Decoder
	out     []byte
	limit   int    // maximum depth
	names   bool   // also repair names
	path    []byte // JSON pointer to the current value; names are truncated beyond maxPath
	repairs []Repair
}

// end rejects any input after the value.
func (m *sanitizer) end() error {
	_, err := m.dec.ReadToken()
	switch {
	case errors.Is(err, io.EOF):
		return nil
	case err != nil:
		return err
	default:
		return at(m.text, m.dec.InputOffset()-1, "", ErrSyntax, "unexpected data after the value")
	}
}

func (m *sanitizer) value(depth int) error {
	switch kind := m.dec.PeekKind(); {
	case kind == jsontext.KindBeginObject || kind == jsontext.KindBeginArray:
		if depth == m.limit {
			return m.tooDeep()
		}
		if kind == jsontext.KindBeginObject {
			return m.object(depth + 1)
		}
		return m.array(depth + 1)
	case kind == jsontext.KindString:
		return m.string()
	default:
		raw, err := m.dec.ReadValue()
		m.out = append(m.out, raw...)
		return err
	}
}

// tooDeep replaces an array or object that exceeds the depth limit with null.
func (m *sanitizer) tooDeep() error {
	if err := m.dec.SkipValue(); err != nil {
		return err
	}
	m.out = append(m.out, "null"...)
	return m.repaired(ErrTooDeep)
}

func (m *sanitizer) string() error {
	raw, err := m.dec.ReadValue()
	if err != nil {
		return err
	}
	text, bad := sanitizeString(raw)
	m.out = append(m.out, text...)
	if bad {
		return m.repaired(ErrInvalidUTF8)
	}
	return nil
}

// sanitizeString returns the JSON string raw with invalid characters replaced by U+FFFD, and
// reports whether there were any.
func sanitizeString(raw []byte) (text []byte, bad bool) {
	if isPlain(raw[1:len(raw)-1]) || jsontext.Value(raw).IsValid() {
		return raw, false
	}
	plain, _ := jsontext.AppendUnquote(nil, raw) // the error is the one being repaired
	return AppendQuote(nil, string(plain)), true
}

func (m *sanitizer) array(depth int) error {
	if _, err := m.dec.ReadToken(); err != nil {
		return err
	}
	m.out = append(m.out, '[')
	here := len(m.path)
	for i := 0; m.dec.PeekKind() != jsontext.KindEndArray; i++ {
		if i > 0 {
			m.out = append(m.out, ',')
		}
		m.path = strconv.AppendInt(append(m.path[:here], '/'), int64(i), 10)
		if err := m.value(depth); err != nil {
			return err
		}
	}
	m.path = m.path[:here]
	m.out = append(m.out, ']')
	_, err := m.dec.ReadToken()
	return err
}

// object copies an object and then removes the members that later duplicates replace, which is not
// known while they are copied.
func (m *sanitizer) object(depth int) error {
	if _, err := m.dec.ReadToken(); err != nil {
		return err
	}
	m.out = append(m.out, '{')
	var members []member
	replaced := false
	seen := make(map[string]int) // maps names to indexes in members
	here := len(m.path)
	for m.dec.PeekKind() != jsontext.KindEndObject {
		m.path = m.path[:here]
		if len(members) > 0 {
			m.out = append(m.out, ',')
		}
		from := len(m.out)
		name, err := m.name()
		if err != nil {
			return err
		}
		if earlier, twice := seen[name]; twice {
			members[earlier].replaced = true
			replaced = true
			if err := m.repaired(ErrDuplicateName); err != nil {
				return err
			}
		}
		seen[name] = len(members)
		if err := m.value(depth); err != nil {
			return err
		}
		members = append(members, member{from: from, to: len(m.out)})
	}
	m.path = m.path[:here]
	if replaced {
		m.dropReplaced(members)
	}
	m.out = append(m.out, '}')
	_, err := m.dec.ReadToken()
	return err
}

// A member is the position of an object member in the output, excluding commas.
type member struct {
	from, to int
	replaced bool
}

// name copies a member's name and colon, appends the name to the path, and returns the decoded
// name.
func (m *sanitizer) name() (string, error) {
	raw, err := m.dec.ReadValue()
	if err != nil {
		return "", err
	}
	text, bad := sanitizeString(raw)
	if bad && !m.names {
		return "", at(m.text, m.dec.InputOffset()-int64(len(raw)), m.dec.StackPointer(), ErrSyntax, "invalid UTF-8 or an unpaired surrogate in a name")
	}
	m.out = append(append(m.out, text...), ':')
	name, _ := Text(text)
	m.step(name)
	if bad {
		return name, m.repaired(ErrInvalidUTF8)
	}
	return name, nil
}

// step appends a name to the path. The decoder also tracks the path, but copies every name in full
// to report it, which is expensive with one long name and many repairs.
func (m *sanitizer) step(name string) {
	m.path = append(m.path, '/')
	for i := 0; i < len(name) && len(m.path) <= maxPath; i++ {
		switch c := name[i]; c {
		case '~':
			m.path = append(m.path, "~0"...)
		case '/':
			m.path = append(m.path, "~1"...)
		default:
			m.path = append(m.path, c)
		}
	}
}

// dropReplaced removes the replaced members from the output.
func (m *sanitizer) dropReplaced(members []member) {
	start := members[0].from
	to := start
	for _, member := range members {
		if member.replaced {
			continue
		}
		if to > start {
			m.out[to] = ','
			to++
		}
		to += copy(m.out[to:], m.out[member.from:member.to])
	}
	m.out = m.out[:to]
}

// repaired records a repair at the current path.
func (m *sanitizer) repaired(reason error) error {
	if len(m.repairs) == MaxRepairs {
		return at(m.text, m.dec.InputOffset(), jsontext.Pointer(m.path), reason, fmt.Sprintf("%v, after %d earlier repairs", reason, MaxRepairs))
	}
	m.repairs = append(m.repairs, Repair{Path: safetext.Truncate(string(m.path), maxPath, "…"), Reason: reason})
	return nil
}
