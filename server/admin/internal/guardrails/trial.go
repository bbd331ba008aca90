package guardrails

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

func (h *Handlers) testGuardrails(ctx context.Context, c *operation.Call, r *adminapi.GuardrailTestRequest) (test adminapi.GuardrailTest, info adminapi.Info, err error) {
	if r.On == "" {
		return test, info, fault.New(fault.Invalid, "invalid test: on is missing").
			AtField("on").
			WithReason(fault.ReasonMissing).
			WithHint("name one tool, such as crm__search")
	}
	n, err := h.Names.NewResolver(ctx, c)
	if err != nil {
		return test, info, err
	}
	on, err := n.Resource(r.On)
	if err != nil {
		return test, info, operation.WithField("on", err)
	}
	if operation.PermissionOf[on.What] == "" || !on.One() {
		return test, info, fault.InvalidValue("on", "%.80q: must be one tool, prompt or resource", r.On).WithHint("to see the tools, run: mcpraft tools ls")
	}
	var arguments []byte
	if on.What == record.PatternTool {
		arguments = strictjson.Compact(r.Arguments)
	}
	sample, info, err := h.Roles.SampleCall(ctx, c, r.ReadOptions, operation.PermissionOf[on.What], r.On, arguments, r.As)
	if err != nil {
		return test, info, err
	}
	on = record.Pattern{What: sample.What, Server: sample.Server, Name: sample.Item}
	request, response, err := sampleMessages(on, r.Arguments, r.Result)
	if err != nil {
		return test, info, err
	}
	set, err := h.Guardrails.Now(ctx)
	if err != nil {
		return test, info, err
	}
	test = adminapi.GuardrailTest{Outcome: "blocked", Message: sample.Rejected, InScope: []string{}, Decisions: []adminapi.GuardrailDecision{}}
	if sample.Rejected == "" {
		request, _ = sample.Fixed.InsertInto(request)
		test = set.Try(ctx, sample.Call, r.Taints, request, response)
	}
	test.On, test.Who, test.Verdict, test.Warning = on.String(), sample.Who, sample.Verdict, sample.Warning
	return test, info, nil
}

// sampleMessages returns the request and, if there is a result, the response of a sample call.
func sampleMessages(on record.Pattern, arguments, result []byte) (request, response *mcp.Message, err error) {
	method, member := mcp.ToolsCall, "name"
	switch on.What {
	case record.PatternPrompt:
		method = mcp.PromptsGet
	case record.PatternResource:
		method, member = mcp.ResourcesRead, "uri"
	}
	params, id := mcp.WithField(nil, mcp.Quote(on.Name), member), mcp.NumberID(1)
	if len(arguments) > 0 {
		if arguments = strictjson.Compact(arguments); arguments[0] != '{' {
			return nil, nil, fault.InvalidField("arguments", "must be a JSON object")
		}
		params = mcp.WithField(params, arguments, "arguments")
	}
	if request = mcp.Request(id, method, params); len(result) == 0 {
		return request, nil, nil
	}
	if result = strictjson.Compact(result); result[0] == '{' && mcp.MethodOf(result) == method {
		return request, mcp.Answer(id, result), nil
	}
	if result[0] != '"' {
		result = mcp.Quote(string(result))
	}
	block := mcp.WithField([]byte(`{"type":"text"}`), result, "text")
	list, element := "content", block
	switch on.What {
	case record.PatternPrompt:
		list, element = "messages", mcp.WithField([]byte(`{"role":"user"}`), block, "content")
	case record.PatternResource:
		list, element = "contents", mcp.WithField(mcp.WithField(nil, mcp.Quote(on.Name), "uri"), result, "text")
	}
	return request, mcp.Answer(id, mcp.WithField(nil, mcp.Array([][]byte{element}), list)), nil
}
