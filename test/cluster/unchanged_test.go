package cluster

import (
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// A new revision would cancel the upstream's approvals.
func TestSettingTheSameCredentialRetainsTheRevision(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.New(t, "e2e", 1)
		c.Start(0)
		c.Ready(0)
		c.AwaitClusterVersion(fsm.MaxVersion)
		for _, u := range []struct{ name, flag, value, other string }{
			{"sealed", "--header", "X-Key: one", "X-Key: two"},
			{"personal", "--personal-key", "X-Key", "X-Other"},
		} {
			var added, same, changed struct{ Revision uint64 }
			c.RunJSON(&added, "upstreams", "add", u.name, "https://a.invalid/mcp", "--disabled", u.flag, u.value)
			c.RunJSON(&same, "upstreams", "set", u.name, u.flag, u.value)
			c.RunJSON(&changed, "upstreams", "set", u.name, u.flag, u.other)
			if same != added || changed == added {
				t.Errorf("%s: added at %d, saved again at %d, changed at %d", u.flag, added.Revision, same.Revision, changed.Revision)
			}
		}
	})
}
