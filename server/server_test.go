package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/internal/trace/tracetest"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
)

const secret = "a-token-of-32-characters-for-test"

// rootKeys are the same at each start.
var rootKeys = func() seal.Ring {
	key, err := seal.NewKey()
	if err != nil {
		panic(err)
	}
	return seal.NewRing(key)
}()

// An instance is a running Server of a cluster of one, on loopback and a real disk.
type instance struct {
	server *Server
	admin  string
	mcp    string
	stop   context.CancelFunc
	ended  chan error
}

func listen(t testing.TB) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func testConfig(t testing.TB, dir string) Config {
	t.Helper()
	ca, err := peer.MakeCA("test")
	if err != nil {
		t.Fatal(err)
	}
	pair, err := ca.Issue("n1", []string{"127.0.0.1"}, 0)
	if err != nil {
		t.Fatal(err)
	}
	credentials, err := peer.NewCredentials(pair, ca.Pair().Cert)
	if err != nil {
		t.Fatal(err)
	}
	peerListener := listen(t)
	return Config{
		Node: raftnode.Config{
			Node: "n1", Cluster: "test", Dir: dir, BootstrapExpect: 1, Binary: "v0.0.0-test",
			Listener: peerListener, PeerAddr: peerListener.Addr().String(), Credentials: credentials,
		},
		Admin: listen(t), MCP: listen(t), Drain: 5 * time.Second, MemoryLimit: -1,
		Auth:   auth.Options{Static: []auth.Static{{Name: "test", Secret: secret}}, Root: rootKeys},
		Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
	}
}

// start runs a server until it takes reads and writes.
func start(t testing.TB, c Config, prepare ...func(*Server)) *instance {
	t.Helper()
	p := run(t, c, prepare...)
	ready, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	if err := p.server.Ready(ready); err != nil {
		t.Fatal(err)
	}
	return p
}

