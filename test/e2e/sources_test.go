package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/demo"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/procs"
	"github.com/mcpraft/mcpraft/test/kit/registrytest"
)

// serveWithKey returns the URL of a server that must receive only the given key.
func serveWithKey(t *testing.T, key string) string {
	tools := demo.New()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if got := r.Header.Get("X-Key"); got != key {
			t.Errorf("the server for %q received %q", key, got)
		}
		tools.ServeHTTP(w, r)
	}))
	t.Cleanup(func() { tools.Close(); server.CloseClientConnections(); server.Close() })
	return server.URL
}

// TestServersFromARegistry is not parallel, because parallel setups would race for ports.
func TestServersFromARegistry(t *testing.T) {
	registry := new(registrytest.Registry)
	source := httptest.NewServer(registry)
	t.Cleanup(source.Close)
	first, second := serveWithKey(t, "planted-1"), serveWithKey(t, "planted-2")
	home := procs.LaptopWithSource(t, source.URL).Home
	t.Run("remote", func(t *testing.T) { testRemoteEntry(procs.Laptop{T: t, Home: home}, registry, first, second) })
	t.Run("package", func(t *testing.T) { testPackageEntry(procs.Laptop{T: t, Home: home}, registry) })
	t.Run("inputs", func(t *testing.T) { testEntryInputs(procs.Laptop{T: t, Home: home}) })
	t.Run("earlier inputs", func(t *testing.T) { testEarlierInputs(procs.Laptop{T: t, Home: home}) })
	t.Run("delegation", func(t *testing.T) { testDelegatedSource(procs.Laptop{T: t, Home: home}, source.URL) })
}

func testRemoteEntry(l procs.Laptop, registry *registrytest.Registry, first, second string) {
	publish := func(version, url string) {
		registry.Publish(l.T, "active", fmt.Sprintf(`{"name": "com.example/wiki", "version": %q, "description": "\u001b[2J",
			"remotes": [{"type": "streamable-http", "url": "%s/{path}", "headers": [{"name": "X-Key", "isRequired": true}]}]}`, version, url))
	}
	publish("1.0.0", first)
	l.Run(0, "search wiki", `\x1b[2J`)
	l.Write("key", "planted-1\n")
	const add = "upstreams add wiki --from com.example/wiki --input path=mcp --request-timeout 99s"
	l.Run(2, add+" --yes", "requires inputs: X-Key (secret)")
	l.Run(2, add+" --input typo=1", "its inputs: path, X-Key")
	l.Run(2, add+" --input-file X-Key=key", first+"/mcp", "--yes")
	l.Lacks(l.Run(0, add+" --input-file X-Key=key --yes"), "planted")
	l.Run(0, "upstreams upgrade wiki", "already has")

	publish("1.1.0", first)
	before := l.Run(0, "export")
	l.Lacks(before, "planted")
	l.Run(0, "upstreams outdated", "1.0.0 1.1.0 outdated")
	l.Run(0, "export", before)
	if status, _, _ := clustertest.RunCLI(l.T, l.Home, "status"); !strings.Contains(status, "notice: upstream wiki") {
		l.T.Errorf("the status has no notice:\n%s", status)
	}
	l.Run(0, "upstreams upgrade wiki --yes --wait 1m", "- entry com.example/wiki@1.0.0")
	l.Run(0, "tools call wiki__add a=20 b=22", "42")

	publish("1.1.0", second)
	l.Run(5, "upstreams upgrade wiki --yes", "was altered")
	l.Run(2, "upstreams upgrade wiki --yes --to 1.1.0", "does not receive", "requires inputs")
	l.Run(0, "upstreams upgrade wiki --yes --to 1.1.0 --input X-Key=planted-2 --wait 1m")
	l.Run(0, "tools call wiki__add a=20 b=22", "42")
	l.Run(0, "upstreams show wiki", "1m39s", second)

	l.Run(0, "credentials add own --value-file key")
	l.Run(0, "upstreams add own --from com.example/wiki@1.0.0 --input path=mcp --credential own --disabled --yes")
	l.Run(5, "upstreams upgrade own --yes", "its credentials")
	l.Run(0, "upstreams set own --unset from")
	l.Run(2, "upstreams upgrade own", "not added from")

	for _, version := range []string{"1.2.0", "1.3.0"} {
		publish(version, second)
		printed, _, _ := clustertest.RunCLI(l.T, l.Home, "upstreams", "upgrade", "wiki", "--print")
		l.Write("wiki.yaml", printed)
		l.Run(0, "apply -f wiki.yaml --owner files --adopt")
		l.Run(0, "upstreams show wiki", "wiki@"+version)
	}
	l.Run(5, "upstreams upgrade wiki --to 1.2.0 --yes", "--print")
}

