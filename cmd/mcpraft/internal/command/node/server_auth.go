package node

import (
	"crypto/rand"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/nodeconf"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/rootkey"
	"github.com/mcpraft/mcpraft/server/identity/auth"
)

// authOptions returns the authentication options, reading the secrets named in c.
func authOptions(c *config.Config, roots rootkey.Set, log *slog.Logger) (auth.Options, error) {
	static, err := bootstrapToken(c, log)
	if err != nil {
		return auth.Options{}, err
	}
	issuers, err := c.AuthIssuers()
	if err != nil {
		return auth.Options{}, err
	}
	signIn := c.AuthSignIn()
	if signIn.Clients, err = c.AuthSignInClients(); err != nil {
		return auth.Options{}, err
	}
	root, reread, err := nodeconf.RingKeys(c, roots)
	rotation := time.Duration(c.Keys.Rotation) * 24 * time.Hour
	return auth.Options{Static: static, Issuers: issuers, SignIn: signIn, PublicURL: c.PublicURL(), Root: root, Reread: reread, Rotation: rotation}, err
}

// bootstrapToken returns the administrator token from the configuration, if any.
func bootstrapToken(c *config.Config, log *slog.Logger) ([]auth.Static, error) {
	if c.Auth.BootstrapTokenFile == "" {
		log.Warn("auth.bootstrap_token_file is not set: the admin API accepts only existing API tokens; a new cluster has no tokens, and mcpraft cluster init requires one")
		return nil, nil
	}
	if c.TokenIsToBeMade() {
		if err := cli.WritePrivate(c.Auth.BootstrapTokenFile, []byte(rand.Text()+rand.Text()+"\n")); err != nil {
			return nil, fault.New(fault.Invalid, "cannot create the bootstrap token: %w", err).
				WithHint("make the user who runs the node the owner of the data directory")
		}
		log.Info("created bootstrap token", "file", c.Auth.BootstrapTokenFile)
	}
	secret, err := config.ReadSecret(c.Auth.BootstrapTokenFile)
	if err != nil {
		return nil, err
	}
	token := auth.Static{Name: "bootstrap", Secret: secret, Method: auth.MethodToken}
	if strings.HasPrefix(secret, cli.DevTokenPrefix) {
		token.Name, token.Method = "dev", auth.MethodDev
	}
	return []auth.Static{token}, nil
}

// generatedKeys returns the contents of the node-generated key file, or nil if the configuration
// names root keys.
func generatedKeys(c *config.Config) ([]byte, error) {
	if c.NamesRootKeys() {
		return nil, nil
	}
	return os.ReadFile(filepath.Join(c.Node.DataDir, nodeconf.OwnKeyFile))
}
