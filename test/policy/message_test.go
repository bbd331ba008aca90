package policy

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"time"

	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

const tasksExtension = "io.modelcontextprotocol/tasks"

type object = map[string]any

type rpcError struct {
	Code    int    `json:"code"`
	Message string `json:"message"`
}

// A message has the members of a JSON-RPC message that the client or the upstream reads.
type message struct {
	ID     json.RawMessage
	Method string
	Params params
	Result result
	Error  *rpcError

	text string // the method with its params, the result, or the error
}

type params struct {
	Name, TaskID, RequestState, Mode, Message string

	Arguments, Task object
	RequestID       json.RawMessage
	InputResponses  map[string]result
	Meta            struct {
		ProgressToken any
		Sender        string                      `json:"example.org/sender"`
		Capabilities  struct{ Extensions object } `json:"io.modelcontextprotocol/clientCapabilities"`
	} `json:"_meta"`
}

type result struct {
	ResultType, RequestState, TaskID, Status, Action string

	IsError       bool
	Content       any
	Task          struct{ TaskID string }
	InputRequests map[string]message
}

// parse returns the zero message for data that is not JSON. It returns the gateway's failure of a call as an error.
func parse(data []byte) (m message) {
	data = goclient.Unwrapped(data)
	var raw struct{ Params, Result, Error json.RawMessage }
	_, _ = json.Unmarshal(data, &m), json.Unmarshal(data, &raw)
	m.text = m.Method + string(raw.Params) + string(raw.Result) + string(raw.Error)
	return m
}

func encode(v any) string {
	data, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return string(data)
}

// envelope returns a JSON-RPC message with the given members. id is nil for a notification.
func envelope(id any, members object) object {
	m := merge(members, object{"jsonrpc": "2.0"})
	if id != nil {
		m["id"] = id
	}
	return m
}

func merge(a, b object) object {
	all := object{}
	maps.Copy(all, a)
	maps.Copy(all, b)
	return all
}

func writeJSON(w http.ResponseWriter, status int, body object) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body)
}

// sleep reports whether d passed before ctx was done.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
