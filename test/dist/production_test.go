package dist

import (
	"crypto/tls"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/demo"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

// browser accepts the consent page of a sign-in, and follows the redirects back to the CLI.
const browser = `#!/bin/sh
get() { curl -fsSL -b /tmp/cookies -c /tmp/cookies "$@"; }
at=$(get -o /tmp/page -w '%{url_effective}' "$1")
action=$(sed -n 's/.*<form[^>]* action="\([^"]*\)".*/\1/p' /tmp/page | tail -1)
case $action in /*) at=https://mcp.example.org$action ;; ?*) at=$action ;; esac
get -d issuer=corp $(grep -o 'type="hidden" name="[^"]*" value="[^"]*"' /tmp/page | cut -d'"' -f4,6 | sed 's/"/=/; s/^/--data-urlencode /') "$at"
`

// A production is the setting of docs/operations/production.md.
type production struct {
	desk  *machine // the workstation and the load balancer
	nodes []*machine
	page  string // with the addresses of this test

	files    string // the directory with the public certificate
	upstream *demo.Server
	user     atomic.Value // the name of the user who signs in next
}

// newProduction provides the page's prerequisites, with a package on each machine.
func newProduction(t *testing.T, deb string) *production {
	backups := filepath.Join(t.TempDir(), "backups")
	must(t, "", `install -d -m 777 "$1"`, backups)
	files := made(t, "production", `ssh-keygen -q -t ed25519 -N '' -f id_ed25519; printf %s "$3" >browser
		openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=mcp.example.org \
			-addext "subjectAltName=DNS:mcp.example.org,IP:$2" -keyout mcp.key -out mcp.crt; cp -r . "$1"`, here, browser)
	all := bootImage(t, "debian-production", "ca-certificates,openssh-server,sudo,nginx,haproxy", "--bind="+backups+":/mnt/backups",
		"mcp.example.org", "node-1", "node-2", "node-3", "node-4")
	(&cluster{t: t, nodes: all}).all(aptInstall+`; systemctl stop nginx haproxy; cat "$2/mcp.crt" >>/etc/ssl/certs/ca-certificates.crt
		mkdir -p ~/.ssh; cp "$2/id_ed25519.pub" ~/.ssh/authorized_keys`, deb, files)
	p := &production{desk: all[0], nodes: all[1:], files: files}
	p.user.Store("operator")
	p.desk.must(`cd "$1"; cp id_ed25519 ~/.ssh; echo StrictHostKeyChecking accept-new >~/.ssh/config; install browser /usr/local/bin/xdg-open
		cp mcp.crt mcp.key /etc/nginx; cat mcp.crt mcp.key >/etc/haproxy/mcp.pem; echo client-secret >/corp.secret`, files)
	var upstream string
	p.upstream, upstream = serveDemo(t)
	p.page = strings.NewReplacer("https://id.example.org", p.serveProvider(t), "https://search.example/mcp", upstream, "10.0.0.9", p.desk.addr).Replace(readPage(t, "operations/production.md"))
	return p
}

func readPage(t *testing.T, name string) string {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(repository, "docs", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
}

// serveProvider returns the URL of an identity provider that signs in a member of the group platform.
func (p *production) serveProvider(t *testing.T) string {
	pair, err := tls.LoadX509KeyPair(filepath.Join(p.files, "mcp.crt"), filepath.Join(p.files, "mcp.key"))
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", here+":0")
	if err != nil {
		t.Fatal(err)
	}
	provider := oauthtest.NewProvider("https://"+l.Addr().String(), time.Hour)
	provider.SetClient("mcpraft", "client-secret")
	provider.SetGroups("operator", "platform")
	provider.SetGroups("alice", "platform")
	server := &httptest.Server{Listener: l, TLS: &tls.Config{Certificates: []tls.Certificate{pair}}, Config: new(http.Server)}
	server.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.URL.RawQuery += "&" + oauthtest.UserParam + "=" + p.user.Load().(string)
		provider.ServeHTTP(w, r)
	})
	server.StartTLS()
	t.Cleanup(server.Close)
	return server.URL
}

// follow runs the first code block after a heading of the page, on the workstation.
func (p *production) follow(heading string) string {
	p.desk.t.Helper()
	return p.followPage(p.page, heading)
}

func (p *production) followPage(page, heading string) string {
	t := p.desk.t
	t.Helper()
	_, rest, _ := strings.Cut(page, "## "+heading)
	_, rest, _ = strings.Cut(rest, "```sh\n")
	script, _, ok := strings.Cut(rest, "```")
	if !ok {
		t.Fatalf("the page has no commands under %q", heading)
	}
	output := p.desk.must(strings.NewReplacer("|| break", "", "doctor", "doctor || [ $? = 8 ]").Replace(script)) // doctor reports a slow machine
	t.Logf("%s%s", script, output)
	return output
}

