package cluster

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/diagnose"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/nodeconf"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// bundleTimeout limits collecting a node's diagnostics, not counting the CPU profile.
const bundleTimeout = 10 * time.Second

func newDebugCommand(a *cli.App) *cobra.Command {
	var flags nodeconf.ConfigFlags
	var seconds uint64
	cmd := &cobra.Command{
		Use:   "debug [FILE.tar.gz]",
		Short: "Collect a diagnostic bundle from all nodes, without secrets",
		Long: `Collect a support bundle from every reachable node: the cluster status, the last hour of metrics, and each
node's latest log lines, goroutine stacks, memory profile, metrics and configuration. README.txt in the bundle
lists its contents, and anything that could not be collected and why.

The bundle contains no tokens, keys or credentials, including any in URLs, headers, commands or calls.
It does contain the names of upstreams, tools, users and hosts. Review it before you share it.`,
		Example: `  mcpraft debug
  mcpraft debug slow.tar.gz --seconds 10                  # include a CPU profile of each node
  mcpraft debug --config /etc/mcpraft/mcpraft.yaml        # also check the node on this machine`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if seconds > adminapi.MaxProfileSeconds {
				return fault.New(fault.Invalid, "invalid --seconds %d: must be at most %d", seconds, adminapi.MaxProfileSeconds)
			}
			t, err := a.Target()
			if err != nil {
				return err
			}
			began := time.Now()
			b := &bundle{App: a, target: t, seconds: seconds, startedAt: began, examined: flags.Given(), files: make(map[string][]byte)}
			b.name = "mcpraft-debug-" + began.UTC().Format("20060102T150405Z")
			file := cli.FirstNonEmpty(strings.Join(args, ""), b.name+".tar.gz")
			if _, err := os.Lstat(file); err == nil {
				return fault.New(fault.Conflict, "%s already exists", file).WithHint("choose another name")
			}
			failed := b.fill(cmd, flags)
			if err := b.write(file); err != nil {
				return fault.New(fault.Invalid, "cannot write %s: %v", file, err)
			}
			result := struct {
				File    string   `json:"file"`
				Bytes   int64    `json:"bytes"`
				Nodes   []string `json:"nodes"`   // nodes that responded
				Missing []string `json:"missing"` // what could not be collected, and why
			}{file, b.size, b.nodes, b.missing}
			if err := a.Show(result, func(p *cli.Page) {
				p.Line("wrote %s (%s) with diagnostics from %s", file, cli.FormatSize(b.size), cli.FirstNonEmpty(strings.Join(b.nodes, ", "), "this machine only"))
				for _, m := range b.missing {
					p.Line("missing: %s", m)
				}
			}); err != nil {
				return err
			}
			return t.Explain(failed)
		},
	}
	flags.Add(cmd)
	cmd.Flags().Uint64Var(&seconds, "seconds", 0, fmt.Sprintf("collect a CPU profile of each node for this many seconds (at most %d)", adminapi.MaxProfileSeconds))
	return cmd
}

// A bundle holds the collected diagnostics in memory. Each part of a node is at most a few MiB.
type bundle struct {
	*cli.App
	target    cli.Target
	seconds   uint64
	startedAt time.Time
	examined  bool   // a local node's configuration was given
	name      string // directory name in the archive
	size      int64  // archive size in bytes

	mu      sync.Mutex
	files   map[string][]byte
	nodes   []string
	missing []string
	secrets redact.Values // known secrets, redacted wherever they occur
}

func (b *bundle) add(name string, text []byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.files[name] = text
}

func (b *bundle) recordMissing(what string, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.missing = append(b.missing, what+": "+fault.As(err).Message)
}

// json adds value as a JSON file, or records err as the reason it is missing.
func (b *bundle) json(name string, value any, err error) {
	if err != nil {
		b.recordMissing(name, err)
		return
	}
	text, err := cli.EncodeJSON(value)
	if err != nil {
		b.recordMissing(name, err)
		return
	}
	b.add(name, text)
}

