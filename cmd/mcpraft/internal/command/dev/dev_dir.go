package dev

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"text/template"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/nodeconf"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/strictyaml"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/raftnode/peer"
)

// devCluster is the name of the cluster that dev creates.
const devCluster = "dev"

// A devPlan describes the nodes and ports of a dev cluster. It is saved in the data directory at
// creation, so a reopened cluster has the same addresses. A port that is in use at a later start is
// replaced for that run only.
type devPlan struct {
	Front int           `yaml:"front,omitempty"` // stable front port; 0 for a single node, which listens directly
	Demo  int           `yaml:"demo,omitempty"`  // port of the demo upstream
	Nodes []devNodePlan `yaml:"nodes"`

	randomPorts bool // use random ports, after racing another process for the planned ones
}

// A devNodePlan is one node and its loopback ports.
type devNodePlan struct {
	ID    string `yaml:"id"`
	MCP   int    `yaml:"mcp"`
	Admin int    `yaml:"admin"`
	Peer  int    `yaml:"peer"`
	TCP   int    `yaml:"tcp"`
}

// demoPort is the preferred port of the demo upstream.
const demoPort = 7449

// newDevPlan returns a plan for n nodes on the default ports: 7440 to 7443 for a single node,
// otherwise 7440 for the front and 7450, 7460, … for the nodes.
func newDevPlan(n int) devPlan {
	if n == 1 {
		return devPlan{Demo: demoPort, Nodes: []devNodePlan{{ID: "dev-1", MCP: 7440, Admin: 7441, Peer: 7442, TCP: 7443}}}
	}
	p := devPlan{Front: 7440, Demo: demoPort}
	for i := range n {
		first := 7450 + 10*i
		p.Nodes = append(p.Nodes, devNodePlan{ID: "dev-" + strconv.Itoa(i+1), MCP: first, Admin: first + 1, Peer: first + 2, TCP: first + 3})
	}
	return p
}

// ports returns pointers to all ports in p.
func (p *devPlan) ports() []*int {
	list := []*int{&p.Demo}
	if p.Front != 0 {
		list = append(list, &p.Front)
	}
	for i := range p.Nodes {
		n := &p.Nodes[i]
		list = append(list, &n.MCP, &n.Admin, &n.Peer, &n.TCP)
	}
	return list
}

// front returns the port that clients connect to.
func (p *devPlan) front() int { return cmp.Or(p.Front, p.Nodes[0].MCP) }

// devPorts holds the listeners of the dev process itself.
type devPorts struct {
	demo  net.Listener
	front net.Listener // nil for a single node
}

func (p devPorts) close() {
	for _, l := range []net.Listener{p.demo, p.front} {
		if l != nil {
			l.Close()
		}
	}
}

// claim replaces each port that is in use with a free one. It holds all ports open until the last
// is chosen, so that they are distinct, and then releases those that the nodes need.
func (p *devPlan) claim() (own devPorts, err error) {
	var held []net.Listener
	defer func() {
		for _, l := range held {
			if l != own.demo && l != own.front {
				l.Close()
			}
		}
	}()
	for _, port := range p.ports() {
		if p.randomPorts {
			*port = 0
		}
		l, err := net.Listen("tcp", loopback(*port))
		if err != nil {
			l, err = net.Listen("tcp", loopback(0))
		}
		if err != nil {
			return devPorts{}, fault.New(fault.Unavailable, "cannot find a free port on loopback: %w", err)
		}
		held = append(held, l)
		*port = l.Addr().(*net.TCPAddr).Port
	}
	own.demo = held[0]
	if p.Front != 0 {
		own.front = held[1]
	}
	return own, nil
}

// portsInUse reports whether another process holds any of the ports.
func (p *devPlan) portsInUse() bool {
	return slices.ContainsFunc(p.ports(), func(port *int) bool {
		l, err := net.Listen("tcp", loopback(*port))
		if err == nil {
			l.Close()
		}
		return err != nil
	})
}

