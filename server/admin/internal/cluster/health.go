package cluster

import (
	"net/http"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// ProbeSynced selects the checks of adminapi.Readyz in their strict form: the node must also follow
// a leader and have caught up. Restart gates and the status of a node use it.
const ProbeSynced = "synced"

// Probe responds to a health probe: 200 if every check passes, otherwise 503. ?verbose lists the
// checks, and ?exclude=name omits a check. /readyz reports whether the node can serve, and
// /readyz?voter=true whether the next node can be restarted.
func (h *Handlers) Probe(x *operation.Response, r *http.Request) error {
	args := operation.NewArgs(x, r)
	verbose := args.Flag("verbose")
	exclude := args.Text("exclude")
	voter := r.URL.Path == adminapi.Readyz && args.Flag("voter")
	if err := args.Done(); err != nil {
		return err
	}
	var checks []adminapi.Check
	if voter {
		checks = append(h.Observer.Checks(ProbeSynced), h.vote())
		peers := adminapi.Check{Name: "peers"}
		if !slices.Contains(strings.Split(exclude, ","), peers.Name) { // a hung voter must not delay a load balancer's probe
			peers = h.checkPeers(r.Context(), passed(checks))
		}
		checks = append(checks, peers)
	} else {
		checks = h.Observer.Checks(r.URL.Path)
	}
	if exclude != "" {
		kept, err := excludeChecks(checks, strings.Split(exclude, ","))
		if err != nil {
			return err
		}
		checks = kept
	}
	health := adminapi.Health{Status: "ok"}
	status := http.StatusOK
	if !passed(checks) {
		health.Status, status = "failing", http.StatusServiceUnavailable
	}
	if verbose {
		health.Checks = checks
	}
	return x.JSON(status, health)
}

// vote returns the check that gates rolling restarts on this node being a voter. A node with a new
// disk serves before it votes, and until it votes the cluster cannot spare another node.
func (h *Handlers) vote() adminapi.Check {
	if h.Observer.Status().Role == "replica" {
		return adminapi.Check{Name: "vote", Detail: "this node is not a voter; a new node becomes a voter after it keeps up for ten seconds, and a demoted node needs mcpraft cluster promote"}
	}
	return adminapi.Check{Name: "vote", OK: true}
}

func excludeChecks(checks []adminapi.Check, names []string) ([]adminapi.Check, error) {
	left := make(map[string]bool, len(names))
	for _, name := range names {
		left[name] = true
	}
	var kept []adminapi.Check
	for _, c := range checks {
		if left[c.Name] {
			delete(left, c.Name)
			continue
		}
		kept = append(kept, c)
	}
	for _, name := range names {
		if left[name] {
			return nil, fault.New(fault.NotFound, "invalid exclude: check %q not found", name).
				WithHint("add ?verbose to list the checks")
		}
	}
	return kept, nil
}
