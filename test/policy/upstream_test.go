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
	"time"

	"github.com/mcpraft/mcpraft/server/base/pipe"
)

// An upstream is one instance of the MCP server of a history. Its tool "work" follows the plan, "slow"
// occupies the pool, and "probe" returns immediately. It numbers its tasks from 1, and serves a task or a
// request state to any caller.
type upstream struct {
	*site
	name     string
	sessions sync.Map // the IDs of open sessions
	known    sync.Map // runs by run ID, by task ID, and by session ID with request ID
	lastTask atomic.Int64

	// These fields are set if the instance is a connection.
	link  *pipe.Pipe
	alive context.Context
	exit  context.CancelFunc

	// These fields are set if the instance is the process of a client.
	owner      *scenario
	handshakes map[string]bool           // by method
	attachment atomic.Pointer[pipe.Pipe] // the relay's latest connection
}

// An exchange is one message to the upstream.
type exchange struct {
	*upstream
	message
	open    context.Context // done when no response can be sent
	session string
	w       http.ResponseWriter // nil without an HTTP request that waits
	r       *http.Request       // nil on a connection
}

func (u *upstream) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	x := &exchange{u, parse(body), r.Context(), r.Header.Get("Mcp-Session-Id"), w, r}
	switch key := r.Header.Get("X-Api-Key"); {
	case u.rest():
		x.serveREST()
	case u.account.personal && key != validKey && (x.Method == "tools/call" || key != "" && !u.account.lazy):
		x.fail(http.StatusUnauthorized, rpcError{-32000, "invalid API key"})
	case !u.server.modern && !x.checkSession():
	case r.Method == http.MethodDelete:
		x.endSession()
	case r.Method == http.MethodGet:
		x.resume()
	default:
		if x.dispatch(); x.Method == "" || x.ID == nil {
			w.WriteHeader(http.StatusAccepted)
		}
	}
	if x.open.Err() != nil {
		panic(http.ErrAbortHandler) // a site that fails must not end the response
	}
}

