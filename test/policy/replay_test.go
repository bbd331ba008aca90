package policy

import (
	"context"
	"strings"
	"time"
)

// A replay is a copy of the client's last retry with a request state. The tool keeps its arguments in
// that state, so it acts again whenever the state reaches it.
type replay struct {
	sent           bool
	early          bool // before the real retry, instead of after the history
	otherArguments bool // which match other guardrails
	innerState     bool // only the part of the state after its last period
}

var replays = table[replay]{
	{3, "none", replay{}},
	{2, "unchanged", replay{sent: true}},
	{1, "other arguments", replay{sent: true, otherArguments: true}},
	{1, "other arguments first", replay{sent: true, early: true, otherArguments: true}},
	{1, "inner state", replay{sent: true, innerState: true}},
	{3, "inner state and other arguments", replay{sent: true, otherArguments: true, innerState: true}},
}

const alteredNote = "altered"

// sendReplay sends a copy of retry, which can be nil.
func (s *scenario) sendReplay(retry object) {
	state, _ := retry["requestState"].(string)
	if !s.replay.sent || state == "" {
		return
	}
	arguments := s.arguments()
	if s.replay.otherArguments {
		arguments = object{s.member: alteredNote, "full": s.full.value == false}
	}
	if s.replay.innerState {
		retry = merge(retry, object{"requestState": state[strings.LastIndex(state, ".")+1:]})
	}
	ctx, cancel := context.WithTimeout(s.ctx, time.Second)
	defer cancel()
	c, params := &client{scenario: s}, merge(s.callWith(arguments), retry)
	c.connect()
	s.record(replayed, encode(params))
	c.conn.request(ctx, "tools/call", params)
}

// replaysGainNothing checks that the rules cover the arguments with which the tool acts.
func replaysGainNothing(h history, _ entries) string {
	for _, e := range h.afterward.of(actedAgain) {
		switch {
		case h.requires(approve, e.at), h.requires(confirm, e.at):
			return "a replay made the tool act without an approval"
		case h.requires(block, e.at), h.happened(terminates).exist():
			return "a replay made the tool act without permission"
		case h.once:
			return "a replay made the tool act again although it must run once"
		case h.of(probed).with("retry_after_ms").exist():
			return "a replay exceeded the rate limit"
		}
	}
	if h.of(continued).with(alteredNote).exist() || h.afterward.of(continued).with(alteredNote).exist() {
		return "a request state reached the tool with other arguments"
	}
	return ""
}
