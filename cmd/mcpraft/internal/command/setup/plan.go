package setup

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/clientfile"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/workspace"
	"github.com/mcpraft/mcpraft/internal/shell"
)

// mergedEntry is the name of the entry that --merge writes.
const mergedEntry = "mcpraft"

// A move is a server that setup is going to move, or whose placement it is going to change.
type move struct {
	client   clientfile.Client
	file     string
	server   clientfile.Named // with its variables expanded
	written  clientfile.Entry // as in original
	original []byte           // a document with only its entry
	merge    bool
	outcome  *outcome

	placement
	untested string // why only the client can start the server, or ""

	former        *change // nil unless the server has been moved before
	chosen, reset bool    // a flag names the server; --reset names it
}

func (m *move) isStdio() bool { return m.server.URL == "" }

func (m *move) inClient() bool { return m.isStdio() && !m.shared }

// plan reads the clients' files and returns the servers to move. It reports all other entries.
func (r *run) plan() (moves []*move, err error) {
	for _, client := range clientfile.All() {
		if !r.selects(client.Name) {
			continue
		}
		paths := client.Paths(clientfile.System{OS: runtime.GOOS, Home: r.node.home, Getenv: r.app.Getenv})
		if err := r.app.RunsOnWindows(client, paths[0]); err != nil && len(r.clients) > 0 {
			r.report.add(client.Name, "").fail(err.WithHint("setup changes only clients in WSL; to use this node from Windows, run: mcpraft connect %s", client.Name))
		}
		for _, path := range paths {
			found, err := r.planFile(client, path, paths)
			if err != nil {
				r.report.add(client.Name, "").fail(err)
			}
			moves = append(moves, found...)
		}
	}
	for _, c := range r.journal.Changes {
		if r.selects(c.Client) && c.isMerged() {
			o := r.report.add(c.Client, c.Name)
			o.Result, o.Upstream, o.Detail = resultMoved, c.Upstream, "merged"+cli.TextIf(c.wasStdio(), ", and therefore shared")
		}
	}
	return r.withoutConflicts(moves), r.choices.check()
}

// planFile returns the moves for the file at path, which is one of the client's files.
func (r *run) planFile(client clientfile.Client, path string, files []string) (moves []*move, err error) {
	file, err := openFile(client, path)
	if err != nil {
		return nil, err
	}
	servers, err := r.steps.Resolve(r.node.app, path, file.Text)
	if err != nil {
		return nil, err
	}
	merge, err := r.merges(client, path, file.Text)
	if err != nil {
		return nil, err
	}
	for _, s := range servers {
		m := &move{client: client, file: path, merge: merge, outcome: r.report.add(client.Name, s.Name)}
		entry, listed, _ := client.Get(file.Text, s.Name) // openFile has parsed the file
		m.original, err = client.Copy(nil, file.Text, s.Name)
		if c := r.journal.find(path, s.Name); c != nil && s.Project == "" && cli.IsOwnEntry(entry) {
			if r.planAgain(m, c, entry, file) {
				moves = append(moves, m)
			}
			continue
		}
		if m.written = entry; s.Project == "" && listed && entry.URL == "" {
			m.placement, m.chosen, m.reset = r.choices.of(r.earlierChoice(m, s.Name), s.Name)
		}
		switch reason := m.resolve(s, r.node.home); {
		case reason != "":
			m.outcome.leave(reason)
		case !listed:
			m.outcome.leave("it is not in the client's list of servers")
		case err != nil:
			m.outcome.leave(err.Error())
		case isDuplicate(client, file.Text, s.Name):
			m.outcome.leave("the file has two entries with this name")
		case isElsewhere(client, path, files, s.Name):
			m.outcome.leave("another file of the client has an entry with this name")
		case file.Writable() != nil:
			m.outcome.fail(file.Writable())
		default:
			m.outcome.Result, m.outcome.Detail = "would be moved", m.describe("")
			moves = append(moves, m)
		}
	}
	return moves, nil
}

