package guardrail

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/detect"
	"github.com/mcpraft/mcpraft/server/mcp"
)

func (in *Inspection) detect(r *Rule, p *payload) (finding, error) {
	if r.invalid != nil {
		return finding{}, r.invalid
	}
	s := scanner{scan: r.detectors.Scan(in.call.History.knownCredentials()...), rewrite: r.Action == record.ActionRedact && !r.Observe}
	redacted, err := s.run(p.text, p.place())
	if errors.Is(err, detect.ErrLimit) {
		err = publicError("the message has too many possible matches to check")
	}
	if err != nil || s.counts == nil {
		return finding{}, err
	}
	f := finding{action: r.Action, counts: s.counts, reason: "found " + strings.Join(slices.Sorted(maps.Keys(s.counts)), ", ")}
	switch {
	case r.Action != record.ActionRedact:
	case in.usesSkill(p):
		f.action, f.reason = record.ActionBlock, f.reason+" in a skill, which cannot be redacted"
	case s.fixed:
		f.action, f.reason = record.ActionBlock, f.reason+" in a number, key or URI, which cannot be redacted"
	default:
		f.changed = redacted
	}
	return f, nil
}

// usesSkill reports whether p belongs to a request for a skill's entry or for one of its files.
func (in *Inspection) usesSkill(p *payload) bool {
	return p.method == mcp.SkillsGet || in.call.What == record.PatternResource && strings.HasPrefix(in.call.Item, "skill://")
}
