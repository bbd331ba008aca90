package e2e

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/internal/oauthtest"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// forEachSeed runs f in parallel subtests named seed=1 to seed=N. N is APPLY_SEEDS, or else seeds.
func forEachSeed(t *testing.T, seeds int, f func(*testing.T, *rand.Rand)) {
	seeds, err := strconv.Atoi(cmp.Or(os.Getenv("APPLY_SEEDS"), strconv.Itoa(seeds)))
	if err != nil {
		t.Fatalf("invalid APPLY_SEEDS: %v", err)
	}
	for seed := range uint64(seeds) {
		t.Run(fmt.Sprint("seed=", seed+1), func(t *testing.T) {
			t.Parallel()
			f(t, rand.New(rand.NewPCG(seed+1, 0)))
		})
	}
}

// plan runs apply, or diff without differences, and returns the plan.
func (c *Cluster) plan(command string) (p adminapi.Plan) {
	c.t.Helper()
	c.RunJSON(&p, strings.Fields(command)...)
	return p
}

// configChanges returns the audit events of the changes that users and files made, oldest first.
func (c *Cluster) configChanges() []adminapi.AuditRow {
	c.t.Helper()
	page, _, err := c.Client().Audit(c.t.Context(), &adminapi.AuditRequest{Oldest: true, Limit: adminapi.MaxAuditRows})
	if err != nil || page.Next != "" {
		c.t.Fatalf("cannot read the whole audit log: %v, next page %q", err, page.Next)
	}
	return slices.DeleteFunc(page.Items, func(e adminapi.AuditRow) bool {
		return !strings.HasPrefix(e.ID, "s-") || strings.HasPrefix(e.User, "node:")
	})
}

// checkExport reports the first document of the export that differs from want.
func (c *Cluster) checkExport(when, want string, flags ...string) {
	c.t.Helper()
	if got := c.must(append([]string{"export"}, flags...)...); got != want {
		c.t.Errorf("the export %s differs %s", when, firstDifference(strings.Split(got, "\n---\n"), strings.Split(want, "\n---\n")))
	}
}

// checkUnchangedBy checks that diff finds no difference from file, and that apply writes nothing.
func (c *Cluster) checkUnchangedBy(file string) {
	c.t.Helper()
	before := len(c.configChanges())
	for _, command := range []string{"diff", "apply"} {
		if p := c.plan(command + " -f " + file); p.Applied || len(p.Changes) > 0 || p.Unchanged == 0 {
			c.t.Errorf("%s -f %s = %+v, want only unchanged objects", command, file, p)
		}
	}
	if added := c.configChanges()[before:]; len(added) > 0 {
		c.t.Errorf("apply -f %s wrote %+v", file, added)
	}
}

// checkExportApplies checks that applying the export changes nothing, and that --adopt changes only
// the owners. It returns the export.
func (c *Cluster) checkExportApplies() string {
	c.t.Helper()
	export := c.must("export")
	c.write("export.yaml", export)
	c.checkUnchangedBy("export.yaml")
	p := c.plan("apply -f export.yaml --adopt")
	if !p.Applied || p.Unchanged > 0 || slices.ContainsFunc(p.Changes, func(ch adminapi.PlannedChange) bool { return ch.Action != adminapi.PlanAdopt }) {
		c.t.Errorf("apply --adopt = %+v, want every object adopted", p)
	}
	c.checkUnchangedBy("export.yaml")
	c.checkExport("after --adopt", export)
	return export
}

// A randomState creates random objects of every kind with single commands.
type randomState struct {
	*Cluster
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
	s.t.Helper()
	for _, flags := range optional {
		command += " " + s.pick("", flags)
	}
	s.t.Log(command)
	args := strings.Fields(command)
	for i := range args {
		args[i] = strings.ReplaceAll(args[i], "~", " ")
	}
	return s.must(args...)
}