// The saved upstreams are disabled, so nothing is downloaded or run.
func testPackageEntry(l procs.Laptop, registry *registrytest.Registry) {
	entry := func(version, of, name, more string) string {
		return fmt.Sprintf(`{"name": "com.example/notes", "version": %q, "packages": [{"registryType": %q, "identifier": %q, "version": %[1]q,
			"environmentVariables": [{"name": "API_KEY", "isRequired": true}, {"name": "LEVEL", "default": "info"}, {"name": "ZONE", "value": "${ZONE}"}]%[4]s}]}`, version, of, name, more)
	}
	commands := func(words ...string) string {
		l.T.Helper()
		text := l.Read(filepath.Join("mcpraft", "laptop", "commands.yaml"))
		for _, word := range words {
			if !strings.Contains(text, word) {
				l.T.Errorf("the command file lacks %q:\n%s", word, text)
			}
		}
		return text
	}
	registry.Publish(l.T, "active", entry("1.0.0", "npm", "@example/notes", ""))
	const add = "upstreams add notes --disabled --yes --input API_KEY=planted --from "
	l.Lacks(l.Run(0, add+"com.example/notes --print", "kind: variables", `package: "npm:@example/notes@1.0.0"`, "pin: changes"), "planted")
	status, _, _ := clustertest.RunCLI(l.T, l.Home, "status", "-o", "json")
	addr := regexp.MustCompile(`"admin_addr": *"(.*?)"`).FindStringSubmatch(status)[1]
	elsewhere := procs.Laptop{T: l.T, Home: l.T.TempDir()} // has no command file
	elsewhere.Run(fault.Unsupported.Exit(), "upstreams add notes --yes --from com.example/notes --input API_KEY=planted --command-file nodes.yaml --read /srv/notes --addr "+addr+
		" --token "+l.Read("mcpraft/laptop/token"), "no runner allows", "install nodes.yaml")
	if text := elsewhere.Read("nodes.yaml"); !clustertest.ContainsAll(text, "npm:@example/notes", "/srv/notes") || strings.Contains(text, "planted") {
		l.T.Errorf("the file for the nodes must have only a runner:\n%s", text)
	}
	l.Run(0, add+"com.example/notes")
	commands("notes@1.0.0", "strict", "any", "allow_partial")
	l.Run(0, "upstreams set notes --env LEVEL=debug --env ZONE=eu --allow-host api.example")

	registry.Publish(l.T, "active", entry("1.1.0", "npm", "@example/notes", ""))
	l.Lacks(l.Run(0, "upstreams upgrade notes --yes"), "planted")
	l.Lacks(commands("notes@1.1.0", "API_KEY=planted", "LEVEL=debug", "ZONE=eu", "api.example"), "1.0.0")

	registry.Publish(l.T, "active", entry("2.0.0", "npm", "@example/other", ""))
	l.Run(2, "upstreams upgrade notes --yes", "requires inputs: API_KEY")
	l.Run(0, "upstreams upgrade notes --yes --input API_KEY=new")
	l.Lacks(commands("other@2.0.0", "api.example"), "planted")
	l.Run(0, "upstreams rm notes")
	l.Lacks(commands(), "notes")

	l.Run(0, "upstreams add keys --disabled --yes --from com.example/notes@1.0.0 --personal-key API_KEY")
	l.Run(5, "upstreams upgrade keys --yes", "personal keys")
	l.Lacks(l.Run(0, "upstreams upgrade keys --yes --to 1.1.0"), "enter them again")
	commands("personal_env: API_KEY")

	l.Write("server.json", entry("1.0.0", "oci", "images.example/notes", `, "runtimeArguments": [{"name": "--network", "value": "host"}]`))
	l.Run(2, add+"server.json", "--allow-runtime-arguments")
	l.Run(2, add+"server.json --allow-runtime-arguments", "--sandbox off")
	l.Run(0, add+"server.json --allow-runtime-arguments --sandbox off --command-file nodes.yaml", "--network host -e API_KEY -e LEVEL -e ZONE images.example/notes:1.0.0")
	l.Write("server.json", strings.ReplaceAll(l.Read("server.json"), "1.0.0", "1.1.0"))
	l.Run(0, "upstreams upgrade notes --yes --from server.json --allow-runtime-arguments --command-file nodes.yaml")
	if text := l.Read("nodes.yaml"); !clustertest.ContainsAll(text, "API_KEY=planted", "notes:1.1.0") {
		l.T.Errorf("the file for the nodes must have the new version and its secret:\n%s", text)
	}
}

