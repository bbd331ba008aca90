package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
)

const callersPerMember = 8

// benchMembers gives each member of clusters of several sizes the same rate of production calls. If the CPU time
// of all nodes for one call stays the same, and no node does more than its share, capacity grows with the nodes.
func benchMembers(ctx context.Context, o options) error {
	sizes := slices.DeleteFunc([]int{1, 3, 5, 9}, func(n int) bool { return !o.selected(strconv.Itoa(n)) })
	if len(sizes) == 0 {
		return fmt.Errorf("invalid setting %q: must be 1, 3, 5 or 9", o.setting)
	}
	c, err := productionCaseNamed("all-py")
	if err != nil {
		return err
	}
	certs, err := newCertificates()
	if err != nil {
		return err
	}
	defer certs.remove()
	issuer, err := newTokenIssuer(certs)
	if err != nil {
		return err
	}
	rounds := make(map[int][]figures)
	for round := range o.rounds {
		for _, n := range sizes {
			c.callers = n * callersPerMember
			r := productionRun{o: o, productionCase: c, certs: certs, issuer: issuer, members: n}
			s, err := r.measure(ctx, proxy{fmt.Sprint("members-", n), productionRun.startNode, o.binary, true}, round+1)
			if err != nil {
				return fmt.Errorf("%d members: %w", n, err)
			}
			f := figures{
				"cpu": nodesCPU(s), "busiest": 100 * perOperation(s, slices.Max(s.CPU[:n])) / nodesCPU(s),
				"rate": s.rate() / float64(n), "failed": float64(s.Failed),
			}
			progress("members/%d round %d %v, each node %v %s", n, round+1, f, s.CPU[:n], s.Note)
			rounds[n] = append(rounds[n], f)
		}
	}
	for _, n := range sizes {
		conditions := fmt.Sprintf("%d voters; %s; JWT, sessions, roles and audit; against one member; %d alternating rounds of %v; %s",
			min(n, maxVoters), c, o.rounds, o.duration, machine())
		printFigures(fmt.Sprint("members/", n), n, conditions, rounds[n], rounds[1],
			figure{"cpu", "µs of CPU time of all nodes, per call"}, figure{"busiest", "% of that on the busiest node"},
			figure{"rate", "calls/s at each node"}, figure{"failed", "calls"})
	}
	return nil
}
