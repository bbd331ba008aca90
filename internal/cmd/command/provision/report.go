package provision

import (
	"time"

	"github.com/mcpraft/mcpraft/internal/cmd/cli"
	"github.com/mcpraft/mcpraft/internal/shell"
)

// A report is the result of init.
type report struct {
	Cluster      string          `json:"cluster"`
	Directory    directory       `json:"directory"`
	Created      bool            `json:"created"`
	Context      string          `json:"context"`
	Nodes        []writtenBundle `json:"nodes"`
	RedirectURIs []string        `json:"redirect_uris,omitempty"`
	Backups      bool            `json:"backups"`
}

func newReport(d directory, c *cluster, created bool) *report {
	r := &report{Cluster: c.config.Cluster.Name, Directory: d, Created: created, Backups: c.config.Backup.Destination.Type != "none"}
	if len(c.config.Auth.SignIn.Issuers) > 0 {
		r.RedirectURIs = []string{c.config.PublicURL() + "/connections/-/callback"}
		for _, n := range c.nodes {
			r.RedirectURIs = append(r.RedirectURIs, scheme(c.config.Listen.Admin)+"://"+n.Admin+"/console/callback")
		}
	}
	return r
}

func (r *report) draw(p *cli.Page) {
	d := r.Directory
	p.Table([]string{"NODE", "BUNDLE", "CERTIFICATE EXPIRES"}, cli.Map(r.Nodes, func(b writtenBundle) []string {
		return []string{b.Node, b.Bundle, b.Expires.Format(time.DateOnly)}
	}))
	if len(r.RedirectURIs) > 0 {
		p.Line("")
		p.Line("Register these redirect URIs at your identity provider:")
		for _, uri := range r.RedirectURIs {
			p.Line("  %s", uri)
		}
	}
	p.Line("")
	p.Line("Install the bundles, and then delete them, because they contain secrets:")
	for _, b := range r.Nodes {
		p.Line("  ssh %s sudo mcpraft setup --bundle - < %s", b.Host, shell.Quote(b.Bundle))
	}
	p.Line("  mcpraft --context %s doctor", shell.Quote(r.Context))
	p.Line("")
	p.Line("For the load balancer, use %s or %s.", d.path(proxyFiles[0]), d.path(proxyFiles[1]))
	if !r.Backups {
		p.Line("Backups are off. To enable them, set backup.destination in %s.", d.path(sharedFile))
	}
	if r.Created {
		p.Line("Store %s in your vault. Backups cannot be restored without it.", d.path(secretsDir))
		p.Line("Disk encryption protects a data volume only if /etc/mcpraft is on another volume.")
	}
}
