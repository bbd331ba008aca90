package dist

import (
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/demo"
)

// serveDemo is an MCP server that the machines reach, and its URL.
func serveDemo(t *testing.T) (*demo.Server, string) {
	t.Helper()
	l, err := net.Listen("tcp", here+":0")
	if err != nil {
		t.Fatal(err)
	}
	upstream := demo.New()
	server, over := new(http.Server), make(chan error)
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Host = "localhost" // it is made for loopback, and answers to no other name
		upstream.ServeHTTP(w, r)
	})
	go func() { over <- server.Serve(l) }()
	t.Cleanup(func() {
		upstream.Close()
		server.Close()
		<-over
	})
	return upstream, "http://" + l.Addr().String() + "/mcp"
}

const (
	status       = "systemctl status mcpraft"
	restartState = "systemctl show -p ActiveState -p Result mcpraft-restart"
	addsUp       = "mcpraft tools call demo__add a=20 b=22"
)

// beginAlone follows what a first installation says, and has the node do its job.
func (m *machine) beginAlone(advice string) {
	m.t.Helper()
	if _, err := m.try("systemctl is-active mcpraft"); err == nil {
		m.t.Error("a node that may be meant for a cluster has begun one alone")
	}
	m.follow(advice)
	m.says(status, `Status: "ready: `+m.name+` is leader of cluster mcpraft"`)
	m.must(`sed -i '/^#upstreams:/,/commands:/s/^#//' /etc/mcpraft/mcpraft.yaml
		echo '    everything: {command: npx, args: [-y, --offline, --package, /srv/everything.tgz, everything]}' >>/etc/mcpraft/mcpraft.yaml
		systemctl start mcpraft-restart`)
	_, url := serveDemo(m.t)
	m.must(`mcpraft upstreams add demo $1`, url)
	m.says(addsUp, "42")
}

// upgrade runs a script that installs another package, and waits until the node has been restarted.
func (m *machine) upgrade(script string, args ...string) {
	m.t.Helper()
	before, config := m.process(), m.must("cat /etc/mcpraft/*")
	wantWords(m.t, m.must(script, args...), "the node will restart once all other nodes are available")
	m.says(restartState, "Result=success", "ActiveState=inactive")
	if m.process() == before || m.must("cat /etc/mcpraft/*") != config {
		m.t.Error("the node was not restarted, or its files are changed")
	}
	m.says(addsUp, "42")
}

// checkSandbox checks that the packaged unit allows the sandbox, and that the documented drop-in
// allows a list of hosts.
func (m *machine) checkSandbox() {
	m.t.Helper()
	const doctor = "mcpraft doctor --config /etc/mcpraft/mcpraft.yaml"
	m.must(`echo '    strict: {command: node, args: [/srv/node_modules/@modelcontextprotocol/server-everything/dist/index.js],
			sandbox: {level: strict, read: [/srv/node_modules], network: [api.example]}}' | tr -d '\t' | paste -s -d ' ' >>/etc/mcpraft/mcpraft.yaml
		systemctl start mcpraft-restart`)
	m.says(doctor, "the running node enforces level shield for command everything", "cannot run command strict", "cannot create network namespaces", "mcpraft-packages.conf")
	m.must(`install -D -m 644 -t /etc/systemd/system/mcpraft.service.d /usr/share/mcpraft/samples/mcpraft-packages.conf
		systemctl daemon-reload; systemctl start mcpraft-restart`)
	m.says(doctor, "the running node enforces level strict for command strict")
	m.says("mcpraft upstreams add strict --command strict --require-sandbox strict; mcpraft tools call strict__get-sum a=2 b=3", "is 5")
	m.must("mcpraft upstreams rm strict; rm -r /etc/systemd/system/mcpraft.service.d; systemctl daemon-reload")
}

