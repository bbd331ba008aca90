package upstreams

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// specWeights adapts the weights of an upstream to pflag.Value.
type specWeights []uint32

func (w *specWeights) String() string {
	return strings.Join(cli.Map(*w, func(weight uint32) string { return fmt.Sprint(weight) }), ",")
}

func (w *specWeights) Set(text string) error {
	if *w = nil; text == "" {
		return nil
	}
	for field := range strings.SplitSeq(text, ",") {
		weight, err := strconv.ParseUint(strings.TrimSpace(field), 10, 32)
		if err != nil || weight > record.MaxWeight {
			return fmt.Errorf("must be one number from 0 to %d for each URL, such as 95,5", record.MaxWeight)
		}
		*w = append(*w, uint32(weight))
	}
	return nil
}

// Type names the value in a command's help.
func (*specWeights) Type() string { return "weights" }

func urlsOf(u *adminapi.UpstreamSpec) []string { return append([]string{u.URL}, u.FallbackURLs...) }

// retainWeights gives each URL of u the weight that it had among the URLs before. Otherwise a new order
// would drain the wrong replica.
func retainWeights(cmd *cobra.Command, u *adminapi.UpstreamSpec, before []string) error {
	if cmd.Flags().Changed("weights") || len(u.Weights) != len(before) || u.Balance != "" && slices.Equal(before, urlsOf(u)) {
		return nil
	}
	old := u.Weights
	if u.Weights = nil; u.Balance == "" {
		return nil
	}
	for _, url := range urlsOf(u) {
		matches := func(listed string) bool { return listed == url || listed == redact.Listed(url) }
		i := slices.IndexFunc(before, matches)
		if i < 0 || slices.ContainsFunc(before[i+1:], matches) {
			return cli.UsageError(cmd, errors.New("a new URL needs a weight: add --weights with one number for each URL, or --unset weights"))
		}
		u.Weights = append(u.Weights, old[i])
	}
	return nil
}

// urlFields describes the URLs after the first, and how they are used.
func urlFields(u adminapi.Upstream) [][2]string {
	others := "fallback"
	if u.Balance != "" {
		others = "other URLs"
	}
	fields := [][2]string{{others, strings.Join(u.FallbackURLs, ", ")}, {"balance", u.Balance}, {"weights", (*specWeights)(&u.Weights).String()}}
	return slices.DeleteFunc(fields, func(field [2]string) bool { return field[1] == "" })
}

func showReplicas(p *cli.Page, u adminapi.Upstream) {
	var rows [][]string
	held := false
	for _, h := range u.Health {
		r, latency := h.Replica, "-"
		if r == nil { // a URL without addresses
			r = new(adminapi.Replica)
		}
		if r.Calls > 0 {
			latency = (time.Duration(r.Latency) * time.Microsecond).Round(10 * time.Microsecond).String()
		}
		held = held || r.Held
		rows = append(rows, []string{
			h.Target, h.Node, replicaState(h, r), fmt.Sprint(r.Sessions), fmt.Sprint(r.InFlight), fmt.Sprint(r.Calls), fmt.Sprint(r.Errors),
			latency, replicaReason(h, r),
		})
	}
	slices.SortFunc(rows, slices.Compare)
	p.Line("")
	p.Table([]string{"REPLICA", "SEEN BY", "STATE", "SESSIONS", "IN FLIGHT", "CALLS", "ERRORS", "LATENCY", "REASON"}, rows)
	if held {
		p.Line("\nA held replica gets no new sessions or calls. To adopt its definitions, make its URL the first, and run: mcpraft tools review")
	}
}

func replicaState(h adminapi.UpstreamHealth, r *adminapi.Replica) string {
	switch {
	case h.Failing:
		return "failing"
	case r.Draining:
		return "draining"
	case r.Held:
		return "held"
	case h.Failures > 0:
		return cli.Plural(h.Failures, "failure")
	case h.Heard == 0:
		return "not tried"
	}
	return "healthy"
}

func replicaReason(h adminapi.UpstreamHealth, r *adminapi.Replica) string {
	switch {
	case h.Reason != "":
		return h.Reason
	case r.Differs:
		return "its definitions differ from the catalog"
	case r.Held:
		return "its definitions are not known yet"
	}
	return "-"
}
