// Package fakeserver is an MCP server for tests of server-to-client requests and tasks. It has the
// tools that the conformance suite requires, and it records what happens to each call. It does not
// use the gateway's protocol code, so a defect there cannot affect both sides of a test.
//
// Create a [Server] with [New], and serve it over HTTP.
package fakeserver

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"net/http"
	"sync"
	"time"
)

// A Mode selects the protocol era of a server and its support for tasks.
type Mode string

// These are the modes of a server.
const (
	Legacy Mode = "legacy" // 2025-11-25 with tasks and resumable streams
	Modern Mode = "modern" // 2026-07-28 with the tasks extension
	Plain  Mode = "plain"  // 2025-11-25 without tasks or event IDs
)

// Modes lists all modes.
var Modes = []Mode{Legacy, Modern, Plain}

// A Record describes the calls that have one key. The key of a call is its argument "key", or else
// the name of the tool.
type Record struct {
	Starts    int // a retry with a request state continues a call and is not a start
	Requests  int // server-to-client requests
	Responses int // responses to those requests, including errors and duplicates
	Canceled  int
}

// A Server is an [http.Handler] that serves MCP at every path.
type Server struct {
	mode Mode
	ctx  context.Context

	mu       sync.Mutex // also guards all calls and requests
	records  map[string]*Record
	polled   map[*Record]bool
	calls    map[string]*call    // by call ID; legacy calls also by session and request or task ID
	requests map[string]*request // by ID
	sessions map[string]capabilities
}

// New returns a server whose calls and streams end with ctx.
func New(ctx context.Context, mode Mode) *Server {
	return &Server{
		mode: mode, ctx: ctx,
		records: map[string]*Record{}, calls: map[string]*call{}, requests: map[string]*request{}, sessions: map[string]capabilities{},
		polled: map[*Record]bool{},
	}
}

// Record returns what has happened to the calls with a key.
func (s *Server) Record(key string) Record {
	s.mu.Lock()
	defer s.mu.Unlock()
	return *cmp.Or(s.records[key], &Record{})
}

// Polled reports whether a client has requested the status of a modern task with the key, and so knows
// its ID.
func (s *Server) Polled(key string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.polled[s.records[key]]
}

type (
	object       = map[string]any
	capabilities map[string]map[string]any
)

type message struct {
	ID     json.RawMessage
	Method string
	Result json.RawMessage
	Params struct {
		Name, TaskID, RequestState string
		Arguments                  arguments
		RequestID                  json.RawMessage
		Task                       *struct{}
		InputResponses             map[string]json.RawMessage
		Capabilities               capabilities
		Meta                       struct {
			Capabilities capabilities `json:"io.modelcontextprotocol/clientCapabilities"`
		} `json:"_meta"`
	}
}

type rpcError struct {
	Code    int    `json:"code"`
	Message string `json:"message"`
	Data    any    `json:"data,omitempty"`
}

var (
	errMethod   = &rpcError{Code: -32601, Message: "method not found"}
	errParams   = &rpcError{Code: -32602, Message: "invalid params"}
	errCanceled = &rpcError{Code: -32603, Message: "the call was canceled"}
)

func response(id json.RawMessage, result object, err *rpcError) object {
	if err != nil {
		return object{"jsonrpc": "2.0", "id": id, "error": err}
	}
	return object{"jsonrpc": "2.0", "id": id, "result": result}
}

func writeJSON(w http.ResponseWriter, status int, body object) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // the client may have been killed
}

func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var m message
	switch {
	case r.Method == http.MethodPost && json.NewDecoder(r.Body).Decode(&m) != nil:
		writeJSON(w, http.StatusBadRequest, response(m.ID, nil, errParams))
	case s.mode == Modern:
		s.serveModern(w, r, &m)
	default:
		s.serveLegacy(w, r, &m)
	}
}

// A call is one execution of a tool or prompt, in its own goroutine.
type call struct {
	server       *Server
	id           string
	tool         tool
	arguments    arguments
	capabilities capabilities
	record       *Record
	created      time.Time
	ctx          context.Context
	stop         context.CancelFunc

	requestID json.RawMessage // of the legacy request that started the call
	isTask    bool
	requests  []*request
	ended     bool
	result    object
	err       *rpcError
	changed   chan struct{} // closed and replaced at every change
}

// A request is a server-to-client request.
type request struct {
	key, method string
	params      object

	id       string
	call     *call
	response json.RawMessage // nil while the request is open
}

// start runs the tool or prompt that m names. It returns nil if there is none. It stores the call
// under cancelKey, unless that is empty, before Record counts the start.
func (s *Server) start(m *message, declared capabilities, cancelKey string) *call {
	tool, ok := tools[m.Params.Name]
	if m.Method == "prompts/get" {
		tool, ok = prompt, m.Params.Name == promptName
	}
	if !ok {
		return nil
	}
	c := &call{
		server: s, id: rand.Text(), tool: tool, arguments: m.Params.Arguments, capabilities: declared,
		created: time.Now(), requestID: m.ID, changed: make(chan struct{}),
	}
	c.ctx, c.stop = context.WithCancel(s.ctx)
	key := cmp.Or(c.arguments.Key, m.Params.Name)
	c.update(func() {
		c.record = cmp.Or(s.records[key], &Record{})
		c.record.Starts++
		s.records[key], s.calls[c.id] = c.record, c
		if cancelKey != "" {
			s.calls[cancelKey] = c
		}
	})
	go func() { c.end(tool.run(c)) }()
	return c
}

func (s *Server) find(id string) *call {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.calls[id]
}

// update runs change under the server's lock, and wakes the goroutines that wait for the call.
func (c *call) update(change func()) {
	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	change()
	close(c.changed)
	c.changed = make(chan struct{})
}

// wait reports whether done returned true before ctx ended. It calls done under the server's lock.
func (c *call) wait(ctx context.Context, done func() bool) bool {
	for {
		c.server.mu.Lock()
		ok, changed := done(), c.changed
		c.server.mu.Unlock()
		if ok {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

// end sets the outcome of the call, and reports whether the call was still running.
func (c *call) end(result object, err *rpcError) (running bool) {
	c.update(func() {
		if running = !c.ended; running {
			c.ended, c.result, c.err = true, result, err
			if err == errCanceled {
				c.record.Canceled++
			}
		}
	})
	c.stop()
	return running
}

// open returns the requests that have no response. The caller must hold the server's lock.
func (c *call) open() (open []*request) {
	for _, r := range c.requests {
		if r.response == nil && !c.ended {
			open = append(open, r)
		}
	}
	return open
}

// respond records a response. The caller must be in [call.update].
func (r *request) respond(response json.RawMessage) {
	r.call.record.Responses++
	if r.response == nil {
		r.response = response
	}
}

// task returns the fields of a task that both APIs have. The caller must hold the server's lock.
func (c *call) task() object {
	status := "working"
	switch {
	case c.err == errCanceled:
		status = "cancelled"
	case c.err != nil, c.result["isError"] == true && c.server.mode == Legacy:
		status = "failed"
	case c.ended:
		status = "completed"
	case len(c.open()) > 0:
		status = "input_required"
	}
	created := c.created.UTC().Format(time.RFC3339)
	return object{"taskId": c.id, "status": status, "createdAt": created, "lastUpdatedAt": created}
}

const (
	taskTTL      = 3_600_000 // in milliseconds
	pollInterval = 250       // in milliseconds
)
