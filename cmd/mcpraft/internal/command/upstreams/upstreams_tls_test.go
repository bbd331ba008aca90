package upstreams

import "testing"

func TestConnectionFixNamesTheFlag(t *testing.T) {
	for reason, want := range map[string]string{
		"it refused the request (HTTP 421)":                 "--host-header localhost:PORT",
		`upstream "crm" rejected the request (HTTP 421)`:    "--host-header localhost:PORT",
		"it rejected the client certificate":                "--client-cert FILE --client-key FILE",
		"x509: certificate signed by unknown authority":     "--server-ca FILE",
		"x509: certificate is valid for a.example, not b.x": "--server-name NAME",
		"cannot use the pinned protocol version 2026-07-28": "--protocol-version auto",
		"--balance dns needs a name that resolves":          "--url URL",
		"--balance urls needs a separate URL":               "--url URL --fallback-url URL",
		"it requires a client certificate":                  "--client-cert FILE --client-key FILE",
	} {
		if got := connectionFix("crm", reason); got != "to fix this, run: mcpraft upstreams set crm "+want {
			t.Errorf("%s: %q", reason, got)
		}
	}
}
