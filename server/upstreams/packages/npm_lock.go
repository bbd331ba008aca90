package packages

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/Masterminds/semver/v3"
)

// cpuKey is the key that the node adds to package-lock.json, for the architecture on which its trial ran.
const cpuKey = "mcpraftCpu"

// npmAlias matches the package in a dependency that installs it under another name.
var npmAlias = regexp.MustCompile(`^npm:@?[^@]+`)

// An npmLockFile holds the parts of package-lock.json that the node reads.
type npmLockFile struct {
	CPU      string              `json:"mcpraftCpu"`
	Packages map[string]npmEntry `json:"packages"` // by directory; "" is the root
}

// An npmEntry is one directory of a lock file.
type npmEntry struct {
	Version   string            `json:"version"`
	Bin       map[string]string `json:"bin"`
	HasScript bool              `json:"hasInstallScript"`
	Optional  bool              `json:"optional"` // every path to it has an optional dependency
	InBundle  bool              `json:"inBundle"` // it is a part of another entry's archive

	Dependencies         map[string]string                  `json:"dependencies"`
	OptionalDependencies map[string]string                  `json:"optionalDependencies"`
	PeerDependencies     map[string]string                  `json:"peerDependencies"`
	PeerDependenciesMeta map[string]struct{ Optional bool } `json:"peerDependenciesMeta"`

	// Publishers write these fields in several forms.
	OS      any `json:"os"`
	CPU     any `json:"cpu"`
	Libc    any `json:"libc"`
	Engines any `json:"engines"`
}

// A platform is what decides whether npm installs an optional dependency, in npm's terms.
type platform struct {
	os, cpu, libc string
	node          string // the full version
}

func parseNPMLock(text []byte) (*npmLockFile, error) {
	lock := new(npmLockFile)
	if err := json.Unmarshal(text, lock); err != nil {
		return nil, fmt.Errorf("cannot read the lock file: %w", err)
	}
	return lock, nil
}

// suits reports whether the entry is meant for p.
func (e *npmEntry) suits(p platform) bool {
	return listAllows(e.OS, p.os) && listAllows(e.CPU, p.cpu) && listAllows(e.Libc, p.libc) && e.acceptsNode(p.node)
}

func (e *npmEntry) acceptsNode(version string) bool {
	engines, _ := e.Engines.(map[string]any)
	text, _ := engines["node"].(string)
	if text == "" {
		return true
	}
	wanted, err := semver.NewConstraint(text)
	if err != nil {
		return false
	}
	actual, err := semver.NewVersion(version)
	return err == nil && wanted.Check(actual)
}

// listAllows applies the rules of os, cpu and libc in package.json, where "!" excludes a value.
func listAllows(field any, value string) bool {
	list, _ := field.([]any)
	if single, ok := field.(string); ok {
		list = []any{single}
	}
	onlyExclusions, listed := true, false
	for _, item := range list {
		text, _ := item.(string)
		if text == "!"+value {
			return false
		}
		onlyExclusions = onlyExclusions && strings.HasPrefix(text, "!")
		listed = listed || text == value || text == "any"
	}
	return listed || onlyExclusions
}

// find returns the directory in which the entry in from finds a dependency, or "".
func (l *npmLockFile) find(from, name string) string {
	for dir := path.Join("/", from); ; dir = path.Dir(dir) {
		candidate := path.Join(dir, "node_modules", name)[1:]
		if _, ok := l.Packages[candidate]; ok {
			return candidate
		}
		if dir == "/" {
			return ""
		}
	}
}

// required returns the directories without which the entry in dir does not work.
func (l *npmLockFile) required(dir string) (dirs []string) {
	e := l.Packages[dir]
	for name := range e.Dependencies {
		if _, optional := e.OptionalDependencies[name]; !optional {
			dirs = append(dirs, l.find(dir, name))
		}
	}
	for name := range e.PeerDependencies {
		if !e.PeerDependenciesMeta[name].Optional {
			dirs = append(dirs, l.find(dir, name))
		}
	}
	return dirs
}

// optional returns the directories of the optional dependencies of the entry in dir. "" stands for one that l lacks.
func (l *npmLockFile) optional(dir string) (dirs []string) {
	for _, name := range slices.Sorted(maps.Keys(l.Packages[dir].OptionalDependencies)) {
		dirs = append(dirs, l.find(dir, name))
	}
	return dirs
}

// lacksOptional reports whether npm could not resolve an optional dependency.
func (l *npmLockFile) lacksOptional() bool {
	for dir := range l.Packages {
		if slices.Contains(l.optional(dir), "") {
			return true
		}
	}
	return false
}

