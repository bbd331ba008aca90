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

// maxCertificates is the number of entries from which a directory counts as data, whatever they are.
const maxCertificates = 512

var (
	// notData matches the variables that name programs, caches and temporary files.
	notData = regexp.MustCompile(`(?i)^(PATH|TMPDIR|(NODE_|PYTHON|CLASS|LD_LIBRARY_)PATH|XDG_RUNTIME_DIR|JAVA_HOME|PYTHONHOME|GOROOT|DOTNET_ROOT|VIRTUAL_ENV|PLAYWRIGHT_BROWSERS_PATH|(NPM_CONFIG|UV|PIP|SSL)_\w+)=`)

	// supplied matches the paths of programs, certificates and secrets, which administrators replace.
	supplied = regexp.MustCompile(`(?i)\.(pem|crt|cer|key|p12|jks|py|[cm]?js|ts|jar|sh)$|(cert|secret|token|credential|password)[^/]*$|/secrets?/[^/]*$`)

	// settings matches the paths of configuration files.
	settings = regexp.MustCompile(`(?i)\.(ya?ml|toml|ini|conf|cfg|env|properties)$|(config|settings)[^/]*$`)
)

// A namedPath is a path outside the home that a command names, and that its program can write.
type namedPath struct {
	path     string
	argument bool // it is in the arguments
	common   bool // it is a working, home or granted directory, which other programs use too

	seen map[string]fs.FileInfo // it and its write-ahead log, at the last check
}

// namedPaths returns the paths that c names. keepsHome is set unless c gets a private home.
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
	if filepath.IsAbs(c.NodeHome) && c.NodeHome != "/" { // the sandbox allows it, also among the node's files
		list = append(list, &namedPath{path: filepath.Clean(c.NodeHome), common: true})
	}
	for _, text := range c.Args {
		for _, path := range confine.PathsIn(text) {
			add(namedPath{path: path, argument: true})
		}
		if path := filepath.Join(c.Dir, text); c.Dir != "" && text != "" && !filepath.IsAbs(text) && exists(path) {
			add(namedPath{path: path, argument: true})
		}
	}
	for _, variable := range variables(c) {
		name, _, _ := strings.Cut(variable, "=")
		replaced := !keepsHome && (name == "HOME" || confine.NamesHomeDir(variable))
		if replaced || notData.MatchString(variable) && !confine.NamesPackageCache(name) {
			continue
		}
		for _, path := range confine.PathsIn(variable) {
			add(namedPath{path: path, common: name == "HOME"})
		}
	}
	for _, path := range c.Sandbox.Write {
		add(namedPath{path: path, common: true})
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

// isDirectory reports whether p is a directory for the server's data.
func (p *namedPath) isDirectory() bool {
	info, err := os.Stat(p.path)
	return err == nil && info.IsDir() && !holdsOnlyCertificates(p.path)
}

func holdsOnlyCertificates(path string) bool {
	dir, err := os.OpenFile(path, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return false
	}
	defer dir.Close()
	names, _ := dir.Readdirnames(maxCertificates) // on error, it is empty
	if len(names) == 0 || len(names) == maxCertificates {
		return false
	}
	return !slices.ContainsFunc(names, func(name string) bool { return !isPEM(filepath.Join(path, name)) })
}

// isAwaited reports whether the server is likely to create p. Text that shares only the root with the file system,
// such as /api/v1, is unlikely to be a path.
func (p *namedPath) isAwaited() bool {
	if exists(p.path) || filepath.Ext(p.path) == ".sock" {
		return false
	}
	dir := filepath.Dir(p.path)
	for !exists(dir) {
		dir = filepath.Dir(dir)
	}
	return dir != "/"
}

// isDataFile reports whether p is a file that the server is likely to change.
func (p *namedPath) isDataFile() bool {
	info, err := os.Stat(p.path)
	if err != nil || !info.Mode().IsRegular() {
		return false
	}
	isProgram := info.Mode()&0o111 != 0
	return !isProgram && !isSupplied(p.path) && !settings.MatchString(p.path)
}

// files returns the state of p, and of the write-ahead log of an SQLite database.
func (p *namedPath) files() map[string]fs.FileInfo {
	found := make(map[string]fs.FileInfo)
	for _, path := range []string{p.path, p.path + "-wal"} {
		info, err := os.Stat(path)
		switch {
		case err != nil:
			if before := p.seen[path]; before != nil { // it can be in the middle of a replacement
				found[path] = before
			}
		case info.Mode().IsRegular(), info.IsDir():
			found[path] = info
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
func (p *namedPath) changed(a activity) bool {
	before := p.seen
	p.seen = p.files()
	if before == nil || p.common && a != busy {
		return false
	}
	for path, now := range p.seen {
		switch old := before[path]; {
		case old == nil && path == p.path: // a generated key is data
			return true
		case old != nil && os.SameFile(old, now) && old.Size() == now.Size() && old.ModTime().Equal(now.ModTime()):
		case old != nil && isSupplied(path):
		case old == nil, a == busy, a == resting && os.SameFile(old, now):
			return true
		}
	}
	return false
}

// isSupplied reports whether path has a program, certificates or a secret, which administrators replace.
func isSupplied(path string) bool {
	return supplied.MatchString(path) || isPEM(path) || holdsOnlyCertificates(path)
}

func isPEM(path string) bool {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() { // reading a pipe would block
		return false
	}
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	head := make([]byte, 64)
	n, _ := f.Read(head)
	return bytes.HasPrefix(bytes.TrimSpace(head[:n]), []byte("-----BEGIN "))
}
