package policy

import (
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

// An event happens once in a history. Exactly one of its functions is set.
type event struct {
	apply   func(*scenario)
	edit    func(*scenario, *upstreamSpec)
	cluster func(*cluster) // affects all histories of a cluster, at clusterEventTime
	traits  trait

	name string
	at   point
}

// A trait describes an event to the generator and the oracle. An allowed call must complete across every
// event that neither forbids nor disturbs it.
type trait int

const (
	forbids    trait = 1 << iota // the call must send nothing more to the upstream
	terminates                   // waiting calls and tasks must end
	needsToken                   // except for a task that waits for an approval, whose roles only a poll can check
	disturbs                     // the call can fail
	revises                      // cancels unused approvals
	replaces                     // ends processes or connections after a drain
	disconnects
	addsGuardrail
	taints
	joins
	moves // an upstream with accounts cannot move
	removes
	disables // a running tool can still receive input
	restores
	stopsNodes
	drainsNodes
	killsLeader
	killsFollower
	breaksSite
	holdsReplica
	addsURL
	needsURL
	needsReplicas
	needsCredential
	cancels
	overridesTool

	kills   = killsLeader | killsFollower
	revokes = forbids | terminates
)

const upstreamRestarted = "upstream restarted"

var eventCounts = table[int]{{3, "0", 0}, {10, "1", 1}, {5, "2", 2}, {2, "3", 3}}

var events = table[event]{
	{3, "revoke", event{apply: (*scenario).revoke, traits: revokes | needsToken}},
	{1, "block", event{apply: (*scenario).block, traits: revokes}},
	{1, "offboard", event{apply: (*scenario).offboard, traits: revokes | disconnects}},
	{1, "upstream removed", event{apply: (*scenario).removeUpstream, traits: revokes | removes}},
	{1, "upstream disabled", event{edit: (*scenario).disable, traits: disables | forbids | removes}},
	{1, "account disconnected", event{apply: (*scenario).disconnect, traits: revokes | disconnects}},
	{2, "cancel", event{apply: func(s *scenario) { s.cancel() }, traits: forbids | cancels}},

	{5, "new guardrail", event{apply: func(s *scenario) { s.putGuardrail("new", s.added) }, traits: addsGuardrail}},
	{3, "taint", event{apply: (*scenario).browse, traits: taints}},
	{3, "group joined", event{apply: func(s *scenario) { s.joined.Store(true) }, traits: joins}},

	{5, "pool enlarged", event{edit: (*scenario).enlargePool, traits: revises}},
	{1, "upstream relabeled", event{edit: (*scenario).relabel, traits: revises}},
	{2, "URL added", event{edit: (*scenario).addURL, traits: revises | addsURL | needsURL}},
	{2, "replica drained", event{edit: (*scenario).drainReplica, traits: revises | needsReplicas}},
	{2, "replica held", event{edit: (*scenario).holdReplica, traits: revises | addsURL | holdsReplica | needsReplicas}},
	{2, "credential rotated", event{apply: (*scenario).rotateCredential, traits: needsCredential}},
	{2, upstreamRestarted, event{apply: (*scenario).restartUpstream, traits: revises | replaces}},
	{2, "key rotation", event{cluster: (*cluster).rotateKeys}},
	{2, "reload", event{cluster: (*cluster).reload, traits: replaces}},
	{4, "rolling restart", event{cluster: (*cluster).restartNodes, traits: drainsNodes | replaces}},

	{1, "upstream moved", event{edit: (*scenario).move, traits: disturbs | revises | moves}},
	{1, "URL replaced", event{edit: (*scenario).replaceURL, traits: disturbs | revises | moves | needsURL}},
	{4, "server fails", event{apply: (*scenario).failSite, traits: disturbs | breaksSite}},
	{2, "restore", event{cluster: func(c *cluster) { c.RestoreInMemory(unrestricted) }, traits: disturbs | stopsNodes | restores}},
	{2, "restart with a short drain", event{cluster: (*cluster).restartNodes, traits: disturbs | stopsNodes}},
	{4, "follower lost", nodeLoss(follower, killsFollower)},
	{2, "leader lost", nodeLoss(leader, killsLeader)},
}

// plans reports whether any event of p has one of the traits.
func (p *plan) plans(t trait) bool {
	return slices.ContainsFunc(p.events, func(e event) bool { return e.traits&t != 0 })
}

func (p *plan) hasEventAt(at point) bool {
	return slices.ContainsFunc(p.events, func(e event) bool { return e.at == at })
}

// pointOf returns the point of the first event with one of the traits, or 0.
func (p *plan) pointOf(t trait) point {
	for _, e := range p.events {
		if e.traits&t != 0 {
			return e.at
		}
	}
	return 0
}

// clusterEvent returns the zero event if p has none.
func (p *plan) clusterEvent() event {
	if len(p.events) > 0 && p.events[0].cluster != nil {
		return p.events[0]
	}
	return event{}
}

// canAdd reports whether e can happen together with the events of p.
func (p *plan) canAdd(e event) bool {
	const single = forbids | addsGuardrail | taints | joins | moves | breaksSite | addsURL
	excludes := func(a, b trait) bool { return e.traits&a != 0 && p.plans(b) || e.traits&b != 0 && p.plans(a) }
	return len(p.events) == 0 || e.cluster == nil && !p.plans(e.traits&single) && !excludes(disconnects, needsCredential|moves|holdsReplica)
}

// A point is a step that a person, the tool or the client is about to take.
type point int

const (
	beforeCall point = iota + 1 // the history does not show the event, so it must have no effect
	inQueue                     // the call waits for the only slot of the upstream's pool
	inCheck                     // the call waits for a slowCheck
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

func (p *plan) canReach(e event, at point) bool {
	switch at {
	case beforeCall:
		return e.traits&restores != 0
	case inQueue:
		return p.clusterEvent().cluster == nil && !p.account.personal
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

// reach delays its caller until the events at this point are in force. The other participants continue
// meanwhile.
func (s *scenario) reach(at point) {
	if !s.hasEventAt(at) || s.reached[at].Swap(true) {
		return
	}
	for _, e := range s.events {
		switch {
		case e.at != at:
			continue
		case e.traits&drainsNodes != 0: // the drain waits for the caller
			time.Sleep(time.Until(s.eventTime))
		case e.cluster != nil:
			<-s.eventDone
		default:
			time.Sleep(100 * time.Millisecond) // the messages of the previous step arrive first
			s.trigger(e)
		}
		time.Sleep(propagation + 100*time.Millisecond)
	}
}

// trigger applies an event, unless the user or the upstream is gone.
func (s *scenario) trigger(e event) {
	s.eventLock <- struct{}{}
	defer func() { <-s.eventLock }()
	if s.plans(stopsNodes) && time.Until(s.eventTime) <= propagation {
		<-s.eventDone
		_, _, _ = s.admin.Upstream(s.ctx, &adminapi.UpstreamRequest{ReadOptions: linearizable, Alias: s.alias}) // waits for a leader
	}
	switch {
	case s.history().happened(terminates | removes).exist():
		return
	case e.edit != nil:
		s.editUpstream(e.edit)
	default:
		e.apply(s)
	}
	s.record(eventHappened, e.name)
}

// occupyPool starts another user's call, which ends after the event.
func (s *scenario) occupyPool() {
	other := &scenario{plan: s.plan, cluster: s.cluster, alias: s.alias, host: s.host, http: s.http, sites: s.sites, token: s.sign(teamLead, audience), mark: teamLead}
	s.background.Go(func() {
		c := &client{scenario: other}
		if s.inClient() {
			c.connect()
		}
		c.callOther("slow")
	})
	time.Sleep(thinkingTime)
}

func (s *scenario) revoke() {
	grant := adminapi.RemovedGrant{Subject: s.subject(), Role: s.alias}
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
	if s.check(err); len(done.Unfinished) > 0 && !s.plans(stopsNodes|drainsNodes) {
		s.t.Errorf("seed %d: the offboarding is unfinished: %v", s.seed, done.Unfinished)
	}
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

// reload changes the command of every stdio server, and reloads all nodes.
func (c *cluster) reload() {
	c.WriteFile("commands.yaml", c.commands("reloaded"))
	c.must(c.admin.ReloadConfig(c.ctx, &adminapi.ReloadConfigRequest{}))
}

func nodeLoss(node int, which trait) event {
	lose := func(c *cluster) {
		if c.Nodes[c.nodes[node]].KillNow(); c.revives {
			time.Sleep(nodeOutage)
			c.Start(c.nodes[node])
			c.Ready(c.nodes[node])
		}
	}
	return event{cluster: lose, traits: which | disturbs | stopsNodes}
}