func run(t testing.TB, c Config, prepare ...func(*Server)) *instance {
	t.Helper()
	s, err := New(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range prepare {
		f(s)
	}
	return serve(t, s)
}

func serve(t testing.TB, s *Server) *instance {
	p := &instance{server: s, admin: s.c.Admin.Addr().String(), mcp: s.c.MCP.Addr().String(), ended: make(chan error, 1)}
	ctx, stop := context.WithCancel(context.Background())
	p.stop = stop
	go func() {
		defer close(p.ended)
		p.ended <- s.Run(ctx)
	}()
	t.Cleanup(func() { p.end(t) })
	return p
}

// end stops the process as SIGTERM would and checks that it ended well.
func (p *instance) end(t testing.TB) {
	t.Helper()
	p.stop()
	select {
	case err := <-p.ended: // nil when it had ended before
		if err != nil {
			t.Errorf("Run = %v", err)
		}
	case <-time.After(30 * time.Second):
		t.Fatal("the server does not stop")
	}
}

func (p *instance) client(t testing.TB, stream bool) *adminapi.Client {
	t.Helper()
	open := adminapi.New
	if stream {
		open = adminapi.NewStream
	}
	c, err := open(adminapi.Config{Addrs: []string{p.admin}, Token: secret})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func TestAServerServesBothCarriersAndKeepsItsRecords(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := testConfig(t, dir)
	c.Seed = &Seed{Sessions: record.DefaultSessionSettings(), Access: record.AccessSettings{Mode: record.AccessEnforce}}
	c.Seed.Sessions.MaxPerPrincipal = 7
	p := start(t, c)
	for _, stream := range []bool{false, true} {
		client := p.client(t, stream)
		name := map[bool]string{false: "a/http", true: "a/stream"}[stream]
		receipt, info, err := client.Register(t.Context(), &adminapi.RegisterRequest{Type: "tool", Key: name, Location: "here"})
		if err != nil {
			t.Fatal(err)
		}
		entry, read, err := client.WhereIs(t.Context(), &adminapi.WhereIsRequest{Type: "tool", Key: name})
		if err != nil || entry.Location != "here" || entry.Revision != receipt.Revision {
			t.Fatalf("whereis = %+v, %v; registered at %d", entry, err, receipt.Revision)
		}
		if read.Index < info.Index || read.Timeline != info.Timeline || read.Consistency != adminapi.Linearizable || read.Revision != entry.Revision {
			t.Errorf("read %+v after write %+v", read, info)
		}
		if _, _, err := client.Register(t.Context(), &adminapi.RegisterRequest{Type: "tool", Key: name}); fault.Of(err) != fault.Conflict {
			t.Errorf("registering again = %v, want a conflict", err)
		}
	}
	client := p.client(t, false)
	status, _, err := client.Status(t.Context(), &adminapi.StatusRequest{})
	if err != nil || !status.Ready || status.Role != "leader" || status.Version != "v0.0.0-test" || len(status.Members) != 1 || !status.Members[0].Reachable {
		t.Errorf("status = %+v, %v", status, err)
	}
	if health, err := client.Health(t.Context(), adminapi.Readyz); err != nil || health.Status != "ok" {
		t.Errorf("readyz = %+v, %v", health, err)
	}
	tree, _, err := client.Workers(t.Context(), &adminapi.WorkersRequest{})
	if err != nil || !slices.Equal(namesOf(tree), []string{"core", "observability", "validation", "transport"}) || !slices.Equal(namesOf(tree.Children[0]), []string{"registry", "auth", "sessions", "resources"}) {
		t.Errorf("workers = %+v, %v", tree, err)
	}
	p.end(t)

	again := testConfig(t, dir)
	again.Node.Credentials = c.Node.Credentials
	p = start(t, again)
	client = p.client(t, true)
	page, _, err := client.Entries(t.Context(), &adminapi.EntriesRequest{Type: "tool"})
	if err != nil || len(page.Items) != 2 {
		t.Errorf("after a restart the list is %+v, %v", page, err)
	}
	settings, _, err := client.SessionSettings(t.Context(), &adminapi.SessionSettingsRequest{})
	if err != nil || settings.MaxPerPrincipal != 7 {
		t.Errorf("after a restart the settings are %+v, %v", settings, err)
	}
}

func TestAPanicEndsNoMoreThanItsPart(t *testing.T) {
	t.Parallel()
	c := testConfig(t, t.TempDir())
	var broken atomic.Bool
	c.Gateway.Commands = func() map[string]process.Command {
		if broken.Swap(false) {
			panic("what this node offers")
		}
		return nil
	}
	p := start(t, c)
	broken.Store(true)
	lives := make(chan int, 2)
	life := 0
	p.server.node.LeaderTask("clumsy", func(context.Context, raftnode.Term) error {
		life++
		lives <- life
		if life == 1 {
			panic("what only the leader does")
		}
		return nil
	})
	for want := 1; want <= 2; want++ {
		if got := <-lives; got != want {
			t.Fatalf("life %d of the duty, want %d", got, want)
		}
	}
	client := p.client(t, false)
	for {
		tree, _, err := client.Workers(t.Context(), &adminapi.WorkersRequest{})
		if err != nil {
			t.Fatal(err)
		}
		if registry := tree.Children[0].Children[0]; registry.Restarts+registry.Children[0].Restarts > 0 {
			break
		}
		select {
		case err := <-p.ended:
			t.Fatalf("the process ended: %v", err)
		case <-time.After(10 * time.Millisecond):
		}
	}
	if _, _, err := client.Register(t.Context(), &adminapi.RegisterRequest{Type: "tool", Key: "after"}); err != nil {
		t.Errorf("a write after the panics: %v", err)
	}
	metrics := p.metrics(t)
	for _, want := range []string{`mcpraft_worker_failures_total{restarted="true",worker="mcpraft/core/registry/commands"} 1`, `mcpraft_raft_duty_failures_total{duty="clumsy"} 1`} {
		if !strings.Contains(metrics, want) {
			t.Errorf("the metrics lack %s", want)
		}
	}
}

// metrics are those of the node, in the form that accept asks for.
func (p *instance) metrics(t testing.TB, accept ...string) string {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+p.admin+"/metrics", nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+secret)
	r.Header["Accept"] = accept
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("metrics: %d, %v", resp.StatusCode, err)
	}
	return string(text)
}

