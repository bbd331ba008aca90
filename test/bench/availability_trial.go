package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	jepsen "github.com/mcpraft/mcpraft/jepsen/cluster"
	"github.com/mcpraft/mcpraft/jepsen/network"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

// Each trial has a separate network namespace, so its ports are free.
const (
	balancerAddr = "127.0.0.1:8443"
	publicURL    = "https://" + balancerAddr
	toolsPort    = ":8001"
	providerPort = ":8002"
	servicePort  = ":8003" // the dependency of an outage

	startTimeout = 90 * time.Second
)

// nodeScript runs a binary with a limit on descriptors, and with the memory limit of the Helm chart.
const nodeScript = "#!/bin/sh\nulimit -n %d && GOMEMLIMIT=1536MiB exec '%s' \"$@\"\n"

// A faultTrial is a cluster behind HAProxy, with its servers and users.
type faultTrial struct {
	trialPlan
	availabilityFault

	dir       string
	host      string // at which the nodes reach this process
	issuer    string
	provider  *oauthtest.Provider
	tools     toolServer
	service   dependency
	nodes     *jepsen.Cluster
	programs  cluster // HAProxy and Redis
	publicTLS *tls.Config
	nodeTLS   *tls.Config

	bystanders [bystanderCount]atomic.Pointer[userSession]
	faultTime  time.Time
	background sync.WaitGroup
	cleanups   []func()
}

// run measures the baseline and then the fault, on the same cluster.
func (t *faultTrial) run(ctx context.Context) (r trialResult, err error) {
	// A child gets a signal when the thread that started it ends, and starting a node ends a thread.
	runtime.LockOSThread()
	t.availabilityFault = faultNamed(t.Fault)
	ctx, cancel := context.WithCancel(ctx)
	defer func() {
		cancel()
		for _, cleanup := range slices.Backward(t.cleanups) {
			cleanup()
		}
		t.background.Wait()
	}()
	if err := t.start(ctx); err != nil {
		return r, fmt.Errorf("cannot start the cluster: %w", err)
	}
	pause := func(d time.Duration) { sleepUntil(ctx, time.Now().Add(d)) }
	t.observe(ctx, func() { pause(time.Second) }) // warms up every node
	baseline := t.observe(ctx, func() { pause(t.Baseline) })
	attempts := t.observe(ctx, func() {
		pause(time.Second) // so that the fault meets requests in flight
		t.faultTime = time.Now()
		r.Evidence, err = t.inject(ctx, t)
	})
	r.Baseline, r.Fault = summarizePhase(baseline, t.faultTime), summarizePhase(attempts, t.faultTime)
	for _, n := range t.nodes.Nodes() {
		if exits := n.Unasked(); len(exits) > 0 {
			_, reason, _ := strings.Cut(exits[0], "\nerror: ")
			reason, _, _ = strings.Cut(reason, "\n")
			r.Fault.Errors = append(r.Fault.Errors, fmt.Sprintf("%d times, %s exited: %s", len(exits), n.Name, cmp.Or(reason, "see -logs")))
		}
	}
	return r, errors.Join(err, ctx.Err())
}

// hold waits until the fault has lasted for its minimum duration.
func (t *faultTrial) hold(ctx context.Context) { sleepUntil(ctx, t.faultTime.Add(t.Duration)) }

func (t *faultTrial) file(path ...string) string {
	return filepath.Join(append([]string{t.dir}, path...)...)
}

func (t *faultTrial) onClose(f func()) { t.cleanups = append(t.cleanups, f) }

