package guardrail

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/policy/webhook"
)

// The formats in this file are specified in docs/format/guardrails.md.

const webhookVersion = 1

type webhookRequest struct {
	Version int            `json:"version"`
	ID      string         `json:"id"`
	Phase   string         `json:"phase"`
	Kind    kind           `json:"kind"`
	Caller  *callerSummary `json:"caller"`
	Server  string         `json:"server"`
	Method  string         `json:"method"`
	Item    string         `json:"item"`
	Hints   hints          `json:"hints"`
	Test    bool           `json:"test,omitzero"`
	Payload mcp.Raw        `json:"payload"`
}

type callerSummary struct {
	Issuer     string   `json:"issuer"`
	IssuerName string   `json:"issuer_name"`
	User       string   `json:"user"`
	Auth       string   `json:"auth"`
	Client     string   `json:"client,omitzero"`
	Groups     []string `json:"groups,omitzero"`
	Scopes     []string `json:"scopes,omitzero"`
	Address    string   `json:"ip,omitzero"`

	GroupsUnknown bool     `json:"groups_unknown,omitzero"`
	Creators      []string `json:"creators,omitzero"`
}

type hints struct {
	ReadOnly    bool `json:"read_only"`
	Destructive bool `json:"destructive"`
}

type webhookResponse struct {
	Decision string  `json:"decision"`
	Reason   string  `json:"reason"`
	Payload  mcp.Raw `json:"payload"`
}

// summary returns the caller of c, or nil if it is unknown. It omits a client name that the client
// chose itself.
func (g *Guardrails) summary(c *Call) *callerSummary {
	if c.Caller == nil {
		return nil
	}
	key := TaintKeyOf(c.Caller)
	var creators []string
	for i := range c.Caller.Inherited {
		if p := c.Caller.Inherited[i].Principal; slices.Contains(c.Caller.Creators, p) && !slices.Contains(creators, p.String()) {
			creators = append(creators, p.String())
		}
	}
	return &callerSummary{
		GroupsUnknown: c.Caller.GroupsUnknown, Creators: creators,
		Issuer: key.User.Issuer, IssuerName: cmp.Or(g.c.IssuerNames[key.User.Issuer], key.User.Issuer), User: key.User.Subject, Auth: c.Caller.Method,
		Client: key.Client, Groups: c.Caller.Groups, Scopes: c.Caller.Scopes, Address: c.Remote,
	}
}

func (in *Inspection) askWebhook(ctx context.Context, r *Rule, p *payload) (finding, error) {
	c, id := &in.call, "chk_"+rand.Text()
	body, err := mcp.Marshal(webhookRequest{
		Version: webhookVersion, ID: id, Phase: p.phase(), Kind: p.kind, Caller: in.g.summary(c), Server: c.Server, Method: p.method, Item: c.Item,
		Hints: hints{c.ReadOnly, c.Destructive}, Test: in.trial != nil, Payload: p.content(),
	})
	if err != nil {
		return finding{}, err
	}
	_, secret, err := in.g.credential(ctx, r)
	if err != nil {
		return finding{}, err
	}
	header, err := webhook.Sign(secret, id, time.Now(), body)
	if err != nil {
		return finding{}, err
	}
	if body, err = webhook.Post(ctx, in.g.transport, r.Webhook, header, body, maxResponse); err != nil {
		return finding{}, err
	}
	return parseWebhookResponse(r, p, body)
}

func (g *Guardrails) credential(ctx context.Context, r *Rule) (header, value string, err error) {
	if r.Credential == "" {
		return "", "", nil
	}
	return g.readCredential(ctx, r.Credential)
}

// parseWebhookResponse returns the finding in a response. Its errors quote nothing from body, which
// can repeat the payload.
func parseWebhookResponse(r *Rule, p *payload, body []byte) (f finding, err error) {
	var response webhookResponse
	if (strictjson.Rules{Depth: mcp.FromUpstream.Depth}).DecodeBytes(body, &response) != nil {
		return f, errors.New("invalid response: must be a JSON object with only decision, reason and payload")
	}
	f = finding{counts: map[string]uint64{"webhook": 1}, reason: displayReason(response.Reason)}
	switch response.Decision {
	case "allow":
	case "approve":
		f.action = record.ActionApprove
	case "deny":
		f.action = cmp.Or(r.Action, record.ActionBlock)
	default:
		return f, errors.New("invalid response: decision must be allow, deny or approve")
	}
	if !r.MayChange || f.action == record.ActionBlock || response.Payload == nil || string(response.Payload) == "null" {
		return f, nil
	}
	changed := strictjson.Compact(response.Payload)
	if bytes.Equal(strictjson.Canonical(changed), strictjson.Canonical(p.content())) {
		return f, nil
	}
	f.action = cmp.Or(f.action, decisionChange)
	f.changed, err = p.replaceContent(changed)
	return f, err
}

