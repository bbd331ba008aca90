package auditsink

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/big"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/leodido/go-syslog/v4/rfc5424"
	collector "go.opentelemetry.io/proto/slim/otlp/collector/logs/v1"
	"google.golang.org/protobuf/proto"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

// patience is how long a test waits for what must happen.
const patience = 30 * time.Second

// got is what a receiver has: lines by their id.
type got struct {
	mu    sync.Mutex
	lines map[string]string
	more  chan struct{}
}

func newGot() *got { return &got{lines: make(map[string]string), more: make(chan struct{}, 1)} }

// take notes a line. One that comes again must be the same.
func (g *got) take(t *testing.T, id, line string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if old, ok := g.lines[id]; ok && old != line && !strings.HasPrefix(id, "heads-") {
		t.Errorf("%s came as %s and as %s", id, old, line)
	}
	g.lines[id] = line
	select {
	case g.more <- struct{}{}:
	default:
	}
}

func (g *got) ids() []string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Sorted(maps.Keys(g.lines))
}

// wait returns when done is true, which is asked again whenever something came.
func (g *got) wait(t *testing.T, what string, done func() bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for !done() {
		select {
		case <-g.more:
		case <-tick.C:
		case <-ctx.Done():
			t.Fatalf("%s: there are %d lines", what, len(g.ids()))
		}
	}
}

func (g *got) waitRows(t *testing.T, chain string, from, to int) {
	t.Helper()
	g.wait(t, fmt.Sprintf("rows %d to %d of %s", from, to, chain), func() bool {
		g.mu.Lock()
		defer g.mu.Unlock()
		for n := from; n <= to; n++ {
			if g.lines[auditstore.ID(chain, uint64(n))] == "" {
				return false
			}
		}
		return true
	})
}

// A receiver is a real one, in this process. While it is down, nobody answers at its address.
type receiver interface {
	up()
	down()
}

// A world has one node with a chain, and the state of its cluster.
type world struct {
	t       *testing.T
	dir     string
	replica *solo.Replica
	chains  map[string]*auditstore.Writer
	written map[string]int
	members map[string]bool
	alarms  alarms
}

func newWorld(t *testing.T) *world {
	return &world{
		t: t, dir: t.TempDir(), replica: solo.New(t), chains: make(map[string]*auditstore.Writer), written: make(map[string]int),
		members: map[string]bool{"n1": true, "n2": true, "n3": true}, alarms: alarms{set: make(map[string]string)},
	}
}

type alarms struct {
	mu  sync.Mutex
	set map[string]string
}

func (a *alarms) Raise(name, message string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.set[name] = message
}

func (a *alarms) Clear(name string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.set, name)
}

func (a *alarms) now() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	var all strings.Builder
	for _, text := range a.set {
		all.WriteString(text)
	}
	return all.String()
}

// write adds n rows to a chain, in several blocks.
func (w *world) write(chain string, n int) {
	w.t.Helper()
	c := w.chains[chain]
	if c == nil {
		var err error
		if c, err = auditstore.Plain.Open(filepath.Join(w.dir, chain), auditstore.Chain{Cluster: record.ID{1}, Name: chain}); err != nil {
			w.t.Fatal(err)
		}
		w.chains[chain] = c
	}
	for i := range n {
		w.written[chain]++
		outcome := []string{"ok", "refused"}[i%2]
		if err := c.Append(&auditstore.Row{
			Time: time.Now().UnixMicro(), User: `user:https://idp.example#al"ice\]`, Action: "tools.call", Type: "tool", Resource: "crm/search", Address: "10.1.2.3",
			Agent: "tester/1 \x00\xff\u202e\n", Details: auditstore.Details{Outcome: outcome, RequestID: fmt.Sprint(w.written[chain]), Arguments: []byte(`{"q":1}`)},
		}); err != nil {
			w.t.Fatal(err)
		}
		if i%7 == 6 || i == n-1 {
			if _, err := c.Seal(); err != nil {
				w.t.Fatal(err)
			}
		}
	}
}

// anchor notes the head of a chain, as the leader does.
func (w *world) anchor(chain, copied string) {
	w.t.Helper()
	h := w.chains[chain].Head()
	w.replica.Must(w.t, actor, &fsm.AnchorAudit{Heads: []record.AuditHead{{Chain: chain, Block: h.Number, Hash: h.Hash, Row: h.Last(), Copy: copied}}})
}

var actor = record.Principal{Issuer: record.NodeIssuer, Subject: "n1"}

