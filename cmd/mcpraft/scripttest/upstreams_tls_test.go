package scripttest

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/command/upstreams"
)

func TestClientCertNeverReplacesCredential(t *testing.T) {
	t.Parallel()
	n := newRecoveringNode(t)
	defer startServer(t, n.file, n.flags...)()
	for _, name := range []string{"first", "second"} {
		public, private, _ := ed25519.GenerateKey(nil)
		template := &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().Add(time.Hour)}
		der, _ := x509.CreateCertificate(rand.Reader, template, template, public, private)
		key, _ := x509.MarshalPKCS8PrivateKey(private)
		n.write(name, upstreams.EncodePEM("CERTIFICATE", der)+upstreams.EncodePEM("PRIVATE KEY", key))
	}
	wantSubject := func(want string) {
		t.Helper()
		if _, out := n.exitOf("credentials", "show", "cert-crm"); !strings.Contains(out, want) {
			t.Errorf("credentials show lacks %s:\n%s", want, out)
		}
	}
	add := "upstreams add crm https://" + clitest.FreeAddrs(t, 1)[0] + "/mcp --client-cert " + n.path("second")

	n.run("credentials add cert-crm --client-cert " + n.path("first"))
	if code, out := n.exitOf(strings.Fields(add)...); code == 0 || !strings.Contains(out, "mcpraft credentials rm cert-crm") {
		t.Errorf("upstreams add: exit %d, %s", code, out)
	}
	wantSubject("CN=first")
	n.run("credentials rm cert-crm", add)
	wantSubject("CN=second")
}
