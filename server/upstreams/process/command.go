package process

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
	"github.com/mcpraft/mcpraft/server/upstreams/process/egress"
)

// passed lists the environment variables that every child inherits. Programs need them to find
// other programs, the home directory and the temporary directory.
var passed = []string{"PATH", "HOME", "USER", "LANG", "LC_ALL", "TZ", "TMPDIR"}

// maxEnvFile is the maximum size in bytes of a value read from a file.
const maxEnvFile = 64 << 10

// A Command describes a child process. It comes from the local configuration. Only the Template of a
// package comes from the network.
type Command struct {
	Path string   // absolute path, or a name to look up in PATH
	Args []string // excluding the program name
	Dir  string   // absolute working directory; "" means the root, or the home of a strict sandbox
	Env  []string // KEY=VALUE
	Pass []string // names of variables to inherit, in addition to a few safe defaults

	// Packages makes the command a runner, which has no program. It lists the patterns of the packages that
	// the API can run with the command's sandbox.
	Packages []string

	// Template, if not nil, becomes Args and a part of Env; see Fill.
	Template *Template

	// Loader, if not nil, replaces Args on the command line, which other processes can read. The loader gets
	// Args from the variables named by ArgumentVariable.
	Loader []string

	// EnvFiles lists variables as KEY=/path. Each value is read from its file at every start, with
	// surrounding white space removed.
	EnvFiles []string

	// PersonalEnv names the variable for a user's own API key. The caller of Start adds it to Env.
	PersonalEnv string

	// PassRoots lets the child receive the roots of clients, which name directories on the clients' machines.
	PassRoots bool

	// MemoryLimit is the maximum total resident memory of the process group, in bytes. The group is
	// killed if it exceeds the limit. 0 means no limit. Linux only.
	MemoryLimit int64

	// SharedDisk is set if all nodes run on one machine, so that a path is the same file for each.
	SharedDisk bool

	// NodeHome is the home of an upstream that keeps its files outside the private homes, or "". It does not
	// affect a start.
	NodeHome string

	Sandbox confine.Policy
	Hosts   []string // the hosts that a sandbox with a proxy allows; see egress.ParseHosts

	// Registries lists the Hosts, as HOST:PORT, that can have any private address.
	Registries []string

	// OnConnections, if not nil, receives the reports of the sandbox's proxy. It must not block.
	OnConnections func(egress.Event)

	Simulator Simulator // nil outside tests
}

// Validate returns all errors in c that can be detected without starting it.
func (c *Command) Validate() error {
	var errs []error
	if c.Path == "" && len(c.Packages) == 0 {
		errs = append(errs, errors.New("no program specified"))
	}
	if c.Dir != "" && !filepath.IsAbs(c.Dir) {
		errs = append(errs, fmt.Errorf("the working directory %q is not an absolute path", c.Dir))
	}
	for _, pair := range slices.Concat(c.Env, c.EnvFiles) {
		if key, _, ok := strings.Cut(pair, "="); !ok || !validKey(key) {
			if i := strings.IndexAny(key, ": "); i >= 0 && !ok { // a secret can follow the wrong separator
				key = key[:i+1] + "…"
			}
			errs = append(errs, fmt.Errorf("%q is not KEY=VALUE", key))
		}
	}
	for _, name := range c.Pass {
		if !validKey(name) {
			errs = append(errs, fmt.Errorf("%q is not a valid variable name", name))
		}
	}
	if c.PersonalEnv != "" && !validKey(c.PersonalEnv) {
		errs = append(errs, fmt.Errorf("%q is not a valid variable name", c.PersonalEnv))
	}
	for _, text := range slices.Concat([]string{c.Path}, c.Args, c.Env) {
		if strings.ContainsRune(text, 0) {
			errs = append(errs, errors.New("cannot pass a NUL byte to a program"))
		}
	}
	if c.MemoryLimit < 0 {
		errs = append(errs, fmt.Errorf("the memory limit %d is negative", c.MemoryLimit))
	}
	if c.MemoryLimit > 0 && !canMeasure {
		errs = append(errs, errors.New("memory limits are supported only on Linux"))
	}
	_, err := egress.ParseHosts(c.Hosts)
	return errors.Join(append(errs, c.Sandbox.Validate(), err)...)
}

func validKey(key string) bool {
	return key != "" && !strings.ContainsAny(key, "= \t\n\x00")
}

// Environment returns the child's environment. Later entries take precedence.
func (c *Command) Environment() ([]string, error) {
	env := []string{} // nil would mean this process's environment
	if c.runsNPM() {
		env = append(env, "npm_config_loglevel=info") // otherwise npm reports neither install progress nor failed scripts
	}
	for _, name := range slices.Concat(passed, c.Pass) {
		if value, ok := os.LookupEnv(name); ok {
			env = append(env, name+"="+value)
		}
	}
	env = append(env, c.Env...)
	for _, pair := range c.EnvFiles {
		key, name, _ := strings.Cut(pair, "=")
		value, err := readValue(name)
		if err != nil {
			return nil, fmt.Errorf("cannot read the value of %s: %w", key, err)
		}
		env = append(env, key+"="+value)
	}
	return env, nil
}

// Secrets returns the values of the variables that hold secrets: those in EnvFiles and PersonalEnv,
// and those that look like one.
func (c *Command) Secrets() (secrets []string) {
	env, _ := c.Environment() // on error, the command does not start
	for i, variable := range env {
		name, value, _ := strings.Cut(variable, "=")
		if i >= len(env)-len(c.EnvFiles) || name == c.PersonalEnv || redact.IsSecret(name, value) {
			secrets = append(secrets, value)
		} else if c.Template != nil {
			secrets = append(secrets, redact.URLSecrets(value)...)
		}
	}
	return secrets
}

// runsNPM reports whether the program or any of its arguments names npm or npx.
func (c *Command) runsNPM() bool {
	for _, text := range append([]string{c.Path}, c.Args...) {
		for word := range strings.FieldsSeq(text) {
			if base := filepath.Base(word); base == "npx" || base == "npm" {
				return true
			}
		}
	}
	return false
}

func readValue(name string) (string, error) {
	return savedfile.Value(name, maxEnvFile)
}