// The saved upstreams are disabled, so nothing is contacted or run.
func testEntryInputs(l procs.Laptop) {
	write := func(version string) {
		l.Write("db.json", fmt.Sprintf(`{"name": "com.example/db", "version": %q, "packages": [{"registryType": "npm", "identifier": "db", "version": %[1]q,
			"environmentVariables": [{"name": "DSN", "value": "mysql:{dsn}", "variables": {"dsn": {"default": "local"}}}],
			"packageArguments": [{"name": "--replica"}]}], "remotes": [{"type": "sse", "url": "http://127.0.0.1:1",
			"headers": [{"name": "Authorization", "value": "Bearer {token}", "isRequired": true}, {"name": "X-Readonly", "value": "true"}]}]}`, version))
	}
	upgrade := func(version string) {
		write(version)
		l.Run(0, "upstreams upgrade db --yes --from db.json", "db@"+version+" --replica app:planted-2@db")
		if text := l.Read("mcpraft/laptop/commands.yaml"); !strings.Contains(text, "DSN=mysql:app:planted-1@db") {
			l.T.Errorf("version %s has lost its variable:\n%s", version, text)
		}
		l.Lacks(l.Run(0, "upstreams show db -o json"), "planted")
	}
	write("1.0.0")
	const add = "upstreams add db --disabled --yes --from db.json"
	l.Run(0, add+" --print", "form: Bearer {token}")
	l.Run(0, add+" --print --personal-key Authorization", "header_credential: fixed-db", "X-Readonly: true")
	l.Run(2, add+" --variant 2 --input dsn=a --env DSN=b", "cannot use input dsn")
	l.Run(0, add+" --variant 2 --sandbox off --input dsn=app:planted-1@db --input replica=app:planted-2@db")
	upgrade("1.1.0")

	// An older release stored the values.
	printed, _, _ := clustertest.RunCLI(l.T, l.Home, "upstreams", "upgrade", "db", "--from", "db.json", "--print", "--yes", "--command-file", "mcpraft/laptop/commands.yaml")
	marks := regexp.MustCompile(`(?s)"?dsn \(not stored\).*?(\n *)"?replica \(not stored\)[^\n]*`)
	l.Write("db.yaml", marks.ReplaceAllString(printed, "dsn: app:planted-1@db${1}replica: app:planted-2@db"))
	l.Run(0, "apply -f db.yaml --owner db --adopt")
	viewer, _, _ := clustertest.RunCLI(l.T, l.Home, "token", "create", "reader", "--role", "viewer")
	for _, read := range []string{"upstreams show db -o json", "upstreams ls -o json", "export"} {
		l.Lacks(l.Run(0, read+" --token "+viewer, "(hidden)"), "planted")
	}
	l.Lacks(l.Run(0, "audit ls -o json"), "planted")
	l.Run(0, "auth roles put db --permissions upstreams.* --on upstream/db")
	editor, _, _ := clustertest.RunCLI(l.T, l.Home, "token", "create", "db", "--role", "db")
	l.Run(0, "upstreams set db --request-timeout 9s --force --token "+editor)
	l.Write("db.yaml", marks.ReplaceAllString(printed, "dsn: (hidden)${1}replica: (hidden)"))
	l.Lacks(l.Run(0, "apply -f db.yaml --owner db --dry-run -o json --token "+viewer), "planted")
	l.Run(0, "apply -f db.yaml --owner db")
	l.Run(0, "upstreams show db -o json", "planted-1", "planted-2")
	write("1.2.0")
	l.Run(0, "upstreams upgrade db --yes --force --from db.json")
	l.Run(0, "upstreams show db -o json", "dsn (not stored)")
	l.Run(0, "upstreams upgrade db --from db.json --print --yes --command-file mcpraft/laptop/commands.yaml", "--replica app:planted-2@db")
}

