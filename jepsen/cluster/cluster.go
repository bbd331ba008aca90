// Package cluster lays out the nodes under test: real processes of the real
// binary, each with a configuration, a certificate and a disk of its own, on a
// network that can be broken. It knows how to start, kill, pause, wipe and damage
// them, and how to tell when all is well again; when to do so is the nemesis's
// affair.
package cluster

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/jepsen/network"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// name of every cluster under test.
const name = "jepsen"

// ChildCommand is what nodes call the program of Config.Child.
const ChildCommand = "child"

// NotesCommand runs the same program with the argument "notes".
const NotesCommand = "notes"

// Config says what to lay out.
type Config struct {
	Nodes    int
	Dir      string // everything is below it; logs/ is worth keeping
	Binary   string
	Network  network.Network
	DiskSize int64             // of each node, in bytes, in memory; 0: a folder
	Cached   bool              // disks lose what was not synced when the power fails
	Cgroups  bool              // each node runs in a separate cgroup, whose tasks can be limited
	Archive  bool              // keep an archive of the log, and backups
	Settings map[string]string // KEY=VALUE over the configuration of every node
	Child    []string          // program and arguments of a stdio server that nodes may run, before --node NAME

	// Generated, if not nil, replaces Archive, Child and the configuration that this package writes.
	Generated *Generated
}

// Generated describes nodes whose configuration comes from elsewhere, such as mcpraft init.
type Generated struct {
	Names []string    // one for each node
	Token string      // of the administrator
	TLS   *tls.Config // for the admin API

	// Install writes the node's files into dir, and returns the text of its configuration.
	Install func(n *Node, dir string) (string, error)
}

// A Cluster is some nodes.
type Cluster struct {
	c     Config
	token string
	ca    *peer.CA
	nodes []*Node
}

// New prepares the nodes and starts none.
func New(c Config) (*Cluster, error) {
	ca, err := peer.MakeCA(name)
	if err != nil {
		return nil, err
	}
	key, err := seal.NewKey()
	if err != nil {
		return nil, err
	}
	l := &Cluster{c: c, token: "jepsen_" + rand.Text() + rand.Text(), ca: ca}
	if c.Generated != nil {
		l.token = c.Generated.Token
	}
	for file, text := range map[string]string{"token": l.token, "keys": string(seal.FormatKeys(key)), "ca.crt": string(ca.Pair().Cert)} {
		if err := l.write(text, file); err != nil {
			return nil, err
		}
	}
	for _, folder := range []string{"logs", "archive"} {
		if err := os.MkdirAll(filepath.Join(c.Dir, folder), 0o755); err != nil {
			return nil, err
		}
	}
	for i := range c.Nodes {
		id := fmt.Sprintf("n%d", i+1)
		if c.Generated != nil {
			id = c.Generated.Names[i]
		}
		n, err := l.prepare(id)
		if err != nil {
			return nil, err
		}
		l.nodes = append(l.nodes, n)
	}
	for _, n := range l.nodes {
		if err := l.configure(n); err != nil {
			return nil, err
		}
	}
	return l, nil
}

func (l *Cluster) write(text string, path ...string) error {
	full := filepath.Join(append([]string{l.c.Dir}, path...)...)
	if err := os.MkdirAll(filepath.Dir(full), 0o700); err != nil {
		return err
	}
	return os.WriteFile(full, []byte(text), 0o600)
}

func (l *Cluster) prepare(id string) (*Node, error) {
	n := &Node{cluster: l, Name: id, dir: filepath.Join(l.c.Dir, id)}
	var err error
	if n.Address, err = l.c.Network.Join(id); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(n.Disk(), 0o700); err != nil {
		return nil, err
	}
	if err := n.mount(l.c.DiskSize, l.c.Cached); err != nil {
		return nil, fmt.Errorf("a disk of %d bytes for %s: %w", l.c.DiskSize, id, err)
	}
	if err := n.makeClock(); err != nil {
		return nil, err
	}
	admin := adminapi.Config{Addrs: []string{n.Admin}, Token: l.token, Timeout: 10 * time.Second}
	if l.c.Generated != nil {
		admin.TLS = l.c.Generated.TLS
	}
	n.client, err = adminapi.New(admin)
	return n, err
}

