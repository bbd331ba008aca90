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
	"github.com/mcpraft/mcpraft/internal/cmd/cli"
)

// mergedEntry is the name of the entry that --merge writes.
const mergedEntry = "mcpraft"

// A move is a server that setup is going to move.
type move struct {
	client   clientfile.Client
	file     string
	server   clientfile.Named
	original []byte // a document with only its entry
	merge    bool
	outcome  *outcome
}

// plan reads the clients' files and returns the servers to move. It reports all other entries.
func (r *run) plan() (moves []*move) {
	for _, client := range clientfile.All() {
		if !r.selects(client.Name) {
			continue
		}
		found, err := r.planClient(client, client.Path(clientfile.System{OS: runtime.GOOS, Home: r.node.home, Getenv: r.app.Getenv}))
		if err != nil {
			r.report.add(client.Name, "").fail(err)
		}
		moves = append(moves, found...)
	}
	return moves
}

func (r *run) planClient(client clientfile.Client, path string) (moves []*move, err error) {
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
		o := r.report.add(client.Name, s.Name)
		entry, listed, _ := client.Get(file.Text, s.Name) // openFile has parsed the file
		if c := r.journal.find(path, s.Name); c != nil && s.Project == "" && cli.IsOwnEntry(entry) {
			o.Result, o.Upstream = "already moved", c.Upstream
			continue
		}
		original, err := client.Copy(nil, file.Text, s.Name)
		switch reason := reasonToStay(s, merge); {
		case reason != "":
			o.leave(reason)
		case !listed:
			o.leave("it is not in the client's list of servers")
		case err != nil:
			o.leave(err.Error())
		case isDuplicate(client, file.Text, s.Name):
			o.leave("the file has two entries with this name")
		case file.Writable() != nil:
			o.fail(file.Writable())
		default:
			o.Result = "would be moved"
			s.Dir, s.Tools = cmp.Or(s.Dir, r.node.home), clientfile.ToolFilter{} // the client still applies its filter
			moves = append(moves, &move{client: client, file: path, server: s, original: original, merge: merge, outcome: o})
		}
	}
	return moves, nil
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

// reasonToStay returns why a server would not work the same behind the node, or "".
func reasonToStay(s clientfile.Named, merge bool) string {
	has := func(keys ...string) bool {
		return slices.ContainsFunc(s.Unread, func(key string) bool { return slices.Contains(keys, key) })
	}
	bridge := slices.ContainsFunc(append([]string{s.Command}, s.Args...), func(word string) bool { return strings.HasPrefix(filepath.Base(word), "mcp-remote") })
	switch {
	case s.Project != "":
		return "it belongs to the project " + s.Project
	case s.Odd != "":
		return s.Odd
	case has("oauth", "auth", "oauth_resource", "scopes", "headersHelper"), bridge && !slices.Contains(s.Args, "--header"):
		return reasonSignIn
	case has("sandbox", "sandboxEnabled", "dev"):
		return "it uses the client's sandbox or debugger"
	case s.URL == "" && usesRelativePath(s.Entry):
		return "it uses a relative path"
	case merge && (s.Tools.Restricted || len(s.Tools.Exclude) > 0 || has("tools")):
		return "it has tool rules, which --merge would drop"
	}
	return ""
}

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
