package config

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

// Values of Sandbox.Network and Sandbox.NetworkMode.
const (
	networkNone    = "none"
	networkAny     = "any"
	networkEnforce = "enforce"
	networkObserve = "observe"
)

// Sandboxes holds the sandbox settings that apply to all commands.
type Sandboxes struct {
	Default string   `yaml:"default" enum:"auto,off,shield,strict" help:"Level for commands that set none. auto: shield; a node that has no sandbox runs such a command only on a laptop, under mcpraft dev, or for an upstream that an earlier release stored. Other values, including off, apply as if each command had set them."`
	Protect []string `yaml:"protect" path:"secret" read:"never" help:"Additional files and directories that no sandboxed program can read or write, as absolute paths. The data directory, the configuration, and the secrets that it names are always protected."`
	Dir     string   `yaml:"dir" path:"secret" read:"never" help:"Absolute path of the directory that holds the homes, caches and temporary directories of stdio servers. The homes have user data, which only the backups of the cluster copy. Empty: sandbox, in the data directory."`
}

// A Sandbox is the sandbox policy of one command.
type Sandbox struct {
	Level        string   `yaml:"level,omitempty" enum:"off,shield,strict" help:"shield: the program cannot access the node's files or memory. strict: it can access only system directories, a private home directory, and what read, write and network list. off: no sandbox. Empty: upstreams.sandbox.default."`
	Read         []string `yaml:"read,omitempty" path:"program" read:"never" help:"strict: files and directories that the program can read and execute, as absolute paths without symbolic links."`
	Write        []string `yaml:"write,omitempty" path:"program" read:"never" help:"strict: files and directories that the program can also write."`
	Network      []string `yaml:"network,omitempty" words:"none,any" help:"strict: hosts that the program can reach through the node's HTTP proxy, as HOST, HOST:PORT or *.DOMAIN; the default port is 443. * is port 443 of any host except the node's machine. Instead of a list, none or any. Empty: none."`
	Ports        []string `yaml:"ports,omitempty" items:"integer" help:"strict: TCP ports that the program can reach directly on any host, such as 5432 for a database. Also allows DNS and other UDP. Needs Linux 6.7. Port 80 and the node's ports are rejected."`
	NetworkMode  string   `yaml:"network_mode,omitempty" enum:"enforce,observe" help:"strict: how the proxy treats hosts. observe: allow all hosts, and list them in mcpraft upstreams show. Empty: enforce."`
	AllowPartial bool     `yaml:"allow_partial,omitempty" help:"Start the program even on a node that can enforce a list of hosts only partly, because it cannot create network namespaces."`

	RequireSignalScoping bool `yaml:"require_signal_scoping,omitempty" help:"Run the program only on nodes that keep it from signaling the node and other processes, which needs Linux 6.12. Otherwise, older kernels run it and report the gap."`
}

// policy converts s, and returns the hosts that it allows.
func (s *Sandbox) policy() (p confine.Policy, hosts []string) {
	p = confine.Policy{Level: confine.Level(s.Level), AllowPartial: s.AllowPartial, RequireSignalScoping: s.RequireSignalScoping, Read: s.Read, Write: s.Write}
	for _, text := range s.Ports {
		port, _ := strconv.ParseUint(text, 10, 16) // validate reports an error
		p.Ports = append(p.Ports, uint16(port))
	}
	hosts = slices.DeleteFunc(slices.Clone(s.Network), func(host string) bool { return host == networkNone || host == networkAny })
	switch {
	case s.NetworkMode == networkObserve:
		p.Network = confine.Observed
	case len(hosts) > 0:
		p.Network = confine.Proxied
	case slices.Contains(s.Network, networkAny):
		p.Network = confine.AnyNetwork
	}
	return p, hosts
}

// validate reports the errors in s that process.Command.Validate cannot see.
func (s *Sandbox) validate(level confine.Level) error {
	var errs []error
	for _, text := range s.Ports {
		if port, err := strconv.ParseUint(text, 10, 16); err != nil || port == 0 || port == 80 {
			errs = append(errs, fmt.Errorf("invalid sandbox port %q: must be a number from 1 to 65535, and not 80, on which clouds serve the node's identity", text))
		}
	}
	if len(s.Ports) > 0 && (level != confine.Strict || slices.Contains(s.Network, networkAny)) {
		errs = append(errs, errors.New("invalid sandbox: ports requires level: strict, and cannot be combined with network: any"))
	}
	if level != confine.Strict && (len(s.Read)+len(s.Write)+len(s.Network) > 0 || s.NetworkMode != "") {
		errs = append(errs, errors.New("invalid sandbox: read, write, network and network_mode require level: strict"))
	}
	if len(s.Network) > 1 && (slices.Contains(s.Network, networkNone) || slices.Contains(s.Network, networkAny)) {
		errs = append(errs, errors.New("invalid sandbox network: none and any cannot be combined with hosts"))
	}
	if !slices.Contains([]string{"", networkEnforce, networkObserve}, s.NetworkMode) {
		errs = append(errs, fmt.Errorf("invalid sandbox network_mode %q: must be enforce or observe", s.NetworkMode))
	}
	if n := max(len(s.Read), len(s.Write), len(s.Network), len(s.Ports)); n > maxListItems {
		errs = append(errs, fmt.Errorf("invalid sandbox: a list has %d items, the limit is %d", n, maxListItems))
	}
	return errors.Join(errs...)
}

