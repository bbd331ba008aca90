package auth

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
)

const (
	oldKey = "old"
	newKey = "new"
)

// keySetOf returns a JWK set with one Ed25519 key for each ID.
func keySetOf(kids ...string) []byte {
	var keys []string
	for _, kid := range kids {
		keys = append(keys, fmt.Sprintf(`{"kty":"OKP","crv":"Ed25519","kid":%q,"x":"%s"}`, kid, strings.Repeat("A", 43)))
	}
	return []byte(`{"keys":[` + strings.Join(keys, ",") + `]}`)
}

// A keyCluster is a provider and some nodes that run only their key stores. It needs a synctest bubble.
type keyCluster struct {
	t      *testing.T
	issuer Issuer
	nodes  []*keyNode

	mu      sync.Mutex // guards the fields below, and keyNode.handler
	keys    []byte
	outage  string // "", "refused", "503" or "hung"
	latency time.Duration
}

type keyNode struct {
	c       *keyCluster
	name    string
	file    keyFile
	alarms  sync.Map
	keys    *remoteKeys
	handler peer.Handler // nil while the node is stopped
	stop    func()
}

func withKeyCluster(t *testing.T, size int, f func(c *keyCluster, n []*keyNode)) {
	synctest.Test(t, func(t *testing.T) {
		c := &keyCluster{t: t, keys: keySetOf(oldKey), issuer: Issuer{Name: "corp", Issuer: "https://idp.example.org", JWKS: "https://idp.example.org/keys"}}
		for i := range size {
			c.nodes = append(c.nodes, &keyNode{c: c, name: fmt.Sprint(i), file: keyFileOf(t.TempDir(), c.issuer.Issuer), stop: func() {}})
		}
		defer c.stop()
		f(c, c.nodes)
	})
}

func (c *keyCluster) RoundTrip(r *http.Request) (*http.Response, error) {
	c.mu.Lock()
	w, outage := &web{body: c.keys, took: c.latency}, c.outage
	c.mu.Unlock()
	switch {
	case outage == "refused":
		w.err = errors.New("connection refused")
	case outage == "503":
		w.status = http.StatusServiceUnavailable
	case outage == "hung":
		<-r.Context().Done()
		w.err = r.Context().Err()
	case strings.HasSuffix(r.URL.Path, openIDPath):
		w.body = fmt.Appendf(nil, `{"issuer":%q,"jwks_uri":"%[1]s/keys","authorization_endpoint":"%[1]s/a","token_endpoint":"%[1]s/t"}`, c.issuer.Issuer)
	}
	return w.RoundTrip(r)
}

// set changes the provider, a second after the previous event.
func (c *keyCluster) set(outage string, kids ...string) {
	time.Sleep(time.Second)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.outage, c.keys = outage, keySetOf(kids...)
}

func (c *keyCluster) start() {
	for _, n := range c.nodes {
		n.start()
	}
	synctest.Wait()
}

func (c *keyCluster) stop() {
	for _, n := range c.nodes {
		n.stop()
	}
}

// start starts or restarts the node.
func (n *keyNode) start(prepare ...func(*keyStore)) {
	n.stop()
	v, err := newVerifier(n.c.issuer, "", &http.Client{Transport: n.c}, slog.New(slog.DiscardHandler))
	if err != nil {
		n.c.t.Fatal(err)
	}
	n.alarms.Clear()
	n.keys, v.remote.alarm = v.remote, &issuerAlarm{name: alarmIssuerKeys, alarms: n}
	s := newKeyStore(v.remote, n, n.file)
	for _, f := range prepare {
		f(s)
	}
	n.Handle(opIssuerKeys.ServedBy((&Auth{stores: []*keyStore{s}}).exchangeKeys))
	ctx, cancel := context.WithCancel(n.c.t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { s.save(ctx) })
	wg.Go(func() { s.share(ctx) })
	wg.Go(func() { v.remote.run(ctx, DefaultRefresh) })
	n.stop = func() {
		n.Handle(peerop.IssuerKeys, nil)
		cancel()
		wg.Wait()
	}
}

