package fakeserver

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"strings"
)

const tasksExtension = "io.modelcontextprotocol/tasks"

var errNoExtension = &rpcError{
	Code: -32021, Message: "the client must declare the tasks extension",
	Data: object{"requiredCapabilities": object{"extensions": object{tasksExtension: object{}}}},
}

func (s *Server) serveModern(w http.ResponseWriter, r *http.Request, m *message) {
	if r.Method != http.MethodPost {
		w.WriteHeader(http.StatusMethodNotAllowed)
		return
	}
	if m.ID == nil {
		w.WriteHeader(http.StatusAccepted)
		return
	}
	result := object{"resultType": "complete", "_meta": object{"io.modelcontextprotocol/serverInfo": serverInfo}}
	fields, err := s.modernRequest(r, m)
	maps.Copy(result, fields)
	status := http.StatusOK
	switch {
	case err == errMethod:
		status = http.StatusNotFound
	case err != nil && err.Code <= -32020 && err.Code >= -32022:
		status = http.StatusBadRequest
	}
	writeJSON(w, status, response(m.ID, result, err))
}

func (s *Server) modernRequest(r *http.Request, m *message) (object, *rpcError) {
	versions := []string{"2026-07-28"}
	if version := r.Header.Get("Mcp-Protocol-Version"); version != versions[0] {
		return nil, &rpcError{Code: -32022, Message: "unsupported protocol version", Data: object{"supported": versions, "requested": version}}
	}
	if m.Method == "tasks/result" || m.Method == "tasks/list" {
		return nil, errMethod
	}
	if r.Header.Get("Mcp-Method") != m.Method || r.Header.Get("Mcp-Name") != m.Params.Name+m.Params.TaskID {
		return nil, &rpcError{Code: -32020, Message: "the headers do not match the body"}
	}
	_, hasTasks := m.Params.Meta.Capabilities["extensions"][tasksExtension]
	cached := object{"ttlMs": 60_000, "cacheScope": "public"}
	switch m.Method {
	case "server/discover":
		cached["supportedVersions"] = versions
		cached["capabilities"] = object{"tools": object{}, "prompts": object{}, "extensions": object{tasksExtension: object{}}}
		return cached, nil
	case "tools/list", "prompts/list":
		maps.Copy(cached, s.list(m.Method))
		return cached, nil
	case "tools/call", "prompts/get":
		return s.modernCall(r.Context(), m, hasTasks)
	case "tasks/get", "tasks/update", "tasks/cancel":
		switch c := s.find(m.Params.TaskID); {
		case !hasTasks:
			return nil, errNoExtension
		case c == nil:
			return nil, errParams
		case m.Method == "tasks/get":
			c.update(func() { s.polled[c.record] = true })
			return c.modernTask(true), nil
		case m.Method == "tasks/update":
			c.deliver(m)
		default:
			c.end(nil, errCanceled)
		}
		return nil, nil
	}
	return nil, errMethod
}

// modernCall starts or continues a call. A request state has the form CALL/REQUESTS.
func (s *Server) modernCall(ctx context.Context, m *message, hasTasks bool) (object, *rpcError) {
	if tools[m.Params.Name].task == required && !hasTasks {
		return nil, errNoExtension
	}
	id, round, _ := strings.Cut(m.Params.RequestState, "/")
	c := s.find(id)
	if m.Params.RequestState == "" {
		c = s.start(m, m.Params.Meta.Capabilities, "")
	}
	if c == nil || strings.Trim(round, "0123456789") != "" {
		return nil, errParams
	}
	var result object
	var err *rpcError
	for delivered := false; ; delivered = true {
		if hasTasks && c.tool.task != "" && (delivered || !c.tool.asksFirst) {
			result = c.modernTask(false)
			result["resultType"] = "task"
			return result, nil
		}
		if !c.wait(ctx, func() bool {
			result, err = c.result, c.err
			if !c.ended {
				result = object{"resultType": "input_required", "inputRequests": c.inputRequests(), "requestState": fmt.Sprint(c.id, "/", len(c.requests))}
			}
			return c.ended || len(c.open()) > 0
		}) {
			c.end(nil, errCanceled) // the client has disconnected
			return nil, errCanceled
		}
		if !c.deliver(m) {
			return result, err
		}
	}
}

// deliver records the input responses of m, and reports whether one of them closed a request.
func (c *call) deliver(m *message) (closed bool) {
	c.update(func() {
		for _, r := range c.requests {
			if response := m.Params.InputResponses[r.key]; strings.HasPrefix(string(response), "{") {
				closed = closed || r.response == nil
				r.respond(response)
				delete(m.Params.InputResponses, r.key)
			}
		}
	})
	return closed
}

// inputRequests returns the open requests by key. The caller must hold the server's lock.
func (c *call) inputRequests() object {
	requests := object{}
	for _, r := range c.open() {
		requests[r.key] = object{"method": r.method, "params": r.params}
	}
	return requests
}

func (c *call) modernTask(detailed bool) object {
	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	task := c.task()
	task["ttlMs"], task["pollIntervalMs"] = taskTTL, pollInterval
	switch status := task["status"]; {
	case !detailed:
		task["status"] = "working"
	case status == "input_required":
		task["inputRequests"] = c.inputRequests()
	case status == "completed":
		result := object{"resultType": "complete"}
		maps.Copy(result, c.result)
		task["result"] = result
	case status == "failed":
		task["error"] = c.err
	}
	return task
}
