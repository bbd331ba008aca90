package kubernetes

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/modelcontextprotocol/go-sdk/mcp"
	"golang.org/x/oauth2"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/logintest"
	"github.com/mcpraft/mcpraft/test/internal/procs"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

const (
	audience      = "https://mcp.example.org"
	podsIssuer    = "https://kubernetes.default.svc.cluster.local"
	actionsIssuer = "https://token.actions.githubusercontent.com"
)

// guideCommand returns the arguments of the guide's command that starts with prefix.
func guideCommand(t *testing.T, prefix string) []string {
	guide := strings.NewReplacer("\\\n", "", "'", "").Replace(clustertest.ReadRepoFile(t, "docs/guides/workloads.md"))
	line := regexp.MustCompile(regexp.QuoteMeta(prefix) + "[^`\n]*").FindString(guide)
	if line == "" {
		t.Fatalf("the guide has no command %s", prefix)
	}
	return strings.Fields(line)[1:]
}

// startAPIServer starts etcd and kube-apiserver on loopback, with a certificate from the CA of c.
func startAPIServer(c *clustertest.Cluster, bin string) (address string, kubectl func(args ...string) string) {
	t, addrs := c.T, clustertest.FreeAddrs(c.T, 3)
	key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader) // never fails
	der, _ := x509.MarshalECPrivateKey(key)
	c.WriteFile("accounts.key", string(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der})))
	c.WriteFile("tokens.csv", c.Token+",admin,admin,system:masters\n")
	etcd, peer, address := "http://"+addrs[0], "http://"+addrs[1], "https://"+addrs[2]
	procs.StartProgram(t, "etcd", c.Dir, filepath.Join(bin, "etcd"), "--listen-client-urls="+etcd, "--advertise-client-urls="+etcd,
		"--listen-peer-urls="+peer, "--initial-advertise-peer-urls="+peer, "--initial-cluster=default="+peer)
	procs.AwaitListener(t, addrs[0])
	server := procs.StartProgram(t, "kube-apiserver", c.Dir, filepath.Join(bin, "kube-apiserver"), "--etcd-servers="+etcd,
		"--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none", "--secure-port="+procs.PortOf(addrs[2]),
		"--tls-cert-file="+filepath.Join(c.Nodes[0].Dir, "node.crt"), "--tls-private-key-file="+filepath.Join(c.Nodes[0].Dir, "node.key"),
		"--token-auth-file=tokens.csv", "--anonymous-auth=false", "--authorization-mode=RBAC", "--service-cluster-ip-range=10.0.0.0/24",
		"--service-account-issuer="+podsIssuer, "--service-account-key-file=accounts.key", "--service-account-signing-key-file=accounts.key")
	t.Cleanup(server.Kill) // a graceful stop waits for watches
	flags := []string{"--server=" + address, "--token=" + c.Token, "--certificate-authority=" + filepath.Join(c.Dir, "ca.crt")}
	procs.AwaitListener(t, addrs[2])
	clustertest.Eventually(t, "kube-apiserver is ready", func() bool {
		cmd := exec.CommandContext(t.Context(), filepath.Join(bin, "kubectl"), append(flags, "get", "--raw", "/readyz")...)
		cmd.Env = clustertest.Environment(c.Dir)
		return cmd.Run() == nil
	})
	return address, func(args ...string) string {
		return procs.RunProgram(c, nil, filepath.Join(bin, "kubectl"), append(args, flags...)...)
	}
}

// A tokenFile stands for the file that the kubelet replaces.
type tokenFile struct{ atomic.Value }

func (f *tokenFile) Token() (*oauth2.Token, error) {
	return &oauth2.Token{AccessToken: f.Load().(string)}, nil
}

