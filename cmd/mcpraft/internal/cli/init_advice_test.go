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
	for step, want := range map[fault.Step]string{
		fault.StepConfigure:        "merge the change",
		fault.StepAddCommand:       "--command NAME",
		fault.StepAddRootKey:       "secrets/keys --add",
		fault.StepReplaceToken:     "--replace-token",
		fault.StepRenewCertificate: "--renew",
		fault.StepReplaceCA:        "--replace-ca",
		fault.StepRepeatRequest:    "",
		"":                         "",
	} {
		for name, learn := range evidence {
			for _, output := range []func(*App){
				func(a *App) {
					a.Fail(fault.New(fault.Invalid, "failed").WithStep(step).WithHint("set auth.sign_in on every node"))
				},
				func(a *App) { a.NoteInitAdvice(step); a.NoteInitAdvice(step) },
				func(a *App) { _ = a.Show(nil, func(p *Page) { p.MarkStep(step) }) },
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