// fill collects everything concurrently. It returns an error only if no node responded.
func (b *bundle) fill(cmd *cobra.Command, flags nodeconf.ConfigFlags) error {
	b.secrets.Add(b.target.Token)
	var wg sync.WaitGroup
	wg.Go(func() { b.machine(cmd, flags) })
	ctx, cancel := context.WithTimeout(cmd.Context(), bundleTimeout+time.Duration(b.seconds)*time.Second)
	defer func() { wg.Wait(); cancel() }()
	c, view, err := b.firstResponsive(ctx)
	if err != nil {
		b.recordMissing("all nodes", err)
		return err
	}
	wg.Go(func() { b.cluster(ctx, c, view) })
	for _, m := range view.Members {
		if m.State != adminapi.MemberReplaced {
			wg.Go(func() { b.node(ctx, c, m) })
		}
	}
	if len(view.Members) == 0 { // the node is not in a cluster yet
		wg.Go(func() { b.node(ctx, c, adminapi.MemberStatus{Node: view.Answered}) })
	}
	return nil
}

// firstResponsive queries all addresses concurrently, so that a hung node causes no delay, and
// returns the first that reports the cluster status.
func (b *bundle) firstResponsive(ctx context.Context) (*adminapi.Client, adminapi.ClusterStatus, error) {
	type answer struct {
		client *adminapi.Client
		view   adminapi.ClusterStatus
		err    error
	}
	answers := make(chan answer, len(b.target.Addresses))
	for _, addr := range b.target.Addresses {
		go func() { // exits when ctx is done, at the latest
			c, err := b.target.Client(bundleTimeout+time.Duration(b.seconds)*time.Second, addr)
			if err != nil {
				answers <- answer{err: err}
				return
			}
			view, _, err := c.ClusterStatus(ctx, &adminapi.ClusterStatusRequest{})
			answers <- answer{c, view, err}
		}()
	}
	var failed error
	for range b.target.Addresses {
		a := <-answers
		if a.err == nil {
			return a.client, a.view, nil
		}
		failed = cmp.Or(failed, a.err)
	}
	return nil, adminapi.ClusterStatus{}, failed
}

// cluster adds the cluster-wide diagnostics, which any node can provide.
func (b *bundle) cluster(ctx context.Context, c *adminapi.Client, view adminapi.ClusterStatus) {
	var screen bytes.Buffer
	diagnose.ClusterView{ClusterStatus: view}.Draw(&cli.Page{W: &screen})
	b.add("status.txt", screen.Bytes())
	b.json("status.json", view, nil)
	lax := adminapi.ReadOptions{Consistency: adminapi.Any}
	numbers, _, err := c.Numbers(ctx, &adminapi.NumbersRequest{ReadOptions: lax})
	b.json("numbers.json", numbers, err)
	upstreams, _, err := c.Upstreams(ctx, &adminapi.UpstreamsRequest{ReadOptions: lax, Limit: adminapi.MaxListLimit})
	for _, u := range upstreams.Items {
		for i := range u.Health {
			u.Health[i].Said = "" // the output of a stdio server can contain secrets
		}
	}
	b.json("upstreams.json", upstreams, err)
	backups, err := c.Backups(ctx)
	b.json("backups.json", backups, err)
	state, err := c.BackupStatus(ctx)
	b.json("backup-status.json", state, err)
}