func TestWorkloadsGuide(t *testing.T) {
	bin := os.Getenv("KUBERNETES_BIN")
	if bin == "" {
		t.Skip("KUBERNETES_BIN names no directory: make workloads-proof")
	}
	c := &logintest.SignInCluster{LoginCluster: logintest.NewLoginCluster(t)}
	address, kubectl := startAPIServer(c.Cluster, bin)
	if discovery := kubectl(guideCommand(t, "kubectl get --raw /.well-known")...); !strings.Contains(discovery, podsIssuer) {
		t.Errorf("the discovery document is %s", discovery)
	}
	for _, namespace := range []string{"agents", "other"} {
		kubectl("create", "namespace", namespace)
		kubectl("create", "serviceaccount", "default", "--namespace", namespace)
	}
	github := fakes.StartProvider(t, time.Hour)
	c.WriteFile("cloud", "first")
	c.WriteFile("kubernetes.token", kubectl("create", "token", "default", "--namespace", "other")) // as the chart mounts it
	c.Settings = append(c.Settings, "access.mode=enforce", "upstreams.secrets.cloud.file="+filepath.Join(c.Dir, "cloud"))
	for name, settings := range map[string][]string{
		"pods": {
			"issuer=" + podsIssuer, "jwks_url=" + address + "/openid/v1/jwks", "claims.groups=kubernetes.io.namespace",
			"jwks_token_file=" + filepath.Join(c.Dir, "kubernetes.token"), "jwks_ca_file=" + filepath.Join(c.Dir, "ca.crt"),
		},
		"actions": {"issuer=" + actionsIssuer, "jwks_url=" + github.URL + "/keys", "require=repository_owner_id=1234", "claims.other=repository_id"},
	} {
		for _, setting := range append(settings, "audience="+audience, "advertise=false") {
			c.Settings = append(c.Settings, "auth.issuers."+name+"."+setting)
		}
	}
	c.StartNodes()
	c.AddOpen("wiki")
	c.Must(guideCommand(t, "mcpraft auth grant user group:pods")...)
	c.Must(guideCommand(t, "mcpraft auth grant user group:actions")...)

	podToken := func(flags ...string) string {
		return kubectl(append(guideCommand(t, "kubectl create token"), flags...)...)
	}
	jobToken := func(owner, repository string) string {
		return github.Sign(jwt.MapClaims{
			"iss": actionsIssuer, "aud": audience, "sub": "repo:acme/" + repository + ":ref:refs/heads/main", "repository_owner_id": owner, "repository_id": repository,
			"iat": time.Now().Unix(), "exp": time.Now().Add(5 * time.Minute).Unix(),
		})
	}
	pod := c.UserWith("pod", podToken())
	pod.Settles(t, "wiki", logintest.FromAnyone)
	c.UserWith("job", jobToken("1234", "5678")).Settles(t, "wiki", logintest.FromAnyone)
	for name, token := range map[string]string{
		"another namespace": podToken("--namespace", "other"), "another audience": kubectl("create", "token", "default", "--namespace", "agents"),
		"another repository": jobToken("1234", "9"), "another owner": jobToken("9", "5678"),
	} {
		if got := c.UserWith(name, token).Call(t.Context(), "wiki", "whoami"); !strings.HasPrefix(got, "40") {
			t.Errorf("%s: %s", name, got)
		}
	}

	var file tokenFile
	file.Store(pod.Token)
	client := &http.Client{Transport: &oauth2.Transport{Source: &file, Base: c.Transport}}
	session := pod.Dial(t, "", goclient.LegacyEra, nil, &mcp.StreamableClientTransport{Endpoint: c.URL + "/mcp", HTTPClient: client})
	file.Store(podToken())
	if got, err := session.Call(t.Context(), "wiki__whoami", nil); got != "anyone" {
		t.Errorf("with a renewed token: %q, %v", got, err)
	}

	res, err := client.Get(c.URL + "/.well-known/oauth-protected-resource")
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if metadata, _ := io.ReadAll(res.Body); res.StatusCode != http.StatusNotFound {
		t.Errorf("an issuer is advertised: %s", metadata)
	}

	_, warehouse := fakes.ServeAt(t, func(address string) http.Handler {
		return oauthtest.NewServer(address, "", func(token string) (user, scope string) { return token, "" }, oauthtest.Streamable(true))
	})
	add := guideCommand(t, "mcpraft upstreams add")
	add[3] = warehouse + "/mcp"
	c.Must(add...)
	admin := c.UserWith("admin", c.Token)
	admin.Settles(t, "warehouse", `"text":"first"`)
	c.WriteFile("cloud.new", "second")
	clustertest.MoveFile(t, filepath.Join(c.Dir, "cloud.new"), filepath.Join(c.Dir, "cloud"))
	admin.Settles(t, "warehouse", `"text":"second"`)
}
