//go:build amd64 || arm64

package confine

import (
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	ll "github.com/landlock-lsm/go-landlock/landlock/syscall"
)

// Places of the temporary directory in a private root. The second applies if the first is unavailable.
const (
	systemTemp = "/tmp"
	spareTemp  = "/.tmp"
)

// maxNamedPaths limits the paths in a command, and the entries of its PATH, whose links a private root gets.
const maxNamedPaths = 4096

// namedPath matches an absolute path within an argument or a variable.
var namedPath = regexp.MustCompile(`/[^"',:;=]*`)

// deviceLinks are the links that programs expect in /dev.
var deviceLinks = map[string]string{
	"/dev/fd":     "/proc/self/fd",
	"/dev/stdin":  "/proc/self/fd/0",
	"/dev/stdout": "/proc/self/fd/1",
	"/dev/stderr": "/proc/self/fd/2",
}

// An entryKind is the kind of a rootEntry.
type entryKind uint8

const (
	emptyEntry   entryKind = iota // an empty file system
	boundEntry                    // the machine's file or directory Source
	scratchEntry                  // the program's temporary directory Source
	linkEntry                     // a symbolic link to Source
	dirEntry                      // a directory
)

// A rootEntry is one step in building a private root.
type rootEntry struct {
	Kind     entryKind
	Path     string // without symbolic links
	Source   string
	ReadOnly bool
	Exists   bool // Path is inside a bound directory, where the launcher must create nothing
}

// A layout describes a private root, which holds only the paths that the Landlock rules grant. Each path has the
// same name as on the machine.
//
// A Landlock rule also covers the mounts below its directory. The rule for the temporary directory would thus open
// every grant below /tmp for writing. Those grants are mounted read-only instead.
type layout struct {
	entries map[string]rootEntry // by path
	temp    string               // the program's TMPDIR
}

// newLayout returns the private root in which cmd can use grants.
func newLayout(s *Sandbox, cmd *exec.Cmd, p *Policy, grants []grant) *layout {
	l := &layout{entries: make(map[string]rootEntry), temp: systemTemp}
	if !canReplace(systemTemp, grants, s.Plan.readSocket) {
		l.temp = spareTemp
	}
	l.add(rootEntry{Kind: scratchEntry, Path: l.temp, Source: s.temp})
	if canReplace(sharedMemory, grants, s.Plan.readSocket) {
		l.add(rootEntry{Kind: scratchEntry, Path: sharedMemory, Source: s.temp})
	}
	l.addGrants(grants)
	for path, target := range deviceLinks {
		l.add(rootEntry{Kind: linkEntry, Path: path, Source: target})
	}
	for _, path := range l.namedPaths(cmd, p, grants) {
		l.addLinksTo(path)
	}
	if dir, _ := resolve(cmd.Dir); dir != "" {
		l.add(rootEntry{Kind: dirEntry, Path: dir})
	}
	return l
}

// canReplace reports whether the temporary directory can take the place of dir. It cannot if the program is to get
// the machine's dir, or if Landlock must deny a part of a grant below dir.
func canReplace(dir string, grants []grant, readSocket string) bool {
	if within(readSocket, dir) {
		return false
	}
	for _, g := range grants {
		for _, path := range g.paths {
			holdsProtected := within(path, dir) && g.except.leadsThrough(path)
			if holdsProtected || within(dir, path) {
				return false
			}
		}
	}
	return true
}

// within reports whether a clean path is dir or is below it.
func within(path, dir string) bool { return strings.HasPrefix(path+"/", dir+"/") }

// addGrants binds the granted paths, and covers the secret directories and sockets inside them.
func (l *layout) addGrants(grants []grant) {
	wanted := make(map[string]rootEntry)
	writable := make(map[string]bool)
	for _, g := range grants {
		if g.rights == readRights {
			addCovers(wanted, g.except)
		}
		for _, path := range g.paths {
			info, err := os.Lstat(path)
			if err != nil || info.Mode()&fs.ModeSymlink != 0 || g.except.covers(path) {
				continue
			}
			wanted[path] = rootEntry{Kind: boundEntry, Path: path, Source: path}
			if g.rights&ll.AccessFSWriteFile != 0 {
				writable[path] = true
			}
		}
	}
	for _, path := range slices.Sorted(maps.Keys(wanted)) { // a directory precedes its entries
		entry := wanted[path]
		outer := l.enclosing(path)
		entry.Exists = outer.Kind == boundEntry
		if isCover := entry.Source != path; isCover {
			if entry.Exists {
				l.entries[path] = entry
			}
			continue
		}
		entry.ReadOnly = !writable[path] && (outer.ReadOnly || outer.Kind == scratchEntry)
		if !entry.Exists {
			l.add(entry)
		} else if outer.ReadOnly && !entry.ReadOnly {
			l.entries[path] = entry
		}
	}
}

