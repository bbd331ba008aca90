package homes

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/sys/unix"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

// maxWatched limits the entries that are examined in each directory tree, for each call.
const maxWatched = 128

var (
	// absolutePath matches a path within an argument or a variable, and the host of a URL.
	absolutePath = regexp.MustCompile(`(?:^|[\s=:,;"'])(/[^\s"',:;&=()?]*)`)

	// notData matches the variables that name programs, caches and temporary files.
	notData = regexp.MustCompile(`(?i)^(PATH|TMPDIR|(NODE_|PYTHON|CLASS|LD_LIBRARY_)PATH|XDG_RUNTIME_DIR|(NPM_CONFIG|UV|PIP|SSL)_\w+)=`)

	// supplied matches the paths of programs, certificates and secrets, which administrators replace.
	supplied = regexp.MustCompile(`(?i)\.(pem|crt|cer|key|p12|jks|py|[cm]?js|ts|jar|sh)$|(cert|secret|token|credential|password)[^/]*$|/secrets?/[^/]*$`)
)

// A namedPath is a path outside the home that a command names, and that its program can write.
type namedPath struct {
	path     string
	argument bool // it is in the arguments
	common   bool // it is a working or home directory, which other programs use too

	seen map[string]fs.FileInfo // its files at the last check
}

// namedPaths returns the paths that c names. keepsHome is set if c names its home directory.
func namedPaths(c *process.Command, keepsHome bool) (list []*namedPath) {
	add := func(p namedPath) {
		p.path = filepath.Clean(p.path)
		if canWrite(&c.Sandbox, p.path) && !slices.ContainsFunc(list, func(other *namedPath) bool { return other.path == p.path }) {
			list = append(list, &p)
		}
	}
	if c.SharedDisk {
		return nil
	}
	for _, text := range c.Args {
		for _, path := range pathsIn(text) {
			add(namedPath{path: path, argument: true})
		}
		if path := filepath.Join(c.Dir, text); c.Dir != "" && text != "" && !filepath.IsAbs(text) && exists(path) {
			add(namedPath{path: path, argument: true})
		}
	}
	for _, variable := range variables(c) {
		if home := strings.HasPrefix(variable, "HOME="); !notData.MatchString(variable) && (keepsHome || !home) {
			for _, path := range pathsIn(variable) {
				add(namedPath{path: path, common: home})
			}
		}
	}
	if c.Dir != "" {
		add(namedPath{path: c.Dir, common: true})
	}
	return list
}

// variables returns the variables that c sets or passes. Later entries take precedence.
func variables(c *process.Command) (list []string) {
	for _, name := range c.Pass {
		list = append(list, name+"="+os.Getenv(name))
	}
	return append(list, c.Env...)
}

func pathsIn(text string) (paths []string) {
	for _, at := range absolutePath.FindAllStringSubmatchIndex(text, -1) {
		path, rest := text[at[2]:at[3]], text[at[2]:]
		if strings.HasPrefix(path, "//") && !strings.HasPrefix(path, "///") {
			continue
		}
		// A path can contain the separators.
		if _, err := os.Stat(rest); err == nil {
			path = rest
		} else if rest != path && !exists(path) {
			paths = append(paths, rest)
		}
		paths = append(paths, path)
	}
	return paths
}

// canWrite reports whether a program under p can store a lasting file at path.
func canWrite(p *confine.Policy, path string) bool {
	storable := len(path) <= record.MaxFilePath && utf8.ValidString(path) && !strings.ContainsFunc(path, unicode.IsControl)
	if !storable || path == "/" || within(path, "/dev", "/proc", "/sys") || p.Protected.Hides(path) || p.Level == confine.Strict && !within(path, p.Write...) {
		return false
	}
	if dir := filepath.Dir(path); confine.IsVolume(path) || confine.IsVolume(dir) {
		return false
	}
	for !exists(path) {
		path = filepath.Dir(path)
	}
	return unix.Access(path, unix.W_OK) == nil
}

// within reports whether path is one of dirs, or is below one.
func within(path string, dirs ...string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return strings.HasPrefix(path+"/", filepath.Clean(dir)+"/") })
}

// isDirectoryArgument reports whether the server was given the directory p to work in.
func (p *namedPath) isDirectoryArgument() bool {
	info, err := os.Stat(p.path)
	return p.argument && err == nil && info.IsDir()
}

// isAwaited reports whether p does not exist yet, in a directory that does. The server is likely to create it.
func (p *namedPath) isAwaited() bool {
	dir := filepath.Dir(p.path)
	return dir != "/" && exists(dir) && !exists(p.path)
}

// files returns the regular files at and below p, and the write-ahead log of an SQLite database.
func (p *namedPath) files(hidden *confine.Protected) map[string]fs.FileInfo {
	found := make(map[string]fs.FileInfo)
	queue := []string{p.path, p.path + "-wal"}
	for i := 0; i < len(queue); i++ {
		path := queue[i]
		switch info, err := os.Stat(path); {
		case err != nil:
			if before := p.seen[path]; before != nil { // it can be in the middle of a replacement
				found[path] = before
			}
		case info.Mode().IsRegular():
			found[path] = info
		case info.IsDir() && !within(path, hidden.Secret...) && !confine.IsVolume(path):
			entries, _ := os.ReadDir(path) // the server cannot read it either
			for _, entry := range entries {
				if len(queue) < maxWatched && !slices.Contains([]string{"__pycache__", "node_modules", ".venv", ".npm"}, entry.Name()) {
					queue = append(queue, filepath.Join(path, entry.Name()))
				}
			}
		}
	}
	return found
}

// An activity is what a process has done since the last check. The node cannot see who has changed a file.
type activity int

const (
	idle    activity = iota
	resting          // it has recently served a request, and may save the result
	busy             // it was starting, serving a request or stopping
)

// changed reports whether the server has changed p since the last call. The first call only records the files.
func (p *namedPath) changed(hidden *confine.Protected, a activity) bool {
	before := p.seen
	p.seen = p.files(hidden)
	if before == nil || p.common && a != busy {
		return false
	}
	for path, now := range p.seen {
		switch old := before[path]; {
		case old == nil && path == p.path: // a generated key is data
			return true
		case old == nil && a == busy && !isPEM(path): // a server's notes can have any name
			return true
		case old != nil && os.SameFile(old, now) && old.Size() == now.Size() && old.ModTime().Equal(now.ModTime()):
		case supplied.MatchString(path) || isPEM(path):
		case old == nil, a == busy, a == resting && os.SameFile(old, now):
			return true
		}
	}
	return false
}

func isPEM(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	head := make([]byte, 64)
	n, _ := f.Read(head)
	return bytes.HasPrefix(bytes.TrimSpace(head[:n]), []byte("-----BEGIN "))
}
