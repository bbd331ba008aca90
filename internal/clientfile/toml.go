package clientfile

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/pelletier/go-toml/v2"
	"github.com/pelletier/go-toml/v2/unstable"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// tomlFormat stores each server in a table [mcp_servers.NAME]. No TOML library preserves comments,
// so edits insert and cut whole tables as text, using a parser to locate them. The documents before
// and after an edit are then parsed and must be equal except for that entry.
type tomlFormat struct{}

const tomlList = "mcp_servers"

func (tomlFormat) read(doc []byte) ([]Named, error) {
	var file map[string]any
	if err := toml.Unmarshal(doc, &file); err != nil {
		return nil, notTOML(doc, err)
	}
	servers, _ := file[tomlList].(map[string]any)
	var all []Named
	for _, name := range slices.Sorted(maps.Keys(servers)) {
		all = append(all, parseNamed(name, servers[name]))
	}
	return all, nil
}

// notTOML describes an error in doc. The parser reports only the first byte of a character outside ASCII.
func notTOML(doc []byte, err error) error {
	reason, hint := strings.TrimPrefix(err.Error(), "toml: "), "fix the file"
	if e, ok := errors.AsType[*toml.DecodeError](err); ok {
		line, column := e.Position()
		var rest []byte
		if lines := bytes.SplitN(doc, []byte("\n"), line+1); line > 0 && line <= len(lines) {
			rest = lines[line-1][min(max(column-1, 0), len(lines[line-1])):]
		}
		switch r, size := utf8.DecodeRune(rest); {
		case r == '\u00a0' || r == '\u202f':
			reason, hint = fmt.Sprintf("unexpected no-break space (%U)", r), "put an ordinary space in the file"
		case size > 1:
			reason = fmt.Sprintf("unexpected character %#U", r)
		}
		reason = fmt.Sprintf("line %d: %s", line, reason)
	}
	return fault.New(fault.Invalid, "cannot parse the file as TOML: %s", reason).WithHint("%s and try again; it was not modified", hint)
}

func (f tomlFormat) put(doc []byte, name string, e Entry) ([]byte, error) {
	return f.putText(doc, name, tomlBlock(name, e))
}

func (f tomlFormat) putWith(doc []byte, name string, e Entry, more map[string]any) ([]byte, error) {
	return f.putKeys(doc, name, tomlBlock(name, e), more)
}

func (f tomlFormat) putValue(doc []byte, name string, entry map[string]any) ([]byte, error) {
	return f.putKeys(doc, name, fmt.Appendf(nil, "[%s.%s]\n", tomlList, tomlKey(name)), entry)
}

// putKeys stores a table that starts with head and continues with the keys in more.
func (f tomlFormat) putKeys(doc []byte, name string, head []byte, more map[string]any) ([]byte, error) {
	block := bytes.NewBuffer(head)
	for _, key := range slices.Sorted(maps.Keys(more)) {
		if err := toml.NewEncoder(block).SetTablesInline(true).Encode(map[string]any{key: more[key]}); err != nil {
			return nil, err
		}
	}
	return f.putText(doc, name, block.Bytes())
}

func (tomlFormat) value(doc []byte, name string) (any, error) {
	var file map[string]any
	if err := toml.Unmarshal(doc, &file); err != nil {
		return nil, notTOML(doc, err)
	}
	servers, _ := file[tomlList].(map[string]any)
	return servers[name], nil
}

func (f tomlFormat) copy(doc, from []byte, name string) ([]byte, error) {
	start, end, err := f.tables(from, name)
	if start == end {
		return doc, err
	}
	return f.putText(doc, name, slices.Concat(bytes.TrimSuffix(from[start:end], []byte("\n")), []byte("\n")))
}

// putText replaces the tables of a server with block, or appends block.
func (f tomlFormat) putText(doc []byte, name string, block []byte) ([]byte, error) {
	from, to, err := f.tables(doc, name)
	if err != nil {
		return nil, err
	}
	var after []byte
	if from < to {
		after = slices.Concat(doc[:from], block, doc[to:])
	} else {
		after = bytes.TrimRight(bytes.Clone(doc), "\r\n")
		if len(after) > 0 {
			after = append(after, "\n\n"...)
		}
		after = append(after, block...)
	}
	return after, checkOnlyServerChanged(doc, after, name)
}

func (f tomlFormat) remove(doc []byte, name string) ([]byte, error) {
	from, to, err := f.tables(doc, name)
	if err != nil {
		return nil, err
	}
	before, behind := doc[:from], doc[to:]
	if from < to {
		if behind = bytes.TrimLeft(behind, "\r\n"); len(behind) == 0 {
			before = append(bytes.TrimRight(bytes.Clone(before), "\r\n"), '\n')
			before = bytes.TrimPrefix(before, []byte("\n")) // the entry was the whole file
		}
	}
	after := slices.Concat(before, behind)
	return after, checkOnlyServerChanged(doc, after, name)
}

