package cluster

import (
	"path/filepath"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
)

func TestAServerThatIsAddedAgainHasItsPinAndFixedArguments(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		server := mcp.NewServer(&mcp.Implementation{Name: "crm"}, nil)
		echoArguments(server, "issues", ownerArgument)
		url := fakes.ServeLarge(t, server)
		c := clustertest.Start(t, 1)
		c.AwaitClusterVersion(fsm.MaxVersion)
		restrictions := func() (pin string, overrides int) {
			var u adminapi.Upstream
			c.RunJSON(&u, "upstreams", "show", "crm")
			return u.Pin, len(u.Overrides)
		}
		c.MustAll("upstreams add crm "+url+" --pin changes --wait 1m", "tools override crm__issues --set owner=acme --yes")

		c.MustAll("upstreams rm crm", "upstreams add crm "+url)
		if pin, overrides := restrictions(); pin != "changes" || overrides != 1 {
			t.Errorf("the server has the pin %q and %d overrides", pin, overrides)
		}
		c.Must("upstreams", "rm", "crm")
		document := "kind: upstream\nname: crm\nspec:\n  url: " + url + "\n"
		apply := "apply --owner files -f " + filepath.Join(c.Dir, "crm.yaml")
		c.WriteFile("crm.yaml", document)
		c.Says(5, apply, "restricting overrides", `"set":{"owner":"acme"}`)
		c.WriteFile("crm.yaml", document+"  overrides: [{\"tools\":[\"issues\"],\"set\":{\"owner\":\"acme\"}}]\n")
		c.Says(5, apply, "pin: changes")

		c.MustAll("tools forget crm --yes", "upstreams add crm "+url)
		if pin, overrides := restrictions(); pin == "changes" || overrides != 0 {
			t.Errorf("after tools forget, the server has the pin %q and %d overrides", pin, overrides)
		}
	})
}
