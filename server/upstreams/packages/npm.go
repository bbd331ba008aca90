package packages

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
)

const (
	npmLock = "package-lock.json"
	npmLogs = "logs"
)

// describeNode prints the version of Node.js and its platform, as npm determines it.
const describeNode = `process.report.excludeNetwork = true;
const libc = process.report.getReport().header.glibcVersionRuntime ? "glibc" : "musl";
[process.version, process.platform, process.arch, libc].join("\n")`

var (
	// nodeScript matches the first line of a script, and the options in it.
	nodeScript = regexp.MustCompile(`^#![^\n]*\bnode\b((?: +-\S+)*)`)

	// failedRequest matches a line of npm's log about a request that says nothing on whether a package exists.
	failedRequest = regexp.MustCompile(`(?m) http fetch GET ((5\d\d|408|429) |\S+ attempt \d+ failed)`)

	// npmOptions make a lock file valid for any registry. They disable Git, because npm runs the scripts of a
	// repository during its download.
	npmOptions = []string{
		"--ignore-scripts", "--git=/bin/false", "--omit-lockfile-registry-resolved", "--include=optional", "--no-audit", "--no-fund",
		"--no-update-notifier", "--fetch-retry-mintimeout=1000", "--fetch-retry-maxtimeout=5000",
	}
)

type npm struct{}

func (npm) runtime(ctx context.Context, runner *process.Command, _ string) (r runtime, err error) {
	if r.Path, err = runner.Find("node"); err != nil {
		return r, err
	}
	if r.manager, err = runner.Find("npm"); err != nil {
		return r, err
	}
	lines, err := query(ctx, runner, r.Path, "--print", describeNode)
	if err != nil {
		return r, err
	}
	if len(lines) != 4 {
		return r, fmt.Errorf("%s is not Node.js", r.Path)
	}
	r.Version, _, _ = strings.Cut(lines[0], ".")
	r.platform = platform{node: lines[0], os: lines[1], cpu: lines[2], libc: lines[3]}
	return r, nil
}

func writeManifest(w *workspace, dependencies map[string]string) error {
	manifest, _ := json.Marshal(map[string]any{"name": "mcpraft-installation", "private": true, "dependencies": dependencies}) // strings always encode
	return w.WriteFile("package.json", manifest, 0o600)
}

func (npm) resolve(ctx context.Context, w *workspace, source *record.PackageSource) (version string, text []byte, err error) {
	name := source.Parsed()
	step := "resolving " + source.Name
	if err := writeManifest(w, map[string]string{name.Name: cmp.Or(name.Version, "latest")}); err != nil {
		return "", nil, err
	}
	args := []string{"install", "--package-lock-only", "--lockfile-version=3", "--logs-dir=" + npmLogs}
	if err := w.download(ctx, step, append(args, npmOptions...)...); err != nil {
		return "", nil, err
	}
	text, err = w.read(npmLock, maxLockText)
	if err != nil {
		return "", nil, err
	}
	lock, err := parseNPMLock(text)
	if err != nil {
		return "", nil, err
	}
	if lock.lacksOptional() && hadFailedRequest(w) {
		return "", nil, registryError(fmt.Errorf("%s failed: the registry did not respond for an optional dependency", step))
	}
	version = lock.Packages["node_modules/"+name.Name].Version
	text, err = editNPMLock(text, func(file map[string]any, entries map[string]map[string]any) {
		file[cpuKey] = w.runtime.platform.cpu
		entries[""]["dependencies"] = map[string]string{name.Name: version}
	})
	return version, text, err
}

// hadFailedRequest reads npm's log, because npm omits an optional dependency after any error, and then succeeds.
func hadFailedRequest(w *workspace) bool {
	logs, _ := fs.Glob(w.FS(), npmLogs+"/*.log") // the pattern is valid
	return slices.ContainsFunc(logs, func(name string) bool {
		text, err := w.read(name, maxLockText)
		return err != nil || failedRequest.Match(text)
	})
}

func (npm) install(ctx context.Context, w *workspace, name record.PackageName, text []byte) (map[string]program, error) {
	text, err := freeze(text)
	if err != nil {
		return nil, err
	}
	lock, err := parseNPMLock(text)
	if err != nil {
		return nil, err
	}
	if err := lock.checkCPU(w.runtime.platform); err != nil {
		return nil, err
	}
	if err := errors.Join(writeManifest(w, lock.Packages[""].Dependencies), w.WriteFile(npmLock, text, 0o600)); err != nil {
		return nil, err
	}
	step := "downloading " + name.String()
	if err := w.download(ctx, step, append([]string{"ci"}, npmOptions...)...); err != nil {
		return nil, err
	}
	if missing := missingEntries(w.FS(), lock, w.runtime.platform); len(missing) > 0 {
		return nil, registryError(fmt.Errorf("%s failed: the registry did not deliver the optional dependency %.200s", step, strings.Join(missing, ", ")))
	}
	if err := runScripts(ctx, w, name, lock); err != nil {
		return nil, err
	}
	return npmPrograms(w, name, lock), nil
}

func (npm) isComplete(tree fs.FS, r runtime, text []byte) bool {
	lock, err := parseNPMLock(text)
	return err == nil && len(missingEntries(tree, lock, r.platform)) == 0
}

// missingEntries returns the optional packages for p that tree lacks. npm omits them if their download fails.
func missingEntries(tree fs.FS, lock *npmLockFile, p platform) (missing []string) {
	for _, dir := range lock.expected(p) {
		e := lock.Packages[dir]
		if e.Optional && !e.InBundle && !hasPackage(tree, dir) {
			missing = append(missing, nameIn(dir)+"@"+e.Version)
		}
	}
	return missing
}

func hasPackage(tree fs.FS, dir string) bool {
	_, err := fs.Stat(tree, path.Join(dir, "package.json"))
	return err == nil
}

func npmPrograms(w *workspace, name record.PackageName, lock *npmLockFile) map[string]program {
	programs := make(map[string]program)
	dir := "node_modules/" + name.Name
	for bin, file := range lock.Packages[dir].Bin {
		p := program{Path: filepath.Join(dir, file), Script: strings.HasSuffix(file, "js")}
		head, err := w.read(p.Path, scriptHead)
		if err != nil {
			continue
		}
		if match := nodeScript.FindSubmatch(head); match != nil {
			p.Script = true
			p.Options = strings.Fields(string(match[1]))
		}
		programs[bin] = p
	}
	return programs
}

func (npm) launch(c *process.Command, in *installation, p program) {
	c.Env = append(c.Env, "PATH="+filepath.Join(in.tree(), "node_modules/.bin")+":"+c.SearchPath())
	c.Env = append(c.Env, downloadedBrowsers(in.tree())...)
	if !p.Script {
		return
	}
	// Unlike the network loader, Node.js would send the requests for the server's own ports to the proxy too.
	c.Env = append(c.Env, "NODE_USE_ENV_PROXY=0")
	c.Loader = slices.Concat(p.Options, []string{"--require", filepath.Join(c.Sandbox.Installation.Support, argumentLoader), c.Path})
	c.Path = in.Path
}
