package fakeserver

import (
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Slow is the shortest duration of a slow tool. A gateway in front of a legacy server must promote
// calls to tasks in less time.
const Slow = 2 * time.Second

const optional, required = "optional", "required"

var serverInfo = object{"name": "fakeserver", "version": "1"}

type arguments struct {
	Key, Name, Prompt, Message string
	Seconds                    float64
}

type tool struct {
	task      string // "", optional or required
	asksFirst bool   // the tool requests input before it becomes a task, which only a modern server can do
	run       func(*call) (object, *rpcError)
}

var tools = map[string]tool{
	"ask":   asks(elicit("user_name", "name", "string")),
	"greet": {run: func(c *call) (object, *rpcError) { return text("Hello, " + c.arguments.Name + "!"), nil }},

	"test_input_required_result_elicitation":     asks(elicit("user_name", "name", "string")),
	"test_input_required_result_sampling":        asks(sample("capital_question", "What is the capital of France?")),
	"test_input_required_result_list_roots":      asks(listRoots),
	"test_input_required_result_request_state":   labeled("state-ok: ", elicit("confirm", "ok", "boolean")),
	"test_input_required_result_tampered_state":  asks(elicit("confirm", "ok", "boolean")),
	"test_input_required_result_multiple_inputs": asks(elicit("user_name", "name", "string"), sample("greeting", "Generate a greeting"), listRoots),
	"test_input_required_result_multi_round": {run: func(c *call) (object, *rpcError) {
		return text(c.ask(elicit("step1", "name", "string")) + c.ask(elicit("step2", "color", "string"))), nil
	}},
	"test_input_required_result_capabilities": asks(elicit("user_name", "name", "string"), sample("greeting", "Generate a greeting")),

	"test_sampling": {run: func(c *call) (object, *rpcError) {
		return text("LLM response: " + c.ask(sample("completion", c.arguments.Prompt))), nil
	}},
	"test_elicitation": {run: func(c *call) (object, *rpcError) {
		fields := object{"username": object{"type": "string"}, "email": object{"type": "string"}}
		return text("User response: " + c.ask(form("user", c.arguments.Message, fields, "username", "email"))), nil
	}},
	"test_elicitation_sep1034_defaults": labeled("Elicitation completed: ", form("defaults", "Review the defaults", object{
		"name":     object{"type": "string", "default": "John Doe"},
		"age":      object{"type": "integer", "default": 30},
		"score":    object{"type": "number", "default": 95.5},
		"status":   object{"type": "string", "enum": []string{"active", "inactive", "pending"}, "default": "active"},
		"verified": object{"type": "boolean", "default": true},
	})),
	"test_elicitation_sep1330_enums": labeled("Elicitation completed: ", form("enums", "Select the options", object{
		"untitledSingle": untitled,
		"titledSingle":   object{"type": "string", "oneOf": titled},
		"legacyEnum":     object{"type": "string", "enum": []string{"opt1", "opt2"}, "enumNames": []string{"One", "Two"}},
		"untitledMulti":  object{"type": "array", "items": untitled},
		"titledMulti":    object{"type": "array", "items": object{"anyOf": titled}},
	})),

	"slow_compute": {task: optional, run: func(c *call) (object, *rpcError) {
		if c.arguments.Seconds > 0 {
			c.work(max(Slow, time.Duration(c.arguments.Seconds*float64(time.Second))))
		}
		return text("computed " + c.arguments.Key), nil
	}},
	"failing_job": {task: required, run: func(c *call) (object, *rpcError) {
		c.work(Slow)
		return object{"content": text("the job failed")["content"], "isError": true}, nil
	}},
	"protocol_error_job": {task: optional, run: func(c *call) (object, *rpcError) {
		c.work(Slow)
		return nil, &rpcError{Code: -32603, Message: "the job crashed"}
	}},
	"confirm_delete": asksInTask(elicit("confirm", "confirm", "boolean")),
	"multi_input":    asksInTask(elicit("name", "name", "string"), elicit("confirm", "confirm", "boolean")),
	"test_tool_with_task": {task: required, asksFirst: true, run: func(c *call) (object, *rpcError) {
		name := c.ask(elicit("user_name", "name", "string"))
		c.work(Slow)
		return text(name), nil
	}},
}

var (
	untitled  = object{"type": "string", "enum": []string{"option1", "option2", "option3"}}
	titled    = []object{{"const": "value1", "title": "First"}, {"const": "value2", "title": "Second"}}
	listRoots = request{key: "client_roots", method: "roots/list", params: object{}}
)

const promptName = "test_input_required_result_prompt"

var prompt = tool{run: func(c *call) (object, *rpcError) {
	content := object{"type": "text", "text": c.ask(elicit("user_context", "context", "string"))}
	return object{"messages": []object{{"role": "user", "content": content}}}, nil
}}

// taskSupport returns the value of execution.taskSupport for a legacy server.
func (s *Server) taskSupport(t tool) string {
	if s.mode != Legacy || t.asksFirst {
		return ""
	}
	return t.task
}

func (s *Server) list(method string) object {
	if method == "prompts/list" {
		return object{"prompts": []object{{"name": promptName}}}
	}
	var list []object
	for _, name := range slices.Sorted(maps.Keys(tools)) {
		entry := object{"name": name, "description": "A tool for tests.", "inputSchema": object{"type": "object"}}
		if support := s.taskSupport(tools[name]); support != "" {
			entry["execution"] = object{"taskSupport": support}
		}
		list = append(list, entry)
	}
	return object{"tools": list}
}

func text(s string) object { return object{"content": []object{{"type": "text", "text": s}}} }

// asks returns a tool that sends the requests at once and returns the responses.
func asks(requests ...request) tool { return labeled("", requests...) }

func labeled(label string, requests ...request) tool {
	return tool{run: func(c *call) (object, *rpcError) { return text(label + c.ask(requests...)), nil }}
}

// asksInTask is like asks, but a server without tasks first gives the gateway time to create one.
func asksInTask(requests ...request) tool {
	return tool{task: optional, run: func(c *call) (object, *rpcError) {
		if c.server.mode == Plain {
			c.work(Slow)
		}
		return text(c.ask(requests...)), nil
	}}
}

func elicit(key, field, kind string) request {
	return form(key, "Enter a value for "+field, object{field: object{"type": kind}}, field)
}

func form(key, message string, fields object, required ...string) request {
	schema := object{"type": "object", "properties": fields}
	if required != nil {
		schema["required"] = required
	}
	return request{key: key, method: "elicitation/create", params: object{"message": message, "requestedSchema": schema}}
}

func sample(key, prompt string) request {
	messages := []object{{"role": "user", "content": object{"type": "text", "text": prompt}}}
	return request{key: key, method: "sampling/createMessage", params: object{"messages": messages, "maxTokens": 100}}
}

// ask sends the requests that the client has a capability for, and returns the responses as JSON.
func (c *call) ask(requests ...request) (responses string) {
	var sent []*request
	c.update(func() {
		for _, r := range requests {
			if capability, _, _ := strings.Cut(r.method, "/"); c.capabilities[capability] != nil {
				r.id, r.call = rand.Text(), c
				c.server.requests[r.id] = &r
				sent = append(sent, &r)
			}
		}
		c.requests = append(c.requests, sent...)
		c.record.Requests += len(sent)
	})
	c.wait(c.ctx, func() bool {
		responses = ""
		for _, r := range sent {
			responses += fmt.Sprintf("%s=%s ", r.key, r.response)
		}
		return len(c.open()) == 0
	})
	return responses
}

// work takes time d, unless the call is canceled.
func (c *call) work(d time.Duration) {
	select {
	case <-time.After(d):
	case <-c.ctx.Done():
	}
}