// node adds the diagnostics of one node. It tries c first, then the node's own admin address.
func (b *bundle) node(ctx context.Context, c *adminapi.Client, m adminapi.MemberStatus) {
	of := adminapi.OfNode{Node: m.Node}
	lax := adminapi.ReadOptions{Consistency: adminapi.Any}
	half, cancel := context.WithTimeout(ctx, bundleTimeout/2)
	status, _, err := c.Status(half, &adminapi.StatusRequest{OfNode: of, ReadOptions: lax})
	cancel()
	if err != nil && m.Admin != "" && b.target.Reaches(m.Admin) {
		own, failed := b.target.Client(bundleTimeout+time.Duration(b.seconds)*time.Second, m.Admin)
		if failed == nil {
			defer own.Close()
			half, cancel := context.WithTimeout(ctx, bundleTimeout/2)
			defer cancel()
			if s, _, failed := own.Status(half, &adminapi.StatusRequest{ReadOptions: lax}); failed == nil && s.Node == m.Node {
				c, status, err = own, s, nil
			}
		}
	}
	if err != nil {
		b.recordMissing("node "+m.Node, err)
		return
	}
	b.mu.Lock()
	b.nodes = append(b.nodes, m.Node)
	b.mu.Unlock()
	in := func(name string) string { return path.Join("nodes", m.Node, name) }
	b.json(in("status.json"), status, nil)
	digest, _, err := c.Digest(ctx, &adminapi.DigestRequest{OfNode: of, ReadOptions: lax})
	b.json(in("digest.json"), digest, err)
	lines, err := logOf(ctx, c, &adminapi.LogsRequest{OfNode: of}, adminapi.MaxNodeLogLines)
	if err != nil {
		b.recordMissing(in("log.jsonl"), err)
	}
	var log bytes.Buffer
	for _, l := range lines {
		log.Write(append(l.Line, '\n'))
	}
	b.add(in("log.jsonl"), log.Bytes())
	for _, part := range nodeParts {
		r := &adminapi.DebugRequest{OfNode: of, Part: part.name}
		if part.name == "cpu" {
			if r.Seconds = b.seconds; b.seconds == 0 {
				continue
			}
		}
		text, err := c.Debug(ctx, r)
		if err != nil {
			b.recordMissing(in(part.file), err)
			continue
		}
		b.add(in(part.file), text)
	}
}

// nodeParts lists the parts of GET /v1/debug/{part}, with their file names and descriptions.
var nodeParts = []struct{ name, file, what string }{
	{"process", "process.json", "versions and system resources of the process"},
	{"config", "config.txt", "effective configuration, with the source of each value"},
	{"workers", "workers.json", "components and their restarts"},
	{"pools", "pools.json", "active and queued calls, by upstream"},
	{"goroutines", "goroutines.txt", "goroutine counts, grouped by stack"},
	{"stacks", "stacks.txt", "stack and wait time of each goroutine"},
	{"metrics", "metrics.txt", "output of /metrics"},
	{"heap", "heap.pb.gz", "heap profile: go tool pprof heap.pb.gz"},
	{"cpu", "cpu.pb.gz", "CPU profile: go tool pprof cpu.pb.gz"},
}

// machine adds the doctor report for this machine. It examines a node only if a configuration was
// given, because any process could be listening on the default addresses.
func (b *bundle) machine(cmd *cobra.Command, flags nodeconf.ConfigFlags) {
	b.json("this-machine/version.json", cli.CurrentBuild(), nil)
	if !flags.Given() {
		var text bytes.Buffer
		diagnose.Report{diagnose.Clock()}.Draw(&cli.Page{W: &text})
		b.add("this-machine/doctor.txt", text.Bytes())
		return
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), bundleTimeout)
	defer cancel()
	report := make(chan diagnose.Report, 1)
	go func() { report <- diagnose.Node(ctx, b.App, flags, nil, false) }() // exits with ctx or with the process
	select {
	case found := <-report:
		var text bytes.Buffer
		found.Draw(&cli.Page{W: &text})
		b.add("this-machine/doctor.txt", text.Bytes())
	case <-ctx.Done():
		b.recordMissing("this-machine/doctor.txt", fault.New(fault.Timeout, "doctor took longer than %v", bundleTimeout))
	}
}

