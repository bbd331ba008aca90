package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/test/internal/packagetest"
)

// The usual size. The large size has ten times each.
const (
	usualServers    = 30 // with 40 tools each
	usualRoles      = 20 // and as many groups and rate limits
	usualGrants     = 80 // to single users
	usualGuardrails = 10
	usualVirtuals   = 5
	usualTokens     = 200
	usualUsers      = 300
	usualEvents     = 5000
	usualOperations = 200
	usualApprovals  = 20
	usualHomes      = 4
	usualResult     = 80_000 // bytes; ten times as many must fit in the cache
	usualArgument   = 4000   // bytes
)

// The users of the MCP rows. Other users have only the roles of their group.
const (
	teamUser = "user-0"
	fullUser = "everything"
)

func document(kind, name string, spec object) object {
	if name == "" {
		return object{"kind": kind, "spec": spec}
	}
	return object{"kind": kind, "name": name, "spec": spec}
}

func (n *widthNode) upstream(name string, tools int, spec object) object {
	spec["url"] = fmt.Sprintf("%s/%s/%d/mcp", n.servers, name, tools)
	return document("upstream", name, spec)
}

// apply applies documents from the file OWNER.json, and waits for the tools of their upstreams.
func (n *widthNode) apply(ctx context.Context, owner string, documents []object) error {
	if err := os.WriteFile(n.file(owner+".json"), []byte(encoded(documents)), 0o600); err != nil {
		return err
	}
	return n.run(ctx, "", "", "apply", "-f", owner+".json", "--owner", owner, "--adopt", "--wait", "--timeout", "2m")
}

// applyCompany applies the servers and rules that all rows share. Roles are granted to groups with their subgroups.
// It also writes changed.json, which differs in one role.
func applyCompany(ctx context.Context, n *widthNode) error {
	server := func(i int) string { return fmt.Sprintf("srv%03d", i%(usualServers*n.scale)) }
	on := func(i int) []string {
		return []string{"server/" + server(i), "server/" + server(i+1), "server/" + server(i+2)}
	}
	use, issuer := []string{"tools.call", "prompts.get", "resources.read"}, benchIssuer+"#"
	list := []object{
		document("role", "reader", object{"permissions": use, "resources": []string{"*__get_*"}}),
		document("grant", "", object{"role": "reader", "subject": "group:" + issuer + "/org/team1/..."}),
		document("grant", "", object{"role": "user", "subject": "user:" + issuer + fullUser}),
		document("access", "", object{"mode": "enforce"}),
	}
	for i := range usualServers * n.scale {
		spec := object{}
		if i%3 != 0 {
			spec["overrides"] = []object{{"tools": []string{"*"}, "set": object{"org": "acme"}}}
		}
		list = append(list, n.upstream(server(i), 40, spec), document("listing", server(i), object{"server": server(i), "description": "A server", "public": true}))
	}
	for i := range usualRoles * n.scale {
		name, role := fmt.Sprint("role", i), object{"permissions": use, "resources": append(on(i*3/2), "!"+server(i*3/2)+"__delete_*")}
		if i%4 == 0 {
			role["when"] = "tool.read_only || !has(args.amount) || args.amount <= 500"
		}
		list = append(list, document("role", name, role),
			document("grant", "", object{"role": name, "subject": fmt.Sprintf("group:%s/org/team%d/...", issuer, i)}),
			document("limit", fmt.Sprint("limit", i), object{"limit": 1e8, "window": "1h", "per": []string{"user"}, "resources": on(i)}))
	}
	for i := range usualGrants * n.scale {
		list = append(list, document("grant", "", object{"role": "user", "subject": fmt.Sprintf("user:%suser-%d", issuer, i+1), "on": on(i)}))
	}
	for i := range usualGuardrails * n.scale {
		spec := []object{
			{"detect": []string{"secrets"}, "action": "redact"},
			{"detect": []string{"card", "iban"}, "action": "block", "in": "arguments"},
			{"patterns": []string{"EMP-[0-9]{4,6}"}, "action": "redact"},
			{"max_size": "8MiB", "action": "truncate"},
			{"when": "has(args.amount) && args.amount > 5000", "action": "approve"},
		}[i%5]
		spec["on"] = on(i / 5 * 3)
		list = append(list, document("guardrail", fmt.Sprint("guard", i), spec))
	}
	for i := range usualVirtuals * n.scale {
		var items []object
		for j, verb := range widthVerbs {
			items = append(items, object{"of": server(i*6+j) + "__" + verb + "_*"})
		}
		name := fmt.Sprint("desk", i)
		list = append(list, document("virtual", name, object{"items": items}),
			document("grant", "", object{"role": "user", "subject": fmt.Sprintf("user:%sdesk-%d", issuer, i), "on": []string{"server/" + name}}))
	}
	for i := range usualTokens * n.scale {
		list = append(list, document("token", fmt.Sprint("app", i), object{
			"hash": fmt.Sprintf("sha256:%x", sha256.Sum256(fmt.Append(nil, i))), "roles": []object{{"role": fmt.Sprint("role", i%(usualRoles*n.scale))}},
			"expires": time.Now().AddDate(0, 0, 90).UTC().Truncate(time.Hour),
		}))
	}
	changed := strings.Replace(encoded(list), "*__get_*", "*__list_*", 1)
	return cmp.Or(os.WriteFile(n.file("changed.json"), []byte(changed), 0o600), n.apply(ctx, "company", list))
}

