package confine

import (
	"cmp"
	"crypto/rand"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// PrivateDirs describes directories that a program gets at every level, even if the machine enforces none.
type PrivateDirs struct {
	Cache       string // absolute path for the caches of package managers; "" means a temporary directory
	ReplaceHome bool   // otherwise the program retains its HOME
	Home        string // absolute path of the replacement; "" means a temporary directory
}

// MemoryFile names the file of the reference memory server in PrivateDirs.Home. The server would otherwise write into
// its package. A program that retains its HOME can write PrivateDirs.Home too, if that directory exists.
const MemoryFile = "memory.jsonl"

// maxTempPath is the length of the longest TMPDIR that leaves room for a socket, whose path has at most 107 bytes.
// Chromium needs 45.
const maxTempPath = 56

// packageCaches name the directories in which package managers store what they can download again.
var packageCaches = []string{
	"npm_config_cache", "YARN_CACHE_FOLDER", "COREPACK_HOME", "BUN_INSTALL_CACHE_DIR", "DENO_DIR", "npm_config_devdir",
	"UV_CACHE_DIR", "UV_TOOL_DIR", "PIP_CACHE_DIR", "PIPX_HOME", "GOCACHE", "GOMODCACHE",
}

// cacheVariables adds the directories that hold no packages, and that an administrator can fill in advance.
var cacheVariables = slices.Concat(packageCaches, []string{"UV_PYTHON_INSTALL_DIR", "UV_CREDENTIALS_DIR"})

// NamesPackageCache reports whether the variable name selects the cache of a package manager.
func NamesPackageCache(name string) bool {
	return slices.ContainsFunc(packageCaches, func(known string) bool { return strings.EqualFold(known, name) })
}

// launcherSettings name the files and directories in the node's home without which a launcher would not find its
// registry, its daemon or its runtime.
var launcherSettings = [][2]string{
	{"npm_config_userconfig", ".npmrc"},
	{"UV_CONFIG_FILE", ".config/uv/uv.toml"},
	{"PIP_CONFIG_FILE", ".config/pip/pip.conf"},
	{"DOCKER_CONFIG", ".docker"},
	{"VOLTA_HOME", ".volta"},
	{"ASDF_DATA_DIR", ".asdf"},
	{"MISE_DATA_DIR", ".local/share/mise"},
	{"PYTHONUSERBASE", ".local"},
}

// preparePrivate creates the directories of p.Private. The variables of cmd take precedence over those that it adds.
func (d *privateDirs) preparePrivate(s *Sandbox, cmd *exec.Cmd, p *Policy) (err error) {
	if p.Private.Cache == "" {
		s.cache, err = d.temporary(s)
	} else {
		s.cache, err = createResolved(p.Private.Cache)
	}
	if err != nil {
		return err
	}
	// Each would write to the home or the cache at every start.
	env := []string{"FASTMCP_CHECK_FOR_UPDATES=off", "ORT_DISABLE_TELEMETRY=1", "npm_config_update_notifier=false"}
	if p.Private.ReplaceHome {
		env = append(env, "MEMORY_FILE_PATH="+HomeMarker+"/"+MemoryFile)
	} else if p.Private.Home != "" {
		env = append(env, "MEMORY_FILE_PATH="+filepath.Join(p.Private.Home, MemoryFile))
	}
	for _, name := range cacheVariables {
		env = append(env, name+"="+filepath.Join(s.cache, name))
	}
	for _, setting := range launcherSettings {
		path := filepath.Join(variable(cmd.Env, "HOME"), setting[1])
		if _, err := os.Stat(path); err == nil && filepath.IsAbs(path) && p.Private.ReplaceHome && p.Level == Shield && !p.Protected.Hides(path) {
			env = append(env, setting[0]+"="+path)
		}
	}
	cmd.Env = slices.Concat(env, cmd.Env)
	switch {
	case !p.Private.ReplaceHome:
	case p.Private.Home == "":
		s.home, err = d.temporary(s)
	default:
		s.home, err = createResolved(p.Private.Home)
	}
	return err
}

// privateTemp creates the temporary directory of a program with p.Private outside Strict, and returns its TMPDIR.
// The directory is never in the TMPDIR of env, which other programs can read.
func (d *privateDirs) privateTemp(s *Sandbox, env []string) (string, error) {
	dir, err := d.temporary(s)
	if err != nil {
		return "", err
	}
	s.temp = dir
	if len(dir) <= maxTempPath {
		return dir, nil
	}
	// A link is short, and its target stays hidden from other programs.
	name := "mcpraft-" + rand.Text()[:8]
	for _, parent := range []string{cmp.Or(variable(env, "TMPDIR"), "/tmp"), "/tmp"} {
		link := filepath.Join(parent, name)
		if len(link) <= maxTempPath && os.Symlink(dir, link) == nil {
			s.remove = append(s.remove, link)
			return link, nil
		}
	}
	return dir, nil
}
