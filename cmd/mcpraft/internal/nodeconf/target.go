package nodeconf

import (
	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// NodeTarget returns the target for reaching the node configured by c from its own machine.
func NodeTarget(a *cli.App, c *config.Config) (t cli.Target, err error) {
	addr := cli.NodeAddr(c.AdminAddr())
	t.Addresses, t.Dial = []string{addr}, a.Dial
	if profile, ok := c.TLS.Profiles[c.Listen.Admin.TLS]; ok {
		t.Addresses[0], t.CAFile = "https://"+addr, cli.FirstNonEmpty(profile.CAFile, profile.CertFile)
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
