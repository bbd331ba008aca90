package guardrail

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/policy/detect"
)

// detect scans p. A message that exceeds a limit is rejected, because its sender chose the content.
func (in *Inspection) detect(r *Rule, p *payload) (finding, error) {
	if r.invalid != nil {
		return finding{}, r.invalid
	}
	s := scanner{scan: r.detectors.Scan(in.call.History.knownCredentials()...), rewrite: r.Action == record.ActionRedact, large: &p.large}
	s.choices = r.in == record.InArguments && p.phase() == record.InResults
	if p.scanned != nil {
		s.scan.Deadline = s.scan.Deadline.Add(-p.scanned[r])
		defer func() { p.scanned[r] = detect.Timeout - time.Until(s.scan.Deadline) }()
	}
	redacted, err := s.run(p.text, p.place)
	switch {
	case errors.Is(err, detect.ErrDeadline):
		return finding{}, rejection("the message takes more than %v to scan", detect.Timeout)
	case err != nil:
		return finding{}, rejection("the message has too many possible matches to check")
	case s.counts == nil:
		return finding{}, nil
	}
	f := finding{action: r.Action, counts: s.counts, reason: "found " + strings.Join(slices.Sorted(maps.Keys(s.counts)), ", ")}
	switch {
	case r.Action != record.ActionRedact:
	case s.fixed != "":
		f.action, f.reason = record.ActionBlock, f.reason+" in "+s.fixed+", which cannot be redacted"
	default:
		f.changed = redacted
	}
	return f, nil
}
