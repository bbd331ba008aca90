package diagnose

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/devnode"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/netdial"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/operations/certexpiry"
)

// FullSpacePercent is the free space below which a node accepts only deletes and administration.
const FullSpacePercent = 5

const (
	lowSpacePercent = 10              // doctor warns below this free space, per raftnode.FreeDisk
	doctorTimeout   = 2 * time.Second // per connection to another node
)

// checkDataDir checks the data directory. The node is running if another process holds the
// directory's lock.
func checkDataDir(node config.Node) (e *Section, running bool) {
	dir := node.DataDir
	e = &Section{Name: "data directory"}
	info, err := os.Stat(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		checkParentDir(e, dir, node.Laptop)
		return e, false
	case err != nil:
		e.fail("", "%s", err)
		return e, false
	case !info.IsDir():
		e.fail("set node.data_dir to a directory", "%s is not a directory", dir)
		e.needs(fault.StepConfigure)
		return e, false
	}
	if info.Mode().Perm()&0o007 != 0 {
		e.warn("chmod o= "+shell.Quote(dir), "%s is accessible to every user on this machine (mode %04o)", dir, info.Mode().Perm())
	}
	if !writable(dir) {
		e.fail("run the node and mcpraft doctor as the directory's owner", "the current user cannot write to %s", dir)
		return e, false
	}
	if err := raftnode.Unfinished(dir); err != nil {
		e.fail(fault.As(err).Hint, "%s", err)
		e.needs(fault.StepOf(err))
		return e, false
	}
	pid, running := lockHolder(filepath.Join(dir, "LOCK"))
	if running {
		e.OK("%s is in use by process %d", dir, pid)
	} else {
		e.OK("%s is writable and not in use", dir)
	}
	checkDiskSpace(e, dir, node.Laptop)
	return e, running
}

// checkParentDir checks whether a missing data directory can be created.
func checkParentDir(e *Section, dir string, laptop bool) {
	parent := filepath.Dir(dir)
	for {
		if _, err := os.Stat(parent); err == nil || parent == filepath.Dir(parent) {
			break
		}
		parent = filepath.Dir(parent)
	}
	if !writable(parent) {
		e.fail("create it for the user that runs the node, or correct node.data_dir", "%s does not exist, and the current user cannot create it in %s", dir, parent)
		e.needs(fault.StepConfigure)
		return
	}
	e.OK("%s does not exist yet; the node will create it", dir)
	checkDiskSpace(e, parent, laptop)
}

func checkDiskSpace(e *Section, dir string, laptop bool) {
	free, percent, err := raftnode.FreeDisk(dir)
	if err != nil || free == 0 && percent == 100 {
		return // not available on this system
	}
	text := cli.FormatGiB(free) + " of disk space is free"
	limit := fmt.Sprintf("%d%% (or %[1]d GiB on a large disk)", FullSpacePercent)
	if laptop {
		percent, limit = max(percent, 100*float64(free)/devnode.LaptopDiskBasis), fmt.Sprint(FullSpacePercent*devnode.LaptopDiskBasis/100>>20, " MiB")
	}
	switch {
	case percent <= FullSpacePercent:
		e.fail("free up disk space: the node accepts only deletes and admin operations", "%s", text)
	case percent < lowSpacePercent:
		e.warn("free up disk space: below "+limit+", the node accepts only deletes and admin operations", "%s", text)
	default:
		e.OK("%s", text)
	}
}

// checkCertificates checks all files named in the configuration, and the expiry of the
// certificates.
func checkCertificates(loaded *config.Loaded) *Section {
	e := &Section{Name: "certificates and secrets"}
	if err := loaded.CheckFiles(); err != nil {
		e.addErrors(err)
		return e
	}
	profiles := loaded.Config.TLS.Profiles
	for _, name := range slices.Sorted(maps.Keys(profiles)) {
		pair, err := savedfile.KeyPair(profiles[name].CertFile, profiles[name].KeyFile)
		if err != nil {
			e.fail("", "profile %s: %s", name, err) // changed since CheckFiles
			continue
		}
		left := time.Until(pair.Leaf.NotAfter)
		if left < certexpiry.Period {
			e.warn(loaded.Config.ProfileCertificate("", name).Fix, "profile %s expires in %d days", name, int(left.Hours()/24))
			continue
		}
		e.OK("profile %s: valid until %s", name, pair.Leaf.NotAfter.UTC().Format(time.DateOnly))
	}
	for _, c := range certexpiry.Inspect(loaded.Certificates()...) {
		switch now := time.Now(); {
		case !c.Valid(now):
			e.fail(c.Fix, "%s", c.Describe(now))
		case strings.HasPrefix(c.Setting, "listen.") && c.Kind == certexpiry.Leaf: // reported with its profile
		case c.NotAfter.Sub(now) < certexpiry.Period:
			e.warn(c.Fix, "%s", c.Describe(now))
		}
	}
	checkTokenFiles(e, loaded.Config.TokenFiles())
	if file := loaded.Config.Auth.BootstrapTokenFile; loaded.Config.TokenIsToBeMade() {
		e.OK("bootstrap token: the node will create %s at startup", file)
	} else if file != "" {
		e.OK("bootstrap token: %s", config.Fingerprint(file))
	} else {
		e.warn("set auth.bootstrap_token_file", "no bootstrap token is configured, so the admin API cannot be used")
		e.needs(fault.StepReplaceToken)
	}
	if len(profiles) == 0 {
		e.OK("no certificates are configured: the node runs alone on loopback")
	}
	if loaded.Config.Encryption.Mode != "" {
		checkDataKeys(e, &loaded.Config)
	}
	return e
}