// start sets up the cluster and the load balancer as docs/operations/production.md does.
func (t *faultTrial) start(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if t.dir, err = os.MkdirTemp("", "bench-availability-"); err != nil {
		return err
	}
	t.onClose(t.removeFiles)
	if err := t.layOut(ctx); err != nil {
		return err
	}
	certificate, err := t.nodes.ServerCertificate(t.host)
	if err != nil {
		return err
	}
	secure := &tls.Config{Certificates: []tls.Certificate{certificate}}
	t.provider = oauthtest.NewProvider(t.issuer, time.Hour)
	err = errors.Join(t.serve(toolsPort, &t.tools, nil), t.serveDependencies(secure))
	if err != nil {
		return err
	}
	if err := t.nodes.Start(ctx); err != nil {
		return fmt.Errorf("%w\n%s", err, t.nodes.Nodes()[0].LastWords())
	}
	if err := t.startBalancer(); err != nil {
		return err
	}
	add := t.addServer(healthyServer)
	if t.stdio {
		add = "upstreams add " + healthyServer + " --command tools --isolation shared"
	}
	commands := []string{"sources put official --disabled", "auth roles put caller --on server/*", "auth grant caller issuer:corp", add}
	for _, server := range t.servers {
		commands = append(commands, t.addServer(server))
	}
	for _, command := range append(commands, t.commands...) {
		if err := t.cli(ctx, t.Binary, strings.Fields(command)...); err != nil {
			return err
		}
	}
	return waitFor(ctx, settleTimeout, func() error { return t.openBystanders(ctx) })
}

func (t *faultTrial) addServer(name string) string {
	return fmt.Sprintf("upstreams add %s http://%s%s/%[1]s", name, t.host, toolsPort)
}

// layOut runs mcpraft init, and prepares the nodes from its bundles.
func (t *faultTrial) layOut(ctx context.Context) error {
	// Otherwise the disks of the nodes could appear outside the mount namespace.
	if err := syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, ""); err != nil {
		return err
	}
	links, err := network.NewSwitch(1)
	if err != nil {
		return err
	}
	t.onClose(func() { _ = links.Close() })
	subnet := network.Subnet
	if t.host = subnet + "254"; !t.cutsLinks {
		links, subnet, t.host = &loopback{Network: links}, "127.0.0.", "127.0.0.1"
	}
	t.issuer = "https://" + t.host + providerPort
	generated := &jepsen.Generated{Install: func(n *jepsen.Node, dir string) (string, error) { return t.install(ctx, n, dir) }}
	var hosts []string
	for i := range nodes {
		hosts = append(hosts, fmt.Sprint(subnet, i+1))
		generated.Names = append(generated.Names, "node-"+strings.ReplaceAll(hosts[i], ".", "-"))
	}
	err = t.cli(ctx, t.Init, "init", t.file("prod"), "--nodes", strings.Join(hosts, ","), "--public-url", publicURL, "--backup", "none", "--trusted-proxies", t.host, "--allow-private")
	if err != nil {
		return err
	}
	token, tokenErr := os.ReadFile(t.file("prod", "secrets", "token"))
	binary, binaryErr := filepath.Abs(t.Binary)
	t.nodeTLS, err = certificates(t.file("prod")).clientConfig()
	script := fmt.Appendf(nil, nodeScript, cmp.Or(t.descriptors, 20_000), binary)
	if err := errors.Join(tokenErr, binaryErr, err, os.WriteFile(t.file("node.sh"), script, 0o700)); err != nil {
		return err
	}
	generated.Token, generated.TLS = strings.TrimSpace(string(token)), t.nodeTLS
	t.nodes, err = jepsen.New(jepsen.Config{
		Nodes: nodes, Dir: t.dir, Binary: t.file("node.sh"), Network: links, Generated: generated, DiskSize: t.diskSize, Cached: t.delaysSync,
		Settings: map[string]string{
			"auth.issuers.corp.issuer": t.issuer, "auth.issuers.corp.audience": benchAudience, "auth.issuers.corp.jwks_url": t.issuer + "/keys",
		},
	})
	if err != nil {
		return err
	}
	t.programs.dir = t.file("logs")
	t.onClose(func() { _ = t.nodes.Close() })
	t.onClose(t.stopPrograms)
	return nil
}

