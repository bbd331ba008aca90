package policy

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/callcause"
)

// callTimeout exceeds the sum of all delays in a plan, except the delay in hangTimeout.
const callTimeout = time.Minute

// hangTimeout returns the time after which a call counts as hung. If a client's process exits, an abandoned
// retry first waits for that process, because the node cannot know that it will not attach again.
func (p *plan) hangTimeout() time.Duration {
	if p.inClient() && p.ending == droppedConnection && p.habit.givesUp {
		return callTimeout + longFailover
	}
	return callTimeout
}

// A scenario runs one plan, with a separate user, upstream and rules.
type scenario struct {
	*plan
	*cluster
	alias, user        string
	token, memberToken string // before and after the user joins the group
	mark, note         string // see userMark; the value of the argument member

	host      string                  // of the client
	process   atomic.Pointer[process] // the latest that the client has started
	http      *http.Client
	self      *adminapi.Client   // acts as the user
	cancel    context.CancelFunc // cancels the client's call
	lastRetry object             // see replay

	reached   [beforeRepeat + 1]atomic.Bool // by point
	eventLock chan struct{}
	joined    atomic.Bool

	neighbor     *scenario   // can be nil
	neighborOnly atomic.Bool // the user is not calling

	subscriber *scenario // can be nil

	sites       []*site
	latestSite  atomic.Pointer[site]
	connections atomic.Int64
	runs        sync.Map    // of all instances and both users, by ID
	requestIDs  sync.Map    // the receivedErrors of this user, by request ID
	issuers     sync.Map    // the instance that has issued each session ID
	restarted   atomic.Bool // a site has lost its sessions; see sessionLosses

	mu         sync.Mutex
	log        entries
	callNumber int
}

func (c *cluster) newUser(p *plan, alias, mark string) *scenario {
	s := &scenario{plan: p, cluster: c, alias: alias, mark: mark, note: p.plant(argumentCard), host: alias, eventLock: make(chan struct{}, 1)}
	if p.inClient() {
		c.hosts++
		s.host = fmt.Sprint("127.2.0.", c.hosts)
	}
	if s.http = httpClient(s.host); p.sibling {
		mark = userMark
	}
	s.user = fmt.Sprintf("00u%.8x", sha256.Sum256([]byte(alias+mark)))
	s.token, s.memberToken = s.newToken(), s.newToken(group)
	s.self = c.adminAs(c.sign(s.user, audience), c.nodes[survivor])
	if c.users[s.user] == nil { // a sibling does not replace the user
		c.users[s.user] = s
	}
	return s
}

func (s *scenario) currentToken() string {
	if s.joined.Load() {
		return s.memberToken
	}
	return s.token
}

func (c *cluster) sign(user, audience string, groups ...string) string {
	return c.signAs("JWT", claimsOf(user, audience, groups))
}

func claimsOf(user, audience string, groups []string) jwt.MapClaims {
	return jwt.MapClaims{
		"iss": issuer, "aud": audience, "sub": user, "email": user + "@example.org", "email_verified": true, "groups": append(groups, "staff"),
		"iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix(),
	}
}

func (s *scenario) subject() string { return "user:" + issuer + "#" + s.user }

func (s *scenario) expand(text string) string {
	return strings.NewReplacer("SERVER", s.alias, "USER", s.subject(), "EMAIL", "email:"+issuer+"#"+s.user+"@example.org").Replace(text)
}

func (s *scenario) record(k kind, text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if k == called {
		s.callNumber++
	}
	if s.callNumber > 0 || k == foreignRequest || k == badHandshake {
		s.log = append(s.log, entry{time.Since(s.began), s.callNumber, k, text})
	}
}

func (s *scenario) history() history {
	s.mu.Lock()
	defer s.mu.Unlock()
	return history{plan: s.plan, entries: slices.Clone(s.log)}
}

// addAccess adds the user's grants to a change. The second grant is never revoked, so the user
// retains access to the endpoint.
func (s *scenario) addAccess(change *adminapi.AccessChange) {
	others := adminapi.HeldRole{Role: "user", On: []string{s.expand("tool/SERVER/probe"), "server/" + webAlias}}
	change.Grants = append(change.Grants,
		adminapi.GrantSpec{Subject: s.subject(), Role: s.alias},
		adminapi.GrantSpec{Subject: s.subject(), HeldRole: others})
}

