package firewall

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/base/reload"
)

// Config holds the options of a Firewall.
type Config struct {
	Node  string // name of this node
	Ports Ports
	File  string // path of the nftables file; "" if none

	Registerer prometheus.Registerer // nil disables metrics
	Logger     *slog.Logger          // nil discards logs
}

// A Firewall enforces the current rules on one node. It is safe for concurrent use.
type Firewall struct {
	node Node

	c      Config
	now    atomic.Pointer[Rules] // nil allows all connections
	wake   chan struct{}         // capacity 1; signals that the rules could have changed
	denied *prometheus.CounterVec

	loading sync.Mutex // prevents older rules from replacing newer ones

	mu       sync.Mutex
	watchers []func()
}

// New returns a Firewall that allows all connections until Load or Run loads the rules.
func New(node Node, c Config) *Firewall {
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	f := &Firewall{node: node, c: c, wake: make(chan struct{}, 1), denied: prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "mcpraft_firewall_refused_total",
		Help: "Connections, and requests through trusted proxies, that the firewall denied, by port (mcp, admin) and rule number or default. Resets when the rules change.",
	}, []string{"port", "rule"})}
	if c.Registerer != nil {
		c.Registerer.MustRegister(f.denied)
	}
	node.Handle(opFile.ServedBy(func(context.Context, peer.From, struct{}) (fileResponse, error) {
		return fileResponse{c.File != ""}, nil
	}))
	return f
}

// Watch registers watch to be called whenever new rules take effect. watch must not block.
func (f *Firewall) Watch(watch func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.watchers = append(f.watchers, watch)
}

// Changed processes state changes from this replica (see raftnode.Node.Watch). It does not block.
func (f *Firewall) Changed(changes []fsm.Change) {
	for _, c := range changes {
		if c.Kind == fsm.ChangedFirewall || c.Kind == fsm.ChangedAll {
			wait.Wake(f.wake)
			return
		}
	}
}

// Run loads the rules and reloads them after each change, until ctx is done.
func (f *Firewall) Run(ctx context.Context) error {
	return reload.Follow(ctx, f.wake, func(ctx context.Context) error {
		err := f.Load(ctx)
		if err != nil && ctx.Err() == nil {
			f.c.Logger.Debug("cannot read or write the firewall rules; keeping the current rules", "err", err)
		}
		return err
	})
}

// Load applies this replica's rules and writes them to the nftables file.
func (f *Firewall) Load(ctx context.Context) error {
	list, rules, err := f.enforce(ctx)
	if err != nil {
		return err
	}
	return f.write(&list, rules)
}

// Enforce applies this replica's rules to new and open connections before it returns.
func (f *Firewall) Enforce(ctx context.Context) error {
	_, _, err := f.enforce(ctx)
	return err
}

func (f *Firewall) enforce(ctx context.Context) (list record.Firewall, rules *Rules, err error) {
	f.loading.Lock()
	defer f.loading.Unlock()
	view, _, err := f.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return list, nil, err
	}
	list, err = view.Firewall(0)
	view.Close()
	if err != nil {
		return list, nil, err
	}
	if rules, err = Compile(&list, f.c.Ports); err != nil {
		return list, nil, err
	}
	if old := f.now.Load(); old == nil || old.Revision != list.Revision {
		f.take(rules)
	}
	return list, rules, nil
}

func (f *Firewall) take(rules *Rules) {
	if !rules.deny && len(rules.list) == 0 {
		rules = nil
	}
	if f.now.Swap(rules) == nil && rules == nil {
		return
	}
	f.denied.Reset()
	f.mu.Lock()
	watchers := f.watchers
	f.mu.Unlock()
	for _, watch := range watchers {
		watch()
	}
}

// Admits reports whether the rules allow the connection nc.
func (f *Firewall) Admits(nc net.Conn) bool {
	rules := f.now.Load()
	if rules == nil {
		return true
	}
	from, to := addrPort(nc.RemoteAddr()), addrPort(nc.LocalAddr())
	if !from.IsValid() {
		return true // in-memory connection
	}
	v := rules.Judge(Packet{Protocol: record.ProtocolTCP, From: from.Addr(), To: to.Addr(), Port: to.Port()})
	if v.Deny {
		f.count(rules, to.Port(), v)
	}
	return !v.Deny
}