func rowOf(chain string, r *auditstore.Row) adminapi.AuditRow {
	return adminapi.AuditRow{
		ID: auditstore.ID(chain, r.Number), Timestamp: time.UnixMicro(r.Time).UTC(), User: r.User, Action: r.Action, ResourceType: r.Type, ResourceID: r.Resource,
		IPAddress: r.Address, UserAgent: r.Agent, Details: adminapi.AuditDetails{Outcome: r.Details.Outcome, Arguments: r.Details.Arguments},
	}
}

var quick = pace{
	poll: 5 * time.Millisecond, checkpoint: 10 * time.Millisecond, failover: 50 * time.Millisecond,
	retry: 50 * time.Millisecond, alarm: 10 * time.Millisecond, send: 5 * time.Second,
}

// run starts the sinks of a node; the function that it returns stops them.
func (w *world) run(node string, o ...Options) (*Sinks, func()) {
	members := func(context.Context) (map[string]bool, error) { return maps.Clone(w.members), nil }
	s := New(w.replica, &w.alarms, members, rowOf, Config{
		Sinks: o, Dir: w.dir, Node: node, Actor: actor,
		Logger: slog.New(slog.NewTextHandler(w.t.Output(), &slog.HandlerOptions{Level: slog.LevelDebug})), pace: quick,
	})
	ctx, cancel := context.WithCancel(w.t.Context())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	var once sync.Once
	stop := func() {
		once.Do(func() {
			cancel()
			if err := <-done; err != nil {
				w.t.Error(err)
			}
		})
	}
	w.t.Cleanup(stop)
	return s, stop
}

func (w *world) cursor(sink, chain string) record.SinkCursor {
	w.t.Helper()
	view, err := w.replica.Machine.View()
	if err != nil {
		w.t.Fatal(err)
	}
	defer view.Close()
	list, err := view.SinkCursors(0)
	if err != nil {
		w.t.Fatal(err)
	}
	for _, c := range list {
		if c.Sink == sink && c.Chain == chain {
			return c
		}
	}
	return record.SinkCursor{}
}

// A syslogServer reads RFC 5424 strictly, over TLS.
type syslogServer struct {
	t       *testing.T
	got     *got
	address string
	tls     *tls.Config

	mu    sync.Mutex
	l     net.Listener
	conns []net.Conn
	wg    sync.WaitGroup
}

func (s *syslogServer) up() {
	s.t.Helper()
	l, err := net.Listen("tcp", s.address)
	if err != nil {
		s.t.Fatal(err)
	}
	s.l, s.address = l, l.Addr().String()
	s.wg.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			conn = tls.Server(conn, s.tls)
			s.mu.Lock()
			s.conns = append(s.conns, conn)
			s.mu.Unlock()
			s.wg.Go(func() {
				defer conn.Close()
				s.serve(bufio.NewReader(conn))
			})
		}
	})
}

// serve reads frames of RFC 5425 until the connection ends. Each frame has a length, a space and a message.
func (s *syslogServer) serve(r *bufio.Reader) {
	for {
		prefix, err := r.ReadString(' ')
		if err != nil {
			return
		}
		length, err := strconv.ParseUint(strings.TrimSuffix(prefix, " "), 10, 20)
		if err != nil {
			s.t.Errorf("invalid length of a frame: %v", err)
			return
		}
		frame := make([]byte, length)
		if _, err := io.ReadFull(r, frame); err != nil {
			return
		}
		s.take(frame)
	}
}

func (s *syslogServer) take(frame []byte) {
	parsed, err := rfc5424.NewParser().Parse(frame)
	if err != nil {
		s.t.Errorf("%v: %q", err, frame)
		return
	}
	m := parsed.(*rfc5424.SyslogMessage)
	columns := (*m.StructuredData)["mcpraft@32473"]
	id := columns["id"]
	if !strings.HasPrefix(id, "heads-") && (*m.MsgID != "tools.call" || *m.Appname != "mcpraft" || *m.Facility != facility || columns["user"] != `user:https://idp.example#al"ice\]`) {
		s.t.Errorf("message %+v with columns %q", m, columns)
	}
	s.got.take(s.t, id, *m.Message)
}

func (s *syslogServer) down() {
	_ = s.l.Close()
	s.mu.Lock()
	for _, c := range s.conns {
		_ = c.Close()
	}
	s.conns = nil
	s.mu.Unlock()
	s.wg.Wait()
}

