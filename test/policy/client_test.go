package policy

import (
	"cmp"
	"context"
	"regexp"
	"strings"
	"time"
)

const (
	sdkTimeout   = 5 * time.Second // the shortest default of the official SDKs
	retryDelay   = 3 * time.Second // after that timeout
	pollInterval = time.Second
	thinkingTime = 300 * time.Millisecond
)

// retryRequest matches the results that ask a model to repeat its call.
var retryRequest = regexp.MustCompile(`Call again with the same arguments|Not executed.*Calling again`)

// A client is an MCP client and its user. It repeats a call only if the gateway requests that, or
// if it gave up on a call that needs an approval.
type client struct {
	*scenario
	conn *connection
}

func (c *client) connect() {
	c.conn = &connection{scenario: c.scenario, kind: c.client, path: c.expand(c.endpoint.path), receive: c.receive}
	c.conn.open()
}

func (c *client) receive(conn *connection, m message) {
	c.record(clientReceived, m.text)
	if m.Method == "elicitation/create" {
		c.background.Go(func() { conn.send(c.ctx, m.ID, object{"result": c.fill(m.Params)}) })
	}
}

// call returns the final response to the planned call.
func (c *client) call(ctx context.Context) message {
	arguments := object{c.member: c.plant(argumentCard)}
	if c.full.name != "" {
		arguments[c.full.name] = c.full.value
	}
	call := object{"name": c.expand(c.endpoint.tool), "arguments": arguments}
	if c.endpoint.search {
		call = object{"name": "call_tool", "arguments": object{"tool_name": call["name"], "tool_arguments": arguments}}
	}
	if c.client.tasks && !c.client.modern() {
		call["task"] = object{}
	}
	var retry object
	for ctx.Err() == nil {
		m, abandoned := c.attempt(ctx, merge(call, retry))
		if task := cmp.Or(m.Result.TaskID, m.Result.Task.TaskID); task != "" {
			m = c.awaitTask(ctx, task)
		}
		switch retry = nil; {
		case abandoned:
			sleep(ctx, retryDelay)
		case m.Result.ResultType == "input_required":
			retry = c.fillAll(m)
		case strings.Contains(m.text, "may have partly run"):
			return m
		case retryRequest.MatchString(m.text):
			sleep(ctx, pollInterval)
		case strings.Contains(m.text, "/connections") && c.logIn():
		default:
			return m
		}
	}
	return disconnected
}

// attempt sends one tools/call request. An abandoned request is neither canceled nor disconnected.
func (c *client) attempt(ctx context.Context, params object) (_ message, abandoned bool) {
	c.record(clientSent, "tools/call"+encode(params))
	response, conn := make(chan message, 1), c.conn
	c.background.Go(func() { response <- conn.request(ctx, "tools/call", params) })
	select {
	case m := <-response:
		return m, false
	case <-time.After(sdkTimeout):
	}
	if c.habit.givesUp && params["requestState"] == nil && c.history().latestCall().of(requested).exist() {
		c.record(gaveUp, "")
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
	for delay := c.habit.firstPoll; sleep(ctx, delay); delay = pollInterval {
		switch m := c.conn.request(ctx, method, task); {
		case m.Error == disconnected.Error && c.conn.pipe != nil:
			c.connect()
		case m.Error == disconnected.Error, m.Result.Status == "working", strings.Contains(m.text, "send tasks/result again"):
		case m.Result.Status == "input_required":
			c.conn.request(ctx, "tasks/update", merge(task, c.fillAll(m)))
		default:
			return m
		}
	}
	return disconnected
}

// fillAll returns the params that respond to the input requests of a modern result.
func (c *client) fillAll(m message) object {
	params, responses := object{}, object{}
	for key, request := range m.Result.InputRequests {
		responses[key], params["inputResponses"] = c.fill(request.Params), responses
	}
	if m.Result.RequestState != "" {
		params["requestState"] = m.Result.RequestState
	}
	return params
}

// fill returns the user's response to a login link, the tool's form, or a request for confirmation.
func (c *client) fill(request params) object {
	time.Sleep(thinkingTime)
	switch {
	case request.Mode == "url" && !c.event.disconnects:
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
	if !c.approver.allows {
		c.record(denied, "")
		return object{"action": "decline"}
	}
	c.record(confirmed, "")
	return object{"action": "accept", "content": object{"allow": true}}
}

// logIn reports whether the user connected an account. A user who disconnects does not log in again.
func (c *client) logIn() bool {
	time.Sleep(thinkingTime)
	c.reach(beforeLogin)
	if c.event.disconnects || c.storeKey(validKey) != nil {
		return false
	}
	c.record(loggedIn, "")
	return sleep(c.ctx, thinkingTime)
}

// callOnce calls a tool as the same user, outside the history.
func (s *scenario) callOnce(tool string) message {
	conn := connection{scenario: s, kind: clientKind{version: modernVersion}, path: "/mcp", receive: func(*connection, message) {}}
	return conn.request(s.ctx, "tools/call", object{"name": tool})
}
