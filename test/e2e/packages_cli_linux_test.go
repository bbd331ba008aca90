package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/packagetest"
)

// run runs a command, and checks its exit code and output. No command prints a secret.
func (c *packageCluster) run(code int, line string, want ...string) string {
	c.T.Helper()
	stdout, stderr, got := c.Run(strings.Fields(line)...)
	if text := strings.Join(strings.Fields(stdout+stderr), " "); got != code || !clustertest.ContainsAll(text, want...) || strings.Contains(text, "planted") {
		c.T.Fatalf("mcpraft %s = %d, want %d and %q:\n%s%s", line, got, code, want, stdout, stderr)
	}
	return stdout
}

func TestPackagesFromTheCommandLine(t *testing.T) {
	t.Parallel()
	c := newPackageCluster(t, 1, "node", "npm")
	for _, p := range []string{"test-other 1.0.0", "test-db 1.0.0", "test-db 1.1.0"} {
		name, version, _ := strings.Cut(p, " ")
		c.registry.PublishNPM(name, version, `,"bin":"index.js"`, packagetest.NodeServer(`["`+version+`", ...process.argv.slice(2), process.env.A, process.env.B].join()`))
	}
	c.start()
	testPackageLine(c)
	testPackageFromEntry(c)
	testPackageImport(c)
	testPastedLines(c)
	c.run(0, "export")
	c.run(0, "audit ls -o json --limit 1000")
}

func testPackageLine(c *packageCluster) {
	unsupported := fault.Unsupported.Exit()
	c.run(unsupported, "upstreams add db --env A=planted -- npx -y left-pad", "no runner allows npm:left-pad")
	c.run(2, "upstreams add db --env PATH=/planted -- npx test-db", "--env", "controls the launcher")
	c.run(2, "upstreams add db --read /srv -- npx test-db", "--read", "runner")
	c.run(2, "upstreams add db --env A=planted -- npx test-db@9.0.0", "9.0.0")
	c.run(2, "upstreams add db --print -- npx test-db", "exact version")
	c.run(3, "credentials show env-db")

	c.run(0, "upstreams add db --env A=planted-a --env B=planted-b -- npx -y test-db@~1.0 ${A} --api-key planted-key", "runs npm:test-db@1.0.0", "--env SEALED_ARG_3")
	c.awaitReport(0, "db", "1.0.0,planted-a,--api-key,planted-key,planted-a,planted-b")
	c.run(0, "upstreams upgrade db", "npm:test-db@1.1.0 instead of npm:test-db@1.0.0")
	c.run(2, "upstreams upgrade db --to ../x", "--to")
	c.run(0, "upstreams upgrade db --to 1.0.0 --print", `package: "npm:test-db@1.0.0"`, "credential: env-db")
	c.run(fault.Conflict.Exit(), "upstreams set db -- npx test-other", "another package")

	c.registry.Down.Store(true)
	c.run(0, "upstreams set db --env A=planted-new --unset env=B")
	c.awaitReport(0, "db", "1.1.0,planted-new,--api-key,planted-key,planted-new,")
	c.run(0, "upstreams set db --env B=${A}! -- npx test-db@1.0.0")
	c.awaitReport(0, "db", "1.0.0,planted-new,planted-new!")
	c.run(0, "credentials show env-db", "header: env:A created")
	c.run(0, "upstreams set db --personal-key B --unset env=B")
	c.run(0, "upstreams show db", "header credential: env-db", "npx -y test-db@1.0.0")
	c.run(0, "upstreams rm db --yes")
	c.run(3, "credentials show env-db")
	c.registry.Down.Store(false)
}

func testPackageFromEntry(c *packageCluster) {
	write := func(name, version string) {
		c.WriteFile("server.json", fmt.Sprintf(`{"name": "com.example/db", "version": %q, "packages": [{"registryType": "npm", "identifier": %q, "version": %[1]q,
			"environmentVariables": [{"name": "A", "isRequired": true}, {"name": "B", "default": "b"}], "packageArguments": [{"name": "--token", "isRequired": true}]}]}`, version, name))
	}
	write("test-db", "1.0.0")
	const add = "upstreams add entry --yes --pin off --from server.json --input A=planted-a --input token=planted-token"
	c.run(0, add+" --print", "kind: variables", "B: b")
	c.run(0, add)
	c.run(0, "upstreams set entry --env B=planted-b")
	write("test-db", "1.1.0")
	c.run(0, "upstreams upgrade entry --yes --from server.json", "+ command npx -y test-db@1.1.0")
	c.awaitReport(0, "entry", "1.1.0,--token,planted-token,planted-a,planted-b")
	write("test-other", "1.0.0")
	c.run(2, "upstreams upgrade entry --yes --from server.json", "receives none", "requires inputs")
	c.run(0, "upstreams upgrade entry --yes --from server.json --input A=a --input token=t")
	c.awaitReport(0, "entry", "1.0.0,--token,t,a,b")
}

func testPackageImport(c *packageCluster) {
	c.WriteFile("mcp.json", `{"mcpServers": {"imported": {"command": "npx", "args": ["-y", "test-db", "${A}"], "env": {"A": "planted-a"}}}}`)
	c.run(8, "upstreams import mcp.json", "not confirmed")
	c.run(0, "upstreams import mcp.json --dry-run", "npm:test-db would be added")
	c.run(0, "upstreams import mcp.json --yes", "added")
	c.awaitReport(0, "imported", "1.1.0,planted-a,planted-a,")
	c.run(0, "upstreams import mcp.json --yes", "already exists")
	c.run(8, "upstreams import mcp.json", "already exists") // the comparison of sealed values needs consent
}

func testPastedLines(c *packageCluster) {
	c.run(2, "upstreams add pasted -- npx test-db --api-key “planted”", "curly quotes")
	c.run(2, "upstreams add pasted -- env A=planted-a desk --api-key planted-key", "npx or uvx line", "env_files", "HIDDEN")
	c.run(0, "upstreams add pasted -- env A=planted-a pnpm dlx test-db@1.0.0", "runs npm:test-db@1.0.0")
	c.run(0, "upstreams set pasted -- npx test-db@latest --new", "still runs npm:test-db@1.0.0")
	c.awaitReport(0, "pasted", "1.0.0,--new,planted-a,")
	c.run(2, "upstreams set pasted --env B=%API_KEY%", "the value of B", "reference")

	c.WriteFile("local.json", `{"mcpServers": {
		"home": {"command": "bunx", "args": ["test-db", "~/a"], "env": {"B": "%USERPROFILE%\\b"}, "cwd": "/srv"},
		"project": {"command": "npx", "args": ["test-db", "${PWD}"]}}}`)
	c.run(8, "upstreams import local.json", "cwd is not used", "${PWD}, which refers to this machine")
	c.run(0, "upstreams show home", "'${HOME}/a'", "B=${HOME}/b")
}