// tables returns the byte range of a server's consecutive tables. It excludes trailing blank and
// comment lines, which belong to the next table. from equals to if the server has no table.
func (tomlFormat) tables(doc []byte, name string) (from, to int, err error) {
	var p unstable.Parser
	p.Reset(doc)
	for p.NextExpression() {
		e := p.Expression()
		if e.Kind != unstable.Table && e.Kind != unstable.ArrayTable {
			continue
		}
		own, at := header(e, name)
		switch start := bytes.LastIndexByte(doc[:at], '\n') + 1; {
		case own && to == 0:
			from, to = start, len(doc)
		case !own && to == len(doc) && from < to:
			to = start
		}
	}
	if err := p.Error(); err != nil {
		return 0, 0, notTOML(doc, cmp.Or(toml.Unmarshal(doc, new(any)), err)) // only the decoder knows the line
	}
	return from, lastContentEnd(doc, from, to), nil
}

// header reports whether table e belongs to the named server, and returns the offset of its key.
func header(e *unstable.Node, name string) (own bool, at uint32) {
	var keys []string
	for it := e.Key(); it.Next(); {
		if len(keys) == 0 {
			at = it.Node().Raw.Offset
		}
		keys = append(keys, string(it.Node().Data))
	}
	return len(keys) >= 2 && keys[0] == tomlList && keys[1] == name, at
}

// lastContentEnd returns the end of the last line in doc[from:to] that is neither blank nor a
// comment.
func lastContentEnd(doc []byte, from, to int) int {
	for to > from {
		start := bytes.LastIndexByte(doc[from:to-1], '\n') + 1 + from
		if line := bytes.TrimSpace(doc[start:to]); len(line) > 0 && line[0] != '#' {
			return to
		}
		to = start
	}
	return to
}

// checkOnlyServerChanged returns an error if an edit changed anything other than the named server.
func checkOnlyServerChanged(before, after []byte, name string) error {
	was, err := without(before, name)
	if err != nil {
		return notTOML(before, err)
	}
	is, err := without(after, name)
	if err == nil && reflect.DeepEqual(was, is) {
		return nil
	}
	return fault.New(fault.Unsupported, "cannot edit server %q without changing other parts of the file", name).
		WithHint("use --print to see the entry, and add it manually; the file was not modified")
}

// without parses doc and removes the named server.
func without(doc []byte, name string) (map[string]any, error) {
	all := make(map[string]any)
	if err := toml.Unmarshal(doc, &all); err != nil {
		return nil, err
	}
	if list, ok := all[tomlList].(map[string]any); ok {
		if delete(list, name); len(list) == 0 {
			delete(all, tomlList)
		}
	}
	return all, nil
}

// tomlBlock returns the TOML table for a server.
func tomlBlock(name string, e Entry) []byte {
	var b strings.Builder
	fmt.Fprintf(&b, "[%s.%s]\n", tomlList, tomlKey(name))
	if e.URL != "" {
		fmt.Fprintf(&b, "url = %s\n", tomlText(e.URL))
		if len(e.Headers) > 0 {
			fmt.Fprintf(&b, "http_headers = %s\n", tomlTable(e.Headers))
		}
		return []byte(b.String())
	}
	fmt.Fprintf(&b, "command = %s\n", tomlText(e.Command))
	var args []string
	for _, arg := range e.Args {
		args = append(args, tomlText(arg))
	}
	fmt.Fprintf(&b, "args = [%s]\n", strings.Join(args, ", "))
	if len(e.Env) > 0 {
		fmt.Fprintf(&b, "env = %s\n", tomlTable(e.Env))
	}
	return []byte(b.String())
}

// tomlTable formats a map as an inline table.
func tomlTable(of map[string]string) string {
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(of)) {
		pairs = append(pairs, tomlKey(key)+" = "+tomlText(of[key]))
	}
	return "{ " + strings.Join(pairs, ", ") + " }"
}

// tomlKey returns s as a key, quoted if necessary.
func tomlKey(s string) string {
	if s != "" && !strings.ContainsFunc(s, func(r rune) bool {
		return r != '-' && r != '_' && (r < '0' || r > '9') && (r < 'A' || r > 'Z') && (r < 'a' || r > 'z')
	}) {
		return s
	}
	return tomlText(s)
}

// tomlText returns s as a TOML basic string, using JSON escapes.
func tomlText(s string) string {
	text, err := indented(s, "", "")
	if err != nil {
		return `""` // a string always encodes
	}
	return string(text)
}