func (f *Firewall) count(rules *Rules, port uint16, v Verdict) {
	name, rule := record.PortMCP, "default"
	if port == rules.ports.Admin {
		name = record.PortAdmin
	}
	if v.Rule > 0 {
		rule = strconv.Itoa(v.Rule)
	}
	f.denied.WithLabelValues(name, rule).Inc()
}

// Request returns an error if the rules deny the client of r. client is the address that trusted
// proxies report.
func (f *Firewall) Request(r *http.Request, client string) error {
	if f.now.Load() == nil {
		return nil
	}
	return f.Admit(WayOf(r, client))
}

// Admit returns an error if the rules deny the client of a proxied request. It does not check the
// connection's peer, which is checked on accept and again after each rule change.
func (f *Firewall) Admit(w Way) error {
	rules := f.now.Load()
	if rules == nil || w.Client == w.From {
		return nil
	}
	return f.check(rules, w)
}

// Readmit is like Admit, but also checks the connection's peer. It is for a request that was admitted
// under earlier rules. peer and local are the addresses of the connection.
func (f *Firewall) Readmit(peer string, local net.Addr, client string) error {
	rules, w := f.now.Load(), wayOf(peer, local, client)
	if rules == nil || !w.From.IsValid() || !w.To.IsValid() { // invalid for an in-memory connection
		return nil
	}
	return f.check(rules, w)
}

// check returns an error if rules deny w.
func (f *Firewall) check(rules *Rules, w Way) error {
	p, v := rules.evaluatePath(w)
	if !v.Deny {
		return nil
	}
	f.count(rules, p.Port, v)
	return fault.New(fault.Forbidden, "the cluster firewall denies access from %s", p.From).
		WithHint("an administrator can see the cause with: mcpraft firewall test --from %s --port %s", p.From, rules.portName(p.Port))
}

func (r *Rules) portName(port uint16) string {
	if port == r.ports.Admin {
		return record.PortAdmin
	}
	return record.PortMCP
}

// A Way holds the addresses involved in a request.
type Way struct {
	From   netip.Addr     // remote address of the connection
	To     netip.AddrPort // local address of the connection
	Client netip.Addr     // same as From, unless From is a trusted proxy
}

// WayOf returns the Way of r. client is the address that trusted proxies report.
func WayOf(r *http.Request, client string) Way {
	local, _ := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	return wayOf(r.RemoteAddr, local, client)
}

func wayOf(peer string, local net.Addr, client string) Way {
	from, _ := netip.ParseAddrPort(peer)
	w := Way{From: from.Addr().Unmap().WithZone(""), To: addrPort(local)}
	if w.Client, _ = netip.ParseAddr(client); !w.Client.IsValid() {
		w.Client = w.From
	}
	return w
}

// evaluatePath evaluates the rules for w. Both the connection's peer and the client must be
// allowed. p is the packet that determined the verdict.
func (r *Rules) evaluatePath(w Way) (p Packet, v Verdict) {
	p = Packet{Protocol: record.ProtocolTCP, From: w.From, To: w.To.Addr(), Port: w.To.Port()}
	if v = r.Judge(p); v.Deny || w.Client == w.From {
		return p, v
	}
	p.From = w.Client
	return p, r.Judge(p)
}

// addrPort returns a TCP address with its IP unmapped, or the zero AddrPort if a is not a TCP
// address.
func addrPort(a net.Addr) netip.AddrPort {
	tcp, ok := a.(*net.TCPAddr)
	if !ok {
		return netip.AddrPort{}
	}
	all := tcp.AddrPort()
	return netip.AddrPortFrom(all.Addr().Unmap().WithZone(""), all.Port())
}

// Ports returns the ports that this node listens on.
func (f *Firewall) Ports() Ports { return f.c.Ports }

// ShutsOut returns an error if list would lock out the sender of a request that arrived by w. The
// error names the rule responsible.
func (ports Ports) ShutsOut(list *record.Firewall, w Way) error {
	rules, err := Compile(list, ports)
	if err != nil {
		return err
	}
	p, v := rules.evaluatePath(w)
	if !v.Deny {
		return nil
	}
	return fault.New(fault.Conflict, "%s would lock you out: you are connecting from %s to port %s", rules.name(v), p.From, rules.portName(p.Port)).
		WithHint("add an earlier rule that allows your address, or use --force (in the API: force) to apply the change anyway; the firewall can always be changed over loopback on a node")
}
