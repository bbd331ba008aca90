package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/internal/wait"
)

const maxKeys = 100_000 // distinct keys for the count tool

// addTools registers the tools. The SDK validates arguments against the schemas, fills in defaults,
// and turns a tool's error into a result that the model can read.
func (s *Server) addTools() {
	no := new(bool)
	readOnly := &mcp.ToolAnnotations{ReadOnlyHint: true, IdempotentHint: true, OpenWorldHint: no}
	mcp.AddTool(s.mcp, &mcp.Tool{
		Name: "add", Title: "Add", Description: "Adds two numbers.", Annotations: readOnly,
		InputSchema:  json.RawMessage(`{"type":"object","properties":{"a":{"type":"number"},"b":{"type":"number"}},"required":["a","b"]}`),
		OutputSchema: json.RawMessage(`{"type":"object","properties":{"sum":{"type":"number"}},"required":["sum"]}`),
	}, add)
	mcp.AddTool(s.mcp, &mcp.Tool{
		Name: "echo", Title: "Echo", Description: "Returns its input.", Annotations: readOnly,
		InputSchema: json.RawMessage(`{"type":"object","properties":{"text":{"type":"string"}},"required":["text"]}`),
	}, echo)
	mcp.AddTool(s.mcp, &mcp.Tool{
		Name: "slow", Title: "Take a while", Annotations: readOnly,
		Description: "Runs a number of slow steps and reports progress. It can be canceled.",
		InputSchema: json.RawMessage(`{"type":"object","properties":{
			"steps":{"type":"integer","minimum":1,"maximum":100,"default":5},
			"delay_ms":{"type":"integer","minimum":0,"maximum":60000,"default":200,"description":"milliseconds before each step"}}}`),
	}, slow)
	mcp.AddTool(s.mcp, &mcp.Tool{
		Name: "confirm", Title: "Ask the user", Description: "Asks the user to confirm something (elicitation).",
		InputSchema: json.RawMessage(`{"type":"object","properties":{"question":{"type":"string","default":"Shall I go on?"}}}`),
	}, s.confirm)
	mcp.AddTool(s.mcp, &mcp.Tool{
		Name: "summarize", Title: "Ask the model", Description: "Asks the client's model for a summary (sampling).",
		InputSchema: json.RawMessage(`{"type":"object","properties":{"text":{"type":"string"}},"required":["text"]}`),
	}, s.summarize)
	mcp.AddTool(s.mcp, &mcp.Tool{
		Name: "count", Title: "Count", Annotations: &mcp.ToolAnnotations{DestructiveHint: no, OpenWorldHint: no},
		Description:  "Counts its calls, in total and per key. It is not idempotent.",
		InputSchema:  json.RawMessage(`{"type":"object","properties":{"key":{"type":"string","maxLength":64,"x-mcp-header":"Key"}}}`),
		OutputSchema: json.RawMessage(`{"type":"object","properties":{"calls":{"type":"integer"},"key":{"type":"string"},"key_calls":{"type":"integer"}},"required":["calls","key","key_calls"]}`),
	}, s.count)
	mcp.AddTool(s.mcp, &mcp.Tool{
		Name: "write_note", Title: "Write a note", Annotations: &mcp.ToolAnnotations{IdempotentHint: true, OpenWorldHint: no},
		Description: "Writes the resource demo://note/{name} and notifies its subscribers.",
		InputSchema: json.RawMessage(`{"type":"object","properties":{"name":{"type":"string","pattern":"^[a-z0-9-]{1,32}$","default":"welcome"},"text":{"type":"string","maxLength":4096}},"required":["text"]}`),
	}, s.writeNote)
}

// text returns a text-only tool result.
func text(format string, args ...any) *mcp.CallToolResult {
	return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: fmt.Sprintf(format, args...)}}}
}

type (
	numbers struct {
		A float64 `json:"a"`
		B float64 `json:"b"`
	}
	sum struct {
		Sum float64 `json:"sum"`
	}
)

func add(_ context.Context, _ *mcp.CallToolRequest, in numbers) (*mcp.CallToolResult, sum, error) {
	out := sum{in.A + in.B}
	if math.IsInf(out.Sum, 0) {
		return nil, sum{}, errors.New("the sum is too large")
	}
	return nil, out, nil
}

type words struct {
	Text string `json:"text"`
}

func echo(_ context.Context, _ *mcp.CallToolRequest, in words) (*mcp.CallToolResult, any, error) {
	return text("%s", in.Text), nil, nil
}

type steps struct {
	Steps int `json:"steps"`
	Delay int `json:"delay_ms"`
}

func slow(ctx context.Context, r *mcp.CallToolRequest, in steps) (*mcp.CallToolResult, any, error) {
	for step := range in.Steps {
		if err := wait.Sleep(ctx, time.Duration(in.Delay)*time.Millisecond); err != nil {
			return nil, nil, err
		}
		if token := r.Params.GetProgressToken(); token != nil {
			_ = r.Session.NotifyProgress(ctx, &mcp.ProgressNotificationParams{ // fails only if the client is gone
				ProgressToken: token, Progress: float64(step + 1), Total: float64(in.Steps), Message: fmt.Sprintf("step %d of %d", step+1, in.Steps),
			})
		}
	}
	return text("took %d steps", in.Steps), nil, nil
}

type note struct {
	Name string `json:"name"`
	Text string `json:"text"`
}

func (s *Server) writeNote(_ context.Context, _ *mcp.CallToolRequest, in note) (*mcp.CallToolResult, any, error) {
	if err := s.putNote(in.Name, in.Text); err != nil {
		return nil, nil, err
	}
	return text("wrote %s%s", notePrefix, in.Name), nil, nil
}

type (
	counted struct {
		Key string `json:"key"`
	}
	counts struct {
		Calls    int    `json:"calls"`
		Key      string `json:"key"`
		KeyCalls int    `json:"key_calls"`
	}
)

func (s *Server) count(_ context.Context, _ *mcp.CallToolRequest, in counted) (*mcp.CallToolResult, counts, error) {
	out, err := s.counter.add(in.Key)
	return nil, out, err
}

// Counted returns how many times the count tool was called with key. It is safe for concurrent use.
func (s *Server) Counted(key string) int {
	s.counter.mu.Lock()
	defer s.counter.mu.Unlock()
	return s.counter.byKey[key]
}

// A counter counts calls. The zero value is ready to use.
type counter struct {
	mu    sync.Mutex
	all   int
	byKey map[string]int
}

// add counts one call.
func (n *counter) add(key string) (counts, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.byKey == nil {
		n.byKey = make(map[string]int)
	}
	if _, known := n.byKey[key]; !known && len(n.byKey) == maxKeys {
		return counts{}, fmt.Errorf("there are %d keys, the most that are counted", maxKeys)
	}
	n.all++
	n.byKey[key]++
	return counts{Calls: n.all, Key: key, KeyCalls: n.byKey[key]}, nil
}