func TestANodeThatWaitsBeginsAClusterWhenItIsToldTo(t *testing.T) {
	t.Parallel()
	c := testConfig(t, t.TempDir())
	c.Node.BootstrapExpect = 0
	p := run(t, c)
	client := p.client(t, false)
	if health, err := client.Health(t.Context(), adminapi.Readyz); err != nil || health.Status == "ok" {
		t.Errorf("a node without a cluster is ready: %+v, %v", health, err)
	}
	cluster, info, err := client.InitCluster(t.Context(), &adminapi.InitClusterRequest{})
	if err != nil || cluster.Node != "n1" || cluster.Name != "test" || len(cluster.ID) != 32 || info.Index == 0 {
		t.Fatalf("init = %+v at %+v, %v", cluster, info, err)
	}
	if _, _, err := client.Register(t.Context(), &adminapi.RegisterRequest{Type: "tool", Key: "a"}); err != nil {
		t.Errorf("a write right after: %v", err)
	}
	status, _, err := client.Status(t.Context(), &adminapi.StatusRequest{})
	if err != nil || status.ClusterID != cluster.ID || status.Role != "leader" {
		t.Errorf("status = %+v, %v; cluster %+v", status, err, cluster)
	}
	if _, _, err := client.InitCluster(t.Context(), &adminapi.InitClusterRequest{}); fault.Of(err) != fault.Conflict || !strings.Contains(err.Error(), cluster.ID[:8]) {
		t.Errorf("the second time = %v, want a conflict that names %s", err, cluster.ID[:8])
	}
}

func TestDigestListsTheLoggedChecks(t *testing.T) {
	t.Parallel()
	c := testConfig(t, t.TempDir())
	c.Node.DigestInterval = 50 * time.Millisecond
	p := start(t, c)
	client := p.client(t, false)
	var digest adminapi.Digest
	for len(digest.Checks) == 0 { // the next entry, sooner or later, is a check
		var err error
		next := adminapi.ReadOptions{MinIndex: digest.Index + 1}
		if digest, _, err = client.Digest(t.Context(), &adminapi.DigestRequest{ReadOptions: next}); err != nil {
			t.Fatal(err)
		}
	}
	if first := digest.Checks[0]; first.Index == 0 || first.Index > digest.Checked || len(first.Digest) != 32 {
		t.Errorf("digest = %+v", digest)
	}
}

func namesOf(w adminapi.Worker) []string {
	var list []string
	for _, child := range w.Children {
		list = append(list, child.Name)
	}
	return list
}

func TestMetricsNeedTheTokenAndNameTheNode(t *testing.T) {
	t.Parallel()
	p := start(t, testConfig(t, t.TempDir()))
	p.server.node.Raise(raftnode.AlarmClock, "for a rule that counts alarms")
	rules, err := os.ReadFile("../docs/samples/alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	req, _ := http.NewRequest(http.MethodGet, "http://"+p.admin+"/metrics", nil)
	req.Header.Set("Authorization", "Bearer "+secret)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"mcpraft_raft_is_leader 1", "mcpraft_ready 1", `mcpraft_build_info{go="go`, "mcpraft_admin_requests_total", "go_goroutines", "process_cpu_seconds_total", "mcpraft_pebble_l0_files", "mcpraft_message_bytes 0", fmt.Sprint("mcpraft_message_bytes_limit ", p.server.capacity.MemoryLimit(0))} {
		if !strings.Contains(string(text), want) {
			t.Errorf("/metrics has no %s", want)
		}
	}
	// Those of the archive exist where there is one, see its package.
	for _, name := range regexp.MustCompile(`\bmcpraft_(raft|ready|read|cert)\w*`).FindAllString(string(rules), -1) {
		if !strings.Contains(string(text), "\n"+name) {
			t.Errorf("an alert is about %s, which /metrics has not", name)
		}
	}
}

