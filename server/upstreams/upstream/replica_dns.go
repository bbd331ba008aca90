package upstream

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/net/netdial"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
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

// A lookup holds the sorted addresses of a URL's host, all of one family. If err is set, they are the
// addresses that DNS returned last.
type lookup struct {
	addrs    []netip.Addr
	err      error
	unlisted bool // DNS has since responded that the host has no address of their family
}

func (l lookup) lists(addr netip.Addr) bool { return !l.unlisted && slices.Contains(l.addrs, addr) }

var errDNSWithProxy = &connRejectedError{
	reason: "--balance dns cannot be used with a proxy, which resolves the host itself",
	hint:   "add the server's host to NO_PROXY in the environment of every node, or use --balance urls",
}

func (b *balancer) resolveLoop(ctx context.Context) {
	for ctx.Err() == nil {
		settings := b.up.settings()
		b.resolveAll(ctx, settings.URLs())
		_ = wait.SleepOr(ctx, resolveInterval, settings.outdated)
	}
}

// resolveAll updates the replicas from DNS.
func (b *balancer) resolveAll(ctx context.Context, urls []string) {
	b.mu.Lock()
	last := b.lookups
	b.mu.Unlock()
	found := make([]lookup, len(urls))
	var crew supervise.Crew
	for i, url := range urls {
		crew.Go(func() { found[i] = b.resolve(ctx, url, last[url]) })
	}
	if crew.Wait(); ctx.Err() != nil {
		return
	}
	b.rebuild(func(*replicaSet) {
		b.lookups = make(map[string]lookup)
		for i, url := range urls {
			b.lookups[url] = found[i]
			if l := found[i]; l.unlisted {
				b.up.warnLimited("upstream has no addresses in DNS; retaining each replica until it fails", "error", l.err)
			} else if l.err != nil && l.addrs != nil {
				b.up.warnLimited("cannot resolve the replicas of an upstream; retaining their addresses", "error", l.err)
			}
		}
		clear(b.unknown)
	})
}

// resolve returns the successor of last, the previous lookup of a URL's host. It ignores IPv6 if there is
// an IPv4 address, because a server with both would count twice. It queries each family separately, because
// a combined lookup hides the failure of one query.
func (b *balancer) resolve(ctx context.Context, address string, last lookup) lookup {
	target, err := url.Parse(address)
	if err != nil {
		return lookup{err: err}
	}
	if proxy, _ := b.up.ups.config.Proxy(target); proxy != nil && b.up.overHTTP { // newSite reports an invalid proxy
		return lookup{err: errDNSWithProxy}
	}
	hadIPv4 := slices.ContainsFunc(last.addrs, netip.Addr.Is4)
	addrs, err4 := b.resolveFamily(ctx, "ip4", target.Hostname())
	if err4 == nil {
		return lookup{addrs: addrs}
	}
	if last.err = err4; hadIPv4 && !last.unlisted && !hasNoAddress(err4) {
		return last
	}
	addrs, err6 := b.resolveFamily(ctx, "ip6", target.Hostname())
	if err6 == nil {
		return lookup{addrs: addrs}
	}
	if !hadIPv4 && (last.addrs != nil || !hasNoAddress(err6)) {
		last.err = err6
	}
	last.unlisted = last.unlisted || last.addrs != nil && hasNoAddress(last.err)
	return last
}

// resolveFamily returns the sorted addresses of host in network, "ip4" or "ip6", or an error.
func (b *balancer) resolveFamily(ctx context.Context, network, host string) ([]netip.Addr, error) {
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	addrs, err := b.up.ups.config.Resolve(ctx, network, host)
	if _, otherFamily := errors.AsType[*net.AddrError](err); otherFamily || err == nil && len(addrs) == 0 {
		err = &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	if err != nil {
		return nil, err
	}
	for i := range addrs {
		addrs[i] = addrs[i].Unmap()
	}
	slices.SortFunc(addrs, netip.Addr.Compare)
	if addrs = slices.Compact(addrs); len(addrs) > maxReplicas {
		b.up.warnLimited("upstream has too many replicas; ignoring the highest addresses", "addresses", len(addrs), "limit", maxReplicas)
	}
	return addrs, nil
}

// hasNoAddress reports whether err is NXDOMAIN or an empty response. Other errors prove nothing.
func hasNoAddress(err error) bool {
	e, ok := errors.AsType[*net.DNSError](err)
	return ok && e.IsNotFound
}

// dropFailed removes and returns the members whose addresses have left DNS and whose latest request has
// failed. Another server can get such an address at any time, so even a probe could disclose the
// credential. b.mu must be held.
func (b *balancer) dropFailed(set *replicaSet) (failed []*site) {
	set.members = slices.DeleteFunc(set.members, func(m member) bool {
		r := m.replica
		unlisted := r.addr.IsValid() && !b.lookups[r.url].lists(r.addr)
		if r.unlisted.Store(unlisted); !unlisted || !m.health.HasFailures() {
			return false
		}
		b.failed = append(b.failed[max(0, len(b.failed)+1-maxUnknown):], r.id)
		failed = append(failed, m.site)
		return true
	})
	return failed
}

// IgnoredAddresses returns how many addresses in DNS exceed the limit of an upstream's replicas.
func (u *Upstreams) IgnoredAddresses(alias string) int {
	if up := u.cached(alias); up != nil && up.balancer != nil {
		return up.balancer.current.Load().ignored
	}
	return 0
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
	searched, failed := b.unknown[id], slices.Contains(b.failed, id)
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
			for _, addr := range b.resolve(searching, url, lookup{}).addrs { // resolveAll reports errors
				consider(addr, time.Now())
			}
		})
	}
	if !failed { // they may not have seen the failure
		for _, node := range b.up.ups.sessions.OtherNodes() {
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