// certificate is one for 127.0.0.1 that vouches for itself.
func certificate(t *testing.T) (server, client *tls.Config) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, IsCA: true, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	pool := x509.NewCertPool()
	pool.AddCert(cert)
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}}, &tls.Config{RootCAs: pool, ServerName: "127.0.0.1"}
}

// A collectorServer takes logs of OpenTelemetry over HTTP.
type collectorServer struct {
	t       *testing.T
	got     *got
	address string
	server  *http.Server
	done    chan struct{}
}

func (s *collectorServer) up() {
	s.t.Helper()
	l, err := net.Listen("tcp", s.address)
	if err != nil {
		s.t.Fatal(err)
	}
	s.address, s.done = l.Addr().String(), make(chan struct{})
	s.server = &http.Server{Handler: s, ReadHeaderTimeout: time.Minute}
	go func() { _ = s.server.Serve(l); close(s.done) }()
}

func (s *collectorServer) down() {
	_ = s.server.Close()
	<-s.done
}

func (s *collectorServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	if len(body) > 60_000 { // less than a batch
		w.WriteHeader(http.StatusRequestEntityTooLarge)
		return
	}
	var q collector.ExportLogsServiceRequest
	if err := proto.Unmarshal(body, &q); err != nil || r.URL.Path != "/v1/logs" || r.Header.Get("Authorization") != "Bearer x" {
		s.t.Errorf("%s %v: %v", r.URL, r.Header, err)
		return
	}
	for _, resource := range q.ResourceLogs {
		for _, scope := range resource.ScopeLogs {
			for _, l := range scope.LogRecords {
				s.got.take(s.t, l.Attributes[0].Value.GetStringValue(), l.Body.GetStringValue())
			}
		}
	}
	answer, _ := proto.Marshal(&collector.ExportLogsServiceResponse{})
	_, _ = w.Write(answer)
}

// A folder is away while there is a file in its place.
type folder struct {
	t    *testing.T
	path string
	read func(path string, text []byte)
}

func (f *folder) up() {
	if info, err := os.Stat(f.path); err == nil && info.IsDir() {
		return
	}
	_ = os.Remove(f.path)
	if err := os.Rename(f.path+".away", f.path); err != nil && !os.IsNotExist(err) {
		f.t.Fatal(err)
	}
}

func (f *folder) down() {
	if err := os.Rename(f.path, f.path+".away"); err != nil {
		f.t.Fatal(err)
	}
	if err := os.WriteFile(f.path, nil, 0o600); err != nil {
		f.t.Fatal(err)
	}
}

// look reads all files in the folder, also those that were moved.
func (f *folder) look() {
	_ = filepath.WalkDir(f.path, func(path string, d os.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() && !strings.Contains(path, ".incoming") {
			if text, err := os.ReadFile(path); err == nil {
				f.read(path, text)
			}
		}
		return nil
	})
}

// takeLines notes each whole line of text.
func (g *got) takeLines(t *testing.T, text []byte) {
	for lines := bufio.NewReader(bytes.NewReader(text)); ; {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return
		}
		var id struct{ ID string }
		if err := json.Unmarshal(line, &id); err != nil {
			t.Errorf("%s: %v", line, err)
		}
		g.take(t, id.ID, strings.TrimSpace(string(line)))
	}
}