// TestAProcessSendsItsSpansBeforeItEnds, those of operations of the admin API among them.
func TestAProcessSendsItsSpansBeforeItEnds(t *testing.T) {
	t.Parallel()
	var all tracetest.Collector
	c := testConfig(t, t.TempDir())
	c.Traces = trace.Options{URL: "http://collector.test/v1/traces", Transport: &all, Sample: 1, PerSecond: 1000}
	p := start(t, c)
	if _, _, err := p.client(t, false).Register(t.Context(), &adminapi.RegisterRequest{Type: "tool", Key: "a"}); err != nil {
		t.Fatal(err)
	}
	p.stop()
	<-p.ended
	if got := all.Tree("", nil); !strings.Contains(got, " SERVER: registry.register\n") {
		t.Errorf("the traces are\n%s", got)
	}
}

// TestMetricsHaveTheSameNamesInBothForms: Prometheus asks for OpenMetrics, which has exemplars.
func TestMetricsHaveTheSameNamesInBothForms(t *testing.T) {
	t.Parallel()
	p := start(t, testConfig(t, t.TempDir()))
	names := func(text string) (list []string) {
		for line := range strings.Lines(text) {
			if name := strings.TrimRight(strings.FieldsFunc(line, func(r rune) bool { return r == '{' || r == ' ' })[0], "\n"); name != "#" {
				list = append(list, name)
			}
		}
		slices.Sort(list)
		return slices.Compact(list)
	}
	var plain []string
	var open string
	await(t, "stable names", func() bool { // some metrics appear with their first sample
		plain, open = names(p.metrics(t)), p.metrics(t, "application/openmetrics-text;version=1.0.0,text/plain;q=0.5")
		return slices.Equal(plain, names(p.metrics(t)))
	})
	if !strings.HasSuffix(open, "# EOF\n") {
		t.Error("who asks for OpenMetrics gets something else")
	}
	if open := names(open); !slices.Equal(plain, open) {
		t.Errorf("as text there are\n%s\nin OpenMetrics\n%s", plain, open)
	}
}

func TestStoppingFinishesWhatWasTaken(t *testing.T) {
	t.Parallel()
	p := start(t, testConfig(t, t.TempDir()))
	client := p.client(t, true)
	done := make(chan error, 64)
	for i := range cap(done) {
		go func() {
			_, _, err := client.Register(t.Context(), &adminapi.RegisterRequest{Type: "tool", Key: string(rune('a' + i%26)), IdempotencyKey: "k"})
			done <- err
		}()
	}
	p.end(t)
	for range cap(done) {
		// Answered, or refused before anything was done: never cut in between.
		if err := <-done; fault.Of(err) == fault.OutcomeUnknown {
			t.Errorf("a call was cut off: %v", err)
		}
	}
}

func TestAFatalErrorEndsRun(t *testing.T) {
	t.Parallel()
	p := start(t, testConfig(t, t.TempDir()))
	p.server.fatal(errors.New("the disk is gone"))
	select {
	case err := <-p.ended:
		if !errors.Is(err, ErrFatal) || !strings.Contains(err.Error(), "the disk is gone") {
			t.Errorf("Run = %v", err)
		}
	case <-time.After(30 * time.Second):
		t.Fatal("Run goes on")
	}
}

func TestConfigurationMistakesAreReportedTogether(t *testing.T) {
	t.Parallel()
	_, err := New(t.Context(), Config{Drain: -1})
	for _, want := range []string{"admin:", "mcp:", "auth:", "drain:"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("New = %v, which does not mention %s", err, want)
		}
	}
}
