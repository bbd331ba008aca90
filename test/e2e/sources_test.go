package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/registrytest"
	"github.com/mcpraft/mcpraft/server/demo"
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
	home := laptopWithSource(t, source.URL).home
	t.Run("remote", func(t *testing.T) { testRemoteEntry(laptop{t, home}, registry, first, second) })
	t.Run("package", func(t *testing.T) { testPackageEntry(laptop{t, home}, registry) })
	t.Run("delegation", func(t *testing.T) { testDelegatedSource(laptop{t, home}, source.URL) })
}

func (l laptop) lacks(text, word string) {
	l.t.Helper()
	if strings.Contains(text, word) {
		l.t.Errorf("found %q in:\n%s", word, text)
	}
}

func testRemoteEntry(l laptop, registry *registrytest.Registry, first, second string) {
	publish := func(version, url string) {
		registry.Publish(l.t, "active", fmt.Sprintf(`{"name": "com.example/wiki", "version": %q, "description": "\u001b[2J",
			"remotes": [{"type": "streamable-http", "url": "%s/{path}", "headers": [{"name": "X-Key", "isRequired": true}]}]}`, version, url))
	}
	publish("1.0.0", first)
	l.run(0, "search wiki", `\x1b[2J`)
	l.write("key", "planted-1\n")
	const add = "upstreams add wiki --from com.example/wiki --input path=mcp --request-timeout 99s"
	l.run(2, add+" --yes", "requires inputs: X-Key (secret)")
	l.run(2, add+" --input typo=1", "its inputs: path, X-Key")
	l.run(2, add+" --input-file X-Key=key", first+"/mcp", "--yes")
	l.lacks(l.run(0, add+" --input-file X-Key=key --yes"), "planted")
	l.run(0, "upstreams upgrade wiki", "already has")

	publish("1.1.0", first)
	before := l.run(0, "export")
	l.lacks(before, "planted")
	l.run(0, "upstreams outdated", "1.0.0 1.1.0 outdated")
	l.run(0, "export", before)
	if status, _, _ := mcpraft(l.t, l.home, "status"); !strings.Contains(status, "notice: upstream wiki") {
		l.t.Errorf("the status has no notice:\n%s", status)
	}
	l.run(0, "upstreams upgrade wiki --yes --wait 1m", "- entry com.example/wiki@1.0.0")
	l.run(0, "tools call wiki__add a=20 b=22", "42")

	publish("1.1.0", second)
	l.run(5, "upstreams upgrade wiki --yes", "was altered")
	l.run(2, "upstreams upgrade wiki --yes --to 1.1.0", "does not receive", "requires inputs")
	l.run(0, "upstreams upgrade wiki --yes --to 1.1.0 --input X-Key=planted-2 --wait 1m")
	l.run(0, "tools call wiki__add a=20 b=22", "42")
	l.run(0, "upstreams show wiki", "1m39s", second)

	l.run(0, "credentials add own --value-file key")
	l.run(0, "upstreams add own --from com.example/wiki@1.0.0 --input path=mcp --credential own --disabled --yes")
	l.run(5, "upstreams upgrade own --yes", "its credentials")
	l.run(0, "upstreams set own --unset from")
	l.run(2, "upstreams upgrade own", "not added from")

	for _, version := range []string{"1.2.0", "1.3.0"} {
		publish(version, second)
		printed, _, _ := mcpraft(l.t, l.home, "upstreams", "upgrade", "wiki", "--print")
		l.write("wiki.yaml", printed)
		l.run(0, "apply -f wiki.yaml --owner files --adopt")
		l.run(0, "upstreams show wiki", "wiki@"+version)
	}
	l.run(5, "upstreams upgrade wiki --to 1.2.0 --yes", "--print")
}

