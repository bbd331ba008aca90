package demo

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/modelcontextprotocol/go-sdk/mcp"
)

//lint:file-ignore SA1019 sampling and logging are deprecated, and clients that have them can try them here

const codeDeclined = -1 // from a client that declines to ask its user or model

type question struct {
	Question string `json:"question"`
}

func (s *Server) confirm(_ context.Context, r *mcp.CallToolRequest, in question) (*mcp.CallToolResult, any, error) {
	answer, asked, err := requestInput[*mcp.ElicitResult](s, r, &mcp.ElicitParams{
		Mode: "form", Message: in.Question,
		RequestedSchema: json.RawMessage(`{"type":"object","properties":{"ok":{"type":"boolean","title":"Go on"}},"required":["ok"]}`),
	})
	switch {
	case err != nil || asked != nil:
		return asked, nil, err
	case answer.Action != "accept":
		return text("the user did not answer: %s", answer.Action), nil, nil
	case answer.Content["ok"] == true:
		return text("the user said yes"), nil, nil
	default:
		return text("the user said no"), nil, nil
	}
}

func (s *Server) summarize(_ context.Context, r *mcp.CallToolRequest, in words) (*mcp.CallToolResult, any, error) {
	answer, asked, err := requestInput[*mcp.CreateMessageWithToolsResult](s, r, &mcp.CreateMessageParams{
		Messages:  []*mcp.SamplingMessage{{Role: "user", Content: &mcp.TextContent{Text: "Summarize in one sentence:\n\n" + in.Text}}},
		MaxTokens: 200,
	})
	if err != nil || asked != nil {
		return asked, nil, err
	}
	return &mcp.CallToolResult{Content: answer.Content}, nil, nil
}

// requestInput returns the client's response to question. If there is no response yet, it returns
// an input_required result in asked. The client then repeats the call with the response and the
// request state, which authenticates the question. For a legacy-era client, the SDK performs both
// steps while the call waits.
func requestInput[Answer mcp.InputResponse](s *Server, r *mcp.CallToolRequest, question mcp.InputRequest) (answer Answer, asked *mcp.CallToolResult, err error) {
	if err := checkCapability(r, question); err != nil {
		return answer, nil, err
	}
	text, err := json.Marshal(question)
	if err != nil {
		return answer, nil, err
	}
	proof := hmac.New(sha256.New, s.secret)
	proof.Write(text)
	state := hex.EncodeToString(proof.Sum(nil))
	answer, answered := r.Params.InputResponses[r.Params.Name].(Answer)
	switch {
	case !answered && r.Params.RequestState == "":
		return answer, &mcp.CallToolResult{InputRequests: mcp.InputRequestMap{r.Params.Name: question}, RequestState: state}, nil
	case !answered || !hmac.Equal([]byte(r.Params.RequestState), []byte(state)):
		return answer, nil, &jsonrpc.Error{Code: jsonrpc.CodeInvalidParams, Message: "this is no answer to what the call asked"}
	}
	return answer, nil, nil
}

// checkCapability returns an error if the client did not declare the capability that question
// needs. The legacy era has no error code for this, so the error becomes a tool result that the
// model can read.
func checkCapability(r *mcp.CallToolRequest, question mcp.InputRequest) error {
	declared := r.ClientCapabilities()
	if declared == nil {
		declared = new(mcp.ClientCapabilities)
	}
	can, method, needs := declared.Sampling != nil, "sampling/createMessage", `{"sampling":{}}`
	if _, ok := question.(*mcp.ElicitParams); ok {
		forms := declared.Elicitation
		can, method, needs = forms != nil && (forms.Form != nil || forms.URL == nil), "elicitation/create", `{"elicitation":{"form":{}}}`
	}
	message := fmt.Sprintf("the client cannot be asked %s: it would have to declare %s", method, needs)
	switch {
	case can:
		return nil
	case r.ProtocolVersion() < modern:
		return errors.New(message)
	default:
		return &jsonrpc.Error{Code: mcp.CodeMissingRequiredClientCapabilities, Message: message, Data: json.RawMessage(`{"requiredCapabilities":` + needs + `}`)}
	}
}

// logCalls logs each tool call. If a legacy-era client declines a server-to-client request, it
// turns the error into a tool result that the model can read.
func logCalls(next mcp.MethodHandler) mcp.MethodHandler {
	return func(ctx context.Context, method string, r mcp.Request) (mcp.Result, error) {
		call, ok := r.(*mcp.CallToolRequest)
		if !ok {
			return next(ctx, method, r)
		}
		_ = call.Session.Log(ctx, &mcp.LoggingMessageParams{Level: "debug", Logger: "demo", Data: "calling " + call.Params.Name}) // fails only if the client is gone
		result, err := next(ctx, method, r)
		if e, ok := errors.AsType[*jsonrpc.Error](err); ok && e.Code == codeDeclined {
			declined := text("the client declined: %s", e.Message)
			declined.IsError = true
			return declined, nil
		}
		return result, err
	}
}
