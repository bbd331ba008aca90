package workspace

import (
	"cmp"
	"net/url"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/clientfile"
)

// System returns the machine on which a runs.
func System(a *cli.App) clientfile.System {
	home, _ := a.Home() // without one, only the files that variables name are found
	return clientfile.System{OS: runtime.GOOS, Home: home, Getenv: a.Getenv}
}

// A File is a file in which a client has the user's servers. It need not exist.
type File struct {
	Client clientfile.Client
	Path   string
	*cli.ClientFile

	Entries []clientfile.Named
	Err     error // why it cannot be read; the embedded file is then nil
}

// Scan reads the files of all clients. setup, its undo and doctor must all take the entries from it, because
// the user can copy, rename and restore an entry at any time. more has other files to read, by client.
func Scan(s clientfile.System, more map[string][]string) (files []File) {
	for _, client := range clientfile.All() {
		var paths []string
		for _, path := range slices.Concat(client.Paths(s), more[client.Name]) {
			if !slices.Contains(paths, path) {
				paths, files = append(paths, path), append(files, Read(client, path))
			}
		}
	}
	return files
}

// Read reads a client's file through any symbolic link, and checks its syntax.
func Read(client clientfile.Client, path string) File {
	f := File{Client: client, Path: path}
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	file, err := cli.OpenClientFile(path)
	if f.Err = err; err == nil {
		f.Entries, err = client.Entries(file.Text)
		f.Err = cli.FileError(path, err)
	}
	if f.Err == nil {
		f.ClientFile = file
	}
	return f
}

// A Wrapper is the part of an entry that leads to the node of mcpraft setup.
type Wrapper struct {
	Context    string   // "" for an entry with a URL
	ConfigHome string   // "" for an entry of release 0.4
	Server     string   // the upstream, or "" for all upstreams
	Sandbox    bool     // for Command
	Command    []string // of a server that runs in the client, or nil
}

// WrapperOf returns the wrapper of an entry that any release of setup has written, under any name and with
// any path of the binary. It returns nil for other entries, including those of connect.
func WrapperOf(e clientfile.Entry) *Wrapper {
	ofSetup := func(tokenOrContext string) bool {
		return slices.ContainsFunc(clientfile.Names(), func(client string) bool {
			return strings.HasPrefix(tokenOrContext, cli.LaptopContext+"-"+client+"-")
		})
	}
	if u, err := url.Parse(e.URL); err == nil && e.URL != "" && ofSetup(cli.TokenName(cli.EntryToken(e))) {
		server, _ := strings.CutPrefix(strings.TrimSuffix(u.Path, "/mcp"), "/servers/")
		return &Wrapper{Server: server}
	}
	w := &Wrapper{Command: cli.WrappedCommand(e)}
	flags := e.Args[:len(e.Args)-len(w.Command)]
	w.Context, w.ConfigHome, w.Server = FlagValue(flags, "--context"), FlagValue(flags, "--config-home"), FlagValue(flags, "--server")
	w.Sandbox = slices.Contains(flags, "--sandbox")
	if cli.FirstNonEmpty(flags...) != "stdio" || !cli.IsOwnEntry(e) || !ofSetup(w.Context+"-") {
		return nil
	}
	return w
}

// FlagValue returns the value of a flag in args, or "".
func FlagValue(args []string, flag string) (value string) {
	for i, arg := range args {
		if rest, found := strings.CutPrefix(arg, flag+"="); found {
			value = rest
		} else if arg == flag {
			value = cmp.Or(args[i+1:]...)
		}
	}
	return value
}
