package setup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/workspace"
	"github.com/mcpraft/mcpraft/internal/clientfile"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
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

	doubts []string // see findDoubts
	named  bool     // the user has chosen to move it, despite any doubts

	former        *change // nil unless the server has been moved before
	chosen, reset bool    // a flag names the server; --reset names it
}

func (m *move) isStdio() bool { return m.server.URL == "" }

// adopts reports whether m gives an upstream of its own to an entry that the user has copied or renamed.
func (m *move) adopts() bool { return m.former != nil && m.former.Adopted }

func (m *move) inClient() bool { return m.isStdio() && !m.shared }

// plan returns the servers in the clients' files to move. It reports all other entries.
func (r *run) plan(ctx context.Context) (moves []*move, err error) {
	system := workspace.System(r.app)
	for _, f := range r.files {
		paths := f.Client.Paths(system)
		if !r.selects(f.Client.Name) {
			continue
		}
		if err := r.app.RunsOnWindows(f.Client, f.Path); err != nil && len(r.clients) > 0 && f.Path == paths[0] {
			r.report.add(place{Client: f.Client.Name}).fail(err.WithHint("setup changes only clients in WSL; to use this node from Windows, run: mcpraft connect %s", f.Client.Name))
		}
		if !slices.Contains(paths, f.Path) { // the client reads it only with other variables
			continue
		}
		found, err := r.planFile(f)
		if err != nil {
			r.report.add(place{Client: f.Client.Name}).fail(err)
		}
		moves = append(moves, found...)
	}
	for _, c := range r.journal.Changes {
		if r.selects(c.Client) && c.isMerged() {
			o := r.report.add(c.place())
			o.Result, o.Upstream, o.Detail = resultMoved, c.Upstream, "merged"+cli.TextIf(c.wasStdio(), ", and therefore shared")
			r.planLeave(c, o)
		}
	}
	return withoutDoubts(ctx, r.withoutConflicts(moves)), r.choices.check()
}

// planLeave reports whether the user has chosen to leave the moved entry of c, and plans to restore it.
func (r *run) planLeave(c *change, o *outcome) bool {
	if r.choiceFor(c.place()); !slices.Contains(r.choices.leave, c.Name) {
		return false
	}
	if c.Upstream == "" && slices.ContainsFunc(r.journal.Changes, func(other *change) bool { return other.File == c.File && other.isMerged() }) {
		o.fail(fmt.Errorf("cannot remove it: the merged servers need it; to restore them, run: mcpraft setup %s --undo", c.Client))
		return true
	}
	o.Result, o.Upstream, o.Detail = "would be restored", c.Upstream, ""
	r.leaving = append(r.leaving, c)
	return true
}

