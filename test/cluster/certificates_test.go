package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

func TestEveryNodeReportsAnExpiringCertificate(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.Start(t, 3)
		crt, key := filepath.Join(c.Dir, "public.crt"), filepath.Join(c.Dir, "public.key")
		issue := func(validity time.Duration) {
			pair, err := c.CA.Issue("public", nil, validity)
			if err == nil {
				err = pair.Write(crt, key, true)
			}
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(2 * time.Second)
		}
		want := func(text string) {
			t.Helper()
			for i := range c.Nodes {
				s, _, err := c.Client(i).ClusterStatus(t.Context(), new(adminapi.ClusterStatusRequest))
				lines := strings.Join(append(s.Problems, s.Notices...), "\n")
				if err != nil || !strings.Contains(lines, text) || strings.Count(lines, "certificate of") != min(1, len(text)) {
					t.Fatalf("node %d reports %q, %v; want %q", i, lines, err, text)
				}
			}
		}
		issue(0)
		config, err := os.ReadFile(c.Nodes[2].ConfigFile())
		if err != nil {
			t.Fatal(err)
		}
		public := strings.NewReplacer("  mcp: {", "  mcp: {tls: public, ", "  profiles:\n", "  profiles:\n    public: {cert_file: "+crt+", key_file: "+key+"}\n")
		if err := os.WriteFile(c.Nodes[2].ConfigFile(), []byte(public.Replace(string(config))), 0o600); err != nil {
			t.Fatal(err)
		}
		c.StopAndStart(2)
		c.Ready(2)
		want("")

		issue(10 * time.Second)
		want("n3: the certificate of listen.mcp.tls expires at ")
		time.Sleep(10 * time.Second)
		want("n3: the certificate of listen.mcp.tls expired at ")
		if alarms := c.Status(2).Alarms; len(alarms) != 1 || !strings.Contains(alarms[0], "replace "+crt) {
			t.Errorf("the alarms are %q", alarms)
		}
		c.WriteFile("public.crt", string(c.CA.Pair().Cert)) // valid, but not for the key
		time.Sleep(2 * time.Second)
		want("listen.mcp.tls expired at ")
		issue(time.Nanosecond)
		want("listen.mcp.tls expired at ")
		c.Nodes[2].Says("loaded a certificate that clients will reject")
		issue(0)
		want("")

		issue(10 * time.Second)
		c.Run("upstreams", "add", "crm", "https://10.0.0.99/mcp", "--client-cert", crt, "--client-key", key)
		issue(0)
		c.AwaitApplied()
		want("the certificate of upstreams.crm.client_credential expires at ")
		c.Run("upstreams", "set", "crm", "--client-cert", crt, "--client-key", key)
		c.AwaitApplied()
		want("")
	})
}
