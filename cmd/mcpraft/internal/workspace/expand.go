package workspace

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/clientfile"
)

// A Placeholder is a reference that has no value and was left in place.
type Placeholder struct {
	Text     string // as in the file
	Problem  string // completes "Text, which"
	Variable string // the environment variable that would provide the value, or ""
	Prompted bool   // the client gets the value from the user or from its own settings
}

// An Expansion is a server with its variables substituted.
type Expansion struct {
	clientfile.Named
	Unresolved []Placeholder // without duplicates; the server must not be stored if there are any
	Files      []string      // files whose content was substituted
	Omitted    []string      // optional headers and variables that have no value

	inserted map[string]string // the reference for each value from the environment or a file
}

var (
	// reference matches the syntax of every client, so that a reference is reported even in the file
	// of a client that does not expand it.
	reference = regexp.MustCompile(`\$\{\{[^{}]*\}\}|(?:\$\{|\{(?:env|file):)(?:[^{}]|\{[^{}]*\})+\}|\$(?:env:)?[A-Za-z_]\w*|` +
		`%[A-Z_][A-Z0-9_]{2,}%|\bYOUR_[A-Z0-9_]+|` + clientfile.BracketedPattern)

	variable = regexp.MustCompile(`^\$?\{\s*(?:env:\s*)?(/|[A-Za-z_]\w*)\s*(:-(.*))?\}$`)
	prompt   = regexp.MustCompile(`^\$\{[A-Za-z_]\w*:[A-Za-z_][^{}]*?(:-(.*))?\}$`)
	secret   = regexp.MustCompile(`^\$\{\{\s*secrets\.(\w+)\s*\}\}$`)
)

const (
	notSet  = "is not set in the environment"
	noValue = "looks like a placeholder, but has no value in this kind of file"
)

// A field is a kind of value. Clients expand different references in each.
type field int

const (
	request field = iota // a URL or a header
	process              // a variable or a path
	word                 // an argument of one word
	script               // a longer argument, in which a shell may expand the remaining references
)

type expander struct {
	*Workspace
	Expansion
	own map[string]string // the server's environment, once it is expanded

	byReference bool              // a value goes to added, and the text refers to it
	added       map[string]string // further variables for the server
}

// Expand substitutes variables as the client does, from the server's environment first and then
// from ours. It never expands a substituted value again.
func (w *Workspace) Expand(s clientfile.Named) Expansion {
	x := expander{Workspace: w, Named: s, added: make(map[string]string)}
	x.Env = x.values(s.Env, process)
	x.own = x.Env
	x.URL = x.text(s.URL, request)
	x.Headers = x.values(s.Headers, request)
	x.byReference = w.Purpose == ForPackage
	x.expandPaths()
	x.Args = slices.Clone(s.Args)
	for i, arg := range s.Args {
		in := word
		if strings.ContainsAny(arg, " \n") || i > 0 && strings.HasSuffix(s.Command, "sh") {
			in = script
		}
		if i > 0 && s.Args[i-1] == "--header" { // of a bridge such as mcp-remote
			in = process
		}
		isScript := i > 0 && scriptFlag.MatchString(s.Args[i-1])
		x.byReference = w.Purpose == ForPackage && (isScript || !x.isSealedWhole(arg, in))
		x.Args[i] = x.text(arg, in)
		if w.Purpose == AsClient {
			x.Args[i] = w.expandHome(x.Args[i])
		}
	}
	maps.Copy(x.Env, x.added)
	return x.Expansion
}

// expandPaths expands the program, its directory and its file of variables.
func (x *expander) expandPaths() {
	switch {
	case x.Purpose == AsClient:
		x.Command = x.localPath(x.Command)
		x.Dir = x.localPath(x.Dir)
	case x.Purpose == ForPackage && !strings.Contains(x.Command, " "): // nodes ignore the directory of a launcher
		x.Command = x.localPath(x.Command)
	default:
		x.Command = x.text(x.Command, process)
	}
	x.EnvFile = x.localPath(x.EnvFile)
}

// localPath expands a path on this machine, whatever the purpose is.
func (x *expander) localPath(path string) string {
	local := *x.Workspace
	local.Purpose = AsClient
	here := expander{Workspace: &local, Expansion: x.Expansion, own: x.own}
	path = local.expandHome(here.text(path, process))
	x.Unresolved = here.Unresolved
	x.Files = here.Files
	return path
}

func (x *expander) values(from map[string]string, in field) map[string]string {
	out := make(map[string]string, len(from))
	for _, name := range slices.Sorted(maps.Keys(from)) {
		isOptional := x.Purpose != ForOutput && slices.Contains(x.Optional, name)
		if isOptional && x.value(strings.Trim(from[name], "${}")) == "" {
			x.Omitted = append(x.Omitted, name)
			continue
		}
		x.byReference = x.Purpose == ForPackage && x.isPublic(from[name])
		out[name] = x.text(from[name], in)
	}
	return out
}