// configure writes the files of a node.
func (l *Cluster) configure(n *Node) error {
	if l.c.Generated != nil {
		config, err := l.c.Generated.Install(n, n.dir)
		if err != nil {
			return err
		}
		return l.write(config, n.Name, "node.yaml")
	}
	host, _, _ := strings.Cut(n.Peer, ":")
	pair, err := l.ca.Issue(n.Name, []string{host}, 0)
	if err != nil {
		return err
	}
	var join strings.Builder
	for _, other := range l.nodes {
		fmt.Fprintf(&join, "\n    - %s", other.Advertise)
	}
	child, err := json.Marshal(map[string]any{"command": l.c.Child[0], "args": append(slices.Clone(l.c.Child[1:]), "--node", n.Name)})
	if err != nil {
		return err
	}
	at := func(name string) string { return filepath.Join(l.c.Dir, name) }
	config := fmt.Sprintf(`version: 1
node: {name: %s, data_dir: %s}
listen:
  mcp: {addr: "%s", tls: off}
  admin: {addr: "%s", tls: off}
  peer: {addr: "%s", advertise: "%s", tls: peer}
tls:
  profiles:
    peer: {cert_file: %s, key_file: %s, ca_file: %s}
cluster:
  name: %s
  bootstrap_expect: %d
  join:%s
auth: {bootstrap_token_file: %s, key_file: %s, public_url: "https://gateway.example"}
upstreams: {allow_private: true, sandbox: {dir: %s}, commands: {%s: %s, %s: {command: %q, args: [notes]}}}
mcp: {approval_hold: 200ms, tasks: {promote_after: 50ms, ttl: 1h}}
sessions: {max_per_principal: 100000}
storage: {cache: 16MiB, memtable: 4MiB, ballast: 16MiB}
log: {level: info, format: text}
shutdown: {drain: 2s}
`, n.Name, n.Data(), n.MCP, n.Admin, n.Peer, n.Advertise,
		filepath.Join(n.dir, "node.crt"), filepath.Join(n.dir, "node.key"), at("ca.crt"),
		name, l.c.Nodes, join.String(), at("token"), at("keys"), n.sandboxDir(), ChildCommand, child, NotesCommand, l.c.Child[0])
	if l.c.Archive {
		config += fmt.Sprintf("backup: {destination: {type: local, path: %s}}\npitr: {enabled: true, wal_archive: {segment: 256KiB, flush: 1s}}\n", at("archive"))
	}
	for file, text := range map[string]string{"node.crt": string(pair.Cert), "node.key": string(pair.Key), "node.yaml": config} {
		if err := l.write(text, n.Name, file); err != nil {
			return err
		}
	}
	return nil
}

// ServerCertificate returns a certificate for a server at host that the nodes trust.
func (l *Cluster) ServerCertificate(host string) (tls.Certificate, error) {
	pair, err := l.ca.Issue("upstream", []string{host}, 0)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(pair.Cert, pair.Key)
}

// Nodes are all of them.
func (l *Cluster) Nodes() []*Node { return l.nodes }

// Names are those of all nodes.
func (l *Cluster) Names() []string {
	var names []string
	for _, n := range l.nodes {
		names = append(names, n.Name)
	}
	return names
}

// Node is the one of a name.
func (l *Cluster) Node(name string) *Node {
	return l.nodes[slices.IndexFunc(l.nodes, func(n *Node) bool { return n.Name == name })]
}

// Token is the administrator's.
func (l *Cluster) Token() string { return l.token }

// DiskSize returns the size of each node's disk in bytes, or 0 if the disks are directories.
func (l *Cluster) DiskSize() int64 { return l.c.DiskSize }

// Network is what joins the nodes.
func (l *Cluster) Network() network.Network { return l.c.Network }

// Start starts every node and waits until the cluster is whole.
func (l *Cluster) Start(ctx context.Context) error {
	for _, n := range l.nodes {
		if err := n.Start(); err != nil {
			return err
		}
	}
	return l.Whole(ctx)
}