// validateRunner reports the settings that a command with packages cannot have.
func (c *Command) validateRunner() error {
	if len(c.Packages) == 0 {
		return nil
	}
	var errs []error
	for _, pattern := range c.Packages {
		errs = append(errs, record.ValidPackagePattern(pattern))
	}
	if len(c.Packages) > record.MaxPackagePatterns {
		errs = append(errs, fmt.Errorf("invalid packages: %d patterns exceed the limit of %d; end a pattern with *", len(c.Packages), record.MaxPackagePatterns))
	}
	if c.Command+c.Dir+c.PersonalEnv != "" || len(c.Args) > 0 {
		errs = append(errs, errors.New("packages cannot be combined with command, args, dir or personal_env; each upstream sets its own"))
	}
	if level := c.Sandbox.Level; level != "" && level != string(confine.Strict) {
		errs = append(errs, fmt.Errorf("invalid sandbox level %q: packages always run under strict", level))
	}
	if slices.Contains(c.Sandbox.Network, networkAny) || c.Sandbox.NetworkMode == networkObserve {
		errs = append(errs, errors.New(`invalid sandbox: with network: any or network_mode: observe, a package could reach the node's ports; use network: ["*"], and ports for databases`))
	}
	return errors.Join(errs...)
}

// checkPorts returns an error if a sandbox's ports include a port of the node.
func (l *Listen) checkPorts(ports []uint16) error {
	for _, addr := range []string{l.MCP.Addr, l.TCP.Addr, l.Admin.Addr, l.Peer.Addr, l.MCP.Advertise, l.Admin.Advertise, l.Peer.Advertise} {
		if _, port, ok := splitAddress(addr); ok && slices.Contains(ports, uint16(port)) {
			return fmt.Errorf("invalid sandbox port %d: the node listens on it; remove it from sandbox.ports", port)
		}
	}
	return nil
}

func (l *loader) checkSandboxes() {
	s := &l.config.Upstreams.Sandbox
	for i, path := range s.Protect {
		at := fmt.Sprintf("upstreams.sandbox.protect[%d]", i)
		if l.checkPath(at, path); path != "" && filepath.Clean(path) == "/" {
			l.addProblem(at, "to deny all files by default, set upstreams.sandbox.default: strict", "cannot protect the root directory, because no program could start")
		}
	}
	if s.Dir != "" {
		l.checkPath("upstreams.sandbox.dir", s.Dir)
	}
}

// SandboxDir returns the directory for the private directories of sandboxed programs.
func (c *Config) SandboxDir() string {
	return cmp.Or(c.Upstreams.Sandbox.Dir, filepath.Join(c.Node.DataDir, "sandbox"))
}

// Processes returns the commands of the configuration and of its command file, with their complete
// sandbox policies. The configuration overrides the file. protected holds the paths that the
// configuration does not name, to which Processes adds the rest.
func (l *Loaded) Processes(fromFile map[string]Command, protected confine.Protected) map[string]process.Command {
	protected = l.protectedPaths(fromFile, protected)
	all := make(map[string]process.Command)
	for _, commands := range []map[string]Command{fromFile, l.Config.Upstreams.Commands} {
		for name, c := range commands {
			p := c.Process()
			p.Sandbox.Protected, p.Sandbox.Home = protected, name
			if err := l.Config.Listen.checkPorts(p.Sandbox.Ports); err != nil { // a command file is read without the configuration
				p.Sandbox.Invalid = err.Error()
			}
			switch level := l.Config.Upstreams.Sandbox.Default; {
			case p.Sandbox.Level != "":
			case level == "auto":
				p.Sandbox.Level, p.Sandbox.Optional = confine.Shield, true
			default:
				p.Sandbox.Level = confine.Level(level)
			}
			all[name] = p
		}
	}
	return all
}