func (x *exchange) checkSession() bool {
	if x.Method == "initialize" {
		x.session = rand.Text()
		x.sessions.Store(x.session, true)
		x.issuers.Store(x.session, x.upstream)
		x.w.Header().Set("Mcp-Session-Id", x.session)
	}
	if (x.Method == "tools/call" || x.Method == "tools/list") && x.sessionLoss.status != 0 && x.history().exist() && !x.restarted.Swap(true) {
		x.sessions.Clear()
	}
	if issuer, ok := x.issuers.Load(x.session); ok && issuer != x.upstream { // it could name another user's session here
		x.record(misrouted, "a session ID at "+x.name)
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

func (x *exchange) endSession() {
	x.sessions.Delete(x.session)
	for _, value := range x.runs.Range {
		if r := value.(*run); r.session == x.session && !r.delivered.Load() {
			x.cancelRun(r)
		}
	}
}

func (x *exchange) resume() {
	key, id, _ := strings.Cut(x.r.Header.Get("Last-Event-Id"), "#")
	if r, next := x.find(key); r != nil {
		x.ID = []byte(id)
		x.stream(r, next)
	} else {
		x.w.WriteHeader(http.StatusMethodNotAllowed)
	}
}

func (x *exchange) dispatch() {
	capabilities := object{"tools": object{}}
	switch {
	case x.Method == "":
		if r, i := x.find(strings.Trim(string(x.ID), `"`)); r != nil {
			r.reply(i, x.Result)
		}
	case x.ID == nil:
		if r, _ := x.find(x.session + string(x.Params.RequestID)); r != nil {
			x.cancelRun(r)
		}
	case x.Method == "initialize" && !x.server.modern:
		if x.server.tasks {
			capabilities["tasks"] = object{"cancel": object{}, "requests": object{"tools": object{"call": object{}}}}
		}
		version := legacyVersion
		if x.owner != nil {
			version = x.client.version
		}
		x.respond(object{"protocolVersion": version, "capabilities": capabilities, "serverInfo": object{"name": "model", "version": "1"}})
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
	case strings.HasPrefix(x.Method, "events/"):
		x.serveEvents()
	case strings.HasPrefix(x.Method, "tasks/"):
		x.serveTask()
	default:
		x.fail(http.StatusNotFound, rpcError{-32601, "Method not found"})
	}
}

func (x *exchange) tool(name string) object {
	tool := object{"name": name, "annotations": object{"readOnlyHint": x.readOnly() != x.override.hint}, "inputSchema": object{
		"type": "object", "properties": object{x.member: object{"type": "string"}, "full": object{"type": "boolean"}, "owner": object{"type": "string"}},
	}}
	if name == "work" && x.server.tasks && !x.server.modern {
		tool["execution"] = object{"taskSupport": "required"}
	}
	if x.differs.Load() {
		tool["description"] = heldMarker
	}
	return tool
}

func (x *exchange) callTool() {
	if x.inClient() && x.owner == nil && x.Params.Meta.Sender != strayMark {
		x.record(misrouted, "a call for a process at "+x.name)
	}
	switch r, i := x.find(x.Params.RequestState); {
	case x.Params.Name == "slow":
		sleep(x.ctx, 2*thinkingTime)
		x.reach(inQueue)
		x.respond(toolResult("done", false))
	case x.Params.Name != "work":
		x.respond(toolResult("done", false))
	case r != nil:
		r.record(continued, encode(x.Params.Arguments))
		if _, again := r.usedStates.LoadOrStore(i, true); again {
			r.record(actedAgain, "")
		}
		x.known.Store(x.session+string(x.ID), r)
		r.reply(i, x.Params.InputResponses[r.key(i)])
		x.stream(r, i+1)
	case x.Params.RequestState != "":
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
	ctx, stop := context.WithCancel(x.ctx)
	r := &run{
		scenario: x.caller(), instance: x.upstream, session: x.session, id: rand.Text()[:8], task: fmt.Sprint(x.lastTask.Add(1)),
		created: time.Now(), held: x.differs.Load() && x.history().inEffect(holdsReplica, time.Since(x.began)),
		stop: stop, inputs: make(chan result, 1), changed: make(chan struct{}),
	}
	r.record(started, encode(x.Params.Arguments))
	r.record(placed, x.name)
	r.latestSite.Store(x.site)
	x.runs.Store(r.id, r)
	x.known.Store(r.id, r)
	x.known.Store("task "+r.task, r)
	x.known.Store(x.session+string(x.ID), r)
	x.background.Go(func() { r.execute(ctx, x.Params.Meta.ProgressToken) })
	return r
}

// find returns the run and the index of the step that key names. The run is nil if this instance does not
// know it.
func (x *exchange) find(key string) (*run, int) {
	id, index, _ := strings.Cut(key, "/")
	if value, ok := x.runs.Load(id); ok && value.(*run).instance != x.upstream {
		x.record(misrouted, cmp.Or(x.Method, "a reply")+" at "+x.name)
	}
	value, _ := x.known.Load(id)
	r, _ := value.(*run)
	i, _ := strconv.Atoi(index)
	return r, i
}

func (*upstream) cancelRun(r *run) {
	r.record(toolCanceled, "")
	r.stop()
}

// stream sends the steps of r, from index next to the response. A lone response is plain JSON.
func (x *exchange) stream(r *run, next int) {
	streaming := false
	send := func(data string) {
		if x.link != nil {
			x.send(data)
			return
		}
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
		s, ok := r.await(x.open, next)
		key := r.key(next)
		switch next++; {
		case !ok:
			if x.server.modern && x.link == nil { // only this era cancels by disconnecting
				x.cancelRun(r)
			}
			return
		case s.drop && r.ending == httpError && !streaming:
			http.Error(x.w, http.StatusText(r.httpStatus), r.httpStatus)
			return
		case s.drop:
			response = x.drop(r)
		case s.response != nil:
			response = s.response
			r.delivered.Store(true)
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
		x.write(http.StatusOK, x.wrap(response))
	}
}

// drop aborts the first connection that reaches the end of a run. It returns an error response for
// later connections.
func (x *exchange) drop(r *run) object {
	if x.link != nil {
		x.exit()
	} else if !r.dropped.Swap(true) {
		if r.ending == crash {
			x.sessions.Clear()
			x.known.Clear()
			if x.proxy.status != 0 {
				x.stopBackend(crashOutage)
			}
		}
		panic(http.ErrAbortHandler)
	}
	return object{"error": rpcError{-32603, "the result was lost"}}
}

func (x *exchange) serveTask() {
	r, _ := x.find("task " + x.Params.TaskID)
	if r == nil {
		if n, _ := strconv.ParseInt(x.Params.TaskID, 10, 64); n > x.lastTask.Load() { // otherwise a crash has lost it
			x.record(misrouted, x.Method+" at "+x.name)
		}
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
		x.respond(merge(x.describe(r, status), x.drop(r)))
	case status == "input_required":
		x.respond(merge(x.describe(r, status), object{"inputRequests": object{r.key(i): last.form}}))
	default:
		r.delivered.Store(last.response != nil)
		x.respond(merge(x.describe(r, status), last.response))
	}
}

func (x *exchange) describe(r *run, status string) object {
	task := object{"taskId": r.task, "status": status, "createdAt": r.created, "lastUpdatedAt": r.created}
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
	x.write(http.StatusOK, x.wrap(object{"result": result}))
}

func (x *exchange) fail(status int, failure any) {
	if x.Method == "tools/call" {
		x.caller().record(rejected, fmt.Sprint(status, " ", encode(failure)))
	}
	x.write(status, x.wrap(object{"error": failure}))
}

func (x *exchange) write(status int, body object) {
	if x.link != nil {
		x.send(encode(body))
	} else {
		writeJSON(x.w, status, body)
	}
}

func (u *upstream) send(line string) {
	if u.alive.Err() == nil {
		_ = u.link.Write(u.alive, []byte(line+"\n"))
	}
}
