package provision

import (
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/bundle"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/text/shell"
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

	Packages       []string `json:"packages,omitempty"`
	Command        string   `json:"command,omitempty"`
	CAStage        string   `json:"ca_stage,omitempty"`
	CATrustedAgain bool     `json:"ca_trusted_again,omitempty"`
	TokenReplaced  bool     `json:"token_replaced,omitempty"`

	SCIM []scimEndpoint `json:"scim,omitempty"`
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
	r.drawNextSteps(p)
	p.Line("For the load balancer, use %s. %s also works, but cannot check the nodes' health.", d.path(haproxyFile), d.path(nginxFile))
	if r.Created {
		p.Line("Store %s in your vault. Backups cannot be restored without it.", d.path(secretsDir))
		p.Line("Disk encryption protects a data volume only if /etc/mcpraft is on another volume.")
	}
}

// drawNextSteps prints the steps that follow the installation of the bundles.
func (r *report) drawNextSteps(p *cli.Page) {
	d := r.Directory
	if len(r.Packages) > 0 {
		p.Line("Administrators can run these packages: %s", strings.Join(r.Packages, ", "))
		p.Line("The nodes need Node.js with npm, or Python with uv. To add a server, paste the line from its README:")
		p.Line("  mcpraft --context %s upstreams add NAME -- npx -y PACKAGE", shell.Quote(r.Context))
	}
	if r.Command != "" {
		p.Line("The program must be installed on the nodes. To add its server, run:")
		p.Line("  mcpraft --context %s upstreams add %s --command %s", shell.Quote(r.Context), strings.ReplaceAll(r.Command[:min(len(r.Command), 16)], "_", "-"), r.Command)
	}
	if r.CAStage == stageStart || r.CAStage == stageFinish {
		p.Line("Then give %s to the load balancer and to every other client of the nodes, and reload them.", d.path(bundle.CACert))
	}
	if r.CAStage == stageStart || r.CAStage == stageSwitch {
		state := "still trusted"
		cli.SetIf(&state, "trusted again", r.CATrustedAgain)
		p.Line("The old CA is %s. When every node has its bundle, continue with:", state)
		p.Line("  mcpraft init %s --replace-ca %s", shell.Quote(string(d)), stages[slices.Index(stages, r.CAStage)+1])
	}
	if r.TokenReplaced {
		p.Line("Until its bundle is installed, a node accepts the old bootstrap token and rejects the new token.")
	}
	for _, e := range r.SCIM {
		e.draw(p, d)
	}
	if r.TokenReplaced || r.CAStage != "" || r.Command != "" || len(r.SCIM) > 0 && !r.Created {
		p.Line("Update the copy of %s in your vault.", d.path(secretsDir))
	}
}
