package clientfile

import (
	"bytes"
	"cmp"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
)

// MaxBytes limits the size of a file that can be edited. Claude Code stores its history in the same
// file, which can grow to megabytes.
const MaxBytes = 16 << 20

// A Client is an MCP client whose configuration can be edited.
type Client struct {
	Name  string // name on the command line
	Title string // display name
	HTTP  bool   // supports URLs; otherwise only commands
	After string // how to make it reload the file

	// Forgets is set if the client does not resume a call after its connection breaks, and waits
	// forever instead (test/clients/vscode.txtar).
	Forgets bool

	// Searches is set if the client has a built-in tool search, and so should get the full tool
	// list.
	Searches bool

	// Trusts lists the environment variables that name a CA file for the client to trust in
	// addition to the system roots. The first variable that is set wins.
	Trusts []string

	// Desktop is set if WSL users typically run the Windows version, whose files are on the Windows
	// side.
	Desktop bool

	path   func(System) string
	paths  func(System) []string // all files that the client merges, the strongest first; nil means only path
	format format
}

// node is the Trusts value for Node.js clients.
var node = []string{"NODE_EXTRA_CA_CERTS"}

// A format reads and edits the entries in one kind of file. put and remove preserve the rest of the
// file.
type format interface {
	read(doc []byte) ([]Named, error)
	put(doc []byte, name string, e Entry) ([]byte, error)
	remove(doc []byte, name string) ([]byte, error)

	value(doc []byte, name string) (any, error) // the decoded entry, or nil
	copy(doc, from []byte, name string) ([]byte, error)
	putWith(doc []byte, name string, e Entry, more map[string]any) ([]byte, error)
	putValue(doc []byte, name string, entry map[string]any) ([]byte, error)
}

// An Entry is one MCP server in a client's configuration: a URL with headers, or a command. ${NAME}
// refers to a variable in the client's environment. Fields marked read-only are not written by
// [Client.Put].
type Entry struct {
	Transport string // as in the file, such as "http", "sse" or "stdio"; "" if implied
	URL       string
	Headers   map[string]string
	Command   string
	Args      []string
	Env       map[string]string
	EnvFile   string     // file with more variables, see [Variables]; read-only
	Unset     []string   // variables to omit from EnvFile; read-only
	Optional  []string   // keys of Env and Headers that are omitted if their ${NAME} is not set; read-only
	Dir       string     // working directory, "" for the client's; read-only
	Disabled  bool       // read-only
	Tools     ToolFilter // read-only
	Unread    []string   // unrecognized keys; read-only
}

// A Named is an Entry with its name in the server list.
type Named struct {
	Name string
	Entry
	Project string // project directory to which it is limited; "" for all
	Odd     string // why the entry cannot be parsed, or ""
}

// System describes the machine on which files are located.
type System struct {
	OS     string // as runtime.GOOS
	Home   string // the user's home directory
	Getenv func(string) string
}

