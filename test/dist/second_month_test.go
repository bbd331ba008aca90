package dist

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/trial"
	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

// stdioServer is an MCP server whose tool returns the variable API_KEY. The machines have no
// interpreter other than the shell.
const stdioServer = `#!/bin/sh
while read -r line; do
	id=$(echo "$line" | grep -oE '"id":("[^"]*"|[0-9]+)' | head -1)
	case $line in
	*'"initialize"'*) r='"result":{"protocolVersion":"2025-06-18","capabilities":{"tools":{}},"serverInfo":{"name":"files","version":"1"}}' ;;
	*'"tools/list"'*) r='"result":{"tools":[{"name":"key","inputSchema":{"type":"object"}}]}' ;;
	*'"tools/call"'*) r='"result":{"content":[{"type":"text","text":"'$API_KEY'"}]}' ;;
	*'"ping"'*) r='"result":{}' ;;
	*) r='"error":{"code":-32601,"message":"unknown method"}' ;;
	esac
	[ -z "$id" ] || echo "{\"jsonrpc\":\"2.0\",$id,$r}"
done
`

// A secondMonth is a production cluster of three nodes behind the generated HAProxy configuration.
type secondMonth struct {
	*production
	t       *testing.T
	members []*machine
	calls   trial.Config
}

// asAlice makes a script use the contexts of a second user.
const asAlice = "export XDG_CONFIG_HOME=/alice; rm -f /tmp/cookies; "

const throughBalancer = "MCPRAFT_MCP_ADDR=https://mcp.example.org mcpraft tools call "

func TestProductionSurvivesItsSecondMonth(t *testing.T) {
	previous, next := previousPackage(t), released(t, "*.deb")
	p := newProduction(t, previous)
	p.setUp()
	m := &secondMonth{production: p, t: t, members: p.nodes[:3]}
	roots := x509.NewCertPool()
	if err := savedfile.Trust(roots, filepath.Join(p.files, "mcp.crt")); err != nil {
		t.Fatal(err)
	}
	m.calls = trial.Config{
		URLs: []string{"https://" + p.desk.addr + "/mcp"}, TLS: &tls.Config{RootCAs: roots, ServerName: "mcp.example.org"},
		Token: p.desk.must("mcpraft token create stream --role user 2>/dev/null"), Prefix: "search__", Upstream: p.upstream,
	}

	// The workstation is upgraded first, so the new init runs on the directory of the previous release.
	p.desk.must(aptInstall, next)
	p.follow("Change")
	m.reloadBalancer()

	m.planned("add a stdio server", m.addStdioServer)
	m.planned("hold, upgrade, offboard and downgrade", func() { m.tryUpgrade(previous, next) })
	m.planned("upgrade and raise", func() {
		m.installPackage(next)
		if fsm.MaxVersion > fsm.MinVersion {
			wantWords(t, p.desk.must("mcpraft cluster version raise --yes"), fmt.Sprint("to ", fsm.MaxVersion))
		} else {
			p.desk.must("mcpraft registry unregister resource mcpraft://version-hold")
		}
		m.wantOffboarded()
	})
	m.planned("renew the certificates", m.renewCertificates)
	m.planned("edit a node's file", m.editNodeFile)
	t.Log("freeze a node")
	m.freeze(p.nodes[2])
	p.nodes[3].must(aptInstall, next)
	m.planned("recover from a compromised node", m.recoverFromCompromise)
	m.endCredentials()
	m.planned("call with the new API token", func() {})

	m.wantOffboarded()
	p.desk.says(throughBalancer+"files__key", "key-of-files")
	p.desk.must("mcpraft backup run")
}

// planned runs a step during which no call may fail.
func (m *secondMonth) planned(name string, step func()) {
	m.t.Helper()
	m.t.Log(name)
	end := streamCalls(m.t, m.calls)
	step()
	wantNoFailure(m.t, end())
}

func (m *secondMonth) reloadBalancer() {
	m.desk.must("cp prod/haproxy.cfg prod/ca.crt /etc/haproxy; systemctl reload haproxy")
}