func (x *expander) text(from string, in field) string {
	var out strings.Builder
	end := 0
	for _, at := range reference.FindAllStringIndex(from, -1) {
		found := from[at[0]:at[1]]
		out.WriteString(from[end:at[0]])
		switch end = at[1]; {
		case found[0] == '<' || strings.HasPrefix(found, "{{"):
			out.WriteString(x.bracketed(found, from, in))
		case strings.HasSuffix(found, "}"):
			out.WriteString(x.braced(found, in))
		default:
			out.WriteString(x.bare(found, isWord(from, at[0], end), in))
		}
	}
	return out.String() + from[end:]
}

// isWord reports whether separators surround text[start:end]. A semicolon needs a space after it,
// because a password in a connection string can start with $.
func isWord(text string, start, end int) bool {
	before := start == 0 || strings.ContainsAny(text[start-1:start], ` =:/,"`)
	after := end == len(text) || strings.ContainsAny(text[end:end+1], ` :/\&@,?"`) || strings.HasPrefix(text[end:], "; ")
	return before && after
}

// bracketed handles <NAME> and {{NAME}} in value. Any name is a placeholder in a request, and as a variable's whole value.
func (x *expander) bracketed(found, value string, in field) string {
	if in == script && !strings.HasSuffix(value, found) {
		return found
	}
	anyName := in == request || in == process && found == value
	if clientfile.IsPlaceholder(found, value, anyName) {
		return x.report(Placeholder{Text: found, Problem: noValue})
	}
	return found
}

// braced returns the value of a reference with braces.
func (x *expander) braced(found string, in field) string {
	if in == script && found[0] == '{' && x.client != opencode { // such as an object in JavaScript
		return found
	}
	if path, ok := strings.CutPrefix(strings.TrimPrefix(found, "$"), "{file:"); ok && !variable.MatchString(found) {
		return x.file(found, strings.TrimSuffix(path, "}"))
	}
	if part := variable.FindStringSubmatch(found); part != nil {
		if value, ok := x.lookup(found, part[1]); ok {
			return value
		}
		if part[2] != "" && x.Purpose != ForOutput {
			return x.text(part[3], in)
		}
		return x.unset(found, part[1])
	}
	if part := secret.FindStringSubmatch(found); part != nil {
		if value := x.continueSecret(part[1]); value != "" && x.Purpose != ForOutput {
			return x.insert(found, part[1], value)
		}
		return x.unset(found, part[1])
	}
	switch part := prompt.FindStringSubmatch(found); {
	case part != nil && part[1] != "":
		return x.text(part[2], in)
	case part != nil && !strings.HasPrefix(found, "${workspaceFolder"):
		return x.report(Placeholder{Text: found, Problem: notSet, Prompted: true})
	case part == nil && in == script && !strings.HasPrefix(found, "${{"): // such as ${NAME%%.*}
		return found
	}
	return x.report(Placeholder{Text: found, Problem: "mcpraft cannot expand"})
}

// bare returns the value of a reference without braces. The same characters occur in passwords and
// URLs, so it reports only an evident placeholder. alone is set if found is a whole word.
func (x *expander) bare(found string, alone bool, in field) string {
	upper := found == strings.ToUpper(found) || strings.HasPrefix(found, "$env:") // PowerShell
	if found[0] == '$' && (x.client == gemini || x.client == goose && in == request) {
		if value, ok := x.lookup(found, found[1:]); ok {
			return value
		}
		if in != script && (alone || upper) {
			return x.unset(found, found[1:])
		}
	}
	if in != script && alone && upper {
		return x.report(Placeholder{Text: found, Problem: noValue})
	}
	return found
}

func (x *expander) lookup(found, name string) (string, bool) {
	switch x.Purpose {
	case ForPackage:
		return x.lookupForPackage(found, name)
	case ForOutput:
		return found, found == privateHome
	case AsClient:
	}
	if value, ok := x.own[name]; ok {
		return value, true
	}
	value := x.value(name)
	if value == "" {
		return "", false
	}
	return x.insert(found, name, value), true
}

// file returns the content of a file, but only for a client that would also read the file.
func (x *expander) file(found, path string) string {
	if x.Purpose == ForOutput || x.client != opencode && x.client != windsurf {
		return x.report(Placeholder{Text: found, Problem: "only opencode.json and Windsurf's mcp_config.json can use"})
	}
	value, err := x.fileValue(x.localPath(path))
	if err != nil {
		return x.report(Placeholder{Text: found, Problem: "cannot be read: " + err.Error()})
	}
	x.Files = append(x.Files, path)
	return x.insert(found, "", value)
}

func (x *expander) unset(found, name string) string {
	if x.Purpose == ForPackage && x.refersToMachine(name) {
		return x.report(Placeholder{Text: found, Problem: isLocal})
	}
	if strings.HasPrefix(name, "workspace") {
		name = ""
	}
	return x.report(Placeholder{Text: found, Problem: notSet, Variable: name})
}

// report records p, unless it is literal text, and returns the text that stays in place.
func (x *expander) report(p Placeholder) string {
	if !clientfile.IsLiteral(p.Text) && !slices.Contains(x.Unresolved, p) {
		x.Unresolved = append(x.Unresolved, p)
	}
	return p.Text
}
