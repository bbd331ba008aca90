package packages

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
)

// scriptVariable matches the variables that tell install scripts what to download, and from where. The URL of a mirror
// must have no password or query.
var scriptVariable = regexp.MustCompile(`(?i)^\w*(SKIP_|DOWNLOAD|MIRROR|BINARY_(HOST|SITE)|_INSTALL|DISTURL|NODEDIR|DO_NOT_TRACK|ANALYTICS|TELEMETRY|IGNORE.SCRIPTS)\w*=[^@?]*$`)

// browserVariables name the directories into which scripts download a browser. By default, those are in the script's
// home, which no server gets.
var browserVariables = []string{"PUPPETEER_CACHE_DIR", "PLAYWRIGHT_BROWSERS_PATH"}

func browserDir(tree, variable string) string { return filepath.Join(tree, "browsers", variable) }

// downloadedBrowsers returns the variables for the browsers that the scripts of an installation have downloaded.
func downloadedBrowsers(tree string) (variables []string) {
	for _, name := range browserVariables {
		if _, err := os.Lstat(browserDir(tree, name)); err == nil {
			variables = append(variables, name+"="+browserDir(tree, name))
		}
	}
	return variables
}

// scriptCommand returns the command for the install scripts in w, which has none of the secrets of a download.
func scriptCommand(w *workspace) process.Command {
	c := withoutDownloadSettings(w.runner)
	public := *w.runner
	public.EnvFiles = nil
	env, _ := public.Environment() // it names no file
	for _, variable := range matching(env, scriptVariable) {
		if name, value, _ := strings.Cut(variable, "="); !redact.IsSecret(name, value) {
			c.Env = append(c.Env, variable)
		}
	}
	for _, name := range browserVariables {
		c.Env = append(c.Env, name+"="+browserDir(w.Name(), name))
	}
	c.Env = append(c.Env, "npm_config_dangerously_allow_all_scripts=true") // later versions of npm need it; the sandbox is the boundary
	return c
}

// runScripts runs the install scripts. As npx does, it removes an optional dependency whose script fails.
func runScripts(ctx context.Context, w *workspace, name record.PackageName, lock *npmLockFile) error {
	var required []string
	for _, dir := range slices.Sorted(maps.Keys(lock.Packages)) {
		e := lock.Packages[dir]
		if !e.HasScript || !hasPackage(w.FS(), dir) {
			continue
		}
		if !e.Optional {
			required = append(required, dir)
			continue
		}
		err := rebuild(ctx, w, "running the install scripts of the optional dependency "+nameIn(dir), dir)
		if _, failed := errors.AsType[*exitError](err); failed {
			err = removeOptional(w, lock, dir)
		}
		if err != nil {
			return err
		}
	}
	if len(required) == 0 {
		return nil
	}
	return rebuild(ctx, w, "running the install scripts of "+name.String(), required...)
}

// rebuild runs the scripts of the packages in dirs.
func rebuild(ctx context.Context, w *workspace, step string, dirs ...string) error {
	args := []string{"rebuild", "--foreground-scripts", "--no-update-notifier"}
	for _, dir := range dirs {
		args = append(args, "./"+dir)
	}
	return w.run(ctx, scriptCommand(w), step, args)
}

// removeOptional removes an optional package, and the packages that require it.
func removeOptional(w *workspace, lock *npmLockFile, dir string) error {
	omitted := map[string]bool{dir: true}
	lock.addDependents(omitted)
	for dir := range omitted {
		if err := w.RemoveAll(dir); err != nil {
			return fmt.Errorf("cannot remove an optional dependency whose script has failed: %w", err)
		}
	}
	return nil
}