// replaceContent returns the text of p with other content. The content must not change the target
// of a request or the type of a response.
func (p *payload) replaceContent(content []byte) ([]byte, error) {
	sameAs := func(names ...string) bool {
		for _, name := range names {
			if old, now := mcp.Field(p.text, name), mcp.Field(content, name); (old == nil) != (now == nil) || !bytes.Equal(strictjson.Canonical(old), strictjson.Canonical(now)) {
				return false
			}
		}
		return true
	}
	_, hasMessage := mcp.Text(mcp.Field(content, "message"))
	switch {
	case content[0] != '{':
		return nil, errors.New("invalid response: payload must be a JSON object")
	case p.hasArguments():
		if (strictjson.Rules{Depth: mcp.Inbound.Depth}).Valid(content) != nil {
			return nil, fmt.Errorf("invalid response: payload must have at most %d levels of nesting", mcp.Inbound.Depth)
		}
		if mcp.NamesEvent(p.method) {
			return p.replaceEventArguments(content)
		}
		return mcp.WithField(p.text, content, "arguments"), nil
	case p.kind == kindRequest:
		return nil, errors.New("invalid response: only the arguments of a tool or prompt can be changed")
	case !sameAs("resultType", "requestState", "progressToken", "code"), p.kind == kindError && !hasMessage,
		p.kind == kindResult && mcp.MethodOf(p.text) != "" && mcp.MethodOf(content) != mcp.MethodOf(p.text):
		return nil, errors.New("invalid response: payload must be the same type of message as in the request")
	}
	return content, nil
}

// replaceEventArguments returns the text of p, a request for events, with the arguments in params.
func (p *payload) replaceEventArguments(params []byte) ([]byte, error) {
	rest := func(object []byte) []byte { return strictjson.Canonical(mcp.WithoutField(object, "arguments")) }
	arguments := mcp.Field(params, "arguments")
	if !bytes.HasPrefix(arguments, []byte("{")) || !bytes.Equal(rest(params), rest(p.content())) {
		return nil, errors.New("invalid response: only the arguments of a request for events can be changed, and they must be a JSON object")
	}
	return mcp.WithField(p.text, arguments, "arguments"), nil
}

// displayReason returns a service's reason as one short line.
func displayReason(reason string) string {
	return safetext.Escape(safetext.Truncate(reason, record.MaxReason, ""))
}

// An evaluation is an OpenID AuthZEN 1.0 access evaluation request.
type evaluation struct {
	Subject  entity `json:"subject"`
	Action   entity `json:"action"`
	Resource entity `json:"resource"`
	Context  struct {
		Arguments mcp.Raw `json:"arguments"`
	} `json:"context"`
}

type entity struct {
	Type       string `json:"type,omitzero"`
	ID         string `json:"id,omitzero"`
	Name       string `json:"name,omitzero"`
	Properties any    `json:"properties,omitzero"`
}

type resourceProperties struct {
	Server      string `json:"server"`
	Name        string `json:"name"`
	ReadOnly    bool   `json:"read_only"`
	Destructive bool   `json:"destructive"`

	Arguments mcp.Raw `json:"arguments"` // also here, because Cerbos does not pass the context to policies
}

// subjectID returns the AuthZEN ID of c. No user has the ID of an API token, whatever the user's name.
func (c *callerSummary) subjectID(qualified bool) string {
	switch {
	case c.IssuerName == record.TokenIssuer:
		return c.Issuer + "#" + c.User
	case qualified, strings.HasPrefix(c.User, record.TokenIssuer+"#"):
		return c.IssuerName + "#" + c.User
	}
	return c.User
}

func (in *Inspection) askAuthZEN(ctx context.Context, r *Rule, p *payload) (finding, error) {
	c, caller := &in.call, in.g.summary(&in.call)
	e := evaluation{
		Subject:  entity{Type: "user", ID: caller.subjectID(r.QualifiedIDs), Properties: caller},
		Action:   entity{Name: p.method},
		Resource: entity{Type: string(c.What), ID: strings.TrimSuffix(c.Server+"/"+c.Item, "/"), Properties: resourceProperties{c.Server, c.Item, c.ReadOnly, c.Destructive, p.content()}},
	}
	e.Context.Arguments = p.content()
	body, err := mcp.Marshal(e)
	if err != nil {
		return finding{}, err
	}
	names, values, err := in.g.credential(ctx, r)
	if err != nil {
		return finding{}, err
	}
	header := http.Header{"X-Request-Id": {"chk_" + rand.Text()}}
	for name := range strings.FieldsFuncSeq(names, func(r rune) bool { return r == ',' }) { // one line for each name
		var value string
		value, values, _ = strings.Cut(values, "\n")
		header.Set(strings.TrimSpace(name), value)
	}
	if body, err = webhook.Post(ctx, in.g.transport, r.AuthZEN, header, body, maxResponse); err != nil {
		return finding{}, err
	}
	return parseEvaluation(r, body)
}

func parseEvaluation(r *Rule, body []byte) (finding, error) {
	if (strictjson.Rules{}).Valid(body) == nil {
		switch body = strictjson.Compact(body); string(mcp.Field(body, "decision")) {
		case "true":
			return finding{}, nil
		case "false":
			reason, _ := mcp.Text(mcp.Field(body, "context", "reason"))
			return finding{action: cmp.Or(r.Action, record.ActionBlock), counts: map[string]uint64{"authzen": 1}, reason: displayReason(reason)}, nil
		}
	}
	return finding{}, errors.New("invalid response: must be a JSON object whose decision is true or false")
}