func (n *keyNode) Raise(name, message string) { n.alarms.Store(name, message) }
func (n *keyNode) Clear(name string)          { n.alarms.Delete(name) }

func (n *keyNode) Status() raftnode.Status {
	s := raftnode.Status{Node: n.name}
	for _, other := range n.c.nodes {
		s.Voters = append(s.Voters, other.name)
	}
	return s
}

func (n *keyNode) Handle(_ uint16, h peer.Handler) {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	n.handler = h
}

func (n *keyNode) Call(ctx context.Context, node string, _ uint16, body []byte) ([]byte, error) {
	n.c.mu.Lock()
	h := n.c.nodes[slices.Index(n.Status().Voters, node)].handler
	n.c.mu.Unlock()
	if h == nil {
		return nil, fault.New(fault.Unreachable, "node %s is stopped", node)
	}
	return h(ctx, peer.From{}, body)
}

// has checks which of the two keys a request finds.
func (n *keyNode) has(kids ...string) {
	n.c.t.Helper()
	for _, kid := range slices.Concat(kids, except([]string{oldKey, newKey}, kids)) {
		if _, err := n.keys.KeyRead(n.c.t.Context(), kid); (err == nil) != slices.Contains(kids, kid) {
			n.c.t.Errorf("node %s, key %s: error %v, want only the keys %q", n.name, kid, err, kids)
		}
	}
	synctest.Wait()
}

// fetch makes the node fetch the keys now.
func (n *keyNode) fetch() {
	n.keys.retry.send()
	synctest.Wait()
}

func (n *keyNode) alarmSays(want string) {
	n.c.t.Helper()
	synctest.Wait()
	got, _ := n.alarms.Load(alarmIssuerKeys)
	if text, _ := got.(string); !strings.Contains(text, want) || want == "" && text != "" {
		n.c.t.Errorf("node %s has the alarm %q, want %q", n.name, text, want)
	}
}

// shift changes the fetch time in the file of a stopped node, as a wrong clock would.
func (n *keyNode) shift(by time.Duration) {
	n.c.t.Helper()
	k, err := n.file.read()
	if err == nil {
		k.Fetched += by.Milliseconds()
		err = n.file.write(k, false)
	}
	if err != nil {
		n.c.t.Fatal(err)
	}
}

func TestIssuerKeysSurviveRestartsForOneDay(t *testing.T) {
	for _, outage := range []string{"refused", "503", "hung"} {
		for _, size := range []int{1, 3} {
			t.Run(fmt.Sprint(outage, size), func(t *testing.T) {
				withKeyCluster(t, size, func(c *keyCluster, nodes []*keyNode) {
					if size == 3 {
						c.issuer.JWKS = "" // discovery
					}
					c.start()
					c.set(outage)
					for _, n := range nodes {
						n.start()
						n.has(oldKey)
					}
					c.stop()
					time.Sleep(maxStaleKeys - 5*time.Minute)
					if size == 3 {
						nodes[0].file = keyFileOf(c.t.TempDir(), "a new disk")
					}
					c.start()
					for _, n := range nodes {
						n.has(oldKey)
					}
					time.Sleep(5 * time.Minute)
					for _, n := range nodes {
						n.has()
						n.start()
						n.has()
					}
				})
			})
		}
	}
}

func TestNodeThatMissedAWithdrawalDoesNotUseTheKey(t *testing.T) {
	for _, skew := range []time.Duration{0, 20 * time.Second, time.Hour} {
		withKeyCluster(t, 3, func(c *keyCluster, n []*keyNode) {
			c.start()
			n[0].stop()
			n[0].shift(skew)
			c.set("", newKey)
			n[1].fetch()
			c.set("503")
			c.stop()
			n[0].start()
			n[0].has() // no majority
			n[2].start()
			n[0].has(newKey)
			n[2].has(newKey)
		})
	}
}

func TestStoredKeysWaitForAWorkingProvider(t *testing.T) {
	withKeyCluster(t, 1, func(c *keyCluster, n []*keyNode) {
		c.start()
		c.stop()
		c.set("", newKey)
		c.latency = time.Second
		c.start()
		if _, err := n[0].keys.KeyRead(c.t.Context(), oldKey); err == nil {
			t.Error("the withdrawn key is used during the first fetch")
		}
	})
}

