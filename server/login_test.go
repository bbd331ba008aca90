package server

import (
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A login that starts with the request stands for one that this node applies late.
func TestNextRoundWaitsForAFirstLogin(t *testing.T) {
	n := startGuardedNode(t, true, time.Millisecond)
	n.eventually("the cluster is upgraded", func() bool { return n.server.node.ClusterVersion() == fsm.MaxVersion })
	var got string
	for _, alias := range []string{"shop", "bank", "mail"} { // on a busy machine, a login can outlast the wait
		c := n.openCopy(record.Upstream{Alias: alias})
		n.awaitResponse(c, `{"name":"get"}`, `"ran`)
		state := stateOf(t, c.request(mcp.ToolsCall, `{"name":"send","arguments":{"do":"input"}}`))
		n.propose(&fsm.RemoveUpstream{Alias: alias})
		n.propose(&fsm.PutCredential{Credential: record.Credential{Name: alias, Kind: record.CredentialKey, Header: "Authorization", Login: record.Login{Personal: true, Origins: []string{n.upstreamURL()}}}})
		c = n.openCopy(record.Upstream{Alias: alias, Credential: alias})
		n.awaitResponse(c, `{"name":"get"}`, "is not connected")
		response := inBackground(func() string {
			return c.request(mcp.ToolsCall, `{"name":"send","arguments":{"do":"input"},`+state+`}`)
		})
		n.must(n.admin.Connect(t.Context(), &adminapi.ConnectRequest{Alias: alias, Key: "key-of-the-account"}))
		if got = response(); strings.Contains(got, `"ran`) {
			return
		}
	}
	t.Errorf("the round did not wait for the login: %s", got)
}
