package cluster

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
)

const leads = "group:https://idp.example#leads"

func TestBuiltInApproverYieldsToAStoredRole(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		url := fakes.ServeTools(t, "pay", "refund")
		c := clustertest.Start(t, 1)
		c.AwaitClusterVersion(fsm.MaxVersion)
		c.MustAll("upstreams add crm --wait 1m "+url, "upstreams add hr --wait 1m "+url)
		decides := func(token, tool string) bool {
			out, _, _ := c.Run("auth", "can-i", "approvals.decide", tool, "--as", "token/"+token)
			return strings.HasPrefix(out, "yes")
		}
		c.MustAll("auth grant approver "+leads+" --on server/crm", "token create ann --role approver")
		c.Says(0, "auth roles show approver", "approvals.decide", "leads")
		c.Says(3, "auth roles rm approver --yes", "built-in role")
		exported := c.Must("export")
		if strings.Contains(exported, "kind: role") || !decides("ann", "tool/hr/pay") {
			t.Errorf("the built-in role is exported, or allows nothing:\n%s", exported)
		}
		c.WriteFile("all.yaml", exported)
		c.Must("diff", "-f", filepath.Join(c.Dir, "all.yaml"))

		c.Says(0, "auth roles put approver --on server/crm", "tools.call", "replaces the built-in role") // as in earlier releases
		c.Must("auth", "roles", "put", "approver", "--permissions", "approvals.*")
		if !decides("ann", "tool/crm/refund") || decides("ann", "tool/hr/pay") || strings.Count(c.Must("auth", "roles", "ls", "-q"), "approver") != 1 {
			t.Error("the stored role does not replace the built-in role")
		}
		c.Says(0, "export", "kind: role")
		c.Says(5, "auth roles rm approver --revoke", "held by token/ann")
	})
}

func TestDelegatesCannotGainTheBuiltInApprover(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.Start(t, 1)
		c.AwaitClusterVersion(fsm.MaxVersion)
		c.Must("auth", "roles", "put", "team", "--permissions", "access.*,roles.grant,tokens.*", "--on", "role/app*,token/app*")
		team := " --token " + strings.TrimSpace(c.Must("token", "create", "app", "--role", "team", "--role", "approver@server/crm"))
		for _, command := range []string{"auth grant approver " + leads, "auth grant approver " + leads + " --on server/hr", "token create app2 --role approver", "token roles app --add approver"} {
			c.Says(4, command+team, "built-in role approver")
		}
		c.Says(4, "auth roles put approver --permissions * --on *"+team, "admin role")
		c.Says(0, "auth grant approver "+leads+" --on server/crm"+team)

		c.Must("auth", "roles", "put", "approver", "--permissions", "approvals.*", "--on", "server/hr")
		c.Says(0, "token create app2 --role approver"+team)
	})
}