func TestTheDebFromInstallToPurge(t *testing.T) {
	m, deb := boot(t, "alone")[0], released(t, "*.deb")
	m.beginAlone(m.must(aptInstall, deb))
	wantWords(t, m.must(`stat -c '%a %U:%G %n' /etc/mcpraft /etc/mcpraft/* /var/lib/mcpraft; stat -c %U /proc/$1`, m.process()),
		"750 root:mcpraft /etc/mcpraft\n", "640 root:mcpraft /etc/mcpraft/token", "750 mcpraft:mcpraft /var/lib/mcpraft\nmcpraft")
	wantWords(t, m.must(`man mcpraft-cluster; bash -c '. /usr/share/bash-completion/bash_completion; _completion_loader mcpraft; complete -p mcpraft'`),
		"mcpraft cluster in-turn", "__start_mcpraft")

	if said := m.must("systemd-analyze verify mcpraft.service mcpraft-restart.service"); said != "" {
		t.Errorf("systemd-analyze verify: %s", said)
	}
	t.Log(m.must("systemd-analyze security --threshold=20 mcpraft.service >/tmp/said; tail -n 1 /tmp/said"))
	m.must(`mkdir /tmp/package; cd /tmp/package; echo '{"name": "everything", "version": "1.0.0", "bin": "run.mjs"}' >package.json
		printf '#!/usr/bin/env node\nimport "/srv/node_modules/@modelcontextprotocol/server-everything/dist/index.js"\n' >run.mjs
		tar czf /srv/everything.tgz -C /tmp package; mcpraft upstreams add everything --command everything`) // the official server, without a registry
	m.says("mcpraft tools call everything__get-sum a=2 b=3", "is 5")
	m.must("ls -d /var/lib/mcpraft/sandbox/files/everything/*.cache/npm_config_cache/_npx")
	m.checkSandbox()

	m.upgrade(aptInstall, deb)
	before := m.process()
	wantWords(t, m.must(`sed -i s/^#RESTART/RESTART/ /etc/default/mcpraft; `+aptInstall, deb), "RESTART=no")
	if m.must(restartState + "; systemctl list-jobs"); m.process() != before {
		t.Error("the node was restarted against the word of its operator")
	}

	m.must(`apt-get remove -y -qq mcpraft; test -f /etc/mcpraft/mcpraft.yaml; test ! -e /usr/bin/mcpraft; test ! -d /proc/$1`, before)
	m.must(aptInstall+"; systemctl start mcpraft", deb)
	m.says(addsUp, "42")
	wantWords(t, m.must("apt-get purge -y -qq mcpraft"), "/var/lib/mcpraft was not removed")
	if left := m.must(`find / -xdev -name '*mcpraft*' -not -path '/root/*' -not -path '/var/lib/systemd/*' -not -path '/var/cache/man/*'; test -f /var/lib/mcpraft/node.json`); left != "/var/lib/mcpraft" {
		t.Errorf("left after the purge:\n%s", left)
	}
}

// rpm has a database of its own there, which knows nothing of what Debian has installed.
func TestTheRPMFromInstallToErase(t *testing.T) {
	m := boot(t, "alone")[0]
	m.beginAlone(m.must(`rpm --install --nodeps --force-debian "$1"`, released(t, "*.rpm")))
	m.must("rpm --verify --nodeps mcpraft; man mcpraft mcpraft-pkcs11")
	m.upgrade(`rpm --upgrade --nodeps --force-debian "$1"`, nextRPM(t))
	m.says("mcpraft status", "v0.9.1")
	m.must(`rpm --erase --force-debian mcpraft; test ! -d /proc/$1; test ! -e /usr/bin/mcpraft; test -f /etc/mcpraft/token; test -f /var/lib/mcpraft/node.json`, m.process())
}

// The manual installation has the previous release, and a user that differs from the package's user.
func TestAnInstallationByHandIsLeftAloneUntilItsOwnerChangesOver(t *testing.T) {
	m := boot(t, "alone")[0]
	m.must(`install "$1/mcpraft" /usr/local/bin; cp "$1/docs/samples/mcpraft.service" /etc/systemd/system
		useradd --uid 4711 --user-group mcpraft; mkdir /etc/mcpraft; cd /etc/mcpraft; printf %040d 7 >secret
		echo '{cluster: {bootstrap_expect: 1}, auth: {bootstrap_token_file: /etc/mcpraft/secret}, upstreams: {allow_private: true}}' >mcpraft.yaml
		chown -R root:mcpraft .; chmod -R u=rwX,g=rX,o= .; systemctl enable --now mcpraft
		mcpraft context add local --addr 127.0.0.1:7441 --token-file secret`, previousTree(t))
	_, url := serveDemo(t)
	m.says("mcpraft upstreams add demo "+url+"; "+addsUp, "42")
	const all = "getent passwd mcpraft; ls -l /etc/mcpraft; cat /etc/mcpraft/* /etc/systemd/system/mcpraft.service; systemctl show -p MainPID mcpraft"
	before := m.must(all)
	advice := m.must(aptInstall, released(t, "*.deb"))
	if after := m.must(all); after != before {
		t.Errorf("before the package:\n%s\nafter it:\n%s", before, after)
	}
	m.follow(advice)
	m.must("rm /usr/local/bin/mcpraft; systemctl is-enabled mcpraft")
	m.says("mcpraft status; "+addsUp, version, "42")
}

func TestAnUpgradeOnAFullDiskChangesNothing(t *testing.T) {
	m := boot(t, "alone")[0]
	m.beginAlone(m.must(`mkdir /usr/share/mcpraft; mount -t tmpfs -o size=1m tmpfs /usr/share/mcpraft; `+aptInstall, released(t, "*.deb")))
	const all = "dpkg-query -W -f '${Status} ${Version}' mcpraft; sha256sum /usr/bin/mcpraft; dpkg --verify mcpraft; systemctl show -p MainPID mcpraft"
	before := m.must(all)
	said, err := m.try(`cat /dev/zero >/usr/share/mcpraft/full || true; `+aptInstall, brokenPackage(t))
	if err == nil || !strings.Contains(said, "No space left on device") {
		t.Errorf("the upgrade: %v\n%s", err, said)
	}
	if after := m.must(all); after != before {
		t.Errorf("before:\n%s\nafter:\n%s", before, after)
	}
	m.says(addsUp+"; "+restartState, "42", "ActiveState=inactive")
}
