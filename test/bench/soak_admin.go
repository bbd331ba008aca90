package main

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

// commands runs CLI commands as the administrator.
func commands(list ...string) step {
	return func(op operation, ctx context.Context) error { return op.company.cli(ctx, list...) }
}

// refresh replaces the user's tokens. The other workloads depend on it, because the tokens expire.
func (op operation) refresh(ctx context.Context) error {
	form := url.Values{"grant_type": {"refresh_token"}, "refresh_token": {op.user.token.Load().RefreshToken}}
	token, err := op.company.requestToken(ctx, op.nextNode(), form)
	if err == nil {
		op.user.token.Store(&token)
	}
	return err
}

// signInAndOut onboards a guest, who makes a call and is signed out. Names repeat, because the cluster
// retains its users.
func (op operation) signInAndOut(ctx context.Context) (err error) {
	const guests = 8
	if op.user, err = op.company.onboard(ctx, fmt.Sprint("guest-", op.n%guests)); err != nil {
		return err
	}
	return steps(operation.whoami, commands("auth sign-out --connections "+op.user.id()))(op, ctx)
}

// browse signs in to the portal and opens each tab.
func (op operation) browse(ctx context.Context) error {
	browser := op.company.browser(op.user.name)
	for node, tab := range []string{"servers", "connect", "activity", "approvals"} { // the sign-in needs the first node
		_, page, err := op.company.send(ctx, browser, node, "/connections/-/"+tab, "", "")
		if err := expect(page, err, op.user.name); err != nil {
			return err
		}
	}
	return nil
}

func (op operation) readRegistry(ctx context.Context) error {
	_, page, err := op.company.send(ctx, op.company.client, op.nextNode(), "/v0.1/servers?search=native", "", "")
	return expect(page, err, "/servers/native/mcp")
}

// query reads usage, calls and the cluster's status, as the console does.
func (op operation) query(ctx context.Context) error {
	admin := op.company.admin
	_, _, usageErr := admin.UsageReport(ctx, &adminapi.UsageRequest{By: "user,tool"})
	_, _, callsErr := admin.Audit(ctx, &adminapi.AuditRequest{AuditFilter: adminapi.AuditFilter{Calls: true, User: "user:" + op.user.id()}})
	_, _, statusErr := admin.ClusterStatus(ctx, new(adminapi.ClusterStatusRequest))
	return errors.Join(usageErr, callsErr, statusErr)
}

// temporaryObjects are documents whose names are never used again, so that state that outlives its
// object accumulates.
const temporaryObjects = `{kind: upstream, name: %[1]s, spec: {url: "$legacy/mcp"}}
---
{kind: virtual, name: v-%[1]s, spec: {items: [{of: %[1]s__greet}]}}
---
{kind: limit, name: %[1]s, spec: {limit: 1000, window: 10s, per: [user], resources: [server/%[1]s]}}
---
{kind: guardrail, name: %[1]s, spec: {on: [server/%[1]s], detect: [secrets], action: block}}
---
{kind: role, name: %[1]s, spec: {permissions: [tools.call], resources: [server/%[1]s]}}
`

// reconfigure replaces the objects of the previous operation, and calls the new upstream at every node.
func (op operation) reconfigure(ctx context.Context) error {
	name, file := fmt.Sprint("temp-", op.n), op.servers.expand("$dir/objects.yaml")
	if err := os.WriteFile(file, fmt.Appendf(nil, op.servers.expand(temporaryObjects), name), 0o600); err != nil {
		return err
	}
	greet := retryOn("has not been listed yet", calls(name+"__greet", "Hello")) // --wait asks one node
	return steps(commands("apply --owner soak --prune --allow-empty --wait -f "+file), repeat(nodes, greet))(op, ctx)
}