func TestWithdrawalFromANodeWithAFastClockApplies(t *testing.T) {
	withKeyCluster(t, 3, func(c *keyCluster, n []*keyNode) {
		c.set("", oldKey, newKey)
		c.start()
		c.stop()
		c.set("", newKey)
		n[0].start()
		n[0].has(newKey)
		n[0].stop()
		n[0].shift(time.Hour)
		c.set("503")
		n[1].start()
		n[2].start()
		n[1].has(oldKey, newKey)
		n[0].start()
		time.Sleep(2 * exchangeInterval)
		for _, node := range n {
			node.has(newKey)
		}
	})
}

func TestProviderCanPublishAWithdrawnKeyAgain(t *testing.T) {
	withKeyCluster(t, 3, func(c *keyCluster, n []*keyNode) {
		c.start()
		c.set("", newKey)
		n[0].fetch()
		c.set("", oldKey, newKey)
		for _, node := range n {
			node.has(oldKey, newKey)
		}
		c.set("503")
		c.start()
		n[0].has(oldKey, newKey)
	})
}

func TestNodeWithAWorkingProviderRetainsANewKey(t *testing.T) {
	withKeyCluster(t, 2, func(c *keyCluster, n []*keyNode) {
		c.set("", oldKey, newKey)
		n[0].start()
		c.set("", oldKey) // an outdated cache of the provider
		n[1].start()
		synctest.Wait()
		n[0].has(oldKey, newKey)
	})
}