// addCovers adds an entry that hides each secret directory or socket. Landlock denies the other secret files.
func addCovers(entries map[string]rootEntry, secret *exclusion) {
	for path := range secret.paths {
		info, err := os.Lstat(path)
		switch {
		case err != nil:
		case info.IsDir():
			entries[path] = rootEntry{Kind: emptyEntry, Path: path}
		case info.Mode()&fs.ModeSocket != 0:
			entries[path] = rootEntry{Kind: boundEntry, Path: path, Source: os.DevNull}
		}
	}
}

// enclosing returns the innermost mount or link at or above path. For the root itself, that is the zero entry.
func (l *layout) enclosing(path string) rootEntry {
	for ; path != "/"; path = filepath.Dir(path) {
		entry, ok := l.entries[path]
		if ok && entry.Kind != dirEntry {
			return entry
		}
	}
	return rootEntry{}
}

// add adds an entry that the launcher creates, unless a bound directory or a link already occupies its path.
func (l *layout) add(entry rootEntry) {
	outer := l.enclosing(entry.Path)
	if outer.Kind == boundEntry || outer.Kind == linkEntry || outer.Path == entry.Path || entry.Path == "/" {
		return
	}
	if outer.Kind == scratchEntry {
		// The directories on the way must not accept files, which would seem to be on the machine.
		name, _, _ := strings.Cut(strings.TrimPrefix(entry.Path, outer.Path+"/"), "/")
		top := filepath.Join(outer.Path, name)
		if top != entry.Path {
			l.entries[top] = rootEntry{Kind: emptyEntry, Path: top, ReadOnly: true}
		}
	}
	l.entries[entry.Path] = entry
}

// namedPaths returns the names by which the program can know its files.
func (l *layout) namedPaths(cmd *exec.Cmd, p *Policy, grants []grant) []string {
	paths := slices.Concat([]string{programPath(cmd), cmd.Dir}, systemReadable, p.Installation.Runtimes, p.Read, p.Write)
	for _, g := range grants {
		paths = append(paths, g.paths...)
	}
	for _, text := range slices.Concat(cmd.Args, cmd.Env) {
		paths = append(paths, namedPath.FindAllString(text, maxNamedPaths)...)
	}
	for _, dir := range filepath.SplitList(variable(cmd.Env, "PATH")) {
		target, _ := resolve(dir)
		if target == "" || l.enclosing(target).Kind == boundEntry {
			continue
		}
		entries, _ := os.ReadDir(dir) // a program that is missed is not found
		for _, entry := range entries {
			if entry.Type() == fs.ModeSymlink {
				paths = append(paths, filepath.Join(dir, entry.Name()))
			}
		}
	}
	paths = paths[:min(len(paths), maxNamedPaths)]
	slices.Sort(paths)
	return slices.Compact(paths)
}

// addLinksTo adds the symbolic links in path, if it leads to a grant.
func (l *layout) addLinksTo(path string) {
	if _, exists := l.entries[path]; exists {
		return
	}
	target, parents, links := resolveLinks(path)
	if len(links) == 0 || target == "" || l.enclosing(target).Kind != boundEntry {
		return
	}
	for link, content := range links {
		l.add(rootEntry{Kind: linkEntry, Path: link, Source: content})
	}
	for _, dir := range parents { // a link can lead through a directory and back
		l.add(rootEntry{Kind: dirEntry, Path: dir})
	}
}

// steps returns the entries in the order in which the launcher creates them.
func (l *layout) steps() []rootEntry {
	var steps []rootEntry
	for _, path := range slices.Sorted(maps.Keys(l.entries)) {
		steps = append(steps, l.entries[path])
	}
	return steps
}
