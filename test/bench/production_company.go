package main

import (
	"context"
	"fmt"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

const (
	leakArguments = `{"leak":true}` // the upstream of the company case responds with a secret
	redactedToken = "[redacted:github-pat]"
)

// measureCompany runs one round against a company. It fails if a feature did not apply to the calls.
func (r productionRun) measureCompany(ctx context.Context, l productionLoad) (s sample, err error) {
	err = withCompany(ctx, r.o, r.certs, l.Upstream, func(c *company) (err error) {
		if err := c.addUsers(ctx, l.Upstream, r.callers); err != nil {
			return err
		}
		for _, user := range c.users {
			l.Tokens = append(l.Tokens, user.token.Load().AccessToken)
		}
		c.tool = "personal__echo"
		if s, err = r.load(ctx, c.way, l); err != nil {
			return err
		}
		if err := waitFor(ctx, settleTimeout, func() error { return c.verifyRecords(ctx, s.Done) }); err != nil {
			return err
		}
		return c.verifyPolicies(ctx)
	})
	return s, err
}

// verifyRecords checks that every node is encrypted and has served and audited calls, and that the
// usage history has all users and at least the given number of calls.
func (c *company) verifyRecords(ctx context.Context, calls int) error {
	keys, err := c.admin.Keys(ctx)
	if err != nil {
		return err
	}
	for _, n := range keys.Nodes {
		if !n.Protection.Encrypted {
			return fmt.Errorf("encryption is not in force on %s", n.Node)
		}
	}
	for node := range nodes {
		m, err := c.metrics(node)
		if err != nil {
			return err
		}
		served, audited := m[`mcpraft_mcp_messages_total{method="tools/call",result="ok"}`], m["mcpraft_audit_rows_total"]
		if served == 0 || audited < served || m["mcpraft_audit_rows_dropped_total"] > 0 {
			return fmt.Errorf("audit is not in force on %s: %.0f events for %.0f calls", nodeName(node), audited, served)
		}
	}
	usage, _, err := c.admin.UsageReport(ctx, &adminapi.UsageRequest{Since: "2d", By: "user", Server: "personal"})
	if err == nil && (usage.Total.Calls < uint64(calls) || len(usage.Items) < len(c.users)) {
		err = fmt.Errorf("usage is not in force: %d calls of %d users, want %d of %d", usage.Total.Calls, len(usage.Items), calls, len(c.users))
	}
	return err
}

// verifyPolicies makes each policy act on the measured tool and a measured user, at every node. Probe i
// is a call of user i. The changes are not undone.
func (c *company) verifyPolicies(ctx context.Context) error {
	for i, probe := range []struct{ feature, change, want string }{
		{"the secrets guardrail", "", redactedToken},
		{"sign-in", "auth sign-out " + c.users[1].id(), "status 401"},
		{"the personal login", "connections rm personal --user " + c.users[2].id(), "/connections/personal"},
		{"the rate limit", "limits put each --limit 0", "rate_limited"},
		{"the role", "auth roles put caller --except tool/personal/echo", "not found"},
	} {
		if probe.change != "" {
			if err := c.cli(ctx, probe.change); err != nil {
				return err
			}
		}
		for node := range nodes {
			call := func() error { return c.newClient(c.users[i], node).call(ctx, c.tool, leakArguments, probe.want) }
			if err := waitFor(ctx, settleTimeout, call); err != nil {
				return fmt.Errorf("%s is not in force on %s: %w", probe.feature, nodeName(node), err)
			}
		}
	}
	return nil
}
