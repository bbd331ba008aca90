package e2e

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// checkExport reports the first document of the export that differs from want.
func checkExport(c *clustertest.Cluster, when, want string, flags ...string) {
	c.T.Helper()
	if got := c.Must(append([]string{"export"}, flags...)...); got != want {
		c.T.Errorf("the export %s differs %s", when, fixture.FirstDifference(strings.Split(got, "\n---\n"), strings.Split(want, "\n---\n")))
	}
}

// checkExportApplies checks that applying the export changes nothing, and that --adopt changes only
// the owners. It returns the export.
func checkExportApplies(c *clustertest.Cluster) string {
	c.T.Helper()
	export := c.Must("export")
	c.WriteFile("export.yaml", export)
	fixture.CheckUnchangedBy(c, "export.yaml")
	p := fixture.RunPlan(c, "apply -f export.yaml --adopt")
	if !p.Applied || p.Unchanged > 0 || slices.ContainsFunc(p.Changes, func(ch adminapi.PlannedChange) bool { return ch.Action != adminapi.PlanAdopt }) {
		c.T.Errorf("apply --adopt = %+v, want every object adopted", p)
	}
	fixture.CheckUnchangedBy(c, "export.yaml")
	checkExport(c, "after --adopt", export)
	return export
}

// A randomState creates random objects of every kind with single commands.
type randomState struct {
	*clustertest.Cluster
	rng     *rand.Rand
	secrets map[string]string // by the name of the credential, upstream or token
	shows   []string          // commands that show the objects without using the export
}

// pick returns a random option.
func (s *randomState) pick(options ...string) string { return options[s.rng.IntN(len(options))] }

// names returns two to four names that start with prefix.
func (s *randomState) names(prefix string) (names []string) {
	for i := range 2 + s.rng.IntN(3) {
		names = append(names, fmt.Sprint(prefix, i))
	}
	return names
}

// run runs a command with a random subset of the optional flags. A tilde stands for a space within
// an argument.
func (s *randomState) run(command string, optional ...string) string {
	s.T.Helper()
	for _, flags := range optional {
		command += " " + s.pick("", flags)
	}
	s.T.Log(command)
	args := strings.Fields(command)
	for i := range args {
		args[i] = strings.ReplaceAll(args[i], "~", " ")
	}
	return s.Must(args...)
}

// addUpstreams creates credentials, upstreams for the server at url, and virtual servers.
func (s *randomState) addUpstreams(url string) (upstreams []string) {
	credentials := s.names("key")
	for _, name := range credentials {
		s.secrets[name] = fixture.PlantedWord()
		s.WriteFile(name, s.secrets[name])
		s.run("credentials add " + name + " " + s.pick("--value-file", "--header X-Api-Key --value-file") + " " + name)
	}
	s.secrets["oauth"] = fixture.PlantedWord()
	s.WriteFile("oauth", s.secrets["oauth"])
	s.run("credentials add oauth --client-id gateway --client-secret-file oauth --token-url "+url+"/token", "--scope b --scope a", "--resource "+url)

	upstreams = s.names("up")
	for i, name := range upstreams {
		address := url + "/mcp"
		if i == 0 {
			address += "?api_key=" + fixture.PlantedWord()
			s.secrets[name] = address
		}
		// Only an upstream that does not distinguish between callers can have a public cache.
		mode, public := s.pick("shared", "per_principal", "per_session", "per_call"), ""
		if mode == "shared" {
			public = "--public"
		}
		s.run("upstreams add "+name+" "+address+" --wait 0", url+"/fallback --failover-timeout 1500ms", "--credential "+s.pick(credentials...),
			"--pin "+s.pick("report", "changes", "everything", "off"), "--session-mode "+mode,
			"--request-timeout 90s", "--health-interval 1m", "--pool-size 7 --pool-overflow 2", "--pool-timeout 2s",
			"--meta team="+s.pick("no", "007", "a:~#b"), "--forward-header x-tenant", "--protocol-version "+s.pick("auto", goclient.LegacyEra), "--disabled")
		if s.rng.IntN(2) == 0 {
			s.run("upstreams cache "+name+" --ttl 5m --tool "+s.pick("echo", "a*"), "--lists", public, "--max-size 9", "--write through", "--ignore-events")
		}
		s.shows = append(s.shows, "upstreams show "+name)
	}
	s.AddCommand("kid")
	s.run("upstreams set kid --failover-timeout 20s", "--recovery restart", "--pool-keep-alive 1h", "--meta team=kids")
	for _, name := range s.names("virtual") {
		s.run("virtual put "+name+" --tools "+s.pick("kid__echo", "kid__a*,kid__count"), "--prompts kid__haiku", "--resources kid/demo://*",
			"--title "+s.pick("null", "1e3", "Help:~désk"), "--instructions ---~'a'~\"b\"")
		s.shows = append(s.shows, "virtual show "+name)
	}
	return upstreams
}

