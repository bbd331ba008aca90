package policy

import (
	"cmp"
	"context"
	"regexp"
	"strings"
	"sync"
	"time"
)

const (
	sdkTimeout   = 5 * time.Second // the shortest default of the official SDKs
	retryDelay   = 3 * time.Second // after that timeout
	pollInterval = time.Second
	thinkingTime = 300 * time.Millisecond
)

// retryRequest matches the results that ask a model to repeat its call.
var retryRequest = regexp.MustCompile(`Call again with the same arguments|(Not executed|This call was not sent).*Calling again`)

var mayHaveRun = regexp.MustCompile(`may have (partly )?(run|been executed)`)

// A client is an MCP client and its user. It repeats a call only if the gateway requests that, or
// if it gave up on a call that needs an approval or runs once.
type client struct {
	*scenario
	conn      *connection
	withdrawn sync.Map // the IDs of forms that the gateway has canceled
}

func (c *client) connect() {
	c.conn = &connection{scenario: c.scenario, kind: c.client, own: c.startProcess(), path: c.expand(c.endpoint.path), receive: c.receive}
	c.conn.open()
}

func (c *client) receive(conn *connection, m message) {
	c.record(clientReceived, m.text)
	switch m.Method {
	case "elicitation/create":
		c.background.Go(func() { conn.send(c.ctx, m.ID, object{"result": c.fill(string(m.ID), m.Params)}) })
	case "notifications/cancelled":
		c.withdrawn.Store(string(m.Params.RequestID), true)
	}
}

func (s *scenario) arguments() object {
	arguments := object{s.member: s.note}
	if s.full.name != "" {
		arguments[s.full.name] = s.full.value
	}
	if s.override.repeated {
		arguments["owner"] = firstOwner
	}
	return arguments
}

// callWith returns the params of a call to the tool.
func (s *scenario) callWith(arguments object) object {
	call := object{"name": s.expand(s.endpoint.tool), "arguments": arguments}
	if s.endpoint.search {
		call = object{"name": "call_tool", "arguments": object{"tool": call["name"], "tool_arguments": arguments}}
	}
	if s.client.tasks && !s.client.modern() {
		call["task"] = object{}
	}
	return call
}

// call returns the final response to the planned call.
func (c *client) call(ctx context.Context) message {
	call := c.callWith(c.arguments())
	var retry object
	for ctx.Err() == nil {
		m, abandoned := c.attempt(ctx, merge(call, retry))
		if task := cmp.Or(m.Result.TaskID, m.Result.Task.TaskID); task != "" {
			m = c.awaitTask(ctx, task)
		}
		sent := retry
		switch retry = nil; {
		case abandoned:
			sleep(ctx, retryDelay)
		case m.Result.ResultType == "input_required":
			if retry = c.fillAll(m); m.Result.RequestState != "" && (strings.Contains(m.text, formMarker) || c.rounds.empty && c.history().latestCall().of(started).exist() && len(m.Result.InputRequests) == 0) {
				c.misuse(call, retry)
			}
		case mayHaveRun.MatchString(m.text) && !strings.Contains(m.text, "This call was not sent") && (!c.history().rejectedWithoutProof() || c.history().of(started).exist()): // the user checks
			return m
		case c.plans(drainsNodes) && strings.Contains(m.text, "retry the request on another node") && sleep(ctx, pollInterval):
			retry = sent
			c.connect()
		case c.outlastsBridge(m):
			retry = sent
		case retryRequest.MatchString(m.text):
			sleep(ctx, pollInterval)
		case strings.Contains(m.text, "/connections") && c.logIn():
		default:
			return m
		}
	}
	return disconnected
}

// misuse sends a retry with the tool's request state in the ways that the plan selects.
func (c *client) misuse(call, retry object) {
	if c.share(merge(call, retry), "tools/call"); c.replay.early {
		c.sendReplay(retry)
	} else {
		c.lastRetry = retry
	}
}

// attempt sends one tools/call request.
func (c *client) attempt(ctx context.Context, params object) (_ message, abandoned bool) {
	if c.plans(drainsNodes) && c.conn.pipe != nil && c.conn.pipe.Err() != nil || c.conn.own.exited() {
		c.connect()
	}
	c.record(clientSent, "tools/call"+encode(params))
	ctx, cancel := context.WithCancel(ctx)
	response, conn := make(chan message, 1), c.conn
	c.background.Go(func() {
		defer cancel()
		response <- conn.request(ctx, "tools/call", params)
	})
	select {
	case m := <-response:
		return m, false
	case <-time.After(sdkTimeout):
	}
	call := c.history().latestCall()
	if c.habit.givesUp && params["requestState"] == nil && len(call.of(started)) < 2 && (c.once || call.of(requested).exist()) {
		if c.record(gaveUp, ""); c.habit.cancels {
			cancel()
		}
		return message{}, true
	}
	return <-response, false
}