// The saved upstreams are disabled, so nothing is contacted or run.
func testEarlierInputs(l procs.Laptop) {
	write := func(version, variant string) {
		l.Write("crm.json", fmt.Sprintf(`{"name": "com.example/crm", "version": %q, %s}`, version, variant))
	}
	remote := func(version, path, prefix string) {
		write(version, `"remotes": [{"type": "sse", "url": "http://127.0.0.1:1/`+path+`", "headers": [{"name": "X-Team", "value": "`+prefix+`{team}"}, {"name": "X-Opt"}]}]`)
	}
	const upgrade = "upstreams upgrade crm --yes --force --from crm.json"
	remote("1.0.0", "?project={p}", "v1:")
	l.Run(0, "upstreams add crm --disabled --yes --from crm.json --input p=shop --input team=blue --input X-Opt=on")
	remote("1.1.0", "?project={p}", "v1:")
	l.Run(0, upgrade)
	remote("1.2.0", "?project={p}", "v2:")
	l.Run(2, upgrade, "requires inputs: team")
	l.Run(0, upgrade+" --input team=blue --input X-Opt=")
	l.Lacks(l.Run(0, "credentials ls -o json", "X-Team"), "X-Opt")
	remote("1.3.0", "?project={q}", "v2:")
	l.Run(2, upgrade, "requires inputs: q")

	// An older release stored the value of db.
	declare := func(spec, variant, db string) {
		l.Write("crm.yaml", fmt.Sprintf(`{kind: upstream, name: crm-old, spec: {disabled: true, %s,
  origin: {name: com.example/crm, version: 1.0.0, variant: %q, inputs: {db: %q}}}}`, spec, variant, db))
	}
	const apply, upgradeOld = "apply -f crm.yaml --owner crm", "upstreams upgrade crm-old --yes --force --from crm.json"
	l.Run(0, "auth roles put crm --permissions upstreams.* --on upstream/crm-old")
	editor, _, _ := clustertest.RunCLI(l.T, l.Home, "token", "create", "crm", "--role", "crm")
	viewer, _, _ := clustertest.RunCLI(l.T, l.Home, "token", "create", "crm-reader", "--role", "viewer")
	declare(`url: "http://127.0.0.1:1/"`, "http:http://127.0.0.1:1/", "(hidden)")
	l.Run(0, apply, `input "db" is not stored`)
	declare(`url: "http://127.0.0.1:1/"`, "http:http://127.0.0.1:1/", "planted")
	l.Run(0, apply)
	for _, port := range []string{"1", "2"} {
		write("2.0.0", `"remotes": [{"type": "streamable-http", "url": "http://127.0.0.1:`+port+`/{db}"}]`)
		l.Lacks(l.Run(2, upgradeOld, "requires inputs: db"), "planted")
	}
	l.Run(0, "upstreams set crm-old --url http://crm.example/planted --force --token "+editor)
	l.Run(0, "upstreams show crm-old -o json", "db (not stored)")

	declare("command: elsewhere", "npm:crm", "planted")
	l.Run(0, apply+" --adopt")
	for _, guess := range []string{"planted", "wrong"} {
		declare("command: elsewhere", "npm:crm", guess)
		l.Run(fault.Forbidden.Exit(), "diff -f crm.yaml --token "+editor)
		l.Run(0, apply+" --dry-run --token "+viewer, "db (not stored)")
	}
	pkg := func(name string) {
		write("2.0.0", `"packages": [{"registryType": "npm", "identifier": "`+name+`", "version": "2.0.0", "environmentVariables": [{"name": "db", "format": "filepath"}]}]`)
	}
	pkg("other")
	l.Lacks(l.Run(2, upgradeOld, "requires inputs: db"), "planted")
	pkg("crm")
	l.Run(0, upgradeOld)
	l.Lacks(l.Run(0, "upstreams show crm-old -o json", "db (not stored)"), "planted")
	l.Run(0, upgradeOld+" --input db=")
	l.Lacks(l.Read("mcpraft/laptop/commands.yaml"), "db=planted")
}

func testDelegatedSource(l procs.Laptop, url string) {
	l.Run(0, "sources put corp --credential own --url "+url)
	l.Run(2, "sources put corp --url https://other.example", "would receive")
	l.Run(5, "credentials rm own")
	l.Run(2, "upstreams add x --from com.example/wiki", "--source corp or --source official")
	l.Run(0, "auth roles put team --permissions sources.*,upstreams.* --on source/official,upstream/team")
	token, _, _ := clustertest.RunCLI(l.T, l.Home, "token", "create", "team", "--role", "team")
	as := " --token " + token
	l.Lacks(l.Run(0, "search wiki"+as, "official"), "corp")
	l.Run(4, "search wiki --source corp"+as)
	l.Run(4, "search wiki --source unknown"+as)
	l.Run(4, "sources put official --disabled"+as, "cannot be delegated")
	l.Lacks(l.Run(0, "upstreams outdated --all"+as), "wiki")
	l.Run(0, "sources put official --disabled")
	l.Run(0, "upstreams outdated", "source official is disabled")
}
