package config

import (
	"crypto/x509"
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// check validates the relationships between values, and constraints that types and tags cannot
// express.
func (l *loader) check() {
	if l.unread {
		return // missing values may be in the unreadable file
	}
	l.checkNode()
	l.checkListen()
	l.checkProfiles()
	l.checkCluster()
	l.checkAuth()
	l.checkEncryption()
	l.checkKeys()
	l.checkFIPS()
	l.checkAccess()
	l.checkStreamAfter()
	l.checkLimits()
	l.checkGateway()
	l.checkFirewall()
	l.checkCache()
	l.checkSessions()
	l.checkBackup()
	l.checkPITR()
	l.checkAudit()
	l.checkState()
	l.checkTelemetry()
}

// addProblem records a problem with the value at path, located at the value's origin. It skips
// values that already failed to decode.
func (l *loader) addProblem(path, hint, format string, args ...any) {
	if !l.suspect[path] {
		l.add(originOf(l.origins, path), hint, path+": "+format, args...)
	}
}

// missing records that path is required but empty. The problem is located at path if that was set,
// or else at the key reason. It records nothing if the section has an unknown key, which is
// probably a misspelling of path.
func (l *loader) missing(path, reason, hint, format string, args ...any) {
	if _, given := l.origins[path]; given {
		reason = path
	}
	if !l.suspect[path] && !l.suspect[parent(path)] && !l.suspect[reason] {
		l.add(originOf(l.origins, reason), hint, path+" is missing: "+format, args...)
	}
}

// originOf returns the origin of path, falling back to the nearest enclosing section and then to
// the defaults.
func originOf(origins map[string]Origin, path string) Origin {
	for ; path != ""; path = parent(path) {
		if o, ok := origins[path]; ok {
			return o
		}
	}
	return Origin{Layer: FromDefault}
}

func (l *loader) checkNode() {
	n := l.config.Node
	if err := record.ValidNode(n.Name); err != nil {
		l.addProblem("node.name", "use a-z, 0-9 and -, at most 63, not starting with -", "%q is not a valid node name", n.Name)
	}
	l.checkPath("node.data_dir", n.DataDir)
	if filepath.Clean(n.DataDir) == "/" {
		l.addProblem("node.data_dir", "use a dedicated directory for this node", "the root of the file system cannot be the data directory")
	}
}

// checkPath requires an absolute path, because a relative path depends on the working directory.
func (l *loader) checkPath(path, value string) {
	switch {
	case value == "":
		l.missing(path, parent(path), "", "a path is required")
	case !filepath.IsAbs(value):
		l.addProblem(path, "", "%q is not an absolute path", value)
	}
}

// checkOptionalPaths checks the nonempty paths of the section at, by key.
func (l *loader) checkOptionalPaths(at string, paths map[string]string) {
	for key, path := range paths {
		if path != "" {
			l.checkPath(at+"."+key, path)
		}
	}
}

// A namedListener is a Listener with its configuration path.
type namedListener struct {
	path string
	*Listener
}

// listeners returns the enabled listeners.
func (c *Config) listeners() []namedListener {
	all := []namedListener{{"listen.mcp", &c.Listen.MCP}, {"listen.admin", &c.Listen.Admin}, {"listen.peer", &c.Listen.Peer}}
	if c.Listen.TCP.Addr != "" {
		all = append(all, namedListener{"listen.tcp", new(c.Listen.TCP.Listener())})
	}
	return all
}

func (l *loader) checkListen() {
	all := l.config.listeners()
	for i, one := range all {
		host, port, ok := l.checkAddress(one.path+".addr", one.Addr)
		if !ok {
			continue
		}
		for _, other := range all[:i] {
			otherHost, otherPort, _ := splitAddress(other.Addr)
			if port == otherPort && (host == otherHost || isWildcard(host) || isWildcard(otherHost)) {
				l.addProblem(one.path+".addr", "use a different port for each listener", "%s is already used by %s.addr", one.Addr, other.path)
			}
		}
		l.checkTLS(one.path, one.Listener, host)
	}
	l.checkAdvertise()
}

// checkTLS requires TLS wherever another machine can connect, unless it is explicitly off for a
// client port.
func (l *loader) checkTLS(path string, listener *Listener, host string) {
	peer := path == "listen.peer"
	profile, known := l.config.TLS.Profiles[listener.TLS]
	switch {
	case listener.TLS == PlainText && !peer:
	case listener.TLS == PlainText:
		l.addProblem(path+".tls", "create certificates with mcpraft cluster cert init and cluster cert issue", "connections between nodes require TLS")
	case listener.TLS == "" && isLoopback(host) && !(peer && l.countPeers() > 0):
	case listener.TLS == "" && isLoopback(host):
		l.missing(path+".tls", "cluster.join", "create certificates with mcpraft cluster cert init and cluster cert issue, and set this key to their profile",
			"cluster.join lists other nodes")
	case listener.TLS == "" && peer:
		l.missing(path+".tls", path+".addr", "create certificates with mcpraft cluster cert init and cluster cert issue, and set this key to their profile",
			"%s is not a loopback address", listener.Addr)
	case listener.TLS == "":
		l.missing(path+".tls", path+".addr", "use a profile from tls.profiles, or off if a proxy terminates TLS",
			"%s is not a loopback address", listener.Addr)
	case !known:
		hint := "tls.profiles is empty"
		if names := slices.Sorted(maps.Keys(l.config.TLS.Profiles)); len(names) > 0 {
			hint = "available profiles: " + strings.Join(names, ", ")
		}
		l.addProblem(path+".tls", hint, "TLS profile %q not found", listener.TLS)
	case peer && profile.CAFile == "":
		at := "tls.profiles." + listener.TLS
		l.missing(at+".ca_file", at, "use the ca.crt created by mcpraft cluster cert init", "listen.peer uses this profile")
	}
}

// countPeers counts the addresses in cluster.join other than this node's.
func (l *loader) countPeers() int {
	self, n := l.config.PeerAddr(), 0
	for _, addr := range l.config.Cluster.Join {
		if addr != self {
			n++
		}
	}
	return n
}

// checkAdvertise requires advertised addresses that other hosts can connect to.
func (l *loader) checkAdvertise() {
	for _, one := range l.config.listeners() {
		path := one.path + ".advertise"
		if one.Advertise == "" {
			continue
		}
		if host, _, ok := l.checkAddress(path, one.Advertise); ok && isWildcard(host) {
			l.addProblem(path, "use the name or address of this host", "%q is a wildcard address, which others cannot connect to", one.Advertise)
		}
	}
	peer := l.config.Listen.Peer
	host, port, ok := splitAddress(peer.Addr)
	if ok && peer.Advertise == "" && isWildcard(host) {
		l.missing("listen.peer.advertise", "listen.peer.addr",
			fmt.Sprintf("use the name or address of this host, such as %s:%d", exampleHost(l.config.Node.Name), port),
			"%s does not specify a host", peer.Addr)
		return
	}
	if host, _, ok = splitAddress(l.config.PeerAddr()); !ok || !isLoopback(host) {
		return
	}
	for i, join := range l.config.Cluster.Join {
		if other, _, ok := splitAddress(join); ok && !isLoopback(other) && !isWildcard(other) {
			l.addProblem(fmt.Sprintf("cluster.join[%d]", i), "set listen.peer.addr and listen.peer.advertise",
				"%s is on another machine, but this node is reachable only on loopback (%s)", join, l.config.PeerAddr())
			return
		}
	}
}

func exampleHost(node string) string {
	if record.ValidNode(node) != nil {
		return "node-1"
	}
	return node
}

func (l *loader) checkProfiles() {
	for _, name := range slices.Sorted(maps.Keys(l.config.TLS.Profiles)) {
		p, at := l.config.TLS.Profiles[name], "tls.profiles."+name
		l.checkPath(at+".cert_file", p.CertFile)
		l.checkPath(at+".key_file", p.KeyFile)
		if p.CAFile != "" {
			l.checkPath(at+".ca_file", p.CAFile)
		}
	}
}

func (l *loader) checkCluster() {
	l.checkMayDiffer()
	c := l.config.Cluster
	if err := record.ValidNode(c.Name); err != nil {
		l.addProblem("cluster.name", "use a-z, 0-9 and -, at most 63, not starting with -", "%q is not a valid cluster name", c.Name)
	}
	l.checkJoin(c.Join)
	switch c.BootstrapExpect {
	case 0:
		return
	case 1, 3, 5:
	default:
		l.addProblem("cluster.bootstrap_expect", "use an odd number: an even number of voters tolerates no more failures than one voter fewer", "%d is not 1, 3 or 5", c.BootstrapExpect)
		return
	}
	if c.NonVoter {
		l.addProblem("cluster.non_voter", "remove one of the two", "a non-voter cannot bootstrap a cluster, but cluster.bootstrap_expect is %d", c.BootstrapExpect)
	}
	if others := l.countPeers(); others < c.BootstrapExpect-1 {
		l.addProblem("cluster.join", "list the peer address of every node", "only %d of the %d other nodes are listed, and cluster.bootstrap_expect is %d",
			others, c.BootstrapExpect-1, c.BootstrapExpect)
	}
	if token := l.config.Auth.BootstrapTokenFile; token == "" {
		l.missing("auth.bootstrap_token_file", "cluster.bootstrap_expect",
			"set it to a file with at least 32 random characters, the same on every node",
			"it is needed to administer the new cluster")
	} else {
		l.checkPath("auth.bootstrap_token_file", token)
	}
}

func (l *loader) checkJoin(join []string) {
	for i, addr := range join {
		path := fmt.Sprintf("cluster.join[%d]", i)
		host, port, ok := l.checkAddress(path, addr)
		switch {
		case !ok:
		case isWildcard(host):
			l.addProblem(path, "add a host name or address", "%q does not specify a host", addr)
		case slices.Contains(join[:i], addr):
			l.addProblem(path, "", "%q is listed twice", addr)
		default:
			l.checkJoinPort(path, host, port)
		}
	}
}

// checkJoinPort detects a join address that uses the admin or MCP port instead of the peer port. It
// relies on nodes usually having the same ports, and on a host's listeners having distinct ports.
func (l *loader) checkJoinPort(path, host string, port int) {
	_, peer, _ := splitAddress(l.config.PeerAddr())
	if port == peer {
		return
	}
	for name, addr := range map[string]string{"admin": l.config.AdminAddr(), "mcp": l.config.MCPAddr()} {
		if _, other, ok := splitAddress(addr); ok && port == other {
			l.addProblem(path, "use "+net.JoinHostPort(host, strconv.Itoa(peer)),
				"%s is the port of listen.%s; nodes connect to each other on the port of listen.peer", strconv.Itoa(port), name)
		}
	}
}

func (l *loader) checkSessions() {
	if _, set := l.origins["sessions.max_per_principal"]; !set {
		s := &l.config.Sessions
		s.MaxPerPrincipal = min(s.MaxPerPrincipal, s.MaxTotal)
	}
	if s := l.config.Sessions; s.MaxPerPrincipal > s.MaxTotal {
		l.addProblem("sessions.max_per_principal", "", "%d exceeds sessions.max_total (%d)", s.MaxPerPrincipal, s.MaxTotal)
	}
}

// checkAddress requires addr to be host:port.
func (l *loader) checkAddress(path, addr string) (host string, port int, ok bool) {
	if host, port, ok = splitAddress(addr); !ok {
		hint := "use an address such as 127.0.0.1:7440, [::1]:7440 or node-1:7442"
		if strings.Contains(addr, "://") {
			hint = "remove the scheme and path: " + hint
		}
		l.addProblem(path, hint, "%q is not host:port", addr)
	}
	return host, port, ok
}

// splitAddress splits host:port. The port must be a number from 1 to 65535.
func splitAddress(addr string) (host string, port int, ok bool) {
	host, text, err := net.SplitHostPort(addr)
	if err != nil || strings.ContainsAny(host, " /%@") {
		return "", 0, false
	}
	n, err := strconv.ParseUint(text, 10, 16)
	return host, int(n), err == nil && n > 0
}

func isWildcard(host string) bool {
	ip := net.ParseIP(host)
	return host == "" || ip != nil && ip.IsUnspecified()
}

func isLoopback(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

// checkAdvertised detects a listen.peer.advertise that was copied from another node: the
// certificate is for one host in cluster.join, and the advertised address names another. Peers do
// not verify host names, so a certificate without any is valid.
func (c *fileChecker) checkAdvertised(cert *x509.Certificate) {
	host, _, _ := splitAddress(c.Config.PeerAddr())
	if cert.VerifyHostname(host) == nil {
		return
	}
	own, listed := "", false
	for _, addr := range c.Config.Cluster.Join {
		other, _, _ := splitAddress(addr)
		if listed = listed || other == host; own == "" && cert.VerifyHostname(other) == nil {
			own = addr
		}
	}
	if listed && own != "" {
		c.addProblem("listen.peer.advertise", fault.New(fault.Invalid, "%s belongs to another node: this node's certificate, %s, is for %s",
			c.Config.PeerAddr(), c.Config.Node.Name, own).WithHint("write %s", own))
	}
}

// PeerAddr returns the host:port at which other nodes reach this node.
func (c *Config) PeerAddr() string { return c.reachable(c.Listen.Peer) }

// AdminAddr returns the host:port at which users reach the admin API.
func (c *Config) AdminAddr() string { return c.reachable(c.Listen.Admin) }

// MCPAddr returns the host:port at which clients reach the MCP endpoint.
func (c *Config) MCPAddr() string { return c.reachable(c.Listen.MCP) }

// reachable returns the advertised address of l, or else its listen address. A wildcard host is
// replaced with the host that the peer listener advertises.
func (c *Config) reachable(l Listener) string {
	if l.Advertise != "" {
		return l.Advertise
	}
	host, port, _ := splitAddress(l.Addr)
	if !isWildcard(host) {
		return l.Addr
	}
	host, _, _ = splitAddress(c.Listen.Peer.Advertise)
	return net.JoinHostPort(host, strconv.Itoa(port))
}
