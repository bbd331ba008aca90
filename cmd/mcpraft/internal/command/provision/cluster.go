package provision

import (
	"cmp"
	"errors"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/bundle"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/strictyaml"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
)

// A cluster is a valid shared.yaml. Its cluster.join is the only list of the nodes.
type cluster struct {
	text   []byte
	root   *strictyaml.Node
	nodes  []node
	config *config.Config // of one of the nodes
}

type node struct{ Name, Host, Peer, Admin, MCP string }

var hostName = regexp.MustCompile(`^[a-z0-9][a-z0-9-]{0,62}(\.[a-z0-9][a-z0-9-]{0,62})*$`)

// nodeName returns the name of the node at host: its first label, or node-10-0-0-1 for an address.
func nodeName(host string) (string, error) {
	if ip := net.ParseIP(host); ip != nil {
		return "node-" + strings.NewReplacer(".", "-", ":", "-").Replace(ip.String()), nil
	}
	if !hostName.MatchString(strings.ToLower(host)) {
		return "", fault.New(fault.Invalid, "invalid node %q: must be a host name or an IP address", host).WithHint("omit any user, scheme and port, as in node-1.example.org")
	}
	return config.NodeName(host), nil
}

func peerAddresses(hosts []string, port string) (addrs []string, err error) {
	for _, host := range hosts {
		host = strings.ToLower(strings.TrimSpace(host))
		if _, err := nodeName(host); err != nil {
			return nil, err
		}
		addrs = append(addrs, net.JoinHostPort(host, port))
	}
	return addrs, nil
}

// loadCluster reads shared.yaml, and validates it as each node's configuration.
func loadCluster(file string) (_ *cluster, err error) {
	c := new(cluster)
	if c.text, err = savedfile.Read(file, bundle.MaxFileBytes); err != nil {
		return nil, cli.FileError(file, err)
	}
	if c.root, err = strictyaml.Parse(c.text); err != nil {
		return nil, strictyaml.Fault(file, err)
	}
	c.root = cmp.Or(c.root, new(strictyaml.Node)).LowerBooleans() // an empty file has no root
	for _, key := range []string{"node.name", "listen.peer.advertise", "listen.admin.advertise"} {
		if c.lookup(key).Text != "" {
			return nil, fault.New(fault.Invalid, "%s sets %s, which differs between nodes", file, key).WithHint("remove the key; init derives it from cluster.join")
		}
	}
	for _, item := range c.lookup("cluster.join").Items {
		if err := c.loadNode(file, item.Text); err != nil {
			return nil, err
		}
	}
	if len(c.nodes) == 0 {
		return nil, fault.New(fault.Invalid, "%s has no nodes", file).
			WithStep(fault.StepConfigure).
			WithHint("list every node in cluster.join, as HOST:7442")
	}
	return c, nil
}

func (c *cluster) loadNode(file, peer string) error {
	host, _, err := net.SplitHostPort(peer)
	if err != nil {
		return fault.New(fault.Invalid, "invalid cluster.join in %s: %v", file, err).WithHint("list every node as HOST:7442")
	}
	name, err := nodeName(host)
	if err != nil {
		return err
	}
	if c.hasNode(name) {
		return fault.New(fault.Invalid, "invalid node %q: another node has the name %s", host, name).WithHint("use host names that differ before the first dot, or IP addresses")
	}
	loaded, err := config.Load(config.Layers{Files: []string{file}, Set: []string{"node.name=" + name, "listen.peer.advertise=" + peer}})
	if err != nil {
		return err
	}
	c.config = &loaded.Config
	c.nodes = append(c.nodes, node{name, host, peer, c.config.AdminAddr(), net.JoinHostPort(host, portOf(c.config.Listen.MCP))})
	return nil
}

func portOf(l config.Listener) string {
	_, port, _ := net.SplitHostPort(l.Addr) // Load has validated it
	return port
}

// parseCluster is like loadCluster, for text that flags have produced. Its errors name no file.
func parseCluster(text []byte) (*cluster, error) {
	f, err := os.CreateTemp("", "mcpraft-init-")
	if err != nil {
		return nil, err
	}
	defer os.Remove(f.Name())
	_, err = f.Write(text)
	if err := errors.Join(err, f.Close()); err != nil {
		return nil, err
	}
	c, err := loadCluster(f.Name())
	if invalid, ok := errors.AsType[*config.Error](err); ok {
		first := invalid.Problems[0]
		return nil, fault.New(fault.Invalid, "cannot use the flags: %s", first.Message).WithHint("%s", cli.FirstNonEmpty(first.Hint, "see mcpraft init --help"))
	}
	return c, err
}

func (c *cluster) hasNode(name string) bool {
	return slices.ContainsFunc(c.nodes, func(n node) bool { return n.Name == name })
}

// lookup returns the value at a dotted path, or a null value.
func (c *cluster) lookup(path string) *strictyaml.Node {
	n := c.root
	for key := range strings.SplitSeq(path, ".") {
		n = child(n, key)
	}
	return n
}

func child(n *strictyaml.Node, key string) *strictyaml.Node {
	if n == nil || n.Get(key) == nil {
		return new(strictyaml.Node)
	}
	return n.Get(key)
}

// configOf returns the complete mcpraft.yaml of n. It omits defaults, so that a node with another
// release accepts it.
func (c *cluster) configOf(n node) ([]byte, error) {
	root := withNode(withNode(c.root, stringNode(n.Name), "node", "name"), stringNode(n.Peer), "listen", "peer", "advertise")
	if c.config.Cluster.BootstrapExpect == 1 && n != c.nodes[0] { // otherwise each empty node could form its own cluster
		root = withNode(root, &strictyaml.Node{Kind: strictyaml.Int, Text: "0"}, "cluster", "bootstrap_expect")
	}
	text, err := cli.ToYAML(root.AppendJSON(nil))
	return append([]byte(cli.GeneratedHeader+". Edit shared.yaml instead: the next bundle replaces this file.\n"), text...), err
}

func stringNode(text string) *strictyaml.Node {
	return &strictyaml.Node{Kind: strictyaml.String, Text: text}
}

// withNode returns a copy of n with value at path.
func withNode(n, value *strictyaml.Node, path ...string) *strictyaml.Node {
	if len(path) == 0 {
		return value
	}
	entries := slices.DeleteFunc(slices.Clone(n.Entries), func(e strictyaml.Entry) bool { return e.Key.Text == path[0] })
	entry := strictyaml.Entry{Key: stringNode(path[0]), Value: withNode(child(n, path[0]), value, path[1:]...)}
	return &strictyaml.Node{Kind: strictyaml.Map, Entries: append(entries, entry)}
}