// provisionUsers creates the users, and puts each in a subgroup of a team.
func provisionUsers(ctx context.Context, n *widthNode) error {
	members, groups := make([]object, usualUsers*n.scale), usualRoles*n.scale
	err := forUsers(ctx, len(members), 0, func(ctx context.Context, i int) error {
		name := fmt.Sprint("user-", i)
		text, err := n.scim(ctx, http.MethodPost, "/Users", encoded(object{"userName": name, "externalId": name, "emails": []object{{"type": "work", "value": name + "@example.org"}}}))
		var created struct{ ID string }
		err = cmp.Or(err, json.Unmarshal(text, &created))
		members[i] = object{"value": created.ID}
		return err
	})
	return cmp.Or(err, forUsers(ctx, groups, 0, func(ctx context.Context, i int) error {
		size := len(members) / groups
		_, err := n.scim(ctx, http.MethodPost, "/Groups", encoded(object{"displayName": fmt.Sprintf("/org/team%d/staff", i), "members": members[i*size:][:size]}))
		return err
	}))
}

// applyPayloadServers adds a server for each row that measures the size of a message. No other rule names them.
func applyPayloadServers(ctx context.Context, n *widthNode) error {
	list := []object{
		n.upstream("plain", 8, object{}), n.upstream("wide", 40*n.scale, object{}),
		n.upstream("cached", 8, object{"cache": []object{{"what": "tool", "name": "get_*", "ttl": "1h"}}}),
	}
	guard := func(server string, count int, spec func(i int) object) {
		list = append(list, n.upstream(server, 8, object{}))
		for i := range count {
			s := spec(i)
			s["on"], s["action"] = []string{"server/" + server}, cmp.Or(s["action"], "redact")
			list = append(list, document("guardrail", fmt.Sprint(server, i), s))
		}
	}
	literal := func(i int) object { return object{"patterns": []string{fmt.Sprintf("EMP%d-[0-9]{4,6}", i)}} }
	guard("literal", 1, literal)
	guard("literals", 10, literal)
	guard("patterns", 1, func(int) object {
		return object{"patterns": []string{
			`\b\d{3}-\d{3}-\d{4}\b`, `(?i)\b(password|secret|api[_-]?key)\s*[:=]\s*\S+`, `(?i)\b(falcon|osprey|heron|kestrel)\b`, `[A-Z]{2}\d{6}`, `(?i)token.{0,40}\d{12}`,
		}}
	})
	guard("secrets", 1, func(int) object { return object{"detect": []string{"secrets"}} })
	guard("detectors", 1, func(int) object {
		return object{"detect": strings.Fields("secrets credentials card iban email ssn invisible")}
	})
	guard("conditions", 10, func(i int) object {
		return object{"when": fmt.Sprint("has(args.rows) && args.rows[0].amount > ", 1_000_000+i), "action": "block"}
	})
	return n.apply(ctx, "payloads", list)
}

func addRESTAPI(ctx context.Context, n *widthNode) error {
	if err := os.WriteFile(n.file("shop.json"), []byte(encoded(restDescription(usualOperations*n.scale))), 0o600); err != nil {
		return err
	}
	return n.run(ctx, "", "", "upstreams", "add", "shop", n.servers+"/api", "--openapi", "shop.json", "--all", "--yes", "--timeout", "1m")
}

// callAsUsers returns a step in which a number of users each call a tool some times. The tool is one that the user
// with that number is allowed to use.
func callAsUsers(users, calls int, tool func(n *widthNode, user int) string, arguments, want string) widthStep {
	return func(ctx context.Context, n *widthNode) error {
		return forUsers(ctx, users*n.scale, 0, func(ctx context.Context, i int) error {
			s, err := n.open(ctx, fmt.Sprint("user-", i+1), "/mcp")
			for c := 0; c < calls && err == nil; c++ {
				_, err = s.request(ctx, "tools/call", callParams(tool(n, i), arguments), want)
			}
			return err
		})
	}
}

// grantedTool returns a tool of the grant of a user; see applyCompany.
func grantedTool(n *widthNode, user int) string {
	return fmt.Sprintf("srv%03d__get_issue", user%(usualServers*n.scale))
}

func named(tool string) func(*widthNode, int) string {
	return func(*widthNode, int) string { return tool }
}

// applyHeldServer adds a server whose calls wait for an approval.
func applyHeldServer(ctx context.Context, n *widthNode) error {
	return n.apply(ctx, "held", []object{
		n.upstream("held", 8, object{}), document("guardrail", "held", object{"on": []string{"server/held"}, "action": "approve"}),
		document("grant", "", object{"role": "user", "subject": "issuer:" + benchIssuer, "on": []string{"server/held"}}),
	})
}

// addBrokenServers adds servers that respond with 404.
func addBrokenServers(ctx context.Context, n *widthNode) error {
	var list []object
	for i := range 3 * n.scale {
		list = append(list, document("upstream", fmt.Sprint("broken", i), object{"url": fmt.Sprintf("%s/gone/%d", n.packages.URL, i)}))
	}
	if err := os.WriteFile(n.file("broken.json"), []byte(encoded(list)), 0o600); err != nil {
		return err
	}
	return n.run(ctx, "", "", "apply", "-f", "broken.json", "--owner", "broken")
}

// addPackages installs npm packages from the loopback registry.
func addPackages(ctx context.Context, n *widthNode) error {
	if _, err := exec.LookPath("npm"); err != nil {
		return errNoPeer
	}
	for i := range n.scale {
		name := fmt.Sprint("bench-", i)
		n.packages.PublishNPM(name, "1.0.0", `,"bin":"index.js"`, packagetest.NodeServer(`"done"`))
		if err := n.run(ctx, "", "", "upstreams", "add", name, "--timeout", "2m", "--", "npx", "-y", name); err != nil {
			return err
		}
	}
	return nil
}
