package cli

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/fault"
)

func TestAdviceToChangeANodesFilesGetsTheStepsOfInit(t *testing.T) {
	dir := t.TempDir()
	generated := filepath.Join(dir, SharedFile)
	if err := os.WriteFile(generated, []byte(GeneratedHeader), 0o600); err != nil {
		t.Fatal(err)
	}
	evidence := map[string]func(*App){
		"none":          func(a *App) { a.fromInit.checkCAFile(filepath.Join(dir, "pki", "ca.crt")) },
		"context":       func(a *App) { a.fromInit.checkCAFile(filepath.Join(dir, "ca.crt")) },
		"configuration": func(a *App) { a.CheckGenerated([]string{generated}) },
		"certificate": func(a *App) {
			_ = a.fromInit.checkConnection(tls.ConnectionState{PeerCertificates: []*x509.Certificate{{DNSNames: []string{"prod" + SharedNameSuffix}}}})
		},
	}
	for advice, want := range map[string]string{
		"set auth.sign_in on every node":                                                    "merge the change",
		"a private address also needs upstreams.allow_private":                              "merge the change",
		"raise memory_limit in upstreams.commands":                                          "merge the change",
		"add its file to the configuration of every node":                                   "merge the change",
		"add these lines to the nodes' configuration":                                       "merge the change",
		"make the files agree; then run: mcpraft config reload":                             "merge the change",
		"add it to upstreams.commands in the configuration of each node that should run it": "--command NAME",
		"to replace the token, change the file in auth.bootstrap_token_file on every node":  "--replace-token",
		"issue a new certificate with `mcpraft cluster cert issue n1 --replace`":            "--renew",
		"create a new CA with `mcpraft cluster cert init`":                                  "--replace-ca",
		"renew it with `mcpraft init DIRECTORY --renew` or `mcpraft cluster cert issue`":    "",
		"to get access, run: mcpraft auth roles set ops --permissions upstreams.put":        "",
		"n1: reloaded log.level":                                                            "",
		"the user was blocked on every node":                                                "",
	} {
		for name, learn := range evidence {
			for _, output := range []func(*App){
				func(a *App) { a.Fail(fault.New(fault.Invalid, "failed").WithHint("%s", advice)) },
				func(a *App) { a.Advise("%s", advice); a.Advise("%s", advice) },
				func(a *App) { _ = a.Show(nil, func(p *Page) { p.Advise("%s", advice) }) },
			} {
				var out bytes.Buffer
				a := &App{Stdout: &out, Stderr: &out, Getenv: func(string) string { return "" }, Flags: GlobalFlags{Output: FormatTable}}
				learn(a)
				output(a)
				parts := strings.Split(out.String(), "this cluster is from mcpraft init")
				if wanted := name != "none" && want != ""; wanted != (len(parts) == 2) || len(parts) > 2 ||
					wanted && (!strings.Contains(parts[1], want) || strings.Contains(parts[1], dir) != (name == "context")) {
					t.Errorf("with evidence %s, got:\n%s", name, &out)
				}
			}
		}
	}
}
