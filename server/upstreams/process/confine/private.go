package confine

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
)

// PrivateDirs describes directories that a program gets at every level, even if the machine enforces none.
type PrivateDirs struct {
	Cache       string // name of the directory for the caches of package managers
	ReplaceHome bool   // otherwise the program retains its HOME
	Home        string // absolute path of the replacement; "" means a temporary directory
}

// cacheVariables name the directories in which package managers store what they can download again.
var cacheVariables = []string{
	"npm_config_cache", "YARN_CACHE_FOLDER", "COREPACK_HOME", "BUN_INSTALL_CACHE_DIR", "DENO_DIR", "npm_config_devdir",
	"UV_CACHE_DIR", "UV_TOOL_DIR", "UV_PYTHON_INSTALL_DIR", "UV_CREDENTIALS_DIR", "PIP_CACHE_DIR", "PIPX_HOME",
	"GOCACHE", "GOMODCACHE",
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

// CacheDir returns the directory for a PrivateDirs.Cache, below the root of all private directories.
func CacheDir(root, cache string) string { return filepath.Join(root, "cache", cache) }

// preparePrivate creates the directories of p.Private. The variables of cmd take precedence over those that it adds.
func (d *privateDirs) preparePrivate(s *Sandbox, cmd *exec.Cmd, p *Policy) (err error) {
	if s.cache, err = createResolved(CacheDir(d.root, p.Private.Cache)); err != nil {
		return err
	}
	env := []string{"FASTMCP_CHECK_FOR_UPDATES=off", "ORT_DISABLE_TELEMETRY=1"} // both would write to the home at each start
	if p.Private.ReplaceHome {                                                  // the reference memory server would write into its package
		env = append(env, "MEMORY_FILE_PATH="+HomeMarker+"/memory.jsonl")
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