// All returns the clients whose configuration can be edited.
func All() []Client {
	return []Client{
		{
			Name: "claude-code", Title: "Claude Code", HTTP: true, Searches: true, Trusts: node, After: "start a new session; /mcp shows the server",
			path: func(s System) string {
				if dir := s.Getenv("CLAUDE_CONFIG_DIR"); dir != "" {
					return filepath.Join(dir, ".claude.json")
				}
				return filepath.Join(s.Home, ".claude.json")
			},
			format: jsonFormat{list: "mcpServers", typed: true, projects: true},
		},
		{
			Name: "claude-desktop", Title: "Claude Desktop", Desktop: true, Trusts: node, After: "restart Claude Desktop",
			path:   func(s System) string { return filepath.Join(s.applications(), "Claude", "claude_desktop_config.json") },
			format: jsonFormat{list: "mcpServers"},
		},
		{
			Name: "cursor", Title: "Cursor", HTTP: true, Desktop: true, Trusts: node, After: "Cursor picks up the change; the server appears under Settings, MCP",
			path:   func(s System) string { return filepath.Join(s.Home, ".cursor", "mcp.json") },
			format: jsonFormat{list: "mcpServers"},
		},
		{
			Name: "vscode", Title: "VS Code", HTTP: true, Desktop: true, Trusts: node, Forgets: true, After: "VS Code picks up the change; run \"MCP: List Servers\" to start the server",
			path:   func(s System) string { return filepath.Join(s.applications(), "Code", "User", "mcp.json") },
			format: jsonFormat{list: "servers", typed: true},
		},
		{
			Name: "codex", Title: "Codex", HTTP: true, Trusts: []string{"CODEX_CA_CERTIFICATE", "SSL_CERT_FILE"}, After: "restart Codex; /mcp shows the server",
			path: func(s System) string {
				if dir := s.Getenv("CODEX_HOME"); dir != "" {
					return filepath.Join(dir, "config.toml")
				}
				return filepath.Join(s.Home, ".codex", "config.toml")
			},
			format: tomlFormat{},
		},
		{
			Name: "gemini", Title: "Gemini CLI", HTTP: true, Trusts: node, After: "restart Gemini CLI in a trusted directory; /mcp shows the server",
			path: func(s System) string {
				return filepath.Join(cmp.Or(s.Getenv("GEMINI_CLI_HOME"), s.Home), ".gemini", "settings.json")
			},
			format: jsonFormat{list: "mcpServers", typed: true},
		},
		{
			Name: "opencode", Title: "opencode", HTTP: true, Trusts: node, After: "restart opencode; opencode mcp list shows the server",
			path: opencodePath, paths: opencodePaths,
			format: jsonFormat{list: "mcp", opencode: true},
		},
	}
}

// applications returns the user's application configuration directory.
func (s System) applications() string {
	if s.OS == "darwin" {
		return filepath.Join(s.Home, "Library", "Application Support")
	}
	return s.xdgConfig()
}

// xdgConfig returns the configuration directory of programs that follow the XDG rules on every system.
func (s System) xdgConfig() string {
	if dir := s.Getenv("XDG_CONFIG_HOME"); filepath.IsAbs(dir) {
		return dir
	}
	return filepath.Join(s.Home, ".config")
}

// readable lists the clients whose files can be imported but not edited.
var readable = []struct {
	name string
	path func(System) string
}{
	{"cline", func(s System) string {
		return filepath.Join(s.applications(), "Code", "User", "globalStorage", "saoudrizwan.claude-dev", "settings", "cline_mcp_settings.json")
	}},
	{"continue", func(s System) string { return filepath.Join(s.Home, ".continue", "config.yaml") }},
	{"goose", func(s System) string { return filepath.Join(s.xdgConfig(), "goose", "config.yaml") }},
	{"windsurf", func(s System) string { return filepath.Join(s.Home, ".codeium", "windsurf", "mcp_config.json") }},
	{"zed", func(s System) string { return filepath.Join(s.xdgConfig(), "zed", "settings.json") }},
}

// Readable returns the names of all clients that [Find] supports.
func Readable() []string {
	names := Names()
	for _, c := range readable {
		names = append(names, c.name)
	}
	return names
}

// Find returns the path of the named client's file, or "" for an unknown client.
func Find(name string, s System) string {
	for _, c := range All() {
		if c.Name == name {
			return c.Path(s)
		}
	}
	for _, c := range readable {
		if c.name == name {
			return c.path(s)
		}
	}
	return ""
}

// Names returns the names of the clients in [All].
func Names() []string {
	var names []string
	for _, c := range All() {
		names = append(names, c.Name)
	}
	return names
}

// Lookup returns the named client.
func Lookup(name string) (Client, error) {
	for _, c := range All() {
		if c.Name == name {
			return c, nil
		}
	}
	return Client{}, fault.New(fault.Invalid, "unknown client %q", name).
		WithHint("supported clients: %s; for other clients, use the gateway URL and a token from mcpraft token create", strings.Join(Names(), ", "))
}

// Path returns the file that holds the client's MCP servers.
func (c Client) Path(s System) string { return c.path(s) }