// A sink that was away has each row afterwards, and one that comes twice is the same; so it is with
// all kinds of receivers, over the start of the node, too.
func TestNothingIsMissingAfterASinkWasAway(t *testing.T) {
	for name, make := range map[string]func(*testing.T, *got) (receiver, func() Target){
		"syslog": func(t *testing.T, g *got) (receiver, func() Target) {
			server, client := certificate(t)
			s := &syslogServer{t: t, got: g, address: "127.0.0.1:0", tls: server}
			return s, func() Target { return NewSyslog(SyslogOptions{Address: s.address, TLS: client, Node: "n1"}) }
		},
		"otlp": func(t *testing.T, g *got) (receiver, func() Target) {
			s := &collectorServer{t: t, got: g, address: "127.0.0.1:0"}
			return s, func() Target {
				return NewOTLP(OTLPOptions{URL: "http://" + s.address + "/v1/logs", Node: "n1", Headers: func() (http.Header, error) {
					return http.Header{"Authorization": {"Bearer x"}}, nil
				}})
			}
		},
		"file": func(t *testing.T, g *got) (receiver, func() Target) {
			f := &folder{t: t, path: filepath.Join(t.TempDir(), "log")}
			f.read = func(_ string, text []byte) { g.takeLines(t, text) }
			if err := os.Mkdir(f.path, 0o700); err != nil {
				t.Fatal(err)
			}
			return f, func() Target { return NewFile(filepath.Join(f.path, "audit.jsonl")) }
		},
		"folder": func(t *testing.T, g *got) (receiver, func() Target) {
			f := &folder{t: t, path: filepath.Join(t.TempDir(), "log")}
			f.read = func(path string, text []byte) {
				r, err := gzip.NewReader(bytes.NewReader(text))
				if err != nil {
					t.Fatalf("%s: %v", path, err)
				}
				plain, err := io.ReadAll(r)
				if err != nil {
					t.Fatalf("%s: %v", path, err)
				}
				g.takeLines(t, plain)
			}
			if err := os.Mkdir(f.path, 0o700); err != nil {
				t.Fatal(err)
			}
			return f, func() Target { return &hasty{NewBlob(blob.OpenFolder(f.path, nil))} }
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w, g := newWorld(t), newGot()
			r, target := make(t, g)
			r.up()
			w.write("n1", 100)
			w.anchor("n1", "")
			_, stop := w.run("n1", Options{Name: name, Target: target()})
			look := func() {
				if f, ok := r.(*folder); ok {
					f.look()
				}
			}
			all := func(to int) {
				t.Helper()
				g.wait(t, fmt.Sprintf("%d rows and the heads", to), func() bool {
					look()
					ids := g.ids()
					return len(ids) == to+1 && strings.HasPrefix(ids[0], "heads-n1-")
				})
			}
			all(100)
			r.down()
			w.write("n1", 400)
			g.wait(t, "an alarm", func() bool { return w.alarms.now() != "" })
			r.up()
			w.write("n1", 20)
			all(520)
			if name != "syslog" { // nobody answers there: it is certain when the connection has ended in order
				g.wait(t, "a cursor", func() bool { return w.cursor(name, "n1").Row == 520 })
			}
			stop()
			r.down() // nothing reads now
			if c := w.cursor(name, "n1"); c.Row != 520 {
				t.Errorf("the state says %+v, want row 520", c)
			}
			r.up()
			w.write("n1", 5)
			w.run("n1", Options{Name: name, Target: target()})
			all(525)
			g.wait(t, "the end of the alarm", func() bool { return w.alarms.now() == "" })
			t.Cleanup(r.down)
		})
	}
}

// hasty does not wait for more rows.
type hasty struct{ *Blob }

func (*hasty) Manner() Manner { return Manner{Bytes: 10_000} }

// fakeTarget takes everything, or nothing.
type fakeTarget struct {
	confirmsDelivery
	got *got
	t   *testing.T

	mu  sync.Mutex
	err error
}

func (*fakeTarget) Manner() Manner { return Manner{Bytes: 1000} }

func (f *fakeTarget) Send(_ context.Context, b *Batch) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, l := range b.Lines {
		if f.err == nil {
			f.got.take(f.t, l.Row.ID, string(l.JSON))
		}
	}
	return f.err
}

func (f *fakeTarget) fail(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.err = err
}

// The node with the copy sends what another one has left, from where that was, and leaves it alone while
// its own node can be reached, or does not lack anything.
func TestCopyIsSentForANodeThatIsAway(t *testing.T) {
	w, g := newWorld(t), newGot()
	w.write("n1", 3)
	w.write("n2", 20)
	w.write("n3", 10)
	w.anchor("n2", "n1")
	w.anchor("n3", "n2")
	w.replica.Must(t, actor, &fsm.NoteSinks{Put: []record.SinkCursor{{Sink: "siem", Chain: "n2", Row: 12, Node: "n2"}}})
	s, stop := w.run("n1", Options{Name: "siem", Target: &fakeTarget{t: t, got: g}})
	g.waitRows(t, "n1", 1, 3)
	if sends, _ := s.sends("n2"); sends {
		t.Error("n1 sends the rows of n2, which is there")
	}
	stop()
	w.members["n2"], w.members["n3"] = false, false
	w.run("n1", Options{Name: "siem", Target: &fakeTarget{t: t, got: g}})
	g.waitRows(t, "n2", 13, 20)
	g.waitRows(t, "n3", 1, 10) // the node with its copy is away, too
	g.wait(t, "a cursor", func() bool { return w.cursor("siem", "n2").Row == 20 && w.cursor("siem", "n2").Node == "n1" })
	if ids := g.ids(); slices.Contains(ids, "n2-12") {
		t.Errorf("rows came that the sink has: %v", ids)
	}
}