// write creates the archive, with README.txt first.
func (b *bundle) write(file string) (err error) {
	slices.Sort(b.nodes)
	slices.Sort(b.missing)
	b.files["README.txt"] = b.readme()
	f, err := os.OpenFile(file, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer func() {
		if info, failed := f.Stat(); failed == nil {
			b.size = info.Size()
		}
		err = errors.Join(err, f.Close())
	}()
	z := gzip.NewWriter(f)
	t := tar.NewWriter(z)
	for _, name := range append([]string{"README.txt"}, slices.DeleteFunc(slices.Sorted(maps.Keys(b.files)), func(s string) bool { return s == "README.txt" })...) {
		text := b.files[name]
		if !strings.HasSuffix(name, ".gz") {
			text = b.redact(text)
		}
		if err := t.WriteHeader(&tar.Header{Name: b.name + "/" + name, Mode: 0o600, Size: int64(len(text)), ModTime: b.startedAt, Format: tar.FormatPAX}); err != nil {
			return err
		}
		if _, err := t.Write(text); err != nil {
			return err
		}
	}
	return errors.Join(t.Close(), z.Close())
}

// repeated matches third-party text quoted in errors: response bodies, which may echo the request
// and its headers, and the last output of a process. A match extends to the end of the line or JSON
// string. A stored error can have "answers" instead of "responded".
var repeated = []*regexp.Regexp{
	regexp.MustCompile(`(HTTP \d{3}\)?[:,] |(?:answers|responded)(?:(?: to)? \S+ with| with)? \d{3}[A-Za-z ]*: |exit status \d+: |signal: [a-z ]+: |there is no route )(?:[^"\\\n]|\\.)+`),
	regexp.MustCompile(`(: )(?:[^"\\\n]|\\.)*( \(\d{3} [A-Za-z ]+, status \d{3}\))`),
}

// redact redacts quoted third-party text, possible secrets in URLs, and all known secrets.
func (b *bundle) redact(text []byte) []byte {
	s := strings.ReplaceAll(string(text), `\u0026`, "&")
	for _, q := range repeated {
		s = q.ReplaceAllString(s, "${1}"+redact.Mask+"${2}")
	}
	return []byte(b.secrets.Replace(redact.URLsIn(s)))
}

func (b *bundle) readme() []byte {
	var text bytes.Buffer
	p := &cli.Page{W: &text}
	p.Line("Diagnostics collected by mcpraft %s at %s, in %s.", cli.CurrentBuild().Version, b.startedAt.UTC().Format(time.RFC3339), time.Since(b.startedAt).Round(time.Millisecond))
	p.Line("")
	p.Line("Start with status.txt, then read the log of any node that has a problem.")
	p.Line("")
	p.Line("CONTENTS")
	rows := [][]string{
		{"status.txt, status.json", "cluster status, as shown by mcpraft status"},
		{"numbers.json", "metrics of the last hour: messages, latency, errors, CPU, memory, disk, network"},
		{"upstreams.json", "upstreams and their health"},
		{"backups.json, backup-status.json", "backups and what can be restored"},
		{"this-machine/", "mcpraft doctor results from the machine that created this bundle"},
		{"nodes/NODE/status.json, digest.json", "the node's view of its status, and the hash of its state"},
		{"nodes/NODE/log.jsonl", "latest log lines, at most " + strconv.Itoa(adminapi.MaxNodeLogLines)},
	}
	for _, part := range nodeParts {
		if part.name != "cpu" || b.seconds > 0 {
			rows = append(rows, []string{"nodes/NODE/" + part.file, part.what})
		}
	}
	for _, row := range rows {
		p.Line("  %-37s %s", row[0], row[1])
	}
	p.Line("")
	p.Line("Nodes: %s", cli.FirstNonEmpty(strings.Join(b.nodes, ", "), "none"))
	p.Line("")
	p.Line("COULD NOT BE COLLECTED")
	for _, m := range b.missing {
		p.Line("  %s", m)
	}
	if len(b.missing) == 0 {
		p.Line("  nothing")
	}
	p.Line("")
	p.Line("EXCLUDED")
	for _, what := range []string{
		"Secrets: tokens, keys and credentials. HIDDEN replaces possible secrets in URLs, and the arguments and",
		"environment variables of commands.",
		"Error text from upstreams, which can echo the request. To see it, run mcpraft status.",
		"Call arguments and results, which nodes do not write to these files; the audit log; sessions; access rules.",
		"Output of stdio servers. To see it, run mcpraft upstreams logs NAME.",
	} {
		p.Line("  %s", what)
	}
	if !b.examined {
		p.Line("  Checks of the node on this machine, if any. To include them, run mcpraft debug --config FILE")
	}
	if b.seconds == 0 {
		p.Line("  CPU profiles. To include them, run mcpraft debug --seconds 10")
	}
	return text.Bytes()
}
