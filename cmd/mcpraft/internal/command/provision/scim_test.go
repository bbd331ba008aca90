package provision

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

const (
	signInFlags = "--nodes a,b,c --backup none --public-url https://mcp.example.org/gateway --client-id x --client-secret-file ~/secret --issuer "
	withIssuer  = signInFlags + "https://id.example.org"
	scimSecret  = "corp.scim.secret"
)

// wantSCIM returns the tokens, after it checks that every node gets them and that init printed none.
func (w *workstation) wantSCIM(count int) []string {
	w.t.Helper()
	text := w.text(secretsDir + scimSecret)
	for _, node := range []string{"a", "b", "c"} {
		if w.unpack(node).Auth.Issuers["corp"].SCIM.TokenFile == "" || string(w.bundle(node)[scimSecret]) != text {
			w.t.Fatalf("%s lacks the token", node)
		}
	}
	tokens := strings.Fields(text)
	if info, _ := os.Stat(w.path(secretsDir + scimSecret)); len(tokens) != count || info.Mode().Perm() != private {
		w.t.Fatalf("got %d tokens with mode %v", len(tokens), info.Mode())
	}
	if strings.Contains(w.output.String()+w.text(sharedFile), tokens[count-1]) {
		w.t.Fatal("the token was disclosed")
	}
	return tokens
}

func TestSCIMIsEnabledInAnyRunAndRetainsItsToken(t *testing.T) {
	for _, runs := range [][]string{
		{withIssuer + " --scim corp"},
		{withIssuer, "--scim corp"},
		{withIssuer, withIssuer + " --scim corp"},
		{signInFlags + "https://login.microsoftonline.com/t/v2.0 --scim corp"},
		{signInFlags + "https://login.partner.microsoftonline.cn/t/v2.0 --scim corp"},
	} {
		w := newWorkstation(t)
		for _, flags := range runs {
			w.must(w.run(flags))
		}
		if output := w.output.String(); !strings.Contains(output, "https://mcp.example.org/gateway/scim/corp/v2") || !strings.Contains(output, w.path(secretsDir+scimSecret)) ||
			strings.Contains(output, "objectId") != strings.Contains(runs[0], "microsoft") {
			t.Errorf("%q printed:\n%s", runs, output)
		}
		w.wantSCIM(1)
		before := w.text("a.tar")
		for _, flags := range append(runs, "", "--scim corp") {
			if w.must(w.run(flags)); w.text("a.tar") != before {
				t.Errorf("init %s changed the bundle", flags)
			}
		}
	}
}

func TestSCIMTokenIsReplacedInTwoStages(t *testing.T) {
	const start, finish = "--scim corp --replace-scim-token start", "--scim corp --replace-scim-token finish"
	w := newWorkstation(t)
	w.must(w.run(withIssuer + " --scim corp"))
	old := w.wantSCIM(1)[0]
	w.must(os.Rename(w.path("secrets/keys"), w.path("keys")))
	w.fails(start, "cannot read secrets/keys")
	w.must(os.Rename(w.path("keys"), w.path("secrets/keys")))
	w.wantSCIM(1)

	w.must(w.run(start))
	next := w.wantSCIM(2)[1]
	for _, flags := range []string{start, ""} {
		w.must(w.run(flags))
		if both := w.wantSCIM(2); both[0] != old || both[1] != next || next == old || !strings.Contains(w.output.String(), finish) {
			t.Errorf("init %s printed:\n%s", flags, w.output)
		}
	}
	for range 2 {
		if w.must(w.run(finish)); w.wantSCIM(1)[0] != next {
			t.Error("finish retained the wrong token")
		}
	}

	w.must(os.Remove(w.path(secretsDir + scimSecret)))
	for _, flags := range []string{"", "--scim corp", finish} {
		w.fails(flags, "cannot read secrets/"+scimSecret)
	}
	w.must(w.run(start))
	w.wantSCIM(1)
}

func TestInvalidSCIMFlagsChangeNothing(t *testing.T) {
	w := newWorkstation(t)
	for _, flags := range []string{"--nodes a --backup none --scim corp", withIssuer + " --scim okta"} {
		if w.fails(flags, "needs --issuer"); w.has(".") {
			t.Fatalf("init %s created the directory", flags)
		}
	}
	w.must(w.run(signInFlags + "https://login.microsoftonline.com/t/v2.0"))
	rejects := func(flags, want string) {
		t.Helper()
		before := w.text(sharedFile)
		if w.fails(flags, want); w.text(sharedFile) != before || w.has(secretsDir+scimSecret) {
			t.Fatalf("init %s changed a file", flags)
		}
	}
	rejects("--scim=", "must not be empty")
	rejects("--scim ../x", "must be an entry of auth.issuers")
	rejects("--replace-scim-token start", "requires --scim")
	rejects("--scim corp --replace-scim-token switch", "start or finish")
	rejects("--scim corp --replace-scim-token start", "have no token")
	w.edit(`    corp:\n`, "    corp:\n      scim: {token_file: /etc/mcpraft/token}\n")
	rejects("--scim corp --replace-scim-token start", "have no token")
	w.edit(` +(scim: |subject: oid).*\n`, "") // as an earlier release wrote it
	rejects("--scim corp", "identifies users by oid")
}

func TestProxiesPassTheLargestSCIMRequest(t *testing.T) {
	w := newWorkstation(t)
	w.must(w.run("--nodes a --backup none"))
	for name, settings := range map[string][]string{
		nginxFile:   {"client_max_body_size 0;", "proxy_read_timeout 1h;", "location / {"},
		haproxyFile: {"timeout server 1h"},
	} {
		sample, err := os.ReadFile("../../../../../docs/samples/" + name)
		w.must(err)
		for _, setting := range settings {
			if line := regexp.MustCompile(`(?m)^ *` + regexp.QuoteMeta(setting)); !line.Match(sample) || !line.MatchString(w.text(name)) {
				t.Errorf("%s or its sample lacks %s", name, setting)
			}
		}
	}
}