// planFile returns the moves for one file.
func (r *run) planFile(f workspace.File) (moves []*move, err error) {
	if f.Err != nil {
		return nil, f.Err
	}
	servers, err := r.steps.Resolve(r.node.app, f.Path, f.Text)
	if err != nil {
		return nil, err
	}
	merge, err := r.merges(f)
	if err != nil {
		return nil, err
	}
	var blocked *fault.Error // any other entry retains its name, and Resolve has checked that
	if merge {
		name := cmp.Or(r.journal.mergedEntry(f.Path), &change{Name: mergedEntry}).Name
		blocked = f.CheckLoads(workspace.System(r.app), clientfile.Named{Name: name, Entry: r.node.entry(f.Client, "", false)})
	}
	for _, s := range servers {
		at, client := place{f.Client.Name, s.Project, s.Name}, f.Client.InProject(s.Project)
		m := &move{client: client, file: f.Path, merge: merge && s.Project == "", outcome: r.report.add(at)}
		listed := slices.IndexFunc(f.Entries, func(e clientfile.Named) bool { return e.Name == s.Name && e.Project == s.Project })
		if listed >= 0 {
			m.written = f.Entries[listed].Entry
		}
		if c := r.journal.find(f.Path, s.Project, s.Name); c != nil && cli.IsOwnEntry(m.written) {
			if !r.planLeave(c, m.outcome) && r.planAgain(m, c, f.ClientFile) {
				moves = append(moves, m)
			}
			continue
		}
		if listed >= 0 && m.written.URL == "" {
			m.placement, m.chosen, m.reset = r.choices.of(r.earlierChoice(m, s.Name), s.Name)
		}
		choice := r.choiceFor(at)
		if m.chosen && choice == choiceLeave {
			choice = choiceMove
			r.journal.choose(at, choice)
		}
		// --merge can drop rules, which neither --share nor an earlier choice has accepted.
		m.named = !m.merge && (choice == choiceMove || m.chosen) || slices.Contains(r.choices.move, s.Name)
		m.original, err = client.Copy(nil, f.Text, s.Name)
		switch reason := m.resolve(s, r.node.home); {
		case choice == choiceLeave:
			m.outcome.leave("you chose to leave it, or restored it" + moveHint(s.Name, client))
		case reason != "":
			m.outcome.leave(reason)
		case listed < 0:
			m.outcome.leave("it is not in the client's list of servers")
		case err != nil:
			m.outcome.leave(err.Error())
		case isDuplicate(client, f.Text, s.Name):
			m.outcome.leave("the file has two entries with this name")
		case r.isElsewhere(f, s.Name):
			m.outcome.leave("another file of the client has an entry with this name")
		case m.merge && blocked != nil && blocked.Kind == fault.Precondition:
			m.outcome.fail(blocked)
		case f.Writable() != nil:
			m.outcome.fail(f.Writable())
		default:
			if m.findDoubts(r.rulesOf(client.Name)); merge && !m.merge && !m.inClient() {
				m.doubts = append(m.doubts, "the merged entry would offer it in every project")
			}
			if m.merge && blocked != nil {
				m.doubts = append(m.doubts, blocked.Message)
			}
			m.outcome.Result = "would be moved"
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
	case s.Odd != "" && (len(s.Unresolved) == 0 || s.Disabled || s.Command == "" || cli.IsOwnEntry(m.written)):
		return s.Odd
	case has("oauth", "auth", "oauth_resource", "scopes", "headersHelper"):
		return reasonSignIn
	case has("sandbox", "sandboxEnabled", "dev"):
		return "it uses the client's sandbox or debugger"
	case m.merge && m.inClient():
		return "--merge would share it, which changes its behavior; to accept that, add --share " + shell.Quote(s.Name)
	case s.Odd != "":
		m.untested = s.Odd
	case bridge && !slices.Contains(s.Args, "--header"):
		m.untested = reasonSignIn
	case m.isStdio() && s.Project == "" && usesRelativePath(s.Entry):
		m.untested = "it uses a relative path"
	}
	if s.Project != "" && !filepath.IsAbs(s.Dir) {
		m.server.Dir = filepath.Join(s.Project, s.Dir)
	}
	if m.server.Tools = (clientfile.ToolFilter{}); m.inClient() { // the client still applies its filter
		return ""
	}
	m.server.Dir = cmp.Or(m.server.Dir, home)
	return m.untested
}

// describe returns the detail of the outcome. tools is the result of the test, or "".
func (m *move) describe(tools string) string {
	parts := []string{tools, cli.TextIf(m.isStdio(), m.placement.String()), cli.Prefixed("not tested: ", m.untested)}
	if m.merge {
		parts = append(parts, cli.Prefixed("the merged entry lacks ", strings.Join(m.server.Unread, ", ")))
	}
	parts = append(parts, m.doubts...)
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), "; ")
}

// isElsewhere reports whether another file that the client merges with f has an entry with the name.
func (r *run) isElsewhere(f workspace.File, name string) bool {
	paths := f.Client.Paths(workspace.System(r.app))
	return slices.ContainsFunc(r.files, func(other workspace.File) bool {
		return other.Path != f.Path && slices.Contains(paths, other.Path) && slices.ContainsFunc(other.Entries, func(e clientfile.Named) bool { return e.Name == name })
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
func (r *run) merges(f workspace.File) (bool, error) {
	c := r.journal.mergedEntry(f.Path)
	var entry clientfile.Entry
	var taken bool
	if c != nil {
		entry, taken, _ = f.Client.Get(f.Text, c.Name) // the scan has parsed the file
	} else if r.merge {
		entry, taken, _ = f.Client.Get(f.Text, mergedEntry)
	}
	switch {
	case c == nil && !r.merge:
		return false, nil
	case c == nil && slices.ContainsFunc(r.journal.Changes, func(c *change) bool { return c.File == f.Path && c.Project == "" }):
		return false, fmt.Errorf("cannot merge servers that are already moved; first run: mcpraft setup --undo %s", f.Client.Name)
	case taken && (c == nil || c.versionOf(entry) == "" || entry.Disabled):
		return false, fmt.Errorf("cannot merge: %s has another entry named %q; rename or remove it", f.Path, mergedEntry)
	}
	return true, nil
}

// mergedEntry returns the change that has added the entry for all servers to a file, or nil.
func (j *journal) mergedEntry(file string) *change {
	for _, c := range j.Changes {
		if c.File == file && c.Project == "" && c.Upstream == "" {
			return c
		}
	}
	return nil
}

// openFile reads a client's file again.
func openFile(client clientfile.Client, path string) (*cli.ClientFile, error) {
	f := workspace.Read(client, path)
	return f.ClientFile, f.Err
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
