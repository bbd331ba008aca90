package upstream

import (
	"context"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/netdial"
	"github.com/mcpraft/mcpraft/internal/supervise"
)

const (
	resolveInterval = 5 * time.Second
	resolveTimeout  = 10 * time.Second // allows the resolver to try a second server

	locateTimeout = 2 * time.Second
	maxUnknown    = 1 << 10
)

// A ResolveFunc returns the addresses of a host, like [net.Resolver.LookupNetIP].
type ResolveFunc = func(ctx context.Context, network, host string) ([]netip.Addr, error)

// Resolver returns a function that queries the DNS server at IP:PORT, or the system's servers for "".
func Resolver(server string) ResolveFunc {
	if server == "" {
		return net.DefaultResolver.LookupNetIP
	}
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return netdial.Dialer{}.DialContext(ctx, network, server)
	}
	return (&net.Resolver{PreferGo: true, Dial: dial}).LookupNetIP
}

// A lookup holds the sorted addresses of a URL's host, or the reason why there are none.
type lookup struct {
	addrs []netip.Addr
	err   error
}

var errDNSWithProxy = &connRejectedError{
	"--balance dns cannot be used with a proxy, which resolves the host itself",
	"add the server's host to NO_PROXY in the environment of every node, or use --balance urls",
}

func (b *balancer) resolveLoop(ctx context.Context) {
	for ctx.Err() == nil {
		settings := b.up.settings()
		b.resolveAll(ctx, settings.URLs())
		select {
		case <-time.After(resolveInterval):
		case <-settings.outdated:
		case <-ctx.Done():
		}
	}
}

// resolveAll updates the replicas from DNS. A URL whose lookup fails retains its addresses.
func (b *balancer) resolveAll(ctx context.Context, urls []string) {
	found := make([]lookup, len(urls))
	var crew supervise.Crew
	for i, url := range urls {
		crew.Go(func() { found[i].addrs, found[i].err = b.resolve(ctx, url) })
	}
	if crew.Wait(); ctx.Err() != nil {
		return
	}
	b.rebuild(func(*replicaSet) {
		lookups := make(map[string]lookup)
		for i, url := range urls {
			lookups[url] = found[i]
			if last := b.lookups[url]; found[i].err != nil && last.addrs != nil {
				b.up.warnLimited("cannot resolve the replicas of an upstream; retaining their addresses", "error", found[i].err)
				lookups[url] = last
			}
		}
		b.lookups = lookups
		clear(b.unknown)
	})
}

// resolve returns the addresses of a URL's host. It ignores IPv6 if there is an IPv4 address, because a
// server with both would count twice.
func (b *balancer) resolve(ctx context.Context, address string) ([]netip.Addr, error) {
	config := &b.up.ups.config
	target, err := url.Parse(address)
	if err != nil {
		return nil, err
	}
	if proxy, _ := config.Proxy(target); proxy != nil && b.up.overHTTP { // newSite reports an invalid proxy
		return nil, errDNSWithProxy
	}
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	addrs, err := config.Resolve(ctx, "ip", target.Hostname())
	if err != nil {
		return nil, err
	}
	for i := range addrs {
		addrs[i] = addrs[i].Unmap()
	}
	if slices.ContainsFunc(addrs, netip.Addr.Is4) {
		addrs = slices.DeleteFunc(addrs, netip.Addr.Is6)
	}
	slices.SortFunc(addrs, netip.Addr.Compare)
	if addrs = slices.Compact(addrs); len(addrs) > maxReplicas {
		b.up.warnLimited("upstream has too many replicas; ignoring the highest addresses", "addresses", len(addrs), "limit", maxReplicas)
	}
	return addrs, nil
}

// locate returns the replica that has a session or a call, or nil if it no longer exists. DNS caches
// make nodes learn of an address at different times, so an unknown ID does not prove that.
func (b *balancer) locate(ctx context.Context, id replicaID) (*member, error) {
	if m := b.current.Load().find(id); m != nil {
		return m, nil
	}
	if b.up.rec.Balance != record.BalanceDNS {
		b.rebuild(nil) // another caller may still be applying the latest record
		return b.current.Load().find(id), nil
	}
	for {
		searched, err := b.locating.do(ctx, func() (replicaID, error) { return id, b.search(ctx, id) })
		if m := b.current.Load().find(id); m != nil || err != nil || searched == id {
			return m, err
		}
	}
}

// search looks for a replica in DNS and on the other nodes, unless that has failed recently.
func (b *balancer) search(ctx context.Context, id replicaID) error {
	b.mu.Lock()
	searched := b.unknown[id]
	b.mu.Unlock()
	if searched {
		return nil
	}
	searching, stop := context.WithTimeout(ctx, locateTimeout)
	defer stop()
	urls := b.up.settings().URLs()
	consider := func(addr netip.Addr, departed time.Time) {
		if i := slices.IndexFunc(urls, func(url string) bool { return replicaIDOf(url, addr) == id }); i >= 0 && addr.IsValid() {
			b.rebuild(func(set *replicaSet) { _ = b.add(set, urls[i], addr, departed) }) // addWanted reports errors
			stop()
		}
	}
	var crew supervise.Crew
	for _, url := range urls {
		crew.Go(func() {
			addrs, _ := b.resolve(searching, url) // resolveAll reports errors
			for _, addr := range addrs {
				consider(addr, time.Now())
			}
		})
	}
	if others := b.up.ups.config.Children.Others; others != nil {
		for _, node := range others() {
			crew.Go(func() { b.addressesAt(searching, node, consider) })
		}
	}
	if crew.Wait(); ctx.Err() != nil {
		return context.Cause(ctx)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.unknown) < maxUnknown {
		b.unknown[id] = true
	}
	return nil
}

// addressesAt reports the working replicas of another node, each with the time when it was last in DNS.
func (b *balancer) addressesAt(ctx context.Context, node string, report func(netip.Addr, time.Time)) {
	list, _ := b.up.ups.Health(ctx, node, b.up.rec.Alias) // the node can be unavailable
	for _, h := range list {
		if h.Replica != nil && !h.Failing {
			addr, _ := netip.ParseAddr(h.Replica.Address)
			report(addr, time.Now().Add(-h.Replica.Absent))
		}
	}
}
