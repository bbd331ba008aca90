package firewall

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

// A space is a thread in a network namespace of its own, which ends with it.
type space struct {
	run    chan func()
	thread int
}

// newSpace creates a network namespace, which requires root.
func newSpace(t *testing.T) *space {
	t.Helper()
	s, ready, ended := &space{run: make(chan func())}, make(chan error), make(chan struct{})
	go func() { // ends with the test
		defer close(ended)
		runtime.LockOSThread() // for good: the thread is not used again
		s.thread = syscall.Gettid()
		err := syscall.Unshare(syscall.CLONE_NEWNET)
		ready <- err
		if err != nil {
			return
		}
		for f := range s.run {
			f()
		}
	}()
	if err := <-ready; err != nil {
		prereq.Missing(t, "cannot create a network namespace: %v; run the test as root", err)
	}
	t.Cleanup(func() { close(s.run); <-ended })
	return s
}

// do runs f in s.
func (s *space) do(f func()) {
	done := make(chan struct{})
	s.run <- func() { defer close(done); f() }
	<-done
}

// command runs a program in s.
func (s *space) command(t *testing.T, input []byte, name string, args ...string) {
	t.Helper()
	s.do(func() {
		cmd := exec.Command(name, args...)
		cmd.Stdin = bytes.NewReader(input)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%s %v: %v\n%s%s", name, args, err, out, input)
		}
	})
	if t.Failed() {
		t.FailNow()
	}
}

// needs ends the test if a program is missing.
func needs(t *testing.T, programs ...string) {
	t.Helper()
	for _, name := range programs {
		if _, err := exec.LookPath(name); err != nil {
			prereq.Missing(t, "%s is not installed; install nftables and iproute2, or run make tools", name)
		}
	}
}

func TestNftablesAcceptsEveryList(t *testing.T) {
	needs(t, "nft")
	s := newSpace(t)
	r := rand.New(rand.NewPCG(19, 8))
	for range 20 {
		rules, err := Compile(randomList(r, 200), ports)
		if err != nil {
			t.Fatal(err)
		}
		s.command(t, rules.nftables(), "nft", "-c", "-f", "-")
	}
}

// refusing is a rule for TCP that refuses.
var refusing = regexp.MustCompile(`(?m)(tcp dport .*?) reject `)

// The system refuses instead of dropping here, so that nobody waits for what does not come.
func TestTheSystemLetsTheSamePacketsPass(t *testing.T) {
	needs(t, "nft", "ip")
	node, clients := newSpace(t), newSpace(t)
	node.command(t, nil, "ip", "link", "add", "node0", "type", "veth", "peer", "name", "client0", "netns", strconv.Itoa(clients.thread))
	for _, end := range []struct {
		*space
		link  string
		addrs []string
	}{{node, "node0", destinations}, {clients, "client0", sources}} {
		for _, a := range end.addrs {
			args := []string{"addr", "add", a + "/8", "dev", end.link}
			if strings.Contains(a, ":") {
				args = append(args, "nodad")
			}
			end.command(t, nil, "ip", args...)
		}
		end.command(t, nil, "ip", "link", "set", end.link, "up")
	}
	node.do(func() { // who is refused is told so each time
		for _, limit := range []string{"ipv4/icmp_ratelimit", "ipv6/icmp/ratelimit"} {
			if err := os.WriteFile("/proc/sys/net/"+limit, []byte("0"), 0); err != nil {
				t.Log(err)
			}
		}
	})
	for _, port := range portsCalled {
		serve(t, node, int(port))
	}
	r := rand.New(rand.NewPCG(19, 9))
	passed, refused := 0, 0
	for range 15 {
		list := randomList(r, 12)
		rules, err := Compile(list, ports)
		if err != nil {
			t.Fatal(err)
		}
		node.command(t, refusing.ReplaceAll(bytes.ReplaceAll(rules.nftables(), []byte(" drop "), []byte(" reject ")), []byte("$1 reject with tcp reset ")), "nft", "-f", "-")
		for range 30 {
			p := randomPacket(r)
			if p.Protocol == record.ProtocolICMP {
				continue // see TestNftablesAcceptsEveryList
			}
			var err error
			clients.do(func() { err = call(p) })
			if err != nil && !errors.Is(err, syscall.ECONNREFUSED) {
				t.Fatalf("%+v: %v", p, err)
			}
			if v := rules.Judge(p); v.Deny != (err != nil) {
				t.Fatalf("%+v: the system answers %v, the matcher denies %t by rule %d of\n%s", p, err, v.Deny, v.Rule, rules.nftables())
			}
			if passed++; err != nil {
				passed, refused = passed-1, refused+1
			}
		}
	}
	if passed < 50 || refused < 20 {
		t.Errorf("%d passed and %d were refused: that compares little", passed, refused)
	}
}

// serve answers at a port of the node, by TCP and UDP, until the test ends.
func serve(t *testing.T, node *space, port int) {
	t.Helper()
	for _, a := range destinations { // one by one, so that answers come from the address that was called
		at := net.JoinHostPort(a, strconv.Itoa(port))
		var l net.Listener
		var c net.PacketConn
		var err, errPackets error
		node.do(func() {
			l, err = net.Listen("tcp", at)
			c, errPackets = net.ListenPacket("udp", at)
		})
		if err := errors.Join(err, errPackets); err != nil {
			t.Fatal(err)
		}
		var crew sync.WaitGroup
		t.Cleanup(func() { l.Close(); c.Close(); crew.Wait() })
		crew.Go(func() {
			for {
				nc, err := l.Accept()
				if err != nil {
					return
				}
				nc.Close()
			}
		})
		crew.Go(func() {
			b := make([]byte, 16)
			for {
				n, from, err := c.ReadFrom(b)
				if err != nil {
					return
				}
				_, _ = c.WriteTo(b[:n], from)
			}
		})
	}
}

// call sends p and reports whether somebody answers.
func call(p Packet) error {
	from, to := net.IP(p.From.AsSlice()), net.IP(p.To.AsSlice())
	if p.Protocol == record.ProtocolTCP {
		nc, err := net.DialTCP("tcp", &net.TCPAddr{IP: from}, &net.TCPAddr{IP: to, Port: int(p.Port)})
		if err != nil {
			return err
		}
		return nc.Close()
	}
	nc, err := net.DialUDP("udp", &net.UDPAddr{IP: from}, &net.UDPAddr{IP: to, Port: int(p.Port)})
	if err != nil {
		return err
	}
	defer nc.Close()
	_ = nc.SetDeadline(time.Now().Add(20 * time.Second))
	if _, err := nc.Write([]byte("?")); err != nil {
		return err
	}
	_, err = nc.Read(make([]byte, 1))
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return fmt.Errorf("no answer: %w", err)
	}
	return err
}
