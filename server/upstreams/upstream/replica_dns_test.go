package upstream_test

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// respond sets the results of the A and AAAA queries: addresses, NXDOMAIN or SERVFAIL.
func (f *fleet) respond(a, aaaa string) {
	f.dns.Store(new(upstream.ResolveFunc(func(_ context.Context, network, _ string) (addrs []netip.Addr, _ error) {
		result := map[string]string{"ip4": a, "ip6": aaaa, "ip": a + " " + aaaa}[network]
		for word := range strings.FieldsSeq(result) {
			if addr, err := netip.ParseAddr(word); err == nil {
				addrs = append(addrs, addr)
			}
		}
		if addrs == nil {
			return nil, &net.DNSError{IsNotFound: !strings.Contains(result, "SERVFAIL")}
		}
		return addrs, nil
	})))
}

// Nothing listens at these addresses, so a replica remains only while it may still be in DNS.
func TestEachAddressFamilyIsResolvedSeparately(t *testing.T) {
	const v4, v6, none, failure = "10.0.0.9", "fd00::9", "NXDOMAIN", "SERVFAIL"
	for _, c := range [][5]string{ // A and AAAA before, A and AAAA after, the remaining replica
		{v4, v6, failure, v6, v4},
		{v4, none, failure, none, v4},
		{v4, none, failure, failure, v4},
		{v4, none, none, failure, ""},
		{v4, none, none, none, ""},
		{v4, v6, none, v6, v6},
		{none, v6, none, failure, v6},
		{none, v6, failure, v6, v6},
		{none, v6, failure, none, ""},
		{failure, v6, v4, v6, v4},
	} {
		withFleet(t, record.BalanceDNS, legacy, func(f *fleet) {
			f.respond(c[0], c[1])
			f.ups.Refresh("up")
			time.Sleep(time.Minute)
			f.respond(c[2], c[3])
			time.Sleep(time.Minute)
			h, _ := f.ups.Health(f.Context(), "", "up")
			if len(h) != 1 || (h[0].Replica == nil) != (c[4] == "") || !strings.HasSuffix(h[0].Target, c[4]) {
				f.Errorf("%v: the targets are %+v", c, h)
			}
		})
	}
}

func TestFailedAddressOutsideDNSGetsNoRequests(t *testing.T) {
	for _, remaining := range [][]int{nil, {1}} {
		withFleet(t, record.BalanceDNS, legacy, func(f *fleet) {
			f.change(func(u *record.Upstream) { u.Pin, u.HealthCheck.Interval = record.PinOff, 30_000 })
			f.publish(0)
			c := f.userAt(0)
			f.publish(remaining...)
			time.Sleep(6 * time.Second)
			if f.replicaOf(c) != 0 {
				f.Error("a working replica lost its session")
			}
			f.stop[0]()
			synctest.Wait()
			_, _ = f.call(c, nil)

			other := legacy()
			defer f.serve(replicaIP(0)+":80", other)()
			for range 10 {
				_, _ = f.call(c, nil)
				time.Sleep(10 * time.Second)
			}
			for _, method := range []string{"initialize", "server/discover", "ping", "tools/call", "GET", "DELETE"} {
				if len(other.seen(method)) > 0 {
					f.Errorf("with the replicas %v, the next server at the address received %s", remaining, method)
				}
			}
			f.publish(0)
			time.Sleep(6 * time.Second)
			if f.ok(modernUser("later"), nil); len(other.called()) != 1 {
				f.Error("an address that returned to DNS gets no calls")
			}
		})
	}
}

func TestAddressesBeyondTheLimitAreCounted(t *testing.T) {
	withFleet(t, record.BalanceDNS, legacy, func(f *fleet) {
		var addrs strings.Builder
		for i := range 100 {
			fmt.Fprintln(&addrs, replicaIP(i))
		}
		f.respond(addrs.String(), "")
		f.ups.Refresh("up")
		time.Sleep(6 * time.Second)
		if n := f.ups.IgnoredAddresses("up"); n != 36 {
			f.Errorf("%d addresses are ignored", n)
		}
	})
}
