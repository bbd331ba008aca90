package fakeserver

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"strconv"
	"strings"
)

func (s *Server) serveLegacy(w http.ResponseWriter, r *http.Request, m *message) {
	session := r.Header.Get("Mcp-Session-Id")
	s.mu.Lock()
	if m.Method == "initialize" {
		session = rand.Text()
		s.sessions[session] = m.Params.Capabilities
		w.Header().Set("Mcp-Session-Id", session)
	}
	declared, known := s.sessions[session]
	if r.Method == http.MethodDelete {
		delete(s.sessions, session)
	}
	request := s.requests[strings.Trim(string(m.ID), `"`)]
	s.mu.Unlock()

	switch {
	case session == "":
		writeJSON(w, http.StatusBadRequest, response(m.ID, nil, &rpcError{Code: -32000, Message: "missing session ID"}))
	case !known:
		w.WriteHeader(http.StatusNotFound)
	case r.Method == http.MethodDelete:
		w.WriteHeader(http.StatusNoContent)
	case r.Method != http.MethodPost:
		s.resume(w, r)
	case m.Method == "":
		if request != nil {
			if m.Result == nil {
				m.Result = json.RawMessage(`"error"`)
			}
			request.call.update(func() { request.respond(m.Result) })
		}
		w.WriteHeader(http.StatusAccepted)
	case m.ID == nil:
		if c := s.find(session + string(m.Params.RequestID)); c != nil && m.Method == "notifications/cancelled" {
			c.end(nil, errCanceled)
		}
		w.WriteHeader(http.StatusAccepted)
	default:
		result, c, err := s.legacyRequest(m, session, declared)
		if c != nil {
			s.stream(w, r, c, m.ID, 0)
		} else {
			writeJSON(w, http.StatusOK, response(m.ID, result, err))
		}
	}
}

// legacyRequest returns a result, an error, or a call whose messages are the response.
func (s *Server) legacyRequest(m *message, session string, declared capabilities) (object, *call, *rpcError) {
	switch m.Method {
	case "initialize":
		offered := object{"tools": object{}, "prompts": object{}}
		if s.mode == Legacy {
			offered["tasks"] = object{"cancel": object{}, "requests": object{"tools": object{"call": object{}}}}
		}
		return object{"protocolVersion": "2025-11-25", "capabilities": offered, "serverInfo": serverInfo}, nil, nil
	case "ping":
		return object{}, nil, nil
	case "tools/list", "prompts/list":
		return s.list(m.Method), nil, nil
	case "tools/call", "prompts/get":
		support, asTask := s.taskSupport(tools[m.Params.Name]), m.Params.Task != nil && s.mode == Legacy
		if asTask && support == "" || !asTask && support == required {
			return nil, nil, errMethod
		}
		cancelKey := session + string(m.ID)
		if asTask { // only tasks/cancel ends a task
			cancelKey = ""
		}
		c := s.start(m, declared, cancelKey)
		if c == nil {
			return nil, nil, errParams
		}
		if asTask {
			c.update(func() { c.isTask, s.calls[session+c.id] = true, c }) // only this session can use the task
			return object{"task": c.legacyTask()}, nil, nil
		}
		return nil, c, nil
	case "tasks/get", "tasks/result", "tasks/cancel":
		switch c := s.find(session + m.Params.TaskID); {
		case s.mode != Legacy:
		case c == nil, m.Method == "tasks/cancel" && !c.end(nil, errCanceled):
			return nil, nil, errParams
		case m.Method == "tasks/result":
			return nil, c, nil
		default:
			return c.legacyTask(), nil, nil
		}
	}
	return nil, nil, errMethod
}

func (c *call) legacyTask() object {
	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	task := c.task()
	task["ttl"], task["pollInterval"] = taskTTL, pollInterval
	return task
}

// resume continues a stream after its last event. The server has no other GET streams.
func (s *Server) resume(w http.ResponseWriter, r *http.Request) {
	parts := strings.SplitN(r.Header.Get("Last-Event-Id"), "/", 3)
	c := s.find(parts[0])
	if c == nil || len(parts) < 3 {
		w.WriteHeader(http.StatusMethodNotAllowed)
		return
	}
	sent, _ := strconv.Atoi(parts[1])
	s.stream(w, r, c, json.RawMessage(parts[2]), sent)
}

// stream sends the open requests of a call, except the first sent requests, and then the response.
// An event ID has the form CALL/SENT/REQUEST. A disconnection does not cancel the call.
func (s *Server) stream(w http.ResponseWriter, r *http.Request, c *call, id json.RawMessage, sent int) {
	w.Header().Set("Content-Type", "text/event-stream")
	event := func(data []byte) {
		if s.mode == Legacy {
			fmt.Fprintf(w, "id: %s/%d/%s\n", c.id, sent, id)
		}
		fmt.Fprintf(w, "data: %s\n\n", data)
	}
	if s.mode == Legacy && r.Method == http.MethodPost {
		event(nil)
	}
	for ended := false; !ended; {
		_ = http.NewResponseController(w).Flush()
		var next object
		if !c.wait(r.Context(), func() bool {
			for ; next == nil && sent < len(c.requests) && !c.ended; sent++ {
				if q := c.requests[sent]; q.response == nil {
					next = object{"jsonrpc": "2.0", "id": q.id, "method": q.method, "params": c.related(q.params)}
				}
			}
			if ended = c.ended; ended {
				next = response(id, c.related(c.result), c.err)
			}
			return next != nil
		}) {
			return
		}
		data, _ := json.Marshal(next)
		event(data)
	}
}

// related adds the ID of the call's task, if there is one, to a copy of fields.
func (c *call) related(fields object) object {
	if !c.isTask {
		return fields
	}
	all := object{"_meta": object{"io.modelcontextprotocol/related-task": object{"taskId": c.id}}}
	maps.Copy(all, fields)
	return all
}