// addUpstreams creates credentials, upstreams for the server at url, and virtual servers.
func (s *randomState) addUpstreams(url string) (upstreams []string) {
	credentials := s.names("key")
	for _, name := range credentials {
		s.secrets[name] = plantedWord()
		s.write(name, s.secrets[name])
		s.run("credentials add " + name + " " + s.pick("--value-file", "--header X-Api-Key --value-file") + " " + name)
	}
	s.secrets["oauth"] = plantedWord()
	s.write("oauth", s.secrets["oauth"])
	s.run("credentials add oauth --client-id gateway --client-secret-file oauth --token-url "+url+"/token", "--scope b --scope a", "--resource "+url)

	upstreams = s.names("up")
	for i, name := range upstreams {
		address := url + "/mcp"
		if i == 0 {
			address += "?api_key=" + plantedWord()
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
			"--meta team="+s.pick("no", "007", "a:~#b"), "--forward-header x-tenant", "--protocol-version "+s.pick("auto", legacyEra), "--disabled")
		if s.rng.IntN(2) == 0 {
			s.run("upstreams cache "+name+" --ttl 5m --tool "+s.pick("echo", "a*"), "--lists", public, "--max-size 9", "--write through", "--ignore-events")
		}
		s.shows = append(s.shows, "upstreams show "+name)
	}
	s.addCommand("kid")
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
			"--for "+s.pick("ann", "corp#ann"), "--client app", "--scope read", "--sessions memory", "--expires 36h")
	}
	for _, name := range s.names("limit") {
		s.run(fmt.Sprintf("limits put %s --limit %d --window %s", name, 1000+s.rng.IntN(1e8), s.pick("1500ms", "1m --burst 50", "48h")),
			"--per "+s.pick("user", "tool,client"), "--on "+resource(), "--for "+subject(name), "--failure-mode refuse")
	}
	for range 3 {
		s.run("tools hide " + s.pick("kid__slow", "kid__s*", "*__write_*", "--server "+s.pick(upstreams...)))
	}
	s.run("tools unhide " + s.pick("kid__slow", "kid__summarize"))
	s.write("firewall.yaml", s.pick("default: allow\nrules: [{action: deny, protocol: tcp, source: 192.0.2.0/24, port: mcp, comment: guests}]",
		"default: deny\nrules: [{action: allow, protocol: tcp, source: 127.0.0.1, port: admin}, {action: allow, protocol: tcp, source: 127.0.0.0/8, port: mcp}]"))
	s.run("firewall put firewall.yaml")
	s.write("rules.yaml", "[{on: [server/kid], arguments: hashed, before: true}, {subjects: [token/token0], level: none}]")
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
			file, secret := filepath.Join(s.dir, m[2]), s.secrets[m[2]]
			s.write(m[2], secret)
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
	forEachSeed(t, 3, func(t *testing.T, rng *rand.Rand) {
		_, url := demoAt(t)
		source, target := NewCluster(t, "source", 1), NewCluster(t, "target", 1)
		for _, c := range []*Cluster{source, target} {
			c.commands("kid: " + programFor(t, url) + "\n")
			c.trustCorp()
			c.StartAll()
		}
		s := &randomState{Cluster: source, rng: rng, secrets: make(map[string]string)}
		s.addPolicy(s.addUpstreams(url))
		pid := func(c *Cluster) int { // of the process that serves a call
			if _, err := startGoClient(t, "kid", "http://"+c.nodes[0].mcp+"/servers/kid/mcp", c.token, legacyEra).tool(t.Context(), "add", map[string]any{"a": 1, "b": 2}); err != nil {
				t.Fatal(err)
			}
			return c.Process("kid").PID
		}

		sourcePID, export := pid(source), source.checkExportApplies()
		for _, kind := range adminapi.DocumentKindNames() {
			if !strings.Contains("\n"+export, "\nkind: "+kind+"\n") {
				t.Errorf("the export has no %s", kind)
			}
		}
		source.write("same-secrets.yaml", s.supplySecrets(export, "credential", "upstream"))
		source.checkUnchangedBy("same-secrets.yaml")

		target.write("export.yaml", export)
		if _, message, code := target.Run("apply", "-f", "export.yaml"); code == 0 || !strings.Contains(message, "no secret to keep") {
			t.Errorf("apply without the secrets: exit %d\n%s", code, message)
		}
		target.write("all.yaml", s.supplySecrets(export, "credential", "upstream", "token"))
		outputs := map[string]string{"export": export, "diff": target.says(1, "diff -f all.yaml"), "apply": target.must("apply", "-f", "all.yaml", "-o", "json")}
		target.checkExport("in the copy", s.supplySecrets(export, "token"))
		// Two exports would also be equal if both omitted a field.
		ignored := strings.Fields("revision created updated at last_used catalogue health state listed bytes tokens nodes") // times and run-time state
		for _, show := range s.shows {
			var want, got any
			source.RunJSON(&want, strings.Fields(show)...)
			target.RunJSON(&got, strings.Fields(show)...)
			for _, difference := range append(lost(show, want, got, ignored), lost(show+" (reversed)", got, want, ignored)...) {
				t.Error(difference)
			}
		}

		targetPID := pid(target)
		target.checkUnchangedBy("all.yaml")
		if pid(source) != sourcePID || pid(target) != targetPID {
			t.Error("an apply without changes restarted the stdio server")
		}
		for _, c := range []*Cluster{source, target} {
			outputs["audit log of "+c.name], outputs["log of "+c.name] = c.must("audit", "ls", "--limit", "1000", "-o", "json"), c.nodes[0].output.String()
		}
		for what, text := range outputs {
			for name, secret := range s.secrets {
				if strings.Contains(text, secret[strings.LastIndex(secret, "=")+1:]) { // of a URL, only the key
					t.Errorf("the %s contains the secret of %s", what, name)
				}
			}
		}
	})
}