// addPolicy creates the objects of all other kinds.
func (s *randomState) addPolicy(upstreams []string) {
	resource := func() string {
		return s.pick("server/"+s.pick(upstreams...), "kid__echo", "kid__a*", "server/virtual0")
	}
	subject := func(name string) string { return s.pick("corp#", "group:corp#", "client:corp#") + name }
	roles := s.names("role")
	for _, name := range roles {
		s.run("auth roles put "+name+" --on "+resource(), "--except kid__count", "--description "+s.pick("true", "*~x"),
			s.pick("--permissions prompts.get,tools.call", "--permissions tools.call --when args.a~<=~500"))
	}
	for _, name := range s.names("granted") {
		s.run("auth grant "+s.pick(s.pick(roles...), "user")+" "+subject(name), "--on "+resource(), "--for 8h", "--scope write --scope read")
	}
	for _, name := range s.names("blocked") {
		s.run("auth block "+s.pick("corp#", "client:corp#")+name, "--reason laptop~stolen", "--for 2d")
	}
	for _, name := range s.names("token") {
		s.secrets[name] = s.run("token create "+name, s.pick("--admin", "--role "+s.pick(roles...), "--role user@server/kid"),
			"--for "+s.pick("mcpraft#ann", "corp#ann"), "--client app", "--scope read", "--sessions memory", "--expires 36h")
	}
	for _, name := range s.names("limit") {
		s.run(fmt.Sprintf("limits put %s --limit %d --window %s", name, 1000+s.rng.IntN(1e8), s.pick("1500ms", "1m --burst 50", "48h")),
			"--per "+s.pick("user", "tool,client"), "--on "+resource(), "--for "+subject(name), "--failure-mode refuse")
	}
	for range 3 {
		s.run("tools hide " + s.pick("kid__slow", "kid__s*", "*__write_*", "--server "+s.pick(upstreams...)))
	}
	s.run("tools unhide " + s.pick("kid__slow", "kid__summarize"))
	s.WriteFile("firewall.yaml", s.pick("default: allow\nrules: [{action: deny, protocol: tcp, source: 192.0.2.0/24, port: mcp, comment: guests}]",
		"default: deny\nrules: [{action: allow, protocol: tcp, source: 127.0.0.1, port: admin}, {action: allow, protocol: tcp, source: 127.0.0.0/8, port: mcp}]"))
	s.run("firewall put firewall.yaml")
	s.WriteFile("rules.yaml", "[{on: [server/kid], arguments: hashed, before: true}, {subjects: [token/token0], level: none}]")
	s.run("audit settings --calls", "--rules rules.yaml", "--max-age 30d", "--max-size 1GiB", "--when-full drop")
	s.run("sessions settings set --ttl "+s.pick("90m", "48h"), "--backend node", "--max-total 5000", "--max-per-principal 50", "--tombstone-ttl 1m")
	s.run("auth mode "+s.pick("open", "observe", "enforce", "enforce --keep-existing"), "--disclose=false", "--max-staleness 1m")
	s.run("guardrails put cards --on kid__echo --detect card,iban --action "+s.pick("block", "redact"), "--in arguments", "--observe")
	s.run("listings put kid --server kid --description Demo", "--contact it@example.org", s.pick("--public", "--visible-to group:corp#sales"))
	s.run("sources put corp --url https://catalog.invalid", "--disabled")
	s.shows = append(s.shows, "listings ls", "sources ls", "credentials ls", "auth export", "auth mode", "token ls", "limits ls", "firewall show", "audit settings", "sessions settings show")
}