// checkDataKeys decrypts the data keys of an encrypted directory, as the node does at startup.
func checkDataKeys(e *Section, c *config.Config) {
	roots, err := c.RootKeys()
	if err != nil || !raftnode.InCluster(c.Node.DataDir) {
		return // an unreadable key was already reported
	}
	switch keys, err := raftnode.ReadDataKeys(c.Node.DataDir, roots.Ring()); {
	case err != nil:
		e.fail(fault.As(err).Hint, "%v", err)
		e.needs(fault.StepOf(err))
	case keys != nil:
		e.OK("the root keys can decrypt the data directory")
		previous, _ := fs.Glob(os.DirFS(c.Node.DataDir), "previous.*")
		for _, name := range previous {
			dir := filepath.Join(c.Node.DataDir, name)
			if keys, err := raftnode.ReadDataKeys(dir, roots.Ring()); keys == nil && err == nil {
				e.warn("delete it when you no longer need it", "%s holds old data that is not encrypted", dir)
			}
		}
	}
}

// checkPorts checks that the node's listen addresses are free.
func checkPorts(c *config.Config) *Section {
	e := &Section{Name: "ports"}
	for _, l := range []struct{ key, addr string }{
		{"listen.mcp", c.Listen.MCP.Addr}, {"listen.admin", c.Listen.Admin.Addr}, {"listen.peer", c.Listen.Peer.Addr}, {"listen.tcp", c.Listen.TCP.Addr},
	} {
		if l.addr == "" {
			continue
		}
		listener, err := net.Listen("tcp", l.addr)
		if err != nil {
			e.fail("stop the process that uses the port, or correct "+l.key+".addr", "%s: %s", l.key, err)
			e.needs(fault.StepConfigure)
			continue
		}
		if err := listener.Close(); err != nil {
			e.warn("", "%s: %s", l.key, err)
			continue
		}
		e.OK("%s: %s is free", l.key, l.addr)
	}
	return e
}

// Clock checks that the system clock is synchronized. A node whose clock is 10 s ahead of
// the others cannot be leader.
func Clock() *Section {
	e := &Section{Name: "clock"}
	switch kept, known := clockSynced(); {
	case !known:
		e.OK("cannot determine whether the clock is synchronized on this system")
	case kept:
		e.OK("synchronized by the system")
	default:
		e.warn("run chrony, systemd-timesyncd or another NTP client", "the system clock is not synchronized; a node that is 10 seconds from the others stops serving")
	}
	return e
}

// checkPeers connects to all addresses in cluster.join concurrently.
func checkPeers(ctx context.Context, a *cli.App, c *config.Config) *Section {
	e := &Section{Name: "other nodes"}
	others := slices.DeleteFunc(slices.Clone(c.Cluster.Join), func(addr string) bool { return addr == c.PeerAddr() })
	problems := make([]error, len(others))
	var wg sync.WaitGroup
	for i, addr := range others {
		wg.Go(func() { problems[i] = reach(ctx, addr) })
	}
	wg.Wait()
	for i, addr := range others {
		if problems[i] != nil {
			e.warn("ignore this if that node is stopped; otherwise check its listen.peer.addr, DNS and firewalls", "%s: %s", addr, problems[i])
			e.needs(fault.StepConfigure)
			continue
		}
		e.OK("%s is reachable", addr)
	}
	switch {
	case len(others) > 0:
	case c.Cluster.BootstrapExpect == 1 && c.Listen.Peer.TLS != "":
		e.warn("after other nodes have joined, list them in cluster.join so that this node can rejoin them", "cluster.join is empty: if this node loses its disk, it will bootstrap a second cluster")
		e.needs(fault.StepConfigure)
	default:
		e.OK("cluster.join is empty")
	}
	return e
}

func reach(ctx context.Context, addr string) error {
	d := netdial.Dialer{Timeout: doctorTimeout}
	conn, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	return conn.Close()
}

