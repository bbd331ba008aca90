package provision

import (
	"cmp"
	"path/filepath"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/bundle"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
	"github.com/mcpraft/mcpraft/internal/text/shell"
)

// credentials returns the absolute path of the CA's certificate, and the bootstrap token if d has it.
func (d directory) credentials() (caFile, token string) {
	caFile, _ = filepath.Abs(d.path(bundle.CACert))
	token, _ = savedfile.Value(d.path(secretsDir+bundle.Token), cli.MaxTokenBytes)
	return caFile, token
}

// findContext returns the name of the cluster's context. It fails if another cluster has that name,
// because the commands that follow init would go to that cluster.
func (d directory) findContext(a *cli.App, cluster string) (*cli.Contexts, string, error) {
	contexts, err := a.LoadContexts()
	if err != nil {
		return nil, "", err
	}
	name := cmp.Or(a.Flags.Context, cluster)
	caFile, token := d.credentials()
	// Without a token the directory is new, and the context may hold the last copy of an older token.
	if old, ok := contexts.Saved[name]; ok && (token == "" || old.CAFile != caFile && old.Token != token) {
		return nil, "", fault.New(fault.Conflict, "cannot save context %q: it already exists and may belong to another cluster", name).
			WithHint("choose another name with --context NAME, or run: mcpraft context rm %s", shell.Quote(name))
	}
	return contexts, name, nil
}

// saveContext creates or updates the cluster's context. It retains a sign-in or an API token.
func (d directory) saveContext(a *cli.App, c *cluster) (string, error) {
	contexts, name, err := d.findContext(a, c.config.Cluster.Name)
	if err != nil {
		return "", err
	}
	saved := contexts.Saved[name]
	caFile, token := d.credentials()
	saved.CAFile, saved.Addresses = caFile, cli.Map(c.nodes, func(n node) string { return scheme(c.config.Listen.Admin) + "://" + n.Admin })
	cli.SetIf(&saved.Token, token, saved.SignIn == nil && cli.TokenName(saved.Token) == "")
	contexts.Saved[name], contexts.Current = saved, cmp.Or(contexts.Current, name)
	return name, contexts.Save()
}