// supplySecrets replaces the placeholders in the documents of the given kinds.
func (s *randomState) supplySecrets(export string, kinds ...string) string {
	header, redacted := regexp.MustCompile(`(?m)^kind: (.*)\nname: (.*)`), regexp.MustCompile(`url: .*#redacted.*`)
	documents := strings.Split(export, "\n---\n")
	for i, d := range documents {
		if m := header.FindStringSubmatch(d); m != nil && slices.Contains(kinds, m[1]) {
			file, secret := filepath.Join(s.Dir, m[2]), s.secrets[m[2]]
			s.WriteFile(m[2], secret)
			field := "value_file: " + file
			if m[1] == "token" {
				field = fmt.Sprintf(`hash: "sha256:%x"`, sha256.Sum256([]byte(secret)))
			}
			documents[i] = strings.Replace(redacted.ReplaceAllLiteralString(d, "url_file: "+file), "keep_secret: true", field, 1)
		}
	}
	return strings.Join(documents, "\n---\n")
}

// TestExportReproducesARandomState applies the export of a random state to its own cluster and to
// an empty cluster.
func TestExportReproducesARandomState(t *testing.T) {
	t.Parallel()
	fixture.ForEachSeed(t, 3, func(t *testing.T, rng *rand.Rand) {
		_, url := demoAt(t)
		source, target := clustertest.New(t, "source", 1), clustertest.New(t, "target", 1)
		for _, c := range []*clustertest.Cluster{source, target} {
			c.WriteCommands("kid: " + programFor(t, url) + "\n")
			trustCorp(c)
			c.StartAll()
		}
		s := &randomState{Cluster: source, rng: rng, secrets: make(map[string]string)}
		s.addPolicy(s.addUpstreams(url))
		pid := func(c *clustertest.Cluster) int { // of the process that serves a call
			if _, err := goclient.Connect(t, "kid", "http://"+c.Nodes[0].MCP+"/servers/kid/mcp", c.Token, goclient.LegacyEra).Call(t.Context(), "add", map[string]any{"a": 1, "b": 2}); err != nil {
				t.Fatal(err)
			}
			return c.UpstreamProcess("kid").PID
		}

		sourcePID, export := pid(source), checkExportApplies(source)
		for _, kind := range adminapi.DocumentKindNames() {
			if !strings.Contains("\n"+export, "\nkind: "+kind+"\n") {
				t.Errorf("the export has no %s", kind)
			}
		}
		source.WriteFile("same-secrets.yaml", s.supplySecrets(export, "credential", "upstream"))
		fixture.CheckUnchangedBy(source, "same-secrets.yaml")

		target.WriteFile("export.yaml", export)
		if _, message, code := target.Run("apply", "-f", "export.yaml"); code == 0 || !strings.Contains(message, "no secret to keep") {
			t.Errorf("apply without the secrets: exit %d\n%s", code, message)
		}
		target.WriteFile("all.yaml", s.supplySecrets(export, "credential", "upstream", "token"))
		outputs := map[string]string{"export": export, "diff": target.Says(1, "diff -f all.yaml"), "apply": target.Must("apply", "-f", "all.yaml", "-o", "json")}
		checkExport(target, "in the copy", s.supplySecrets(export, "token"))
		// Two exports would also be equal if both omitted a field.
		ignored := strings.Fields("revision created updated at last_used catalogue health state responded idle listed bytes tokens nodes") // times and run-time state
		for _, show := range s.shows {
			var want, got any
			source.RunJSON(&want, strings.Fields(show)...)
			target.RunJSON(&got, strings.Fields(show)...)
			for _, difference := range append(lost(show, want, got, ignored), lost(show+" (reversed)", got, want, ignored)...) {
				t.Error(difference)
			}
		}

		targetPID := pid(target)
		fixture.CheckUnchangedBy(target, "all.yaml")
		if pid(source) != sourcePID || pid(target) != targetPID {
			t.Error("an apply without changes restarted the stdio server")
		}
		for _, c := range []*clustertest.Cluster{source, target} {
			outputs["audit log of "+c.Name], outputs["log of "+c.Name] = c.Must("audit", "ls", "--limit", "1000", "-o", "json"), c.Nodes[0].Output.String()
		}
		for what, text := range outputs {
			for name, secret := range s.secrets {
				if strings.Contains(text, secret[strings.LastIndex(secret, "=")+1:]) { // of a URL, only the key
					clustertest.Violation(t, "the %s contains the secret of %s", what, name)
				}
			}
		}
	})
}