func (s *scenario) addRole(change *adminapi.AccessChange, r role) {
	spec := adminapi.RoleSpec{Name: s.alias, Permissions: []string{"tools.call"}, When: string(r.when)}
	for _, resource := range r.on {
		spec.Resources = append(spec.Resources, s.expand(resource))
	}
	change.Roles = append(change.Roles, spec)
}

// addServers creates the upstream, the user's account and the virtual server.
func (s *scenario) addServers() {
	var origins []string
	for i, at := range s.sites {
		if i <= s.topology.others && (i > 0 || !s.topology.firstDown) || i == addedSite && s.plans(addsURL) || i >= movedSite && s.plans(moves) {
			at.listen()
		}
		origins = append(origins, "http://"+at.addr())
	}
	if s.account.personal {
		key := adminapi.CredentialSpec{Kind: "key", Header: "X-Api-Key", Login: &adminapi.LoginSpec{Personal: true, Origins: origins}}
		if s.rest() {
			key.Header, key.Query = "", []string{"key"}
		}
		s.must(s.admin.PutCredential(s.ctx, &adminapi.PutCredentialRequest{Name: s.alias, CredentialSpec: key}))
	} else if s.plans(needsCredential) {
		s.rotateCredential()
	}
	spec := s.upstreamSpec()
	if s.converted {
		s.pointAt(&spec, 0)
		defer time.Sleep(2 * propagation) // the leader lists the server
	}
	s.putUpstream(spec, 0)
	if s.account.key != "" {
		s.check(s.storeKey(s.account.key))
	}
	if s.account.personal && s.neighbor != nil {
		s.check(s.neighbor.storeKey(validKey))
	}
	if name := s.expand(s.endpoint.virtual); name != "" {
		items := []adminapi.VirtualItem{{Of: s.expand("tool/SERVER/work"), As: s.endpoint.tool}, {Of: s.expand("tool/SERVER/probe")}}
		s.must(s.owner(name).PutVirtual(s.ctx, &adminapi.PutVirtualRequest{Name: name, Items: items}))
	}
}

func (s *scenario) putUpstream(spec upstreamSpec, revision uint64) {
	s.must(s.admin.PutUpstream(s.ctx, &adminapi.PutUpstreamRequest{IfMatch: revision, MoveCredentials: true, Alias: s.alias, UpstreamSpec: spec}))
}

// restrict creates the rate limit and the guardrails.
func (s *scenario) restrict() {
	if s.limit.set {
		s.must(s.admin.PutLimit(s.ctx, &adminapi.PutLimitRequest{Name: s.alias, LimitSpec: s.limitSpec()}))
	}
	if s.paced {
		s.putWaitingLimit()
	}
	for i, g := range s.initialGuardrails() {
		s.putGuardrail(fmt.Sprint(i+1), g)
	}
}

func (p *plan) initialGuardrails() []guardrail {
	list := slices.Clone(p.guardrails)
	if p.once {
		list = append(list, onceGuardrail)
	}
	if p.hasEventAt(inCheck) {
		list = append(list, slowGuardrail)
	}
	return list
}

func (s *scenario) limitSpec() adminapi.LimitSpec {
	return adminapi.LimitSpec{
		Limit: uint64(s.calls - s.limit.missing), Window: adminapi.DurationOf(24 * time.Hour),
		Per: []string{"user"}, Resources: []string{"server/" + s.alias}, WhenUnsure: "refuse",
	}
}

func (s *scenario) putGuardrail(name string, g guardrail) {
	if g != onceGuardrail {
		g.when = g.when.and(s.hints.guardrail)
	}
	spec := s.expand(fmt.Sprintf(`{%s,%s,"when":%q}`, g.selector, g.spec, g.when))
	s.must(s.admin.PutObject(s.ctx, record.GuardrailKind, s.alias+"-"+name, json.RawMessage(spec), adminapi.WriteOptions{}))
}