// checkNode queries the node's health, which needs no token, and its access mode.
func checkNode(ctx context.Context, a *cli.App, c *config.Config, running bool) *Section {
	e := &Section{Name: "running node"}
	client, err := AdminClient(a, c, "")
	if err != nil {
		e.fail("", "%s", err)
		return e
	}
	defer client.Close()
	health, err := client.Health(ctx, adminapi.Readyz)
	switch {
	case err != nil && running:
		e.fail("check the node's log on standard error", "a process is using the data directory, but the admin API does not respond: %s", err)
		return e
	case err != nil:
		e.OK("not running")
		return e
	case !running:
		e.warn("another process, or a node with a different data directory, is using the port", "the admin API responds, but no process is using the data directory")
	}
	for _, check := range health.Checks {
		if check.OK && check.Detail == "" { // a node that serves without a leader passes the check with a detail
			e.OK("%s", check.Name)
			continue
		}
		e.fail("", "%s: %s", check.Name, check.Detail)
	}
	if len(health.Checks) == 0 {
		e.OK("health: %s", health.Status)
	}
	if running { // never send the token to an unknown process
		if mode, err := accessMode(ctx, a, c); err == nil {
			e.access(mode, c.Access.Settings().Mode)
		}
		if admin, err := bootstrapClient(a, c); err == nil {
			defer admin.Close()
			status, _, _ := admin.ClusterStatus(ctx, new(adminapi.ClusterStatusRequest)) // the checks above report a failing node
			e.clientWarnings(status.ClientWarnings)
			e.problems(&status, LevelWarn) // only this node's own checks fail its report
		}
	}
	return e
}

// accessMode queries the node configured by c for its access mode, using the bootstrap token.
func accessMode(ctx context.Context, a *cli.App, c *config.Config) (string, error) {
	client, err := bootstrapClient(a, c)
	if err != nil {
		return "", err
	}
	defer client.Close()
	me, _, err := client.WhoAmI(ctx, &adminapi.WhoAmIRequest{Consistency: adminapi.Any})
	return me.Mode, err
}

// bootstrapClient returns a client for the node configured by c that uses the bootstrap token.
func bootstrapClient(a *cli.App, c *config.Config) (*adminapi.Client, error) {
	token, err := config.ReadSecret(c.Auth.BootstrapTokenFile)
	if err != nil {
		return nil, err
	}
	return AdminClient(a, c, token)
}

// AdminClient returns a client for the node configured by c. Health checks work with an empty
// token.
func AdminClient(a *cli.App, c *config.Config, token string) (*adminapi.Client, error) {
	host, port, err := net.SplitHostPort(c.Listen.Admin.Addr)
	if err != nil {
		return nil, err
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		host = "localhost"
	}
	addr := cli.NodeAddr(net.JoinHostPort(host, port))
	settings := adminapi.Config{Addrs: []string{"http://" + addr}, Token: token, Timeout: doctorTimeout, Dial: a.Dial}
	if profile, ok := c.TLS.Profiles[c.Listen.Admin.TLS]; ok {
		settings.Addrs = []string{"https://" + addr}
		if settings.TLS, err = trust(profile.CertFile); err != nil {
			return nil, err
		}
	}
	return adminapi.New(settings)
}

// trust returns a configuration that trusts only the certificate in certFile. It identifies the
// local node by its configured certificate, regardless of the names in it.
func trust(certFile string) (*tls.Config, error) {
	pool := x509.NewCertPool()
	if err := savedfile.Trust(pool, certFile); err != nil {
		return nil, err
	}
	return &tls.Config{
		MinVersion:         tls.VersionTLS12,
		InsecureSkipVerify: true, // skip the name check; VerifyConnection verifies the certificate
		VerifyConnection: func(s tls.ConnectionState) error {
			_, err := s.PeerCertificates[0].Verify(x509.VerifyOptions{Roots: pool, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}})
			return err
		},
	}, nil
}

// Cluster reports the same problems as the status command.
func Cluster(a *cli.App, cmd *cobra.Command) *Section {
	e := &Section{Name: "cluster"}
	view, err := ClusterStatus(a, cmd)
	if err != nil {
		f := fault.As(err)
		e.fail(f.Hint, "%s", f.Message)
		e.needs(fault.StepOf(f))
		return e
	}
	for _, m := range view.Members {
		if m.State == adminapi.MemberReady && len(m.Alarms) == 0 {
			e.OK("%s is ready", m.Node)
		}
		if m.Sandbox != nil && len(m.Sandbox.Commands) > 0 {
			e.sandbox(m.Node, m.Sandbox)
		}
	}
	if view.Access != "" {
		e.access(view.Access, record.AccessOpen)
	}
	e.clusterPublicURL(a, cmd)
	e.clusterSCIM(a, cmd, view.Directories)
	e.clientWarnings(view.ClientWarnings)
	e.problems(&view.ClusterStatus, LevelFail)
	return e
}
