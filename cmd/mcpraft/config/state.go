package config

import (
	"maps"
	"path/filepath"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// State configures the state directory, which holds documents that the cluster applies.
type State struct {
	Dir            string `yaml:"dir" path:"secret" read:"use" help:"Absolute path of a directory of configuration documents, or of a single file. The cluster applies the documents when a majority of voters read the same content. The path does not need to exist at startup. Empty: disabled."`
	Role           string `yaml:"role" help:"Role with which the documents are applied."`
	Adopt          bool   `yaml:"adopt" help:"Let the documents take over objects that have no owner or another owner."`
	SecretsDir     string `yaml:"secrets_dir" path:"secret" read:"use" help:"Absolute path of a directory of secrets. A document's value_file must be inside this directory or state.dir, so that the authors of the documents cannot read the node's keys."`
	AllowAnySecret bool   `yaml:"allow_any_secret" help:"Allow any value_file, and allow value_env. Anyone who can edit the documents can then read the node's files and environment."`
}

func (l *loader) checkState() {
	s := l.config.State
	if record.ValidRoleName(s.Role) != nil {
		l.addProblem("state.role", "use a-z, 0-9 and -, at most 63, not starting with -", "%q is not a valid role name", s.Role)
	}
	l.checkStatePath("state.dir", s.Dir)
	l.checkStatePath("state.secrets_dir", s.SecretsDir)
}

// checkStatePath validates an optional directory that value_file can refer to. It rejects a
// directory that contains the node's keys, because documents could then read them. The check
// detects configuration errors only: it does not resolve symbolic links.
func (l *loader) checkStatePath(path, dir string) {
	if dir == "" {
		return
	}
	if l.checkPath(path, dir); !filepath.IsAbs(dir) || l.config.State.AllowAnySecret {
		return
	}
	keys := l.config.keyPaths()
	for _, setting := range slices.Sorted(maps.Keys(keys)) {
		if within(keys[setting], dir) {
			l.addProblem(path, "use a dedicated directory", "%s contains %s, so a document could read the node's keys", dir, setting)
			return
		}
	}
}

// keyPaths returns the paths that hold the node's keys, by setting. Unset paths are empty.
func (c *Config) keyPaths() map[string]string {
	paths := maps.Collect(c.rootSecrets())
	paths["node.data_dir"] = c.Node.DataDir
	paths["auth.bootstrap_token_file"] = c.Auth.BootstrapTokenFile
	for name, profile := range c.TLS.Profiles {
		paths["tls.profiles."+name+".key_file"] = profile.KeyFile
	}
	return paths
}
