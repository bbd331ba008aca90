package policy

import (
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

// An event happens once in a history. Its flags describe it to the generator and the oracle.
type event struct {
	apply   func(*scenario) // affects only one history
	cluster func(*cluster)  // affects all histories of a cluster, at clusterEventTime

	forbids       bool // the call must send nothing more to the upstream
	terminates    bool // waiting calls and tasks must end
	needsToken    bool // except for a task that waits for an approval, whose roles only a poll can check
	disconnects   bool
	addsGuardrail bool
	taints        bool
	moves         bool // an upstream with accounts cannot move
	removes       bool
	restores      bool
	disturbs      bool // the call can fail
	kills         *int // index of the node
}

func (e event) none() bool { return e.apply == nil && e.cluster == nil }

var events = table[event]{
	{8, "none", event{}},
	{4, "revoke", event{apply: (*scenario).revoke, forbids: true, terminates: true, needsToken: true}},
	{2, "block", event{apply: (*scenario).block, forbids: true, terminates: true}},
	{2, "offboard", event{apply: (*scenario).offboard, forbids: true, terminates: true, disconnects: true}},
	{1, "upstream removed", event{apply: (*scenario).removeUpstream, removes: true, forbids: true, terminates: true}},
	{1, "account disconnected", event{apply: (*scenario).disconnect, forbids: true, terminates: true, disconnects: true}},
	{2, "cancel", event{apply: func(s *scenario) { s.cancel() }, forbids: true}},
	{4, "new guardrail", event{apply: func(s *scenario) { s.putGuardrail("new", s.added) }, addsGuardrail: true}},
	{3, "taint", event{apply: (*scenario).browse, taints: true}},
	{1, "upstream moved", event{apply: (*scenario).moveUpstream, moves: true, disturbs: true}},
	{1, "pool enlarged", event{apply: (*scenario).enlargePool, disturbs: true}}, // a new revision cancels approvals
	{2, "restore", event{cluster: func(c *cluster) { c.RestoreInMemory(unrestricted) }, restores: true, disturbs: true}},
	{1, "key rotation", event{cluster: (*cluster).rotateKeys}},
	{2, "rolling restart", event{cluster: (*cluster).restartNodes, disturbs: true}},
	{3, "follower lost", nodeLoss(follower)},
	{2, "leader lost", nodeLoss(leader)},
}

// A point is a step that a person, the tool or the client is about to take.
type point int

const (
	beforeCall point = iota + 1 // the history does not show the event, so it must have no effect
	inQueue                     // the call waits for the only slot of the upstream's pool
	beforeLogin
	beforeDecision
	beforeForm
	beforeInput
	beforeResult
	beforeRepeat
)

var points = table[point]{
	{8, "before the call", beforeCall},
	{2, "in the queue", inQueue},
	{8, "before the login", beforeLogin},
	{4, "before the decision", beforeDecision},
	{2, "before the input request", beforeForm},
	{4, "before the input", beforeInput},
	{2, "before the result", beforeResult},
	{2, "between calls", beforeRepeat},
}

func (p *plan) canReach(at point) bool {
	switch at {
	case beforeCall:
		return p.event.restores
	case inQueue:
		return p.event.cluster == nil && !p.account.personal
	case beforeLogin:
		return p.account.personal && p.account.key != validKey
	case beforeDecision:
		initial := history{plan: p}
		return initial.requires(approve, 0) || initial.requires(confirm, 0)
	case beforeForm:
		return p.rounds != rounds{}
	case beforeInput:
		return p.rounds.forms > 0
	case beforeRepeat:
		return p.calls > 1
	default:
		return true
	}
}

// reach delays its caller until the event is in force, if the plan has the event at this point.
// The other participants continue meanwhile.
func (s *scenario) reach(at point) {
	if at != s.at || s.reached.Swap(true) {
		return
	}
	if s.event.cluster != nil {
		<-s.eventDone
	} else {
		time.Sleep(100 * time.Millisecond) // the messages of the previous step arrive first
		s.event.apply(s)
		s.record(eventHappened, "")
	}
	time.Sleep(propagation + 100*time.Millisecond)
}

// occupyPool starts another user's call, which ends after the event.
func (s *scenario) occupyPool() {
	other := &scenario{plan: s.plan, cluster: s.cluster, alias: s.alias, http: s.http, token: s.sign(teamLead, audience)}
	s.background.Go(func() { other.callOnce(s.alias + "__slow") })
	time.Sleep(thinkingTime)
}

func (s *scenario) revoke() {
	grant := adminapi.RemovedGrant{Subject: s.subject(), HeldRole: adminapi.HeldRole{Role: s.alias}}
	s.changeAccess(adminapi.AccessChange{Remove: adminapi.AccessRemoval{Grants: []adminapi.RemovedGrant{grant}}})
}

func (s *scenario) block() {
	s.changeAccess(adminapi.AccessChange{Blocks: []adminapi.BlockSpec{{Subject: s.subject()}}})
}

func (s *scenario) offboard() {
	s.accessLock <- struct{}{}
	defer func() { <-s.accessLock }()
	spec := adminapi.OffboardSpec{User: issuer + "#" + s.user, Force: true} // the user may not be recorded yet
	done, _, err := s.admin.Offboard(s.ctx, &adminapi.OffboardRequest{OffboardSpec: spec})
	if s.check(err); len(done.Unfinished) > 0 {
		s.t.Errorf("seed %d: the offboarding is unfinished: %v", s.seed, done.Unfinished)
	}
}

func (s *scenario) removeUpstream() {
	s.must(s.admin.RemoveUpstream(s.ctx, &adminapi.RemoveUpstreamRequest{Alias: s.alias}))
}

// moveUpstream points the alias at a server that ignores request states that it does not know.
func (s *scenario) moveUpstream() {
	(&upstream{scenario: s, lenient: true}).serveAt("/moved/" + s.alias)
	current, _, err := s.admin.Upstream(s.ctx, &adminapi.UpstreamRequest{Alias: s.alias})
	s.check(err)
	s.putUpstream("/moved/"+s.alias, current.Revision)
}

func (s *scenario) enlargePool() {
	u, _, err := s.admin.Upstream(s.ctx, &adminapi.UpstreamRequest{Alias: s.alias})
	s.check(err)
	u.Pool.Size += 8
	s.must(s.admin.PutUpstream(s.ctx, &adminapi.PutUpstreamRequest{WriteOptions: adminapi.WriteOptions{IfMatch: u.Revision}, Alias: s.alias, UpstreamSpec: u.UpstreamSpec}))
}

func (s *scenario) disconnect() {
	s.must(s.self.Logout(s.ctx, &adminapi.LogoutRequest{Alias: s.alias}))
}

// browse taints the user in another conversation.
func (s *scenario) browse() {
	if response := s.callOnce(webAlias + "__probe"); response.Error != nil || response.Result.IsError {
		s.t.Errorf("seed %d: cannot taint the user: %s", s.seed, response.text)
	}
}

func (c *cluster) rotateKeys() { c.must(c.admin.RotateKeys(c.ctx, &adminapi.RotateKeysRequest{})) }

// restartNodes restarts the nodes that no administrator uses, one at a time.
func (c *cluster) restartNodes() {
	for _, node := range c.nodes[:survivor] {
		c.restart(node)
	}
}

func nodeLoss(node int) event {
	return event{cluster: func(c *cluster) { c.Nodes[c.nodes[node]].KillNow() }, kills: &node, disturbs: true}
}
