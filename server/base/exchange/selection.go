package exchange

import (
	"iter"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// A Selection is the part of the aggregate endpoint that a client chooses in its URL, as in
// /mcp/only/crm,tracker__get_*,!crm__delete_*. It is a comma-separated list of servers and tools, with
// wildcards. A leading "!" excludes. The empty Selection includes everything.
//
// A Selection only narrows what the access rules allow. Any client can invent any number of them, so
// nothing may be stored or cached by Selection.
type Selection string

// Limits of a Selection.
const (
	MaxSelectionBytes   = 2048
	MaxSelectionEntries = 100
)

// SelectionInfix precedes a Selection in a path.
const SelectionInfix = "/only/"

// SelectionHint explains the entries of a Selection.
const SelectionHint = "list servers and tools with commas, such as crm,tracker__get_*,!crm__delete_*"

// CutSelection returns path without its Selection, which can follow a first segment other than /servers.
func CutSelection(path string) (rest string, s Selection) {
	first, after, ok := strings.Cut(path, SelectionInfix)
	list, _, _ := strings.Cut(after, "/")
	if !ok || list == "" || strings.LastIndexByte(first, '/') != 0 || first == "/servers" {
		return path, ""
	}
	return first + after[len(list):], Selection(list)
}

// Path returns the segments that add s to the path of an endpoint.
func (s Selection) Path() string {
	if s == "" {
		return ""
	}
	return SelectionInfix + string(s)
}

// A SelectionEntry is one element of a Selection.
type SelectionEntry struct {
	record.Pattern      // of tools
	WholeServer    bool // it has no tool name, and also applies to prompts and resources
	Excludes       bool
}

// Entries iterates over the texts and the meanings of the entries of a valid Selection. It does not allocate.
func (s Selection) Entries() iter.Seq2[string, SelectionEntry] {
	return func(yield func(string, SelectionEntry) bool) {
		for rest := string(s); rest != ""; {
			var text string
			text, rest, _ = strings.Cut(rest, ",")
			name, excludes := strings.CutPrefix(text, "!")
			server, tool, isTool := strings.Cut(name, record.NameSeparator)
			tools := record.Pattern{What: record.PatternTool, Server: server, Name: tool, Glob: true, Listed: true}
			if !yield(text, SelectionEntry{tools, !isTool, excludes}) {
				return
			}
		}
	}
}

// Check returns an error if s is malformed or too large. Its names need not exist.
func (s Selection) Check() error {
	if len(s) > MaxSelectionBytes || strings.Count(string(s), ",") >= MaxSelectionEntries {
		return fault.New(fault.Invalid, "invalid selection of tools: must have at most %d entries and %d characters", MaxSelectionEntries, MaxSelectionBytes).
			WithHint("name whole servers, or use wildcards such as tracker__get_*")
	}
	includes := s == ""
	for text, e := range s.Entries() {
		name := strings.TrimPrefix(text, "!")
		if e.WholeServer {
			name += record.NameSeparator + "*"
		}
		if _, err := record.ParsePattern(string(record.PatternTool) + "/" + name); err != nil || strings.Contains(name, "/") {
			return fault.New(fault.Invalid, "invalid selection of tools: %.80q is neither SERVER nor SERVER__TOOL", text).WithHint(SelectionHint)
		}
		includes = includes || !e.Excludes
	}
	if !includes {
		return fault.New(fault.Invalid, "invalid selection of tools: must not contain only exclusions").WithHint("to include everything else, write *,%.80s", s)
	}
	return nil
}