func (m *secondMonth) addStdioServer() {
	(&cluster{t: m.t, nodes: m.nodes}).all(`printf %s "$1" >/usr/local/bin/mcp-server-filesystem; chmod 755 /usr/local/bin/mcp-server-filesystem`, stdioServer)
	output, _ := m.desk.try("mcpraft upstreams add files -- mcp-server-filesystem /srv/files")
	wantWords(m.t, output, "mcpraft init /prod --command files -- mcp-server-filesystem /srv/files")
	page := strings.ReplaceAll(readPage(m.t, "guides/add-server.md"), "mcpraft init prod", "API_KEY=key-of-files mcpraft init prod")
	m.followPage(page, "Add a stdio server in production")
	m.follow("2.")
	m.followPage(page, "Register the command")
	m.desk.says(throughBalancer+"files__key", "key-of-files")
}

// installPackage installs a package on all members at once, and waits until they run it and are healthy.
func (m *secondMonth) installPackage(deb string) {
	m.t.Helper()
	before := make(map[*machine]string)
	for _, n := range m.members {
		before[n] = n.process()
	}
	(&cluster{t: m.t, nodes: m.members}).all(`dpkg -i "$1"`, deb)
	for _, n := range m.members {
		if n.says(restartState, "Result=success", "ActiveState=inactive"); n.process() == before[n] {
			m.t.Fatalf("%s was not restarted", n.name)
		}
	}
	m.awaitThreeVoters()
}

func (m *secondMonth) tryUpgrade(previous, next string) {
	m.user.Store("alice")
	m.desk.must(asAlice + "mcpraft login --sso --addr https://node-1:7441 --ca-file /prod/ca.crt")
	m.desk.says(asAlice+throughBalancer+"search__echo text=hello && echo succeeded", "succeeded")

	m.followPage(readPage(m.t, "operations/upgrade.md"), "Try an upgrade")
	m.desk.must("mcpraft backup run")
	m.installPackage(next)
	m.desk.says("mcpraft status", fmt.Sprint("cluster version is held at ", fsm.MinVersion))
	m.desk.must("mcpraft users offboard $1 --reason 'left the company' --yes", "corp#"+oauthtest.Subject("alice"))
	m.wantOffboarded()
	m.installPackage(previous)
	m.wantOffboarded()
	m.desk.says(throughBalancer+"files__key", "key-of-files")
}

func (m *secondMonth) wantOffboarded() {
	m.t.Helper()
	wantWords(m.t, m.desk.must("mcpraft users show $1", "corp#"+oauthtest.Subject("alice")), "offboarded")
	for _, attempt := range []string{throughBalancer + "search__echo text=hello", "timeout 20 mcpraft login --sso"} {
		if output, err := m.desk.try(asAlice + attempt); err == nil {
			m.t.Errorf("the offboarded user can run %s:\n%s", attempt, output)
		}
	}
}

// servedCertificate returns a script that prints the certificate on the MCP port of n.
func servedCertificate(n *machine) string {
	return "openssl s_client -connect " + n.name + ":7440 </dev/null 2>/dev/null | openssl x509"
}

func (m *secondMonth) renewCertificates() {
	m.followPage(readPage(m.t, "operations/cluster.md"), "Renew certificates")
	wantWords(m.t, m.follow("2."), "reloaded node-1", "reloaded node-3")
	for _, n := range m.members {
		m.desk.says(servedCertificate(n), m.desk.must("cat prod/secrets/nodes/$1.crt", n.name))
	}
}

func (m *secondMonth) editNodeFile() {
	const install = "ssh node-1 sudo mcpraft setup --bundle - <prod/node-1.tar"
	m.nodes[0].must("echo 'log: {level: warn}' >>/etc/mcpraft/mcpraft.yaml")
	output, _ := m.desk.try(install)
	wantWords(m.t, output, "would discard", "log.level")
	wantWords(m.t, m.desk.must(install+" --force"), "saved a copy of mcpraft.yaml")
	m.nodes[0].must("grep -q 'level: warn' /etc/mcpraft/.replaced-*/mcpraft.yaml")
}

