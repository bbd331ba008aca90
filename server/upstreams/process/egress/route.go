package egress

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"sync"
)

// The requests of a loader. The node's loaders are a part of its release, so they have no version.
const (
	routePath  = "/route"
	lookupPath = "/lookup"

	// silentHeader marks a CONNECT request that gets no response. A loader can then hand its socket to a client at once.
	silentHeader = "Mcpraft-Silent"
)

const maxNames = 1024 // results of lookups that a Proxy remembers

// route tells a loader how to connect to the host and port of the query. The response is empty for a direct connection.
// Otherwise it is the head of the request that opens a tunnel, to which the loader adds two line ends.
func (p *Proxy) route(w http.ResponseWriter, r *http.Request) {
	host, portText := r.FormValue("host"), r.FormValue("port")
	port, err := strconv.ParseUint(portText, 10, 16)
	if err == nil && p.c.Direct(uint16(port), isLoopback(host)) {
		return
	}
	destination, err := p.check(p.destinationOf(host, portText))
	if err != nil {
		fail(w, err)
		return
	}
	fmt.Fprintf(w, "CONNECT %s HTTP/1.1\r\nHost: %[1]s\r\n%s: 1", destination, silentHeader)
}

// destinationOf replaces an address that the policy does not list with the latest allowed name that has led to it.
func (p *Proxy) destinationOf(host, port string) string {
	literal := net.JoinHostPort(host, port)
	if p.c.Hosts.Names(literal) {
		return literal
	}
	for _, name := range slices.Backward(p.names.of(host)) {
		named := net.JoinHostPort(name, port)
		if p.allows(named) {
			return named
		}
	}
	return literal
}

// lookup responds with the addresses of an allowed host, one per line. It records no denial, because programs also look
// up names that they never connect to.
func (p *Proxy) lookup(w http.ResponseWriter, r *http.Request) {
	destination, valid := normalize(r.FormValue("host"), "443")
	host, _, _ := net.SplitHostPort(destination)
	if !valid || !p.c.Observe && !p.c.Hosts.allowsAnyPort(host) {
		fail(w, &deniedError{destination: host, reason: notListed})
		return
	}
	addresses, err := p.c.Lookup(r.Context(), host)
	if denied, ok := errors.AsType[refusal](err); ok {
		err = &deniedError{destination: host, reason: denied.Reason()}
	}
	if err != nil {
		fail(w, err)
		return
	}
	for _, address := range addresses {
		p.names.add(host, address.String())
		fmt.Fprintln(w, address)
	}
}

// isLoopback reports whether a connection to host stays on its machine.
func isLoopback(host string) bool {
	address, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && (address.IsLoopback() || address.IsUnspecified())
}

// names remembers the results of lookups. A program connects to an address, but the policy lists its name.
type names struct {
	mu      sync.Mutex
	results []lookupResult // oldest first
}

type lookupResult struct{ name, address string }

func (n *names) add(name, address string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	result := lookupResult{name: name, address: address}
	n.results = slices.DeleteFunc(n.results, func(old lookupResult) bool { return old == result })
	if len(n.results) == maxNames {
		n.results = slices.Delete(n.results, 0, 1)
	}
	n.results = append(n.results, result)
}

// of returns the names that lead to an address, oldest first.
func (n *names) of(address string) (list []string) {
	if address == "127.0.0.1" || address == "::1" { // a program looks this name up by itself
		list = append(list, "localhost")
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, result := range n.results {
		if result.address == address {
			list = append(list, result.name)
		}
	}
	return list
}