// checkApplyNeedsAnUpgrade checks apply, diff and export at n3, while n1 and n2 run the newest
// release.
func (c *Cluster) checkApplyNeedsAnUpgrade() {
	c.t.Helper()
	at := " --addr " + c.nodes[2].admin + " --timeout 3s"
	export := c.must("export", "--addr", c.nodes[2].admin)
	if !strings.Contains(export, "kind: upstream") {
		c.t.Errorf("the export has no upstream:\n%s", export)
	}
	c.write("export.yaml", export)
	c.says(0, "diff -f export.yaml"+at)
	c.write("new.yaml", "{kind: limit, name: declared, spec: {limit: 5, window: 1m}}")
	c.says(1, "diff -f new.yaml"+at, "declared")
	_, message, code := c.Run(strings.Fields("apply -f new.yaml" + at)...)
	if code == 0 || !strings.Contains(message, "requires cluster version 3") || !strings.Contains(message, "upgrade n1, n2") {
		c.t.Errorf("apply in a mixed cluster: exit %d\n%s", code, message)
	}
	c.checkExport("after a rejected apply", export, "--addr", c.nodes[2].admin)
}

// serveTools starts an MCP server whose tools return the X-Api-Key header, and returns its URL.
func serveTools(t *testing.T, names ...string) string {
	server := mcp.NewServer(&mcp.Implementation{Name: "tools", Version: "1"}, nil)
	for _, name := range names {
		server.AddTool(&mcp.Tool{Name: name, InputSchema: json.RawMessage(`{"type":"object"}`)}, func(_ context.Context, r *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
			return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: "key=" + r.Extra.Header.Get("X-Api-Key")}}}, nil
		})
	}
	_, url := serveAt(t, func(string) http.Handler { return oauthtest.Streamable(true)(server) })
	return url
}