// addDependents adds to omitted the optional entries that require an omitted entry.
func (l *npmLockFile) addDependents(omitted map[string]bool) {
	isOmitted := func(dir string) bool { return omitted[dir] }
	for grew := len(omitted) > 0; grew; {
		grew = false
		for dir, e := range l.Packages {
			if e.Optional && !omitted[dir] && slices.ContainsFunc(l.required(dir), isOmitted) {
				omitted[dir] = true
				grew = true
			}
		}
	}
}

// expected returns the directories that npm installs on p if every download succeeds, in order.
func (l *npmLockFile) expected(p platform) []string {
	omitted := make(map[string]bool)
	for dir, e := range l.Packages {
		if e.Optional && !e.suits(p) {
			omitted[dir] = true
		}
	}
	l.addDependents(omitted)
	reached := make(map[string]bool)
	for queue := []string{""}; len(queue) > 0; queue = queue[1:] {
		for _, dir := range slices.Concat(l.required(queue[0]), l.optional(queue[0])) {
			if dir != "" && !omitted[dir] && !reached[dir] {
				reached[dir] = true
				queue = append(queue, dir)
			}
		}
	}
	return slices.Sorted(maps.Keys(reached))
}

// checkCPU returns an error if a package has a binary for the architecture of the trial, but none for p.
func (l *npmLockFile) checkCPU(p platform) error {
	if l.CPU == "" || l.CPU == p.cpu {
		return nil
	}
	tried := p
	tried.cpu = l.CPU
	hasBinary := func(dir string, on platform) bool {
		return slices.ContainsFunc(l.optional(dir), func(dependency string) bool {
			e := l.Packages[dependency]
			return e.CPU != nil && e.suits(on)
		})
	}
	for _, dir := range l.expected(p) {
		if hasBinary(dir, tried) && !hasBinary(dir, p) {
			return fmt.Errorf("the lock file has a binary of %.100s for %s, but none for this node's %s; if the registry has one, lock the package again with mcpraft upstreams upgrade", nameIn(dir), l.CPU, p.cpu)
		}
	}
	return nil
}

// nameIn returns the name of the package in a directory of a lock file.
func nameIn(dir string) string {
	if _, name, ok := strings.CutLast(dir, "node_modules/"); ok {
		return name
	}
	return dir
}

// editNPMLock returns a lock file after a change. edit gets the file and its entries, with all of their fields.
func editNPMLock(text []byte, edit func(file map[string]any, entries map[string]map[string]any)) ([]byte, error) {
	var file map[string]any
	if err := json.Unmarshal(text, &file); err != nil {
		return nil, fmt.Errorf("cannot read the lock file: %w", err)
	}
	packages, _ := file["packages"].(map[string]any)
	entries := make(map[string]map[string]any)
	for dir, value := range packages {
		if entry, ok := value.(map[string]any); ok {
			entries[dir] = entry
		}
	}
	if entries[""] == nil {
		return nil, errors.New("cannot read the lock file: it has no root")
	}
	edit(file, entries)
	var edited bytes.Buffer
	encoder := json.NewEncoder(&edited)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	err := encoder.Encode(file)
	return edited.Bytes(), err
}

// freeze returns a lock file whose entries alone decide what npm installs. npm would otherwise resolve a tag such as
// "latest" again, and an optional dependency that has no entry, and reject the file if the result differs.
func freeze(text []byte) ([]byte, error) {
	lock, err := parseNPMLock(text)
	if err != nil {
		return nil, err
	}
	return editNPMLock(text, func(_ map[string]any, entries map[string]map[string]any) {
		for dir, entry := range entries {
			for _, field := range []string{"dependencies", "optionalDependencies", "peerDependencies"} {
				dependencies, _ := entry[field].(map[string]any)
				for name, value := range dependencies {
					wanted, _ := value.(string)
					dependencies[name] = anyVersion(wanted)
					if _, optional := lock.Packages[dir].OptionalDependencies[name]; optional && lock.find(dir, name) == "" {
						delete(dependencies, name)
					}
				}
			}
		}
	})
}

// anyVersion returns the specifier that accepts every version of what wanted names. It does not change a URL or a path.
func anyVersion(wanted string) string {
	if alias := npmAlias.FindString(wanted); alias != "" {
		return alias + "@*"
	}
	if strings.ContainsAny(wanted, ":/") {
		return wanted
	}
	return "*"
}
