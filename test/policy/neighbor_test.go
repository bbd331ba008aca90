package policy

import (
	"context"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A neighborKind describes how the neighbor, a second user with the same role, uses the tool.
type neighborKind int

const (
	noNeighbor     neighborKind = iota
	callsBefore                 // with identical arguments
	callsMeanwhile              // with neighborNote as an argument
	callsAfter                  // with identical arguments
	borrows                     // sends the request states and task IDs that the user receives

	// Only a sibling, which is the same user with a second process, has these kinds.
	leavesApproval   // before the user's identical call, and never uses it
	repeatsMeanwhile // with identical arguments, after the user's tool has started
)

var neighborKinds = table[neighborKind]{
	{10, "none", noNeighbor},
	{3, "calls before", callsBefore},
	{4, "calls meanwhile", callsMeanwhile},
	{1, "calls after", callsAfter},
	{2, "borrows", borrows},
}

// The tool adds its caller's mark to each message.
const (
	userMark     = "(for the user)"
	neighborMark = "(for the neighbor)"
	neighborNote = "from the neighbor"
)

func (p *plan) fitsNeighbor(k neighborKind) bool {
	if p.public {
		return k == callsAfter || k == callsBefore && !p.plans(holdsReplica)
	}
	return k != callsMeanwhile || !p.hasEventAt(inQueue)
}

// addNeighbor creates a scenario that shares the upstream and the route, and has a separate history.
func (s *scenario) addNeighbor() {
	p := *s.plan
	p.events, p.habit, p.approver, p.neighborKind = nil, habit{}, approver{allows: true}, noNeighbor
	if s.neighborKind == callsMeanwhile {
		p.ending = success
	} else {
		p.duration, p.preparation = 0, 0
	}
	s.neighbor = s.newUser(&p, s.alias, neighborMark)
	s.neighbor.sites = s.sites
	if s.neighborKind == callsMeanwhile {
		s.neighbor.note = neighborNote
	}
}

// callAsNeighbor makes the neighbor's call if the plan has it at this time.
func (s *scenario) callAsNeighbor(now neighborKind) {
	if s.neighborKind != now || now == repeatsMeanwhile && !s.awaitStart() {
		return
	}
	s.neighborOnly.Store(now != callsMeanwhile && now != repeatsMeanwhile)
	defer s.neighborOnly.Store(false)
	timeout := callTimeout
	if now == leavesApproval {
		timeout = thinkingTime
		defer time.Sleep(2 * propagation) // the approver decides
	}
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()
	time.Sleep(50 * time.Millisecond)
	c := &client{scenario: s.neighbor}
	c.connect()
	c.record(called, "")
	c.record(returned, c.call(ctx).text)
}

// caller returns the scenario of the user who sent a tool call.
func (x *exchange) caller() *scenario {
	if x.owner != nil {
		return x.owner
	}
	if x.neighborOnly.Load() || x.Params.Arguments[x.member] == neighborNote {
		return x.neighbor
	}
	return x.scenario
}

// requester returns the scenario whose client has requested an approval as the user of s.
func (s *scenario) requester(id string) *scenario {
	if s.sibling && s.neighborKind == callsMeanwhile {
		a, _, _ := s.admin.Approval(s.ctx, &adminapi.ApprovalRequest{ID: id}) // only this request returns the arguments
		if strings.Contains(a.Arguments, neighborNote) {
			return s.neighbor
		}
	}
	if s.sibling && s.neighborOnly.Load() {
		return s.neighbor
	}
	return s
}

// senderAt returns the scenario whose client has sent a request from host as the user of s.
func (s *scenario) senderAt(host string) *scenario {
	if s.sibling && host == s.neighbor.host {
		return s.neighbor
	}
	return s
}

// share lets the neighbor send requests that only the user is allowed to send.
func (s *scenario) share(params object, methods ...string) {
	if s.neighborKind != borrows {
		return
	}
	ctx, cancel := context.WithTimeout(s.ctx, time.Second)
	defer cancel()
	c := &client{scenario: s.neighbor}
	c.connect()
	c.record(called, "")
	for _, method := range methods {
		if m := c.conn.request(ctx, method, params); m.Error == nil && !m.Result.IsError {
			c.record(borrowed, method)
		}
	}
}

func reachesOnlyItsUser(h history, _ entries) string {
	switch foreign := append(h.of(clientReceived).with(neighborMark), h.neighbor.of(clientReceived).with(userMark)...); {
	case h.neighbor.of(borrowed).exist():
		return "the gateway accepted another client's request state or task"
	case !foreign.exist():
		return ""
	case !h.public || len(foreign.with(cacheMarker)) < len(foreign):
		return "a message reached another client"
	case h.account.personal || h.chose("setting", "identity header"):
		return "the cache shared a result of a server that can tell users apart"
	case foreign.with(heldMarker).exist():
		return "a held replica filled the public cache"
	}
	return ""
}
