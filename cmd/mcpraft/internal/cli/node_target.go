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

// SelectsCluster reports whether a flag, a variable or the current context selects a cluster.
func (a *App) SelectsCluster() bool {
	saved, err := a.LoadContexts()
	return a.NamesCluster() || err == nil && saved.Current != ""
}

// InstalledConfig returns the configuration files of the node on this machine. It returns nil if there are
// none, or if the command names a cluster.
func (a *App) InstalledConfig() []string {
	if _, err := os.Stat(a.Installed); err != nil || a.NamesCluster() {
		return nil
	}
	return []string{a.Installed}
}

// defaultTarget returns the target of a command without an address or a context. It ignores the environment,
// which could redirect the token. A user who cannot read the node's files gets DefaultAddr, or no token.
func (a *App) defaultTarget() Target {
	files := a.InstalledConfig()
	if files == nil {
		return Target{Addresses: []string{DefaultAddr}}
	}
	loaded, err := config.Load(config.Layers{Files: files})
	if err != nil {
		return Target{Addresses: []string{DefaultAddr}, Ignored: "; cannot use " + a.Installed + ": for the reason, run mcpraft config validate " + a.Installed}
	}
	t, _ := a.NodeTarget(&loaded.Config) // the node reports a missing token
	t.nodeToken, t.Token, t.TokenFrom = t.Token, "", ""
	return t
}