// A copy that lacks rows waits for the node that has them, unless that node does not come back.
func TestCopyWithAGapWaitsForItsNode(t *testing.T) {
	w, g := newWorld(t), newGot()
	w.write("n2", 7)
	w.write("n2", 7)
	whole := filepath.Join(w.dir, "n2")
	w.dir = t.TempDir()
	c, err := auditstore.Plain.Open(filepath.Join(w.dir, "n2"), auditstore.Chain{Cluster: record.ID{1}, Name: "n2"})
	if err != nil {
		t.Fatal(err)
	}
	for b, err := range auditstore.Plain.Blocks(whole, func(h *auditstore.Head) bool { return h.First > 7 }) {
		if err == nil {
			err = c.Put(b)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	w.write("n1", 1)
	w.members["n2"] = false
	s, stop := w.run("n1", Options{Name: "siem", Target: &fakeTarget{t: t, got: g}})
	g.waitRows(t, "n1", 1, 1)
	g.wait(t, "that n2 is away", func() bool { sends, _ := s.sends("n2"); return sends })
	w.write("n1", 1)
	g.waitRows(t, "n1", 2, 2)
	if ids := g.ids(); slices.Contains(ids, "n2-8") {
		t.Errorf("rows came behind a gap: %v", ids)
	}
	stop()
	delete(w.members, "n2")
	w.run("n1", Options{Name: "siem", Target: &fakeTarget{t: t, got: g}})
	g.waitRows(t, "n2", 8, 14)
}

// Retention is told what a required sink has, and nothing of others. A cursor of a sink that is not in the
// configuration any more is dropped.
func TestRequiredSinkKeepsWhatItLacks(t *testing.T) {
	w, g := newWorld(t), newGot()
	w.write("n1", 9)
	w.replica.Must(t, actor, &fsm.NoteSinks{Put: []record.SinkCursor{{Sink: "old", Chain: "n1", Row: 5, Node: "n1"}}})
	siem := &fakeTarget{t: t, got: g}
	siem.fail(fmt.Errorf("no route to host\x07"))
	s, stop := w.run("n1", Options{Name: "siem", Required: true, Target: siem}, Options{Name: "file", Target: &fakeTarget{t: t, got: newGot()}})
	g.wait(t, "an error and an alarm", func() bool {
		return w.cursor("siem", "n1").Error != "" && w.cursor("file", "n1").Row == 9 && w.cursor("old", "n1").Sink == "" && strings.Contains(w.alarms.now(), "sink siem")
	})
	if has := s.Has("n1"); has != 0 {
		t.Errorf("rows up to %d may go, and the sink has none", has)
	}
	w.anchor("n1", "")
	list, err := s.List(t.Context())
	if err != nil || len(list) != 2 || list[1].Chains[0].Behind != 9 || list[1].Chains[0].Error == "" || list[0].Chains[0].Behind != 0 {
		t.Errorf("sinks are %+v, %v", list, err)
	}
	siem.fail(nil)
	g.wait(t, "the cursor", func() bool { return s.Has("n1") == 9 && w.cursor("siem", "n1").Error == "" })
	stop()
	if s, _ := w.run("n1", Options{Name: "file", Target: &fakeTarget{t: t, got: newGot()}}); s.Has("n1") <= 1<<60 {
		t.Error("a sink that is not required keeps rows")
	}
}

// logrotate moves the file away, or a process was killed while it wrote a line.
func TestFileGoesOnAfterItWasMoved(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.jsonl")
	f := NewFile(path)
	send := func(id string) {
		t.Helper()
		b := new(Batch)
		b.add(Line{JSON: []byte(`{"id":"` + id + `"}`)})
		if err := f.Send(t.Context(), b); err != nil {
			t.Fatal(err)
		}
	}
	content := func(path, want string) {
		t.Helper()
		text, err := os.ReadFile(path)
		if err != nil || string(text) != want {
			t.Errorf("%s has %q (%v), want %q", path, text, err, want)
		}
	}
	send("1")
	if err := os.Rename(path, path+".1"); err != nil {
		t.Fatal(err)
	}
	send("2")
	content(path+".1", "{\"id\":\"1\"}\n")
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", info, err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte("{\"id\":\"2\"}\n{\"id\":\"3"), 0o600); err != nil {
		t.Fatal(err)
	}
	send("3")
	content(path, "{\"id\":\"2\"}\n{\"id\":\"3\"}\n")
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
}