func loopback(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

// A devDir is the data directory of a dev cluster, locked by this process:
//
//	dev.yaml         the devPlan
//	demo.pending     exists until the demo upstream has been registered once
//	token            the administrator's token
//	keys             the key file shared by all nodes
//	commands.yaml    commands allowed as stdio upstreams, if any
//	ca.crt, ca.key   the cluster's certificate authority
//	dev-1/           one directory per node: node.yaml, node.crt, node.key,
//	                 node.log, and its data
type devDir struct {
	dir         string
	ephemeral   bool // removed by Close
	reopened    bool // the directory already held a cluster
	plan        devPlan
	defaultPort int    // port that clients expect; may be in use
	overrides   string // path of the user's configuration file for all nodes, or ""
	token       string
	lock        io.Closer
}

// openDevDir opens dir, or creates it with a cluster of n nodes. If n is 0, it accepts any
// existing cluster and defaults to one node.
func openDevDir(dir string, n int, ephemeral bool) (*devDir, error) {
	if err := durable.MkdirAll(durable.OS, dir, 0o700); err != nil {
		return nil, err
	}
	lock, err := vfs.Default.Lock(filepath.Join(dir, "LOCK"))
	if err != nil {
		return nil, fault.New(fault.Conflict, "another mcpraft dev process is using %s", dir).
			WithHint("stop it, or use another directory: --data DIR, or --ephemeral")
	}
	h := &devDir{dir: dir, ephemeral: ephemeral, lock: lock}
	if err := errors.Join(h.loadPlan(n), h.loadToken(), h.ensureKeyFile()); err != nil {
		return nil, errors.Join(err, h.Close())
	}
	h.defaultPort = h.plan.front()
	return h, nil
}

func (h *devDir) path(elem ...string) string {
	return filepath.Join(append([]string{h.dir}, elem...)...)
}

// maxPlanBytes limits the size of dev.yaml.
const maxPlanBytes = 64 << 10

func (h *devDir) loadPlan(n int) error {
	text, err := cli.ReadPrivate(h.path("dev.yaml"), maxPlanBytes)
	if errors.Is(err, fs.ErrNotExist) {
		h.plan = newDevPlan(max(n, 1))
		return cli.WritePrivate(h.path(demoPending), nil)
	}
	if err != nil {
		return err
	}
	if err = (strictyaml.Rules{}).Unmarshal(text, &h.plan); err == nil && len(h.plan.Nodes) == 0 {
		err = errors.New("it has no nodes")
	}
	if err != nil {
		return fault.New(fault.Integrity, "%s does not describe a dev cluster: %v", h.path("dev.yaml"), err).
			WithHint("use another directory, or remove this one if its data is not needed")
	}
	if have := len(h.plan.Nodes); n != 0 && n != have {
		return fault.New(fault.Conflict, "%s contains a dev cluster of %d nodes, not %d", h.dir, have, n).
			WithHint("use --nodes %d, or another directory: --data DIR, or --ephemeral", have)
	}
	if h.plan.Demo == 0 { // older versions had no demo port
		h.plan.Demo = demoPort
	}
	for i, usual := range newDevPlan(len(h.plan.Nodes)).Nodes { // older versions had no TCP port
		h.plan.Nodes[i].TCP = cmp.Or(h.plan.Nodes[i].TCP, usual.TCP)
	}
	h.reopened = true
	return nil
}

func (h *devDir) loadToken() error {
	text, err := cli.ReadPrivate(h.path("token"), cli.MaxTokenBytes)
	if errors.Is(err, fs.ErrNotExist) {
		text = []byte(cli.DevTokenPrefix + rand.Text())
		err = cli.WritePrivate(h.path("token"), text)
	}
	h.token = string(bytes.TrimSpace(text))
	return err
}

// ensureKeyFile creates the key file shared by all nodes if it does not exist.
func (h *devDir) ensureKeyFile() error {
	_, err := os.Stat(h.path("keys"))
	if errors.Is(err, fs.ErrNotExist) {
		_, err = nodeconf.NewKey(h.path("keys"), seal.AESGCM.String(), false)
	}
	return err
}

// prepare chooses the ports and writes the nodes' certificates and configuration files. The output
// is the same at every start, except for replaced ports and the certificates, which are reissued.
func (h *devDir) prepare() (own devPorts, err error) {
	if own, err = h.plan.claim(); err != nil {
		return devPorts{}, err
	}
	defer func() {
		if err != nil {
			own.close()
		}
	}()
	ca, err := h.authority()
	if err != nil {
		return devPorts{}, err
	}
	for _, n := range h.plan.Nodes {
		if err := h.prepareNode(ca, n); err != nil {
			return devPorts{}, fmt.Errorf("cannot prepare node %s: %w", n.ID, err)
		}
	}
	if h.reopened {
		return own, nil
	}
	return own, h.savePlan()
}

func (h *devDir) savePlan() error {
	text, err := strictyaml.Marshal(h.plan)
	if err != nil {
		return err
	}
	return cli.WritePrivate(h.path("dev.yaml"), text)
}

// maxDevPort is the highest --port that leaves room for the ports of five nodes.
const maxDevPort = 65535 - 53

// moveTo permanently shifts the default ports so that clients connect to port, which must be free.
func (h *devDir) moveTo(port int) error {
	l, err := net.Listen("tcp", loopback(port))
	if err != nil {
		return fault.New(fault.Conflict, "cannot use --port %d: %v", port, err).WithHint("choose another port, or omit --port")
	}
	l.Close()
	h.plan, h.defaultPort = newDevPlan(len(h.plan.Nodes)), port
	shift := port - h.plan.front()
	for _, p := range h.plan.ports() {
		*p += shift
	}
	return h.savePlan()
}

// portNotice returns a notice if the cluster is not on its usual port, or "".
func (h *devDir) portNotice() string {
	at, until := h.plan.front(), "from now on"
	if at == h.defaultPort {
		return ""
	}
	if h.reopened {
		until = "for this run"
	}
	return fmt.Sprintf("port %d is in use by another process; the cluster uses port %d %s", h.defaultPort, at, until)
}

// authority returns the cluster's CA, creating it on the first start.
func (h *devDir) authority() (*peer.CA, error) {
	cert, key := h.path("ca.crt"), h.path("ca.key")
	ca, err := peer.LoadCA(cert, key)
	if !errors.Is(err, fs.ErrNotExist) {
		return ca, err
	}
	if ca, err = peer.MakeCA(devCluster); err != nil {
		return nil, err
	}
	return ca, ca.Pair().Write(cert, key, true)
}

func (h *devDir) prepareNode(ca *peer.CA, n devNodePlan) error {
	if err := durable.MkdirAll(durable.OS, h.path(n.ID), 0o700); err != nil {
		return err
	}
	pair, err := ca.Issue(n.ID, []string{"127.0.0.1"}, 0)
	if err != nil {
		return err
	}
	if err := pair.Write(h.path(n.ID, "node.crt"), h.path(n.ID, "node.key"), true); err != nil {
		return err
	}
	// The front is the public URL, because it survives a node's failure.
	defaults := nodeDefaults{PublicPort: h.plan.Front, Runner: devRunner}
	if h.overrides == "" {
		return h.writeNodeFile(n, defaults)
	}
	if err := h.writeNodeFile(n, nodeDefaults{Runner: devRunner}); err != nil {
		return err
	}
	// The node reports an invalid file.
	if loaded, err := config.Load(config.Layers{Files: []string{h.configFile(n.ID), h.overrides}}); err == nil {
		// With an issuer, the node's own address remains the default: it is an audience that released
		// versions accept.
		if len(loaded.Config.Auth.Issuers) > 0 {
			defaults.PublicPort = 0
		}
		if hasOtherRunner(&loaded.Config) {
			defaults.Runner = ""
		}
	}
	return h.writeNodeFile(n, defaults)
}

// nodeDefaults holds the settings of a node that depend on the user's overrides. A zero field is omitted.
type nodeDefaults struct {
	PublicPort int    // the port of the public URL
	Runner     string // the name of a runner that allows every package
}

// writeNodeFile writes the configuration of n.
func (h *devDir) writeNodeFile(n devNodePlan, defaults nodeDefaults) error {
	var text bytes.Buffer
	data := map[string]any{"Home": h, "Node": n, "Plan": h.plan, "Cluster": devCluster, "Defaults": defaults}
	if err := devNodeFile.Execute(&text, data); err != nil {
		return err
	}
	return cli.WritePrivate(h.configFile(n.ID), text.Bytes())
}

func (h *devDir) configFile(id string) string { return h.path(id, "node.yaml") }

// Path exposes path to the template.
func (h *devDir) Path(elem ...string) string { return h.path(elem...) }

// CommandFile returns the path of the file that lists the commands allowed as stdio upstreams.
func (h *devDir) CommandFile() string { return h.path("commands.yaml") }

// devNodeFile is the template for a node's configuration. It uses small caches because several
// nodes share one machine, and keeps serving if that machine's disk is too full for audit events.
var devNodeFile = template.Must(template.New("node.yaml").Funcs(template.FuncMap{
	"addr":  loopback,
	"quote": strconv.Quote,
}).Parse(`# Written by mcpraft dev at each start; changes are lost.
version: 1
node:
  name: {{.Node.ID}}
  data_dir: {{quote (.Home.Path .Node.ID "data")}}
listen:
  mcp: {addr: "{{addr .Node.MCP}}"}
  tcp: {addr: "{{addr .Node.TCP}}"}
  admin: {addr: "{{addr .Node.Admin}}"}
  peer: {addr: "{{addr .Node.Peer}}", tls: peer}
tls:
  profiles:
    peer:
      cert_file: {{quote (.Home.Path .Node.ID "node.crt")}}
      key_file: {{quote (.Home.Path .Node.ID "node.key")}}
      ca_file: {{quote (.Home.Path "ca.crt")}}
cluster:
  name: {{.Cluster}}
  bootstrap_expect: {{len .Plan.Nodes}}
  join:{{range .Plan.Nodes}}
    - "{{addr .Peer}}"{{end}}
auth:
  bootstrap_token_file: {{quote (.Home.Path "token")}}
  key_file: {{quote (.Home.Path "keys")}}{{with .Defaults.PublicPort}}
  public_url: "http://{{addr .}}"{{end}}
upstreams:
  allow_private: true
  command_file: {{quote .Home.CommandFile}}{{with .Defaults.Runner}}
  commands:
    {{.}}:
      packages: ["npm:*", "pypi:*"]
      sandbox: {network: ["*"], allow_partial: true}{{end}}
  sandbox: {protect: [{{quote .Home.Path}}]}
audit: {when_full: drop}
storage: {cache: 64MiB, memtable: 16MiB}
log: {level: info, format: text}
shutdown: {drain: 5s}
`))

// Close unlocks the directory, and removes it if it is ephemeral.
func (h *devDir) Close() error {
	err := h.lock.Close()
	if h.ephemeral {
		err = errors.Join(err, os.RemoveAll(h.dir))
	}
	return err
}
