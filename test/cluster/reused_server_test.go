package cluster

import (
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fakeserver"
)

func TestAServerThatIsAddedAgainHasItsPinAndFixedArguments(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.Start(t, 1)
		c.AwaitClusterVersion(fsm.MaxVersion)
		_, url := fakes.StartServer(t, fakeserver.Modern)
		restrictions := func() (pin string, overrides int) {
			var u adminapi.Upstream
			c.RunJSON(&u, "upstreams", "show", "crm")
			return u.Pin, len(u.Overrides)
		}
		c.MustAll("upstreams add crm "+url+" --pin changes", "tools override crm__echo --set text=acme --yes")

		c.MustAll("upstreams rm crm", "upstreams add crm "+url)
		if pin, overrides := restrictions(); pin != "changes" || overrides != 1 {
			t.Errorf("the server has the pin %q and %d overrides", pin, overrides)
		}
		c.MustAll("upstreams rm crm", "tools forget crm --yes", "upstreams add crm "+url)
		if pin, overrides := restrictions(); pin == "changes" || overrides != 0 {
			t.Errorf("after tools forget, the server has the pin %q and %d overrides", pin, overrides)
		}
	})
}
