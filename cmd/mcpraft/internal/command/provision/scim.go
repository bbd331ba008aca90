package provision

import (
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/bundle"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
	"github.com/mcpraft/mcpraft/internal/text/shell"
)

// firstIssuer is the name that --issuer gets in shared.yaml.
const firstIssuer = "corp"

// scimStages are the stages of a token replacement. In between, the file has the old token and then the new one.
var scimStages = []string{stageStart, stageFinish}

// withSCIM returns c with a SCIM token file for the named issuer, or c itself if it has that setting.
func (c *cluster) withSCIM(name string) (*cluster, error) {
	switch i, ok := c.config.Auth.Issuers[name]; {
	case !ok:
		return nil, fault.New(fault.Invalid, "invalid --scim %.80q: must be an entry of auth.issuers in %s", name, sharedFile).
			WithHint("%s", cli.FirstNonEmpty(cli.Prefixed("use one of: ", strings.Join(slices.Sorted(maps.Keys(c.config.Auth.Issuers)), ", ")),
				"first add your provider to that file; see docs/guides/identity-providers.md"))
	case i.SCIM.TokenFile != "":
		return c, nil
	case c.config.Auth.PublicURL == "":
		return nil, fault.New(fault.Precondition, "cannot enable SCIM: the cluster has no public URL for the provider to call").
			WithStep(fault.StepConfigure).
			WithHint("set auth.public_url in %s to the load balancer's URL, and repeat this command", sharedFile)
	case oauth.IsEntraTenant(i.Issuer) && i.Claims.Subject != "oid": // init does not change it, because users get new IDs
		return nil, fault.New(fault.Precondition, "cannot enable SCIM: Entra ID identifies users by oid, but issuer %s uses another claim", name).
			WithStep(fault.StepConfigure).
			WithHint("set auth.issuers.%s.claims.subject to oid in %s, and repeat this command; users then get new IDs, and mcpraft status names the affected rules", name, sharedFile)
	}
	return c.withEntry(bundle.Dir+"/"+name+".scim.secret", "auth", "issuers", name, "scim", "token_file")
}

// scimFile returns the name of an issuer's token file in the bundles, or "" if they do not contain it.
func (c *cluster) scimFile(issuer string) string {
	name, inDir := strings.CutPrefix(c.config.Auth.Issuers[issuer].SCIM.TokenFile, bundle.Dir+"/")
	return cli.TextIf(inDir && bundle.Allows(name) && strings.HasSuffix(name, ".secret"), name)
}

func (d directory) scimTokens(file string) ([]string, error) {
	text, err := savedfile.Value(d.path(secretsDir+file), bundle.MaxFileBytes)
	if err != nil {
		return nil, d.unusable(secretsDir+file, err)
	}
	return strings.Fields(text), nil
}

// planSCIM returns c with SCIM for the issuer, and the token file to write. It generates a token only
// with the setting or on request, so that a checkout without its secrets never locks out the provider.
func (d directory) planSCIM(a *cli.App, c *cluster, issuer, stage string) (*cluster, map[string][]byte, error) {
	next, err := c.withSCIM(issuer)
	if err != nil {
		return nil, nil, err
	}
	file := next.scimFile(issuer)
	switch {
	case stage != "" && (next != c || file == ""):
		return nil, nil, fault.New(fault.Precondition, "cannot replace the SCIM token: the bundles have no token of issuer %s", issuer).
			WithHint("remove any scim.token_file of that issuer from %s, and repeat this command without --replace-scim-token", sharedFile)
	case file == "":
		return next, nil, nil
	case !d.has(secretsDir+file) && (next != c || stage == stageStart):
		return next, map[string][]byte{file: newToken()}, nil
	}
	tokens, err := d.scimTokens(file)
	switch {
	case err != nil:
		return nil, nil, fault.As(err).WithHint("restore %s from your vault; if the token is lost, delete any such file and use --replace-scim-token start", d.path(secretsDir+file))
	case stage == stageStart && len(tokens) > 1:
		a.Note("the replacement has already started, so the file is unchanged; to replace both tokens, first run the stage finish")
	case stage == stageStart:
		return next, map[string][]byte{file: []byte(strings.Join(append(tokens, string(newToken())), "\n"))}, nil
	case stage == stageFinish && len(tokens) > 1:
		return next, map[string][]byte{file: []byte(tokens[len(tokens)-1] + "\n")}, nil
	}
	return next, nil, nil
}

// A scimEndpoint holds the values to enter at an identity provider.
type scimEndpoint struct {
	Issuer    string `json:"issuer"`
	URL       string `json:"url"`
	TokenFile string `json:"token_file"`          // on the workstation, unless the bundles do not contain it
	Replacing bool   `json:"replacing,omitempty"` // the file has two tokens

	entra bool
}

// scimEndpoints returns the endpoint of the named issuer, and the endpoints with an unfinished replacement.
func (d directory) scimEndpoints(c *cluster, named string) (list []scimEndpoint) {
	for _, name := range slices.Sorted(maps.Keys(c.config.Auth.Issuers)) {
		i := c.config.Auth.Issuers[name]
		e := scimEndpoint{Issuer: name, URL: c.config.PublicURL() + "/scim/" + name + "/v2", TokenFile: i.SCIM.TokenFile, entra: oauth.IsEntraTenant(i.Issuer)}
		if file := c.scimFile(name); file != "" {
			tokens, _ := d.scimTokens(file) // writeBundles reports an unreadable file
			e.TokenFile, e.Replacing = d.path(secretsDir+file), len(tokens) > 1
		}
		if name == named || e.Replacing {
			list = append(list, e)
		}
	}
	return list
}

func (e scimEndpoint) draw(p *cli.Page, d directory) {
	p.Line("When every node has its bundle, issuer %s can use these SCIM settings (docs/guides/scim.md):", e.Issuer)
	p.Line("  URL    %s", e.URL)
	p.Line("  Token  the last line of %s", e.TokenFile)
	if e.entra {
		p.Line("In the attribute mapping for users, set the source of externalId to objectId.")
	}
	if e.Replacing {
		p.Line("The old SCIM token is still accepted. When the provider has the new token, continue with:")
		p.Line("  mcpraft init %s --scim %s --replace-scim-token %s", shell.Quote(string(d)), e.Issuer, stageFinish)
	}
}