// install unpacks the bundle of a node, and adapts the paths and addresses in its configuration.
func (t *faultTrial) install(ctx context.Context, n *jepsen.Node, dir string) (string, error) {
	if err := t.cli(ctx, "tar", "-xf", t.file("prod", n.Name+".tar"), "-C", dir); err != nil {
		return "", err
	}
	self, selfErr := os.Executable()
	text, err := os.ReadFile(filepath.Join(dir, "mcpraft.yaml"))
	host, _, _ := net.SplitHostPort(n.MCP)
	changes := []string{"/etc/mcpraft", dir, "0.0.0.0", host, "\nnode:\n", "\nnode:\n  data_dir: " + n.Data() + "\n"}
	if t.stdio {
		changes = append(changes, "\nupstreams:\n", fmt.Sprintf("\nupstreams:\n  commands: {tools: {command: %q, args: [availability-tools]}}\n", self))
	}
	if t.replaces != "" {
		changes = append(changes, t.replaces, strings.NewReplacer("SERVICE", t.host+servicePort, "SECRET", filepath.Join(dir, "token")).Replace(t.config))
	}
	for change := range slices.Chunk(changes, 2) {
		if err == nil && !strings.Contains(string(text), change[0]) {
			err = fmt.Errorf("cannot adapt the configuration: it has no %q; update test/bench for the current output of init", change[0])
		}
	}
	return strings.NewReplacer(changes...).Replace(string(text)), errors.Join(selfErr, err)
}

// startBalancer starts HAProxy with the generated file, in which only the paths change.
func (t *faultTrial) startBalancer() error {
	public, err := newCertificates()
	if err != nil {
		return err
	}
	t.onClose(public.remove)
	text, textErr := os.ReadFile(t.file("prod", "haproxy.cfg"))
	config := strings.NewReplacer("/etc/haproxy/mcp.pem", public.bundle(), "/etc/haproxy", t.file("prod")).Replace(string(text))
	t.publicTLS, err = public.clientConfig()
	if err := errors.Join(textErr, err, os.WriteFile(t.file("haproxy.cfg"), []byte(config), 0o600)); err != nil {
		return err
	}
	return t.programs.start("haproxy.log", "haproxy", "-db", "-f", t.file("haproxy.cfg"))
}

// serve runs an HTTP server until the trial ends. config can be nil.
func (t *faultTrial) serve(port string, handler http.Handler, config *tls.Config) error {
	l, err := net.Listen("tcp", t.host+port)
	if err != nil {
		return err
	}
	if config != nil {
		l = tls.NewListener(l, config)
	}
	server := &http.Server{Handler: handler, ErrorLog: log.New(io.Discard, "", 0)}
	t.background.Go(func() { _ = server.Serve(l) }) // until Close
	t.onClose(func() { _ = server.Close() })
	return nil
}

// cli runs a program. Its home directory holds only the context that init saves.
func (t *faultTrial) cli(ctx context.Context, program string, args ...string) error {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = []string{"HOME=" + t.dir}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("cannot run %s: %w\n%s", cmd, err, out)
	}
	return nil
}

func (t *faultTrial) stopPrograms() {
	for _, p := range t.programs.procs {
		_ = p.Process.Kill() // a frozen process ignores other signals
	}
	t.programs.stop()
}

func (t *faultTrial) removeFiles() {
	if t.Logs != "" {
		saved := filepath.Join(t.Logs, t.Fault+"-"+t.label())
		if err := errors.Join(os.RemoveAll(saved), os.CopyFS(saved, os.DirFS(t.file("logs")))); err != nil {
			progress("cannot save the logs: %v", err)
		}
	}
	_ = os.RemoveAll(t.dir)
}

// loopback is a network whose links cannot fail. A switch copies every packet in this process, so a
// load would delay the packets of the bystanders.
type loopback struct {
	network.Network
	joined int
}

func (l *loopback) Join(string) (network.Address, error) {
	l.joined++
	host := fmt.Sprint("127.0.0.", l.joined)
	return network.Address{MCP: host + ":7440", Admin: host + ":7441", Peer: host + ":7442", Advertise: host + ":7442"}, nil
}

func (*loopback) Start(_ string, start func() error) error { return start() }
