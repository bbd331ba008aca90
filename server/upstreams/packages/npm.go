package packages

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
)

const (
	npmLock    = "package-lock.json"
	loaderFile = "mcpraft-loader.cjs"
)

// nodeLoader moves the arguments from their variables; see process.Command.Loader.
const nodeLoader = `for (let i = 0, name; (name = "` + process.ArgumentVariable + `" + i) in process.env; i++) {
  process.argv.push(process.env[name]);
  delete process.env[name];
}
`

var (
	nodeScript = regexp.MustCompile(`^#![^\n]*\bnode\b`)

	// npmOptions make a lock file valid for any registry. They disable Git, because npm runs the scripts of a
	// repository during its download.
	npmOptions = []string{"--ignore-scripts", "--git=/bin/false", "--omit-lockfile-registry-resolved", "--no-audit", "--no-fund", "--no-update-notifier", "--fetch-retry-mintimeout=1000", "--fetch-retry-maxtimeout=5000"}
)

type npm struct{}

func (npm) runtime(ctx context.Context, runner *process.Command, _ string) (r runtime, err error) {
	if r.Path, err = runner.Find("node"); err != nil {
		return r, err
	}
	if r.manager, err = runner.Find("npm"); err != nil {
		return r, err
	}
	lines, err := query(ctx, runner, r.Path, "--version")
	if err == nil {
		r.Version, _, _ = strings.Cut(lines[0], ".")
	}
	return r, err
}

// npmLockFile holds the parts of package-lock.json that the node reads.
type npmLockFile struct {
	Packages map[string]struct {
		Version      string            `json:"version"`
		Dependencies map[string]string `json:"dependencies"`
		Bin          map[string]string `json:"bin"`
		HasScript    bool              `json:"hasInstallScript"`
	} `json:"packages"`
}

func writeManifest(w *workspace, dependencies map[string]string) error {
	manifest, _ := json.Marshal(map[string]any{"name": "mcpraft-installation", "private": true, "dependencies": dependencies}) // strings always encode
	return w.WriteFile("package.json", manifest, 0o600)
}

func (npm) resolve(ctx context.Context, w *workspace, source *record.PackageSource) (version string, lock []byte, err error) {
	name := source.Parsed()
	if err := writeManifest(w, map[string]string{name.Name: cmp.Or(name.Version, "latest")}); err != nil {
		return "", nil, err
	}
	if err := w.download(ctx, "resolving "+source.Name, append([]string{"install", "--package-lock-only", "--lockfile-version=3"}, npmOptions...)...); err != nil {
		return "", nil, err
	}
	var parsed npmLockFile
	if lock, err = w.read(npmLock, maxLockText); err == nil {
		err = json.Unmarshal(lock, &parsed)
	}
	return parsed.Packages["node_modules/"+name.Name].Version, lock, err
}

func (npm) install(ctx context.Context, w *workspace, name record.PackageName, lock []byte) (map[string]program, error) {
	var parsed npmLockFile
	if err := json.Unmarshal(lock, &parsed); err != nil {
		return nil, fmt.Errorf("cannot read the lock file: %w", err)
	}
	err := errors.Join(writeManifest(w, parsed.Packages[""].Dependencies), w.WriteFile(npmLock, lock, 0o600), w.WriteFile(loaderFile, []byte(nodeLoader), 0o600))
	if err != nil {
		return nil, err
	}
	if err := w.download(ctx, "downloading "+name.String(), append([]string{"ci"}, npmOptions...)...); err != nil {
		return nil, err
	}
	for _, p := range parsed.Packages {
		if !p.HasScript {
			continue
		}
		c := withoutDownloadSettings(w.runner)
		c.Env = append(c.Env, "npm_config_dangerously_allow_all_scripts=true") // later versions of npm need it; the sandbox is the boundary
		if err := w.run(ctx, c, "running the install scripts of "+name.String(), []string{"rebuild", "--foreground-scripts", "--no-update-notifier"}); err != nil {
			return nil, err
		}
		break
	}
	programs, dir := make(map[string]program), "node_modules/"+name.Name
	for bin, path := range parsed.Packages[dir].Bin {
		if p, ok := w.program(filepath.Join(dir, path), nodeScript); ok {
			p.Script = p.Script || strings.HasSuffix(path, "js")
			programs[bin] = p
		}
	}
	return programs, nil
}

func (npm) launch(c *process.Command, in *installation, script string) {
	c.Env = append(c.Env, "PATH="+filepath.Join(in.tree(), "node_modules/.bin")+":"+c.SearchPath())
	if script != "" {
		c.Path, c.Loader = in.Path, []string{"--require", filepath.Join(in.tree(), loaderFile), script}
	}
}
