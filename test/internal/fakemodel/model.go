// Package fakemodel replaces the language model of an MCP client in tests. Serve a [Model] over HTTP,
// and configure the client to use it.
package fakemodel

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
)

// A Model requests its calls in order, and then ends the conversation. It implements as much of the
// APIs of Anthropic, OpenAI (responses and chat completions) and Google as clients need for that.
type Model struct {
	Calls []Call

	// Observe, if set, receives the body of each request.
	Observe func(body []byte)
}

// A Call names a tool as the gateway does, and has its arguments as JSON.
type Call struct{ Tool, Args string }

// A call is a Call as the client must receive it.
type call struct{ id, space, tool, args string }

const maxBody = 16 << 20

const farewell = "Done."

func (m *Model) ServeHTTP(w http.ResponseWriter, q *http.Request) {
	body, err := io.ReadAll(io.LimitReader(q.Body, maxBody))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	if m.Observe != nil {
		m.Observe(body)
	}
	var compact bytes.Buffer
	if json.Compact(&compact, body) == nil {
		body = compact.Bytes()
	}
	for _, d := range dialects {
		if strings.Contains(q.URL.Path, d.path) {
			if d.whole != nil && !bytes.Contains(body, []byte(`"stream":true`)) {
				w.Header().Set("Content-Type", "application/json")
				_ = json.NewEncoder(w).Encode(d.whole(d.say(m.next(body, d.result)))) // the client may have exited
				return
			}
			w.Header().Set("Content-Type", "text/event-stream")
			for _, e := range d.say(m.next(body, d.result)) {
				if kind, ok := e["type"]; ok {
					fmt.Fprintf(w, "event: %s\n", kind)
				}
				text, _ := json.Marshal(e)
				fmt.Fprintf(w, "data: %s\n\n", text)
			}
			return
		}
	}
	http.NotFound(w, q)
}

// next is the first call whose result the conversation does not have, by the name
// under which the client offers the tool; nil if there is none, or no such tool.
func (m *Model) next(body []byte, result string) *call {
	done := bytes.Count(body, []byte(result))
	if done >= len(m.Calls) {
		return nil
	}
	var request struct{ Tools any }
	_ = json.Unmarshal(body, &request)
	c := call{id: fmt.Sprint("call_", done+1), tool: m.Calls[done].Tool, args: m.Calls[done].Args}
	if !c.find("", request.Tools) {
		return nil
	}
	return &c
}

// find takes the first name in tools that ends with that of the tool, and the
// namespace that it is in.
func (c *call) find(space string, tools any) bool {
	switch v := tools.(type) {
	case []any:
		return slices.ContainsFunc(v, func(e any) bool { return c.find(space, e) })
	case map[string]any:
		name, _ := v["name"].(string)
		if strings.HasSuffix(name, c.tool) {
			c.space, c.tool = space, name
			return true
		}
		for _, member := range []string{"tools", "function", "functionDeclarations"} {
			if c.find(name, v[member]) {
				return true
			}
		}
	}
	return false
}

type event = map[string]any

// dialects are the APIs: where they are, what marks the result of a call in a request,
// the events of an answer, and how they combine for a client that does not request a stream.
var dialects = []struct {
	path   string
	result string
	say    func(c *call) []event
	whole  func([]event) any
}{
	{"/messages", `"type":"tool_result"`, anthropic, nil},
	{"/responses", `"type":"function_call_output"`, responses, wholeResponse},
	{"/chat/completions", `"role":"tool"`, completions, wholeCompletion},
	{":streamGenerateContent", `"functionResponse":`, google, nil},
	{":generateContent", `"functionResponse":`, google, func(events []event) any { return events[0] }},
}

func wholeResponse(events []event) any {
	response := events[len(events)-1]["response"].(event)
	response["object"], response["created_at"], response["model"], response["status"] = "response", 1, "m", "completed"
	delete(response, "usage")
	return response
}

func wholeCompletion(events []event) any {
	choice := func(e event) event { return e["choices"].([]any)[0].(event) }
	whole := event{"index": 0, "message": choice(events[0])["delta"], "finish_reason": choice(events[1])["finish_reason"]}
	return event{"id": "c", "object": "chat.completion", "created": 1, "model": "m", "choices": []any{whole}}
}

func anthropic(c *call) []event {
	block, delta, reason := event{"type": "text", "text": ""}, event{"type": "text_delta", "text": farewell}, "end_turn"
	if c != nil {
		block = event{"type": "tool_use", "id": c.id, "name": c.tool, "input": event{}}
		delta, reason = event{"type": "input_json_delta", "partial_json": c.args}, "tool_use"
	}
	usage := event{"input_tokens": 1, "output_tokens": 1}
	return []event{
		{"type": "message_start", "message": event{"id": "msg_1", "type": "message", "role": "assistant", "model": "m", "content": []any{}, "usage": usage}},
		{"type": "content_block_start", "index": 0, "content_block": block},
		{"type": "content_block_delta", "index": 0, "delta": delta},
		{"type": "content_block_stop", "index": 0},
		{"type": "message_delta", "delta": event{"stop_reason": reason}, "usage": usage},
		{"type": "message_stop"},
	}
}

func responses(c *call) []event {
	item := event{"type": "message", "role": "assistant", "id": "msg_1", "content": []any{event{"type": "output_text", "text": farewell, "annotations": []any{}}}}
	if c != nil {
		item = event{"type": "function_call", "id": "fc_1", "call_id": c.id, "name": c.tool, "arguments": c.args}
		if c.space != "" {
			item["namespace"] = c.space
		}
	}
	return []event{
		{"type": "response.created", "response": event{"id": "resp_1"}},
		{"type": "response.output_item.done", "output_index": 0, "item": item},
		{"type": "response.completed", "response": event{"id": "resp_1", "output": []any{item}, "usage": event{"input_tokens": 1, "output_tokens": 1, "total_tokens": 2}}},
	}
}

func completions(c *call) []event {
	delta, reason := event{"role": "assistant", "content": farewell}, "stop"
	if c != nil {
		delta = event{"role": "assistant", "tool_calls": []any{event{"index": 0, "id": c.id, "type": "function", "function": event{"name": c.tool, "arguments": c.args}}}}
		reason = "tool_calls"
	}
	return []event{
		{"id": "c", "object": "chat.completion.chunk", "choices": []any{event{"index": 0, "delta": delta}}},
		{"id": "c", "object": "chat.completion.chunk", "choices": []any{event{"index": 0, "delta": event{}, "finish_reason": reason}}},
	}
}

func google(c *call) []event {
	part := event{"text": farewell}
	if c != nil {
		part = event{"functionCall": event{"id": c.id, "name": c.tool, "args": json.RawMessage(c.args)}}
	}
	return []event{{"candidates": []any{event{"index": 0, "finishReason": "STOP", "content": event{"role": "model", "parts": []any{part}}}}}}
}
