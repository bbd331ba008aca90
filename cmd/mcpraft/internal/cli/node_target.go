package cli

import (
	"os"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// NodeTarget returns the target for reaching the node configured by c from its own machine.
func (a *App) NodeTarget(c *config.Config) (t Target, err error) {
	addr := NodeAddr(c.AdminAddr())
	t.Addresses, t.Dial = []string{addr}, a.Dial
	if profile, ok := c.TLS.Profiles[c.Listen.Admin.TLS]; ok {
		t.Addresses[0], t.CAFile = "https://"+addr, FirstNonEmpty(profile.CAFile, profile.CertFile)
	}
	if t.Token, t.TokenFrom, err = a.GivenToken(); t.Token != "" || err != nil {
		return t, err
	}
	if c.Auth.BootstrapTokenFile == "" {
		return t, fault.New(fault.Invalid, "cannot authenticate to %s: no token was provided, and auth.bootstrap_token_file is not set in its configuration", c.Node.Name).
			WithHint("set MCPRAFT_TOKEN_FILE to a file that contains an admin token (for package installs, in /etc/default/mcpraft)")
	}
	t.TokenFrom = c.Auth.BootstrapTokenFile
	t.Token, err = config.ReadSecret(c.Auth.BootstrapTokenFile)
	return t, err
}

// InstalledPath is the configuration path used by the packages and the container image.
const InstalledPath = "/etc/mcpraft/mcpraft.yaml"

// UseInstalled makes commands use InstalledPath, except in the binary of the tests; see DefaultAddr.
func (a *App) UseInstalled() { a.Installed = TextIf(DefaultAddr == localAdminAddr, InstalledPath) }

// NamesCluster reports whether the command line or the environment names a cluster.
func (a *App) NamesCluster() bool {
	return FirstNonEmpty(a.Flags.Addr, a.Flags.Context, a.Getenv("MCPRAFT_ADDR"), a.Getenv("MCPRAFT_CONTEXT")) != ""
}

// InstalledConfig returns the configuration files of the node on this machine. It returns nil if there are
// none, or if the command names a cluster.
func (a *App) InstalledConfig() []string {
	if _, err := os.Stat(a.Installed); err != nil || a.NamesCluster() {
		return nil
	}
	return []string{a.Installed}
}

// defaultTarget returns the target of a command without an address or a context. A user who cannot read the
// node's files gets DefaultAddr, and a user who cannot read its token gets no token.
func (a *App) defaultTarget() Target {
	if files := a.InstalledConfig(); files != nil {
		if loaded, err := config.Load(config.Layers{Files: files, Environ: a.Environ()}); err == nil {
			t, _ := a.NodeTarget(&loaded.Config) // the node reports a missing token
			return t
		}
	}
	return Target{Addresses: []string{DefaultAddr}}
}