func (s *scenario) storeKey(key string) error {
	_, _, err := s.self.Connect(s.ctx, &adminapi.ConnectRequest{Alias: s.alias, Key: key})
	return err
}

// play makes the planned calls, and records the state that they leave in the cluster.
func (s *scenario) play() {
	ctx, cancel := context.WithCancel(s.ctx)
	s.cancel = cancel
	c := &client{scenario: s}
	s.reach(beforeCall)
	if c.connect(); s.hasEventAt(inQueue) || s.paced {
		s.occupyPool()
	}
	var neighbor sync.WaitGroup
	defer neighbor.Wait()
	neighbor.Go(func() { s.callAsNeighbor(callsMeanwhile) })
	neighbor.Go(func() { s.callAsNeighbor(repeatsMeanwhile) })
	for n := 1; ctx.Err() == nil; n++ {
		s.record(called, "")
		timeout := time.AfterFunc(s.hangTimeout(), func() {
			s.record(hung, "")
			cancel()
		})
		response := c.call(ctx)
		timeout.Stop()
		s.record(returned, response.text)
		s.recordTaints()
		time.Sleep(thinkingTime)
		if n == s.calls || !strings.Contains(response.text, resultMarker) && !((s.once || s.ending == httpError) && s.history().of(started).exist()) {
			break
		}
		if s.reach(beforeRepeat); s.plans(restores) {
			c.connect()
		}
	}
	if s.limit.set && !s.history().disturbed() && hasResult(s.history().entries) {
		s.record(probed, c.callOther("probe").text)
	}
}

func (s *scenario) recordTaints() {
	if !s.has(taint) && !s.has(taintBriefly) {
		return
	}
	request := &adminapi.TaintsRequest{ReadOptions: linearizable, User: issuer + "#" + s.user}
	page, _, err := s.admin.Taints(s.ctx, request)
	if err != nil && s.plans(restores) {
		<-s.eventDone
		page, _, err = s.admin.Taints(s.ctx, request)
	}
	s.check(err)
	for _, caller := range page.Items {
		for _, t := range caller.Taints {
			s.record(hasTaint, t.Name)
		}
	}
}

// decide acts as the approver of one request.
func (s *scenario) decide(id string) {
	s.record(requested, id)
	time.Sleep(s.approver.after)
	s.reach(beforeDecision)
	request, _, err := s.admin.Approval(s.ctx, &adminapi.ApprovalRequest{ID: id})
	if err != nil || request.State != "pending" {
		return // an event can cancel the request
	}
	observation, decision := denied, adminapi.DecisionSpec{Decision: "deny"}
	if s.approver.allows {
		observation, decision.Decision = approved, "allow"
	}
	s.record(observation, request.Arguments) // first, because the tool can start before the response arrives
	_, _, _ = s.admin.DecideApproval(s.ctx, &adminapi.DecideApprovalRequest{ID: id, DecisionSpec: decision})
}

// recordAudit adds an audit event to the call that was running at the event's time.
func (s *scenario) recordAudit(row adminapi.AuditRow) {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := row.Timestamp.Sub(s.began) + time.Microsecond // timestamps are truncated
	earlier := s.log.until(at)
	text := strings.Join(strings.Fields(row.Details.Outcome+" "+row.Details.Reason+" "+row.Details.Denial), " ")
	if slices.ContainsFunc(row.Details.Guardrails, func(d adminapi.GuardrailDecision) bool { return d.Action == "repeat" }) {
		text = "repeat"
	}
	s.log = slices.Insert(s.log, len(earlier), entry{at, len(earlier.of(called)), audited, text})
	if d := row.Details; d.Cause != "" || d.Outcome != "ok" && d.Outcome != "began" {
		s.log = slices.Insert(s.log, len(earlier)+1, entry{at, len(earlier.of(called)), explained, causeText(modelCause(d.Cause), d.UpstreamStatus)})
	}
}

// modelCause returns a cause at the level of detail that the model predicts.
func modelCause(code string) string {
	if general := callcause.General(code); general != callcause.AwaitingApproval {
		return general
	}
	return callcause.Denied
}
