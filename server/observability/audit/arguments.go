package audit

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

const (
	minShare   = 96 // in bytes; a value is never truncated to less than this
	maxOmitted = 32 // bytes reserved for the entry that counts omitted arguments
)

// credentialMatch is part of the decisions of a guardrail that found an upstream's credential.
const credentialMatch = `"detector":"credential"`

// An argument is a name and a value, both as JSON. The value is nil in a list of names.
type argument struct{ name, value []byte }

// arguments returns what a rule stores of the arguments of a request, as JSON: a list of names, or an
// object with a hash or a value for each. It returns nil if there are none.
func (l *Log) arguments(r *record.AuditRule, n *rawEvent) []byte {
	if r.Arguments == record.ArgumentsNone {
		return nil
	}
	raw := mcp.Field(n.message.Params(), "arguments")
	if len(raw) == 0 || raw[0] != '{' {
		return nil
	}
	// Only the dispatcher knows a user's own credentials, so they cannot be masked here.
	withheld := r.Arguments == record.ArgumentsPlain && strings.Contains(n.guardrails, credentialMatch)
	var masked []byte
	if r.Arguments == record.ArgumentsPlain && !withheld {
		masked = l.mask(n, raw)
		withheld = masked[0] != '{' // the values could not be checked
	}
	out := argumentWriter{names: r.Arguments == record.ArgumentNames || withheld}
	if r.Arguments == record.ArgumentsPlain && !withheld {
		list, _ := plainArguments(masked, r.Fields)
		share := shareOf(list)
		for _, a := range list {
			out.add(a.name, truncateValue(a.value, share))
		}
		return out.end()
	}
	for a := range strictjson.Members(raw) {
		var hash []byte
		if r.Arguments == record.ArgumentsHashed {
			hash = mcp.Quote(l.Hash(a.Value))
		}
		out.add(l.mask(n, a.Name), hash)
	}
	return out.end()
}

// mask returns a JSON value without the matches of the guardrails that apply to the target of n.
func (l *Log) mask(n *rawEvent, value []byte) []byte {
	var via string
	if n.request != nil {
		via = n.request.Alias
	}
	return l.redactor.Mask(n.server, via, value)
}

// An argumentWriter builds a JSON list or object of at most maxArguments bytes. A last entry counts
// the arguments that did not fit.
type argumentWriter struct {
	names   bool
	text    []byte
	omitted int
}

func (w *argumentWriter) add(name, value []byte) {
	if len(w.text)+len(name)+len(value) > maxArguments-maxOmitted {
		w.omitted++
		return
	}
	w.write(name, value)
}

func (w *argumentWriter) write(name, value []byte) {
	if w.text == nil {
		w.text = make([]byte, 0, 64)
	}
	w.text = append(append(w.text, ','), name...) // end replaces the first comma
	if value != nil {
		w.text = append(append(w.text, ':'), value...)
	}
}

func (w *argumentWriter) end() []byte {
	switch {
	case w.omitted > 0 && w.names:
		w.write(fmt.Appendf(nil, `"… %d more"`, w.omitted), nil)
	case w.omitted > 0:
		w.write([]byte(`"…"`), fmt.Appendf(nil, `"%d more"`, w.omitted))
	case w.text == nil:
		return nil
	}
	if w.names {
		w.text[0] = '['
		return append(w.text, ']')
	}
	w.text[0] = '{'
	return append(w.text, '}')
}

// Hash returns the hash that replaces an argument value in events whose rule hashes arguments. A
// JSON string is hashed without its quotes, and other JSON as it was sent. The hash is keyed with a
// cluster key, so outsiders cannot test guesses.
func (l *Log) Hash(value []byte) string {
	if text, ok := mcp.Text(value); ok {
		value = []byte(text)
	}
	return hex.EncodeToString(l.redactor.HashArgument(value))
}

// plainArguments returns the members of a JSON object in order and without secrets, and whether it
// had any. If fields is not empty, it selects the members.
func plainArguments(object []byte, fields []string) (list []argument, changed bool) {
	decoded, _ := redact.Decode(string(object))
	decoded, changed = redact.Value(decoded) // redact together: one argument can name the secret in another
	values, _ := decoded.(map[string]any)
	for a := range strictjson.Members(object) {
		name, _ := mcp.Text(a.Name)
		if len(fields) > 0 && !slices.Contains(fields, name) {
			continue
		}
		name = redact.Text(name)
		value, _ := json.Marshal(values[name]) // cannot fail: it was decoded from JSON
		list = append(list, argument{mcp.Quote(safetext.Truncate(name, maxWord, "…")), value})
	}
	return list, changed
}

// shareOf returns the size to which the longest values must be cut for all arguments to fit.
func shareOf(list []argument) int {
	room := maxArguments - maxOmitted
	sizes := make([]int, len(list))
	for i, a := range list {
		room -= len(a.name) + len(",:")
		sizes[i] = len(a.value)
	}
	slices.Sort(sizes)
	for i, size := range sizes {
		if share := room / (len(sizes) - i); size > share {
			return max(share, minShare)
		}
		room -= size
	}
	return maxArguments
}

// truncateValue returns a JSON value in at most limit bytes. A longer value becomes a string with
// its beginning and its size.
func truncateValue(value []byte, limit int) []byte {
	if len(value) <= limit {
		return value
	}
	text, ok := mcp.Text(value)
	if !ok {
		text = string(value)
	}
	mark := fmt.Sprintf(" (cut from %d bytes)", len(text))
	for keep := min(limit, len(text)); ; {
		out := mcp.Quote(safetext.Truncate(text, keep, "…") + mark)
		if len(out) <= limit {
			return out
		}
		keep -= (len(out) - limit + 5) / 6 // the encoding of one byte takes at most six
	}
}

// hashedArguments matches arguments that are stored as hashes, which hold no secret.
var hashedArguments = regexp.MustCompile(`^\{("([^"\\]|\\.)*":"([0-9a-f]{32}|\d+ more)"[,}])+$`)

// redactStored returns stored arguments without the secrets that an earlier release missed.
func redactStored(stored []byte) []byte {
	if len(stored) == 0 || stored[0] != '{' || hashedArguments.Match(stored) {
		return stored
	}
	list, changed := plainArguments(stored, nil)
	if !changed {
		return stored
	}
	var out argumentWriter
	for _, a := range list {
		out.write(a.name, a.value)
	}
	return out.end()
}