// The saved upstreams are disabled, so nothing is downloaded or run.
func testPackageEntry(l laptop, registry *registrytest.Registry) {
	entry := func(version, of, name, more string) string {
		return fmt.Sprintf(`{"name": "com.example/notes", "version": %q, "packages": [{"registryType": %q, "identifier": %q, "version": %[1]q,
			"environmentVariables": [{"name": "API_KEY", "isRequired": true}, {"name": "LEVEL", "default": "info"}, {"name": "ZONE", "value": "${ZONE}"}]%[4]s}]}`, version, of, name, more)
	}
	commands := func(words ...string) string {
		l.t.Helper()
		text := l.read(filepath.Join("mcpraft", "laptop", "commands.yaml"))
		for _, word := range words {
			if !strings.Contains(text, word) {
				l.t.Errorf("the command file lacks %q:\n%s", word, text)
			}
		}
		return text
	}
	registry.Publish(l.t, "active", entry("1.0.0", "npm", "@example/notes", ""))
	const add = "upstreams add notes --disabled --yes --input API_KEY=planted --from "
	l.lacks(l.run(0, add+"com.example/notes --print", "env_files", "pin: changes"), "planted")
	status, _, _ := mcpraft(l.t, l.home, "status", "-o", "json")
	addr := regexp.MustCompile(`"admin_addr": *"(.*?)"`).FindStringSubmatch(status)[1]
	elsewhere := laptop{l.t, l.t.TempDir()} // has no command file
	elsewhere.run(fault.Unsupported.Exit(), "upstreams add notes --yes --from com.example/notes --read /srv/notes --addr "+addr+" --token "+l.read("mcpraft/laptop/token"),
		"no node has the command notes_v1_0_0_", "API_KEY=/etc/mcpraft/notes.", "/srv/notes")
	l.run(0, add+"com.example/notes")
	commands("notes_v1_0_0_", "strict", "any", "allow_partial")
	l.run(0, "upstreams set notes --env LEVEL=debug --env ZONE=eu --allow-host api.example")

	registry.Publish(l.t, "active", entry("1.1.0", "npm", "@example/notes", ""))
	l.lacks(l.run(0, "upstreams upgrade notes --yes"), "planted")
	l.lacks(commands("notes@1.1.0", "API_KEY=planted", "LEVEL=debug", "ZONE=eu", "api.example"), "1.0.0")

	registry.Publish(l.t, "active", entry("2.0.0", "npm", "@example/other", ""))
	l.run(2, "upstreams upgrade notes --yes", "requires inputs: API_KEY")
	l.run(0, "upstreams upgrade notes --yes --input API_KEY=new")
	l.lacks(commands("other@2.0.0", "api.example"), "planted")
	l.run(0, "upstreams rm notes")
	l.lacks(commands(), "notes")

	l.run(0, "upstreams add keys --disabled --yes --from com.example/notes@1.0.0 --personal-key API_KEY")
	l.run(5, "upstreams upgrade keys --yes", "personal keys")
	l.run(0, "upstreams upgrade keys --yes --to 1.1.0", "enter them again")
	commands("personal_env: API_KEY")

	l.write("server.json", entry("1.0.0", "oci", "images.example/notes", `, "runtimeArguments": [{"name": "--network", "value": "host"}]`))
	l.run(2, add+"server.json", "--allow-runtime-arguments")
	l.run(2, add+"server.json --allow-runtime-arguments", "--sandbox off")
	l.run(0, add+"server.json --allow-runtime-arguments --sandbox off --command-file nodes.yaml", "--network host -e API_KEY -e LEVEL -e ZONE images.example/notes:1.0.0")
	l.write("server.json", strings.ReplaceAll(l.read("server.json"), "1.0.0", "1.1.0"))
	l.run(0, "upstreams upgrade notes --yes --from server.json --allow-runtime-arguments --command-file nodes.yaml")
	if text := l.read("nodes.yaml"); strings.Count(text, "API_KEY=planted") != 2 {
		l.t.Errorf("the file for the nodes must have both versions:\n%s", text)
	}
}

func testDelegatedSource(l laptop, url string) {
	l.run(0, "sources put corp --credential own --url "+url)
	l.run(2, "sources put corp --url https://other.example", "would receive")
	l.run(5, "credentials rm own")
	l.run(2, "upstreams add x --from com.example/wiki", "--source corp or --source official")
	l.run(0, "auth roles put team --may sources.*,upstreams.* --on source/official,upstream/team")
	token, _, _ := mcpraft(l.t, l.home, "token", "create", "team", "--role", "team")
	as := " --token " + token
	l.lacks(l.run(0, "search wiki"+as, "official"), "corp")
	l.run(4, "search wiki --source corp"+as)
	l.run(4, "search wiki --source unknown"+as)
	l.run(4, "sources put official --disabled"+as, "cannot be delegated")
	l.lacks(l.run(0, "upstreams outdated --all"+as), "wiki")
	l.run(0, "sources put official --disabled")
	l.run(0, "upstreams outdated", "source official is disabled")
}