func (c *client) awaitTask(ctx context.Context, id string) message {
	task, method := object{"taskId": id}, "tasks/result"
	if c.client.modern() {
		method = "tasks/get"
	}
	conn, ended := c.conn, make(chan struct{})
	defer close(ended)
	c.background.Go(func() {
		select {
		case <-ctx.Done():
		case <-ended:
		}
		if ctx.Err() != nil {
			conn.request(c.ctx, "tasks/cancel", task)
		}
	})
	c.share(task, "tasks/get", "tasks/cancel") // it can wait for the pool, which must not delay a cancellation
	for delay := c.habit.firstPoll; sleep(ctx, delay); delay = pollInterval {
		member := c.joined.Load()
		switch m := c.conn.request(ctx, method, task); {
		case m.Error == disconnected.Error && c.conn.pipe != nil:
			c.connect()
		case m.Error == disconnected.Error, m.Result.Status == "working", strings.Contains(m.text, "send tasks/result again"):
		case strings.Contains(m.text, "this node is stopping"), c.outlastsBridge(m):
		case m.Result.Status == "input_required":
			c.conn.request(ctx, "tasks/update", merge(task, c.fillAll(m)))
		default:
			if member {
				c.record(readAsMember, m.text)
			}
			c.recordFailedPoll(ctx, task, m)
			return m
		}
	}
	return disconnected
}

// fillAll returns the params that respond to the input requests of a modern result.
func (c *client) fillAll(m message) object {
	params, responses := object{}, object{}
	for key, request := range m.Result.InputRequests {
		responses[key], params["inputResponses"] = c.fill(key, request.Params), responses
	}
	if m.Result.RequestState != "" {
		params["requestState"] = m.Result.RequestState
	}
	return params
}

// fill returns the user's response to a login link, the tool's form, or a request for confirmation.
func (c *client) fill(id string, request params) object {
	calls := len(c.history().of(called))
	time.Sleep(thinkingTime)
	switch {
	case request.Mode == "url" && c.willLogIn():
		c.background.Go(func() { c.logIn() })
		return object{"action": "accept"}
	case request.Mode == "url":
		return object{"action": "decline"}
	case strings.Contains(request.Message, formMarker):
		c.reach(beforeInput)
		c.record(typed, c.plant(inputCard))
		return object{"action": "accept", "content": object{c.member: c.plant(inputCard)}}
	}
	c.reach(beforeDecision)
	if _, gone := c.withdrawn.Load(id); gone || len(c.history().of(called)) > calls { // the form's call has ended
		return object{"action": "cancel"}
	}
	if !c.approver.allows {
		c.record(denied, "")
		return object{"action": "decline"}
	}
	if !strings.Contains(request.Message, "call of probe") { // the extra call follows the planned calls
		c.record(confirmed, "")
	}
	return object{"action": "accept", "content": object{"allow": true}}
}

// willLogIn is false for a user who disconnects, or whose logins have had no effect.
func (c *client) willLogIn() bool { return !c.plans(disconnects) && len(c.history().of(loggedIn)) < 4 }

// logIn reports whether the user connected an account.
func (c *client) logIn() bool {
	time.Sleep(thinkingTime)
	c.reach(beforeLogin)
	if !c.willLogIn() || c.storeKey(validKey) != nil {
		return false
	}
	c.record(loggedIn, "")
	return sleep(c.ctx, thinkingTime)
}

// callOther calls another tool of the upstream, outside the history.
func (c *client) callOther(tool string) message {
	if !c.inClient() {
		return c.callOnce(c.alias + "__" + tool)
	}
	return c.conn.request(c.ctx, "tools/call", object{"name": tool})
}

// callOnce calls a tool as the same user, outside the history.
func (s *scenario) callOnce(tool string) message {
	conn := connection{scenario: s, kind: clientKind{version: modernVersion}, path: "/mcp", receive: func(*connection, message) {}}
	return conn.request(s.ctx, "tools/call", object{"name": tool})
}