// resolve sets the server of m, and returns why it cannot be moved, or "".
func (m *move) resolve(s workspace.Expansion, home string) (reasonToStay string) {
	m.server = s.Named
	has := func(keys ...string) bool {
		return slices.ContainsFunc(s.Unread, func(key string) bool { return slices.Contains(keys, key) })
	}
	bridge := slices.ContainsFunc(append([]string{s.Command}, s.Args...), func(word string) bool { return strings.HasPrefix(filepath.Base(word), "mcp-remote") })
	switch {
	case s.Project != "":
		return "it belongs to the project " + s.Project
	case s.Odd != "" && (len(s.Unresolved) == 0 || s.Disabled || s.Command == "" || cli.IsOwnEntry(m.written)):
		return s.Odd
	case has("oauth", "auth", "oauth_resource", "scopes", "headersHelper"):
		return reasonSignIn
	case has("sandbox", "sandboxEnabled", "dev"):
		return "it uses the client's sandbox or debugger"
	case m.merge && (s.Tools.Restricted || len(s.Tools.Exclude) > 0 || has("tools")):
		return "it has tool rules, which --merge would drop"
	case m.merge && m.inClient():
		return "--merge would share it, which changes its behavior; to accept that, add --share " + shell.Quote(s.Name)
	case s.Odd != "":
		m.untested = s.Odd
	case bridge && !slices.Contains(s.Args, "--header"):
		m.untested = reasonSignIn
	case m.isStdio() && usesRelativePath(s.Entry):
		m.untested = "it uses a relative path"
	}
	if m.server.Tools = (clientfile.ToolFilter{}); m.inClient() { // the client still applies its filter
		return ""
	}
	m.server.Dir = cmp.Or(s.Dir, home)
	return m.untested
}

// describe returns the detail of the outcome. tools is the result of the test, or "".
func (m *move) describe(tools string) string {
	parts := []string{tools, cli.TextIf(m.isStdio(), m.placement.String()), cli.Prefixed("not tested: ", m.untested)}
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), "; ")
}

// isElsewhere reports whether one of files other than path has an entry with the name, which the client merges.
func isElsewhere(client clientfile.Client, path string, files []string, name string) bool {
	return slices.ContainsFunc(files, func(other string) bool {
		file, err := openFile(client, other)
		if err != nil || other == path {
			return false // planFile reports an error
		}
		_, listed, _ := client.Get(file.Text, name)
		return listed
	})
}

// isDuplicate reports whether removing an entry would uncover another entry with its name.
func isDuplicate(client clientfile.Client, doc []byte, name string) bool {
	rest, _ := client.Remove(doc, name) // the move reports an error
	_, listed, _ := client.Get(rest, name)
	return listed
}

// merges reports whether a client gets one entry for all servers. A client retains its first choice,
// because with both kinds of entry it would list tools twice.
func (r *run) merges(client clientfile.Client, path string, doc []byte) (bool, error) {
	c := r.journal.find(path, mergedEntry)
	merged := c != nil && c.Upstream == ""
	entry, taken, _ := client.Get(doc, mergedEntry) // openFile has parsed the file
	switch {
	case !merged && !r.merge:
		return false, nil
	case !merged && slices.ContainsFunc(r.journal.Changes, func(c *change) bool { return c.File == path }):
		return false, fmt.Errorf("cannot merge servers that are already moved; first run: mcpraft setup --undo %s", client.Name)
	case taken && (!merged || c.versionOf(entry) == "" || entry.Disabled):
		return false, fmt.Errorf("cannot merge: %s has another entry named %q; rename or remove it", path, mergedEntry)
	}
	return true, nil
}

// openFile reads a client's file through any symbolic link, and checks its syntax.
func openFile(client clientfile.Client, path string) (*cli.ClientFile, error) {
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	file, err := cli.OpenClientFile(path)
	if err != nil {
		return nil, err
	}
	_, _, err = client.Get(file.Text, "")
	return file, cli.FileError(path, err)
}

const reasonSignIn = "it signs in through the client"

// relativePath matches a value or a --flag=value that starts with . or .., or that names a script or
// a data file without a root.
var relativePath = regexp.MustCompile(`^(-[\w-]+=)?(sqlite:///[^/:].*|\.\.?(/.*)?|(\.?\w[\w./-]*)?\.([cm]?[jt]s|py|sh|jar|db|sqlite3?|jsonl?|ya?ml|toml|env))$`)

// relativeOption matches a flag that takes a path, followed by a value without a root.
var relativeOption = regexp.MustCompile(`(^| )--((dir|directory|path)[= ]\w|(\w+-)*(dir|directory|path|file)[= ]\w[\w.-]*/)[\w./-]*( |$)`)

// usesRelativePath reports whether a stdio server depends on the directory in which the client starts it.
func usesRelativePath(e clientfile.Entry) bool {
	relative := func(path string) bool { return path != "" && !filepath.IsAbs(path) }
	if relative(e.EnvFile) || relative(e.Dir) {
		return true
	}
	values := slices.AppendSeq(slices.Clone(e.Args), maps.Values(e.Env))
	return e.Dir == "" && (strings.Contains(e.Command, "/") && relative(e.Command) || slices.ContainsFunc(values, relativePath.MatchString) ||
		relativeOption.MatchString(strings.Join(e.Args, " ")))
}
