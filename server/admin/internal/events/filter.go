package events

import (
	"net/http"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/observability/audit"
)

// setDetailFilters validates the filters of from that apply to the details of an event, and sets them in to.
func setDetailFilters(to *audit.Filter, from *adminapi.AuditFilter) (err error) {
	if to.Outcomes, err = alternatives("outcome", from.Outcome, audit.Outcomes); err != nil {
		return err
	}
	if len(to.Outcomes) == 1 { // faster
		to.Outcome, to.Outcomes = to.Outcomes[0], nil
	}
	if to.Causes, err = alternatives("cause", from.Cause, callcause.Filters()); err != nil {
		return err
	}
	var denials []string
	for d := exchange.DeniedRole; d < exchange.NumDenials; d++ {
		denials = append(denials, d.String())
	}
	if to.Denials, err = alternatives("denial", from.Denial, denials); err != nil {
		return err
	}
	if from.Failures && !from.Calls {
		return fault.InvalidField("failures", "requires calls=true").WithHint("add calls=true, or filter all events by outcome")
	}
	to.Guardrail, to.Failures, to.Changes = from.Guardrail, from.Failures, from.Changes
	if from.RequestID != "" {
		to.IDs = []string{from.RequestID}
	}
	if from.HideReads {
		to.HiddenReads = readActions()
	}
	return nil
}

// alternatives splits a comma-separated list of known values.
func alternatives(noun, list string, known []string) (values []string, err error) {
	if list == "" {
		return nil, nil
	}
	for value := range strings.SplitSeq(list, ",") {
		if value = strings.TrimSpace(value); !slices.Contains(known, value) {
			return nil, unknownAs(fault.Invalid, noun, value, known)
		}
		if !slices.Contains(values, value) {
			values = append(values, value)
		}
	}
	return values, nil
}

// readActions returns the names of the operations that use GET.
func readActions() (names []string) {
	for _, op := range adminapi.Operations() {
		if op.Method == http.MethodGet {
			names = append(names, op.Name)
		}
	}
	return names
}
