package record

import "slices"

// Balancing modes determine the replicas of an upstream. Without a mode, its URLs serve only for failover.
const (
	BalanceURLs = "urls" // each URL is a replica
	BalanceDNS  = "dns"  // each address of each URL's host is a replica
)

// MaxWeight is the highest weight of a URL.
const MaxWeight = 10_000

// URLs returns URL, followed by FallbackURLs.
func (u *Upstream) URLs() []string { return append([]string{u.URL}, u.FallbackURLs...) }

func (u *Upstream) validateBalance(p *problems) {
	switch {
	case u.Balance == "":
	case u.Balance != BalanceURLs && u.Balance != BalanceDNS:
		p.add("balance", "%.40q is not one of urls, dns", u.Balance)
	case u.Transport == TransportStdio:
		p.add("balance", "cannot be used with transport stdio; to run more processes, set the pool size")
	}
	switch urls := 1 + len(u.FallbackURLs); {
	case len(u.Weights) == 0:
	case u.Balance == "":
		p.add("weights", "requires balance urls or dns")
	case len(u.Weights) != urls:
		p.add("weights", "must have one number for each URL: expected %d, got %d", urls, len(u.Weights))
	case slices.Max(u.Weights) == 0:
		p.add("weights", "must not all be 0; to stop all traffic, disable the upstream")
	case slices.Max(u.Weights) > MaxWeight:
		p.add("weights", "must be at most %d", MaxWeight)
	}
}