// Paths returns all files from which the client reads the user's MCP servers. They need not exist.
func (c Client) Paths(s System) []string {
	if c.paths == nil {
		return []string{c.path(s)}
	}
	return c.paths(s)
}

// InProject returns a Client that reads and edits the entries that the user's file has for one project, as
// "claude mcp add" writes them. With dir "", it selects the entries that apply in every project.
func (c Client) InProject(dir string) Client {
	if f, ok := c.format.(jsonFormat); ok && f.projects {
		f.project = dir
		c.format = f
	}
	return c
}

// Entries returns the entries in doc that c can edit, including those that need [Client.InProject].
func (c Client) Entries(doc []byte) ([]Named, error) {
	text, err := savedfile.Text(doc)
	if err != nil {
		return nil, unread(err)
	}
	list, err := c.InProject("").format.read(text)
	if f, ok := c.format.(jsonFormat); ok && f.projects && err == nil {
		_, object, _ := parse(text) // read has parsed it
		if projects := child(object, "projects"); projects != nil {
			more, _ := ofProjects(projects)
			list = append(list, more...)
		}
	}
	return list, err
}

// Get returns the named entry in doc and whether it exists.
func (c Client) Get(doc []byte, name string) (Entry, bool, error) {
	text, err := savedfile.Text(doc)
	if err != nil {
		return Entry{}, false, unread(err)
	}
	list, err := c.format.read(text)
	for _, e := range list {
		if e.Name == name {
			return e.Entry, true, err
		}
	}
	return Entry{}, false, err
}

func unread(err error) error {
	return fault.New(fault.Invalid, "cannot read the file: %v", err).WithHint("fix the file and try again; it was not modified")
}

// Put returns doc with e stored under name, replacing any existing entry.
func (c Client) Put(doc []byte, name string, e Entry) ([]byte, error) {
	after, err := editPreservingEncoding(doc, func(text []byte) ([]byte, error) { return c.format.put(text, name, e) })
	if err != nil {
		return nil, err
	}
	if len(after) > MaxBytes {
		return nil, fault.New(fault.TooLarge, "the file would have %d bytes, the limit is %d", len(after), MaxBytes)
	}
	return after, nil
}

// Remove returns doc without the named entry. If there is no such entry, doc is unchanged.
func (c Client) Remove(doc []byte, name string) ([]byte, error) {
	return editPreservingEncoding(doc, func(text []byte) ([]byte, error) { return c.format.remove(text, name) })
}

// editPreservingEncoding applies change to the text of doc, preserving its line endings and the
// byte order mark of UTF-8. An edit converts UTF-16 to UTF-8, which every client reads.
func editPreservingEncoding(doc []byte, change func([]byte) ([]byte, error)) ([]byte, error) {
	text, err := savedfile.Text(doc)
	if err != nil {
		return nil, unread(err)
	}
	after, err := change(text)
	if err != nil {
		return nil, err
	}
	if end := bytes.IndexByte(text, '\n'); end > 0 && text[end-1] == '\r' {
		after = changedLinesToCRLF(text, after)
	}
	if mark, isUTF8 := bytes.CutSuffix(doc, text); isUTF8 && utf8.Valid(mark) {
		return slices.Concat(mark, after), nil
	}
	if bytes.Equal(after, text) {
		return doc, nil
	}
	return after, nil
}

// changedLinesToCRLF converts the line endings in the changed part of after to CRLF.
func changedLinesToCRLF(before, after []byte) []byte {
	head, most := 0, min(len(before), len(after))
	for head < most && before[head] == after[head] {
		head++
	}
	tail := 0
	for tail < most-head && before[len(before)-1-tail] == after[len(after)-1-tail] {
		tail++
	}
	if tail > 0 && after[len(after)-tail] == '\n' { // the line that this newline ends may be new
		tail--
	}
	out := bytes.Clone(after[:head])
	for _, c := range after[head : len(after)-tail] {
		if c == '\n' && !bytes.HasSuffix(out, []byte{'\r'}) {
			out = append(out, '\r')
		}
		out = append(out, c)
	}
	return append(out, after[len(after)-tail:]...)
}