// Leader is the node that leads, as a majority sees it; nil if none does.
func (l *Cluster) Leader(ctx context.Context) *Node {
	votes := make(map[string]int)
	for _, n := range l.nodes {
		if !n.Running() {
			continue
		}
		limited, cancel := context.WithTimeout(ctx, time.Second)
		s, _, err := n.client.Status(limited, &adminapi.StatusRequest{})
		cancel()
		if err == nil && s.Leader != "" {
			votes[s.Leader]++
		}
	}
	for name, count := range votes {
		if count > len(l.nodes)/2 {
			return l.Node(name)
		}
	}
	return nil
}

// Whole waits until every node runs, is ready, has a vote and has caught up. It does what an
// operator would do on the way: a node that says its data is damaged or that it was
// removed gets an empty disk, one without a vote is given it. The error says what
// is still missing when ctx ends.
func (l *Cluster) Whole(ctx context.Context) error {
	reason := "nobody was asked"
	var index uint64 // the highest applied index when all nodes were first ready
	for {
		missing := l.missing(ctx)
		if missing == "" { // a ready node can be several seconds behind
			applied := l.appliedIndexes(ctx)
			if index = cmp.Or(index, slices.Max(applied)); slices.Min(applied) < max(index, 1) {
				missing = fmt.Sprintf("the nodes have applied the entries up to %v, want %d", applied, index)
			}
		}
		if missing == "" {
			return nil
		}
		if ctx.Err() == nil { // else it may only say that its own time was cut off
			reason = missing
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("the cluster is not whole: %s", reason)
		case <-time.After(200 * time.Millisecond):
		}
	}
}

// appliedIndexes returns the applied index of each node, or 0 for a node that does not respond.
func (l *Cluster) appliedIndexes(ctx context.Context) []uint64 {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	applied := make([]uint64, len(l.nodes))
	for i, n := range l.nodes {
		if s, _, err := n.client.Status(ctx, &adminapi.StatusRequest{}); err == nil {
			applied[i] = s.Applied
		}
	}
	return applied
}

// missing is what is wrong now, and mends what an operator would; "" when all is
// well.
func (l *Cluster) missing(ctx context.Context) string {
	var first string
	for _, n := range l.nodes { // all of them: one may need another to be started
		if why := l.lacks(ctx, n); why != "" && first == "" {
			first = n.Name + " " + why
		}
	}
	return first
}

func (l *Cluster) lacks(ctx context.Context, n *Node) string {
	if !n.Running() {
		if why := n.needsEmptyDisk(); why != "" {
			if err := n.Wipe(); err != nil {
				return err.Error()
			}
		}
		if err := n.Start(); err != nil {
			return err.Error()
		}
		return "was started again"
	}
	limited, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	s, _, err := n.client.Status(limited, &adminapi.StatusRequest{})
	if err != nil {
		return "does not answer: " + err.Error()
	}
	for _, alarm := range s.Alarms {
		if strings.Contains(alarm, "removed from the cluster") {
			n.Kill()
			if err := n.Wipe(); err != nil {
				return err.Error()
			}
			return "was removed, and gets an empty disk"
		}
	}
	if !s.Ready {
		return fmt.Sprintf("is not ready: %+v", failing(s.Checks))
	}
	return l.vote(limited, n, &s)
}

// vote is what keeps a node that is ready from having a vote, "" if it has one. A
// node that came back with an empty disk is there twice until its old self is gone.
func (l *Cluster) vote(ctx context.Context, n *Node, s *adminapi.Status) string {
	voter := false
	for _, m := range s.Members {
		switch {
		case m.Node != n.Name:
		case m.Disk != s.Disk:
			return "is still a member with another disk"
		case !m.Voter && m.Replica:
			_, _, _ = n.client.PromoteMember(ctx, &adminapi.PromoteMemberRequest{Node: n.Name}) // asked again until it has it
		case m.Voter:
			voter = true
		}
	}
	if !voter {
		return "has no vote"
	}
	return ""
}

func failing(checks []adminapi.Check) []adminapi.Check {
	return slices.DeleteFunc(slices.Clone(checks), func(c adminapi.Check) bool { return c.OK })
}

// Close ends every node.
func (l *Cluster) Close() error {
	var errs []error
	for _, n := range l.nodes {
		n.Kill()
		n.client.Close()
		errs = append(errs, n.removeCgroup(), n.unmount())
	}
	return errors.Join(errs...)
}