func TestUnusableKeyFileIsIgnored(t *testing.T) {
	for name, change := range map[string]func(*keyNode){
		"future":     func(n *keyNode) { n.shift(time.Hour) },
		"new URL":    func(n *keyNode) { n.c.issuer.JWKS += "2" },
		"new issuer": func(n *keyNode) { n.c.issuer.Issuer += "/2" },
		"damaged": func(n *keyNode) {
			data, _ := os.ReadFile(string(n.file))
			if err := os.WriteFile(string(n.file), bytes.Replace(data, []byte(oldKey), []byte(newKey), 1), 0o600); err != nil {
				t.Error(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withKeyCluster(t, 1, func(c *keyCluster, n []*keyNode) {
				c.start()
				c.stop()
				change(n[0])
				c.set("503")
				c.start()
				n[0].has()
				c.set("", newKey)
				n[0].fetch()
				c.set("503")
				c.start()
				n[0].has(newKey)
			})
		})
	}
}

func TestEmptyKeySetEndsKeysAtTheNextRestart(t *testing.T) {
	withKeyCluster(t, 3, func(c *keyCluster, n []*keyNode) {
		c.start()
		n[2].stop()
		c.set("")
		n[0].fetch()
		n[0].has(oldKey)
		c.set("503")
		for _, node := range slices.Backward(n) {
			node.start()
			node.has()
		}
	})
}

func TestFailedWriteLeavesNoWithdrawnKey(t *testing.T) {
	withKeyCluster(t, 1, func(c *keyCluster, n []*keyNode) {
		c.start()
		obstacle := string(n[0].file) + ".tmp"
		if err := os.Mkdir(obstacle, 0o700); err != nil {
			t.Error(err)
		}
		c.set("", oldKey, newKey)
		n[0].fetch()
		n[0].alarmSays("cannot store the keys of issuer corp")
		if _, err := n[0].file.read(); err != nil {
			t.Errorf("the file is lost although no key was withdrawn: %v", err)
		}
		c.set("", newKey)
		n[0].fetch()
		c.set("503")
		c.start()
		n[0].has()

		c.set("", newKey)
		n[0].fetch()
		if err := os.Remove(obstacle); err != nil {
			t.Error(err)
		}
		time.Sleep(saveRetry)
		n[0].alarmSays("")
	})
}

// A hungFile blocks until it is closed.
type hungFile chan struct{}

func (f hungFile) read() (*keyRecord, error)    { <-f; return nil, os.ErrNotExist }
func (f hungFile) write(*keyRecord, bool) error { <-f; return nil }

func TestHungDiskAndHungNodeDoNotBlockKeys(t *testing.T) {
	withKeyCluster(t, 3, func(c *keyCluster, n []*keyNode) {
		c.start()
		c.set("hung")
		n[2].Handle(peerop.IssuerKeys, func(ctx context.Context, _ peer.From, _ []byte) ([]byte, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		})
		disk := make(hungFile)
		defer close(disk)
		n[0].start(func(s *keyStore) { s.file = disk })
		n[0].has(oldKey)
	})
}

func TestFailingFetchesRaiseAnAlarm(t *testing.T) {
	withKeyCluster(t, 1, func(c *keyCluster, n []*keyNode) {
		c.start()
		c.set("503")
		n[0].fetch()
		n[0].alarmSays("")
		time.Sleep(refreshRetry)
		n[0].alarmSays("responded with 503; its known keys expire at 2000-01-02T00:00:00Z")
		c.set("", oldKey)
		time.Sleep(2 * refreshRetry)
		n[0].alarmSays("")

		c.set("503")
		n[0].has(oldKey) // the unknown key causes a fetch
		time.Sleep(refreshRetry)
		n[0].alarmSays("cannot fetch the keys of issuer corp")
	})
}

func goldenKeyRecord() []byte {
	return encodeKeyRecord(&keyRecord{
		Source: hashOf("https://idp.example.org", ""), Fetched: 1_700_000_000_000, Keys: keySetOf(newKey),
		Withdrawn: []string{hashOf(oldKey, "OKP", "", "Ed25519", strings.Repeat("A", 43), "", "", "")},
	})
}

func TestGoldenBytesOfIssuerKeys(t *testing.T) {
	const file = "testdata/issuer-keys.golden"
	var got []byte
	for line := range slices.Chunk(goldenKeyRecord(), 48) {
		got = append(hex.AppendEncode(got, line), '\n')
	}
	if *rewrite {
		if err := os.WriteFile(file, got, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for _, path := range []string{file, "../../../docs/format/issuer-keys.md"} {
		if text, err := os.ReadFile(path); err != nil || !bytes.Contains(text, got) {
			t.Errorf("%s lacks these bytes (%v):\n%s", path, err, got)
		}
	}
	k, err := decodeKeyRecord(goldenKeyRecord())
	old := keyRecord{Keys: keySetOf(oldKey)}
	if err := errors.Join(err, old.parse()); err != nil || len(k.keys) != 1 || !k.withdraws(&old) {
		t.Errorf("decoded %+v, %v", k, err)
	}
}

func FuzzKeyRecord(f *testing.F) {
	data := goldenKeyRecord()
	f.Add(data[:len(data)-4])
	f.Add([]byte{keyFileVersion})
	f.Fuzz(func(t *testing.T, data []byte) {
		k, err := decodeKeyRecord(binary.BigEndian.AppendUint32(slices.Clone(data), checksum(data)))
		if err == nil && (k.withdraws(k) || len(k.Withdrawn) > maxWithdrawn) {
			t.Errorf("%x is decoded as %+v", data, k)
		}
	})
}

func TestAnnouncedWithdrawalIsCheckedWithTheIssuer(t *testing.T) {
	for outage, want := range map[string][]string{"": {oldKey, newKey}, "refused": {oldKey}, "hung": {oldKey}} {
		t.Run(outage, func(t *testing.T) {
			withKeyCluster(t, 3, func(c *keyCluster, n []*keyNode) {
				c.set("", oldKey, newKey)
				c.start()
				c.set(outage, oldKey, newKey)
				n[1].keys.unknown.Allow() // a request cannot cause a fetch
				stale := &keyRecord{Source: n[0].keys.record().Source, Fetched: time.Now().UnixMilli(), Keys: keySetOf(oldKey)}
				if err := stale.parse(); err != nil {
					t.Fatal(err)
				}
				n[0].keys.update(stale.succeeding)
				n[0].keys.updated.send()
				time.Sleep(fetchTimeout + time.Second)
				n[1].has(want...)
			})
		})
	}
}