// freeze stops a node's process, which leaves its connections open. Calls that reach it before the
// balancer notices can fail, but none runs twice.
func (m *secondMonth) freeze(n *machine) {
	end, process := streamCalls(m.t, m.calls), n.process()
	since := m.desk.must("date +%s")
	n.must("kill -STOP $1", process)
	m.t.Cleanup(func() { _, _ = n.try("kill -CONT $1", process) })
	m.desk.says("journalctl -u haproxy --since @"+since, "mcpraft/"+n.name+" is DOWN")
	m.desk.says("mcpraft pitr label frozen-$(date +%s) && echo succeeded", "succeeded") // the other nodes have a leader
	m.planned("call while the node is frozen", func() {})
	n.must("kill -CONT $1", process)
	m.awaitThreeVoters()
	if report := end(); report.Sum().Twice > 0 || report.Sum().Failed+report.Sum().Lost > report.Clients {
		m.t.Errorf("the freeze cost more than one call for each client: %+v", report)
	}
}

func (m *secondMonth) recoverFromCompromise() {
	page, stolen := readPage(m.t, "operations/security.md"), m.nodes[2]
	m.desk.must("cp -a prod stolen; sed -i s/node-3/node-4/ prod/shared.yaml")
	m.followPage(page, "1. Stop the traffic")
	m.reloadBalancer()
	m.followPage(page, "2. Replace the node")
	m.page, m.members = strings.ReplaceAll(m.page, "node-3", "node-4"), []*machine{m.nodes[0], m.nodes[1], m.nodes[3]}
	m.awaitThreeVoters()

	m.followPage(page, "3. Trust a new CA")
	m.follow("2.")
	m.reloadBalancer()
	m.followPage(page, "4. Switch the certificates")
	m.follow("2.")
	m.followPage(page, "5. Stop trusting")
	wantWords(m.t, m.follow("2."), "restarted node-1")
	m.reloadBalancer()
	m.followPage(page, "6. Replace the bootstrap token")
	wantWords(m.t, m.follow("2."), "restarted node-1", "restarted node-4")
	m.awaitThreeVoters()

	for _, n := range m.members {
		const status = `curl -sS -o /dev/null -w '%{http_code} ' --cacert prod/ca.crt -H "Authorization: Bearer $(cat $d/secrets/token)" https://$1:7441/v1/status`
		if codes := m.desk.must("for d in stolen prod; do "+status+"; done", n.name); codes != "401 200" {
			m.t.Errorf("%s responds to the old and the new token with %s", n.name, codes)
		}
	}
	output, _ := m.desk.try("ssh node-1 sudo mcpraft setup --force --bundle - <stolen/node-1.tar")
	wantWords(m.t, output, "lacks key")
	output, _ = m.desk.try("openssl verify -CAfile /etc/haproxy/ca.crt stolen/secrets/nodes/node-3.crt")
	wantWords(m.t, output, "verification failed")
	stolen.must(`systemctl stop mcpraft; rm -r /var/lib/mcpraft; echo "$1" >>/etc/mcpraft/ca.crt; systemctl start mcpraft`, m.desk.must("cat prod/ca.crt"))
	stolen.says("journalctl -u mcpraft | grep 'it rejected the connection'", "is not signed by a CA that this node trusts")
	stolen.must("systemctl stop mcpraft")
}

// endCredentials follows the step that ends all sessions, the operator's sign-in and the token of the
// stream of calls.
func (m *secondMonth) endCredentials() {
	old := m.calls.Token
	wantWords(m.t, m.followPage(readPage(m.t, "operations/security.md"), "7. Revoke the keys"), "revoked all earlier keys")
	m.calls.Token = m.desk.must("cat prod/secrets/api-tokens/stream")
	for _, n := range m.members {
		m.desk.says(`curl -sS -o /dev/null -w 'status=%{http_code}' --cacert prod/ca.crt -H "Authorization: Bearer `+old+`" https://`+n.name+":7441/v1/status", "status=401")
	}
	m.desk.says("mcpraft token ls || echo rejected", "rejected")
	m.user.Store("operator")
	m.desk.says("rm -f /tmp/cookies; timeout 20 mcpraft login --sso && mcpraft auth whoami && echo succeeded", oauthtest.Subject("operator"), "succeeded")
	m.user.Store("alice")
}
