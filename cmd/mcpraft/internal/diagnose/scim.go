package diagnose

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/identity/auth"
)

// A scimGroups describes an issuer whose groups come from SCIM.
type scimGroups struct {
	name, id string
	issuer   *auth.Issuer // nil without the node's configuration
}

// checkSCIM checks a node's SCIM tokens, and the grants if the node can be queried. It returns no section
// if no issuer uses SCIM.
func checkSCIM(ctx context.Context, a *cli.App, c *config.Config, query bool) []*Section {
	e := &Section{Name: "SCIM"}
	issuers, _ := c.AuthIssuers() // checkCertificates reports unreadable files, including the tokens
	bootstrap, _ := config.ReadSecret(c.Auth.BootstrapTokenFile)
	uses := map[string]string{bootstrap: "the bootstrap token"}
	var sources []scimGroups
	for _, i := range issuers {
		if i.SCIM == nil {
			continue
		}
		own := c.Auth.Issuers[i.Name]
		if i.SCIM.Groups != "" {
			sources = append(sources, scimGroups{i.Name, cmp.Or(own.ID, own.Issuer), &i})
		}
		tokens, err := i.SCIM.Tokens()
		if err != nil {
			continue
		}
		e.OK("issuer %s can provision at %s/scim/%[1]s/v2; token file: %[3]s", i.Name, c.PublicURL(), config.Fingerprint(own.SCIM.TokenFile))
		if len(tokens) > 1 {
			e.warn("when the provider has the new token, remove the first line, or run: mcpraft init DIRECTORY --scim "+i.Name+" --replace-scim-token finish", "%s has two tokens", own.SCIM.TokenFile)
		}
		for _, token := range slices.Compact(tokens) {
			if other, shared := uses[token]; shared {
				e.fail("replace both tokens, because the holder of either has the permissions of both", "the SCIM token of issuer %s is also %s", i.Name, other)
			}
			uses[token] = "the SCIM token of issuer " + i.Name
		}
	}
	if len(sources) > 0 && query {
		var rules adminapi.Access
		client, err := bootstrapClient(a, c)
		if err == nil {
			defer client.Close()
			rules, _, err = client.Access(ctx, new(adminapi.AccessRequest))
		}
		e.scimGrants(sources, &rules, err)
	}
	if len(e.Findings) == 0 {
		return nil
	}
	return []*Section{e}
}

// clusterSCIM checks the grants of the selected cluster.
func (e *Section) clusterSCIM(a *cli.App, cmd *cobra.Command, directories []adminapi.DirectoryStatus) {
	var sources []scimGroups
	for _, d := range directories {
		if d.GroupsBy != "" {
			sources = append(sources, scimGroups{name: d.Issuer})
		}
	}
	if len(sources) == 0 {
		return
	}
	var rules adminapi.Access
	err := a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
		me, _, err := c.WhoAmI(ctx, new(adminapi.WhoAmIRequest))
		if err != nil {
			return err
		}
		for n := range sources {
			sources[n].id = me.Issuers[sources[n].name]
		}
		rules, _, err = c.Access(ctx, new(adminapi.AccessRequest))
		return err
	})
	e.scimGrants(sources, &rules, err)
}

// scimGrants lists the grants through which the holder of a SCIM token can get permissions for the admin API.
func (e *Section) scimGrants(sources []scimGroups, rules *adminapi.Access, err error) {
	if err != nil {
		e.warn("run mcpraft doctor as an administrator, when the cluster has a leader", "cannot check the grants to SCIM groups: %v", err)
		return
	}
	administrative := make(map[string]bool)
	for _, r := range rules.Roles {
		administrative[r.Name] = slices.ContainsFunc(r.Permissions, func(p string) bool {
			return p != record.MayCallTools && p != record.MayGetPrompts && p != record.MayReadResources
		})
	}
	inEffect := func(part adminapi.GrantSpec) bool { return part.Expires == 0 || time.Now().Before(part.Expires.Time()) }
	for _, s := range sources {
		before := len(e.Findings)
		for _, g := range rules.Grants {
			group, ok := strings.CutPrefix(g.Subject, "group:"+s.id+"#")
			if !ok || !administrative[g.Role] || !slices.ContainsFunc(g.Parts(), inEffect) {
				continue
			}
			subject := "group:" + s.name + "#" + group
			if claim, _, hasValue := strings.Cut(group, "="); s.issuer == nil && hasValue && !strings.Contains(group, ",") {
				e.OK("SCIM cannot assign %s (role %s) if claims.other lists %s; doctor verifies that on a node, with --config", subject, g.Role, claim)
			} else if s.issuer == nil || s.issuer.InvalidGroupReason(group) == "" {
				e.warn("grant the role directly to users, or to a signed claim in claims.other, as in group:"+s.name+"#roles=admin; then run: mcpraft auth revoke "+g.Role+" "+shell.Quote(subject),
					"the holder of the SCIM token can give any user the role %s through %s", g.Role, subject)
			}
		}
		if len(e.Findings) == before {
			e.OK("no visible grant gives an administrative role to a SCIM group of issuer %s", s.name)
		}
	}
}
