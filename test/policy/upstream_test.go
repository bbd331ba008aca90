package policy

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
)

// An upstream is the MCP server of one history. Its tool "work" follows the plan, "slow" occupies
// the pool, and "probe" returns immediately.
type upstream struct {
	*scenario
	lenient  bool
	sessions sync.Map // the IDs of open sessions
	runs     sync.Map // by run ID, by session ID, and by session ID with request ID
	dropped  atomic.Bool
}

// An exchange is one HTTP request to the upstream.
type exchange struct {
	*upstream
	message
	w       http.ResponseWriter
	r       *http.Request
	session string
}

// serveAt serves path and the operations below it.
func (u *upstream) serveAt(path string) {
	u.mux.Handle(path, u)
	u.mux.Handle(path+"/", u)
}

func (u *upstream) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	x := &exchange{u, parse(body), w, r, r.Header.Get("Mcp-Session-Id")}
	if u.rest {
		x.serveREST()
	} else if x.Method == "tools/call" && u.account.personal && r.Header.Get("X-Api-Key") != validKey {
		x.fail(http.StatusUnauthorized, rpcError{-32000, "invalid API key"})
	} else if u.server.modern || x.checkSession() {
		x.dispatch()
	}
}

func (x *exchange) checkSession() bool {
	if x.Method == "initialize" {
		x.session = rand.Text()
		x.sessions.Store(x.session, true)
		x.w.Header().Set("Mcp-Session-Id", x.session)
	}
	if x.Method == "tools/call" && x.sessionLoss.status != 0 && !x.restarted.Swap(true) {
		x.sessions.Clear()
	}
	_, known := x.sessions.Load(x.session)
	if x.session == "" {
		x.fail(http.StatusBadRequest, rpcError{-32000, "missing session ID"})
	} else if !known {
		lost := cmp.Or(x.sessionLoss, rejection{http.StatusNotFound, rpcError{-32001, "Session not found"}})
		x.fail(lost.status, lost.rpcError)
	}
	return known
}

func (x *exchange) dispatch() {
	capabilities := object{"tools": object{}}
	switch {
	case x.r.Method == http.MethodDelete:
		x.sessions.Delete(x.session)
		if r, _ := x.find(x.session); r != nil {
			x.cancelRun(r)
		}
	case x.r.Method == http.MethodGet:
		key, id, _ := strings.Cut(x.r.Header.Get("Last-Event-Id"), "#")
		if r, next := x.find(key); r != nil {
			x.ID = []byte(id)
			x.stream(r, next)
		} else {
			x.w.WriteHeader(http.StatusMethodNotAllowed)
		}
	case x.Method == "":
		if r, i := x.find(strings.Trim(string(x.ID), `"`)); r != nil {
			r.reply(i, x.Result)
		}
		x.w.WriteHeader(http.StatusAccepted)
	case x.ID == nil:
		if r, _ := x.find(x.session + string(x.Params.RequestID)); r != nil {
			x.cancelRun(r)
		}
		x.w.WriteHeader(http.StatusAccepted)
	case x.Method == "initialize" && !x.server.modern:
		if x.server.tasks {
			capabilities["tasks"] = object{"cancel": object{}, "requests": object{"tools": object{"call": object{}}}}
		}
		x.respond(object{"protocolVersion": legacyVersion, "capabilities": capabilities, "serverInfo": object{"name": "model", "version": "1"}})
	case x.Method == "server/discover" && x.server.modern:
		if x.server.tasks {
			capabilities["extensions"] = object{tasksExtension: object{}}
		}
		x.respond(object{"supportedVersions": []string{modernVersion}, "capabilities": capabilities})
	case x.Method == "ping":
		x.respond(object{})
	case x.Method == "tools/list":
		x.respond(object{"tools": []object{x.tool("work"), x.tool("probe"), x.tool("slow")}})
	case x.Method == "tools/call":
		x.callTool()
	case strings.HasPrefix(x.Method, "tasks/"):
		x.serveTask()
	default:
		x.fail(http.StatusNotFound, rpcError{-32601, "Method not found"})
	}
}

func (x *exchange) tool(name string) object {
	tool := object{"name": name, "annotations": object{"readOnlyHint": x.cached}, "inputSchema": object{
		"type": "object", "properties": object{x.member: object{"type": "string"}, "full": object{"type": "boolean"}},
	}}
	if name == "work" && x.server.tasks && !x.server.modern {
		tool["execution"] = object{"taskSupport": "required"}
	}
	return tool
}

func (x *exchange) callTool() {
	switch r, i := x.find(x.Params.RequestState); {
	case x.Params.Name == "slow":
		sleep(x.ctx, 2*thinkingTime)
		x.reach(inQueue)
		x.respond(toolResult("done", false))
	case x.Params.Name != "work":
		x.respond(toolResult("done", false))
	case r != nil:
		x.record(continued, encode(x.Params.Arguments))
		r.reply(i, x.Params.InputResponses[r.key(i)])
		x.stream(r, i+1)
	case x.Params.RequestState != "" && !x.lenient:
		x.fail(http.StatusOK, rpcError{-32602, "unknown requestState"})
	case !x.server.tasks:
		x.stream(x.start(), 0)
	case !x.server.modern && x.Params.Task == nil:
		x.fail(http.StatusOK, rpcError{-32601, "the tool requires a task"})
	case !x.server.modern:
		x.respond(object{"task": x.describe(x.start(), "working")})
	case x.Params.Meta.Capabilities.Extensions[tasksExtension] == nil:
		required := object{"requiredCapabilities": object{"extensions": object{tasksExtension: object{}}}}
		x.fail(http.StatusBadRequest, object{"code": -32021, "message": "the tool requires a task", "data": required})
	default:
		x.respond(merge(x.describe(x.start(), "working"), object{"resultType": "task"}))
	}
}