func (p *production) awaitThreeVoters() {
	p.desk.t.Helper()
	p.desk.says(`export MCPRAFT_TOKEN_FILE=prod/secrets/token; echo voters=$(mcpraft cluster members -o json | grep -c '"voter": true'); mcpraft status`, "voters=3", "healthy")
}

func (p *production) callThrough(proxy, file string) {
	p.desk.t.Helper()
	p.startProxy(proxy, file)
	p.desk.says("MCPRAFT_MCP_ADDR=https://mcp.example.org mcpraft tools call search__echo text=hello && echo succeeded", "hello", "succeeded")
}

func (p *production) startProxy(proxy, file string) {
	p.desk.must(`systemctl stop nginx haproxy; cp prod/$2 prod/ca.crt /etc/$1; systemctl start $1`, proxy, file)
}

// setUp follows the numbered steps of the page.
func (p *production) setUp() {
	desk, t := p.desk, p.desk.t
	wantWords(t, p.follow("1."), "https://mcp.example.org/connections/-/callback")
	p.follow("2.")
	wantWords(t, p.nodes[0].must("stat -c '%U:%G %a' /etc/mcpraft/keys; systemctl is-enabled mcpraft"), "root:mcpraft 640", "enabled")
	p.startProxy("nginx", "nginx.conf")
	p.awaitThreeVoters()
	p.follow("4.")
	t.Log(desk.must("ssh node-1 sudo -u mcpraft mcpraft doctor --config /etc/mcpraft/mcpraft.yaml || [ $? = 8 ]"))
	p.follow("5.")
	wantWords(t, desk.must("mcpraft auth whoami"), oauthtest.Subject("operator"))
	p.callThrough("nginx", "nginx.conf")
	p.callThrough("haproxy", "haproxy.cfg")
}

func TestProductionPageWorksAsWritten(t *testing.T) {
	p := newProduction(t, released(t, "*.deb"))
	desk := p.desk
	p.setUp()

	t.Log("rejected bundles")
	output, _ := desk.try("ssh node-1 sudo mcpraft setup --bundle - <prod/node-2.tar")
	wantWords(t, output, "belongs to node-1")
	output, _ = desk.try(`ssh node-1 'umask 077; echo x >/etc/root-only'; cp -a prod copy; sed -i s,/etc/mcpraft/corp.secret,/etc/root-only, copy/shared.yaml
		mcpraft init copy --context copy >/dev/null; ssh node-1 sudo mcpraft setup --bundle - <copy/node-1.tar`)
	wantWords(t, output, "permission denied", "nothing was changed")

	t.Log("a reload, and a restart")
	before := p.nodes[0].process()
	desk.must("echo 'log: {level: warn}' >>prod/shared.yaml")
	p.followPage(readPage(t, "operations/cluster.md"), "Renew certificates")
	if wantWords(t, p.follow("2."), "reloaded node-1", "node.crt"); p.nodes[0].process() != before {
		t.Error("a reloadable change restarted the node")
	}
	desk.must("mcpraft pitr label three-nodes")
	wantWords(t, p.followPage(readPage(t, "operations/cluster.md"), "Replace a node"), "revoked")
	p.nodes[2].must("systemctl stop mcpraft; rm -r /var/lib/mcpraft; systemctl start mcpraft")
	p.nodes[2].says("journalctl -u mcpraft; systemctl status mcpraft", "certificate of node-3 was revoked")
	p.nodes[2].must("systemctl stop mcpraft")
	desk.must("sed -i /node-3/d prod/shared.yaml")
	p.page = strings.ReplaceAll(p.page, "node-3", "node-4")
	p.follow("Change")
	wantWords(t, p.follow("2."), "restarted node-1")
	p.awaitThreeVoters()

	t.Log("the loss of every node")
	desk.must("mcpraft backup run; mcpraft keys kit verify prod/secrets/recovery.kit; mcpraft pitr flush; rm prod/*.tar")
	(&cluster{t: t, nodes: p.nodes}).all("systemctl stop mcpraft; rm -r /var/lib/mcpraft /etc/mcpraft/*")
	p.follow("Change")
	p.follow("2.")
	wantWords(t, p.nodes[0].must("mcpraft pitr restore --to-label three-nodes --config /etc/mcpraft/mcpraft.yaml --into /tmp/copy --dry-run"), "node-3 had its certificates revoked")
	p.followPage(readPage(t, "operations/restore.md"), "Restore a lost cluster")
	p.awaitThreeVoters()
	desk.must("mcpraft login --sso")
	p.callThrough("nginx", "nginx.conf")
}
