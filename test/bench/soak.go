package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	soakUsers       = 32
	minSoak         = 30 * time.Second
	failuresPrinted = 3 // for each workload
)

// soakConfig turns on the features that a company lacks. It shortens retention periods and shrinks
// caches, so that they are full within the first third of a run of 30 minutes.
const soakConfig = `mcp: {sse: true, approval_hold: 30s, input_timeout: 15s, tasks: {promote_after: 500ms, ttl: 20s}}
sessions: {ttl: 20s, cleanup_interval: 2s}
storage: {cache: 8MiB, memtable: 2MiB, snapshot_entries: 1024, trailing_logs: 1024}
cache: {memory: 1MiB, max_size: 50, disk: 16MiB}
firewall: {default: deny, rules: [allow tcp from 127.0.0.0/8]}
audit: {sinks: {collector: {type: otlp, url: "$collector/v1/logs"}}}
telemetry: {otlp: {endpoint: "$collector"}}
backup:
  destination: {type: local, path: "$dir/backups"}
  encryption: {cipher: aes_gcm, key_files: ["$dir/backup.key"]}
  retention: {days: 0, hourly: 0, daily: 0, weekly: 0, monthly: 0, keep_last: 3}
`

// soakEnvironment has the settings in sections that benchConfig already contains.
var soakEnvironment = map[string]string{
	"MCPRAFT_LISTEN__TCP__TLS":              "mcp",
	"MCPRAFT_AUTH__SIGN_IN__TOKEN_LIFETIME": "5m",
	"MCPRAFT_AUTH__SIGN_IN__CHECK_INTERVAL": "30s",
}

// A soak is a company under the load of soakWorkloads.
type soak struct {
	*company
	servers *soakServers
}

// benchSoak runs soakWorkloads for o.duration. It fails if an operation fails, or if a node's use of
// a resource does not level off.
func benchSoak(ctx context.Context, o options) error {
	if o.duration < minSoak {
		return fmt.Errorf("invalid -duration: must be at least %v, such as 30m", minSoak)
	}
	certs, err := newCertificates()
	if err != nil {
		return err
	}
	defer certs.remove()
	servers, err := startSoakServers(ctx, certs)
	if err != nil {
		return err
	}
	defer servers.close()
	if err := os.Mkdir(servers.expand("$dir/backups"), 0o700); err != nil {
		return err
	}
	if out, err := exec.CommandContext(ctx, o.binary, "keys", "generate", servers.expand("$dir/backup.key")).CombinedOutput(); err != nil {
		return fmt.Errorf("cannot generate the backup key: %w\n%s", err, out)
	}
	defer setEnvironment(soakEnvironment)()
	o.tcp, o.config = true, servers.expand(soakConfig)
	return withCompany(ctx, o, certs, servers.expand("$native"), func(c *company) error {
		s := &soak{c, servers}
		defer s.printLogs()
		if err := s.prepare(ctx); err != nil {
			return err
		}
		return s.run(ctx)
	})
}

// prepare runs the setup commands and onboards the users.
func (s *soak) prepare(ctx context.Context) error {
	commands := slices.Clone(soakSetup)
	for _, w := range soakWorkloads {
		commands = append(commands, w.setup...)
	}
	for _, command := range commands {
		if err := s.cli(ctx, s.servers.expand(command)); err != nil {
			return err
		}
	}
	if err := (&way{cluster: s.cluster}).useUpstream(ctx, "rest", restSpec("http://"+s.servers.native)); err != nil {
		return err
	}
	s.provider.SetLifetime(20 * time.Second) // so that the nodes refresh the accounts' tokens
	return s.addUsers(ctx, s.servers.servePersonal(s.company), soakUsers)
}

// run applies the load, and prints the samples and the results.
func (s *soak) run(ctx context.Context) error {
	progress("soak: %d workloads for %v", len(soakWorkloads), s.o.duration)
	pacing, stop := context.WithCancel(ctx)
	var clients sync.WaitGroup
	counts := make([]operationCounts, len(soakWorkloads))
	for i, w := range soakWorkloads {
		for range max(w.clients, 1) {
			clients.Go(func() { pace(pacing, w.every, func() { s.operate(ctx, w, &counts[i]) }) })
		}
	}
	samples, err := s.watch(ctx)
	stop()
	clients.Wait()
	if err != nil {
		return err
	}
	var failures []error
	for i, w := range soakWorkloads {
		started, failed := counts[i].started.Load(), counts[i].failed.Load()
		printJSON(map[string]any{"bench": "soak/workload/" + w.name, "operations": started, "failed": failed})
		if failed > 0 || started == 0 {
			failures = append(failures, fmt.Errorf("%s: %d of %d operations failed", w.name, failed, started))
		}
	}
	for _, ofNode := range samples {
		for _, t := range trendsOf(ofNode) {
			printJSON(t)
			failures = append(failures, t.check())
		}
	}
	return errors.Join(append(failures, s.verifyRecords(ctx, 1), s.verifyMetrics())...)
}

// pace calls f once per period, starting at a random offset, until ctx ends. It does not catch up
// after a slow call.
func pace(ctx context.Context, period time.Duration, f func()) {
	for next := time.Now().Add(rand.N(period)); sleepUntil(ctx, next) && ctx.Err() == nil; {
		next = time.Now().Add(period)
		f()
	}
}

type operationCounts struct{ started, failed atomic.Int64 }

// operate runs one operation of w, as the next user and starting at a random node.
func (s *soak) operate(ctx context.Context, w soakWorkload, counts *operationCounts) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	n := int(counts.started.Add(1))
	op := operation{s.newClient(s.users[n%len(s.users)], rand.N(nodes)), s.servers, n}
	if err := w.run(op, ctx); err != nil && counts.failed.Add(1) <= failuresPrinted {
		progress("soak: %s %s: operation %d failed: %v", time.Now().Format(time.TimeOnly), w.name, n, err)
	}
}

// verifyMetrics checks the effects that clients cannot observe.
func (s *soak) verifyMetrics() error {
	total := make(nodeMetrics)
	for node := range nodes {
		m, err := s.metrics(node)
		if err != nil {
			return err
		}
		for series, value := range m {
			total[series] += value
		}
	}
	var failures []error
	for _, name := range []string{"cache_hits", "sessions_expired", "connection_refreshes", "audit_sink_rows", "trace_spans", "wal_archive_segments"} {
		if total.sum("mcpraft_"+name+"_total") == 0 {
			failures = append(failures, fmt.Errorf("mcpraft_%s_total is 0, so the feature was not used", name))
		}
	}
	for _, name := range []string{"admin_panics", "upstream_panics", "worker_failures"} {
		if n := total.sum("mcpraft_" + name + "_total"); n > 0 {
			failures = append(failures, fmt.Errorf("mcpraft_%s_total is %.0f, want 0", name, n))
		}
	}
	return errors.Join(failures...)
}

// printLogs prints the latest warnings of each node.
func (s *soak) printLogs() {
	const maxBytes = 16 << 10
	for node := range nodes {
		if text, _ := os.ReadFile(filepath.Join(s.dir, fmt.Sprint("log", node+1))); len(text) > 0 {
			progress("soak: log of %s:\n%s", nodeName(node), text[max(0, len(text)-maxBytes):])
		}
	}
}