func (x *exchange) start() *run {
	x.record(started, encode(x.Params.Arguments))
	ctx, stop := context.WithCancel(x.ctx)
	r := &run{scenario: x.scenario, id: rand.Text()[:6], stop: stop, inputs: make(chan result, 1), changed: make(chan struct{})}
	x.runs.Store(r.id, r)
	if x.session != "" {
		x.runs.Store(x.session, r)
		x.runs.Store(x.session+string(x.ID), r)
	}
	x.background.Go(func() { r.execute(ctx, x.Params.Meta.ProgressToken) })
	return r
}

// find returns the run and the index of the step that key names. The run is nil if it is unknown.
func (u *upstream) find(key string) (*run, int) {
	id, index, _ := strings.Cut(key, "/")
	value, _ := u.runs.Load(id)
	r, _ := value.(*run)
	i, _ := strconv.Atoi(index)
	return r, i
}

func (u *upstream) cancelRun(r *run) {
	u.record(toolCanceled, "")
	r.stop()
}

// stream sends the steps of r, from index next to the response. A lone response is plain JSON.
func (x *exchange) stream(r *run, next int) {
	streaming := false
	send := func(data string) {
		streaming = true
		x.w.Header().Set("Content-Type", "text/event-stream")
		if x.server.resumable {
			fmt.Fprintf(x.w, "id: %s#%s\n", r.key(next), x.ID)
		}
		fmt.Fprintf(x.w, "data: %s\n\n", data)
		_ = http.NewResponseController(x.w).Flush()
	}
	if x.server.resumable {
		send("")
	}
	var response object
	for response == nil {
		s, ok := r.await(x.r.Context(), next)
		key := r.key(next)
		switch next++; {
		case !ok:
			if x.server.modern { // only this era cancels by disconnecting
				x.cancelRun(r)
			}
			return
		case s.drop:
			response = x.drop()
		case s.response != nil:
			response = s.response
		case s.progress != nil:
			send(encode(envelope(nil, object{"method": "notifications/progress", "params": s.progress})))
		case !x.server.modern:
			send(encode(envelope(key, s.form)))
		case s.form == nil:
			response = object{"result": object{"resultType": "input_required", "requestState": key}}
		default:
			response = object{"result": object{"resultType": "input_required", "requestState": key, "inputRequests": object{key: s.form}}}
		}
	}
	if streaming {
		send(encode(x.wrap(response)))
	} else {
		writeJSON(x.w, http.StatusOK, x.wrap(response))
	}
}

// drop aborts the first connection that reaches the end of a run. It returns an error response for
// later connections.
func (x *exchange) drop() object {
	if x.dropped.Swap(true) {
		return object{"error": rpcError{-32603, "the result was lost"}}
	}
	if x.ending == crash {
		x.sessions.Clear()
		x.runs.Clear()
	}
	panic(http.ErrAbortHandler)
}

func (x *exchange) serveTask() {
	r, _ := x.find(x.Params.TaskID)
	if r == nil {
		x.fail(http.StatusOK, rpcError{-32602, "unknown task"})
		return
	}
	switch status, last, i := r.status(); {
	case x.Method == "tasks/cancel":
		x.cancelRun(r)
		x.respond(x.describe(r, "cancelled"))
	case x.Method == "tasks/update":
		for key, input := range x.Params.InputResponses {
			_, i := x.find(key)
			r.reply(i, input)
		}
		x.respond(object{})
	case x.Method == "tasks/result" && status == "working":
		x.stream(r, i+1)
	case x.Method == "tasks/result":
		x.stream(r, i)
	case !x.server.modern:
		x.respond(x.describe(r, status))
	case last.drop:
		x.respond(merge(x.describe(r, status), x.drop()))
	case status == "input_required":
		x.respond(merge(x.describe(r, status), object{"inputRequests": object{r.key(i): last.form}}))
	default:
		x.respond(merge(x.describe(r, status), last.response))
	}
}

func (x *exchange) describe(r *run, status string) object {
	task := object{"taskId": r.id, "status": status, "createdAt": x.began, "lastUpdatedAt": x.began}
	if x.server.modern {
		return merge(task, object{"ttlMs": nil, "pollIntervalMs": 500})
	}
	return merge(task, object{"ttl": nil, "pollInterval": 500})
}

// wrap returns a response in the format of the server's era.
func (x *exchange) wrap(response object) object {
	if result, ok := response["result"].(object); ok && x.server.modern {
		response = object{"result": merge(object{"resultType": "complete"}, result)}
	}
	return envelope(x.ID, response)
}

func (x *exchange) respond(result object) {
	writeJSON(x.w, http.StatusOK, x.wrap(object{"result": result}))
}

func (x *exchange) fail(status int, failure any) {
	if x.Method == "tools/call" {
		x.record(rejected, fmt.Sprint(status, " ", encode(failure)))
	}
	writeJSON(x.w, status, x.wrap(object{"error": failure}))
}