func TestCompanySampleControlsCalls(t *testing.T) {
	t.Parallel()
	c, secret := NewCluster(t, "e2e", 1), plantedWord()+plantedWord()+plantedWord()
	c.write("issuer", secret)
	c.settings = []string{"auth.issuers.corp.issuer=https://login.example", "auth.issuers.corp.audience=mcp", "auth.issuers.corp.secret_file=" + filepath.Join(c.dir, "issuer")}
	c.StartAll()
	local := strings.NewReplacer("https://crm.example", serveTools(t, "search_customers", "update_customer", "delete_customer"), "https://wiki.example", serveTools(t, "read"))
	files, _ := filepath.Glob("../../docs/samples/company/*.yaml") // the pattern is valid
	for _, file := range files {
		text := local.Replace(readPage(t, "docs/samples/company/"+filepath.Base(file)))
		if remote := regexp.MustCompile(`url: .?https://.*`).FindString(text); remote != "" {
			t.Fatalf("%s: no local server replaces %s", file, remote)
		}
		c.write("company/"+filepath.Base(file), text)
	}
	apply := c.command("apply", "-f", filepath.Join(c.dir, "company"), "--wait")
	apply.Env = append(apply.Env, "CRM_API_KEY=crm-key")
	if out, err := apply.CombinedOutput(); err != nil {
		t.Fatalf("apply: %v\n%s", err, out)
	}

	for _, want := range []struct{ group, endpoint, allowed, denied string }{
		{"support", "/servers/helpdesk/mcp", "read search_customers", "update_customer delete_customer"},
		{"support", "/mcp", "wiki__read", "crm__search_customers crm__update_customer"},
		{"sales", "/mcp", "crm__search_customers crm__update_customer wiki__read", "crm__delete_customer"},
		{"platform", "/servers/crm/mcp", "search_customers update_customer", "delete_customer"},
		{"interns", "/mcp", "wiki__read", "crm__search_customers"},
	} {
		token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{
			"iss": "https://login.example", "aud": "mcp", "sub": "in-" + want.group, "groups": []string{want.group}, "exp": time.Now().Add(time.Hour).Unix(),
		}).SignedString([]byte(secret))
		if err != nil {
			t.Fatal(err)
		}
		g, allowed := startGoClient(t, want.group, "http://"+c.nodes[0].mcp+want.endpoint, token, legacyEra), strings.Fields(want.allowed)
		if list, err := g.ListTools(t.Context(), nil); err != nil {
			t.Errorf("%s at %s: %v", want.group, want.endpoint, err)
		} else if !slices.Equal(namesOf(list), allowed) {
			t.Errorf("%s at %s lists %v, want %v", want.group, want.endpoint, namesOf(list), allowed)
		}
		for _, tool := range allowed {
			key := "key="
			if strings.Contains(tool, "customer") { // the wiki must not receive the key
				key += "crm-key"
			}
			if got, err := g.tool(t.Context(), tool, nil); got != key {
				t.Errorf("%s calls %s at %s: %q, %v, want %q", want.group, tool, want.endpoint, got, err, key)
			}
		}
		for tool := range strings.FieldsSeq(want.denied) {
			if _, err := g.tool(t.Context(), tool, nil); err == nil {
				t.Errorf("%s can call %s at %s", want.group, tool, want.endpoint)
			}
		}
	}
}

func TestDeclaredLoginRegistersOnceAndIsRevokedByPruning(t *testing.T) {
	t.Parallel()
	c := newLoginCluster(t).start()
	var p provider
	var requests atomic.Int64
	_, p.url = serveAt(t, func(address string) http.HandlerFunc {
		p.Provider = oauthtest.NewProvider(address, time.Hour)
		return func(w http.ResponseWriter, r *http.Request) {
			requests.Add(1)
			p.ServeHTTP(w, r)
		}
	})
	_, url := p.protect(t, oauthtest.Streamable(true))
	c.write("notes.yaml", "{kind: credential, name: notes, spec: {kind: login, login: {personal: true}}}\n---\n"+
		"{kind: upstream, name: notes, spec: {url: '"+url+"', credential: notes}}")
	digest := regexp.MustCompile(`plan \w{32}`).FindString(c.says(1, "diff -f notes.yaml", "notes"))
	if n := requests.Load(); n > 0 {
		t.Errorf("diff sent %d requests to the provider", n)
	}
	c.plan("apply -f notes.yaml --" + digest)
	alice := c.user("alice")
	c.SameDigest(0, 1, 2)
	alice.connect("notes")
	alice.settles(t, "notes", `"text":"alice"`)

	before := requests.Load()
	c.checkUnchangedBy("notes.yaml")
	c.write("export.yaml", c.must("export"))
	c.checkUnchangedBy("export.yaml")
	alice.wants(t, "notes", "")
	if n, counts := requests.Load()-before, p.Counts(); n > 0 || counts.Registrations != 1 || counts.Revocations > 0 {
		t.Errorf("applies without changes sent %d requests to the provider, which counts %+v", n, counts)
	}

	c.write("empty.yaml", "[]")
	const prune = "apply -f empty.yaml --owner default --prune --allow-empty"
	if _, message, code := c.Run(strings.Fields(prune)...); code == 0 || !strings.Contains(message, "--force") {
		t.Errorf("pruning a login with accounts: exit %d\n%s", code, message)
	}
	c.plan(prune + " --force")
	eventually(t, "the provider revokes the grant", func() bool { return p.Counts().Revocations == 1 })
	alice.settles(t, "notes", "404 ")
}
