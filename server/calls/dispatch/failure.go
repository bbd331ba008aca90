package dispatch

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// A failure is an upstream's response, or an error that quotes it, after the guardrails. Its text is
// extracted only if an audit rule asks for it.
type failure struct {
	dispatcher *Dispatcher
	server     string
	by         upstream.Caller
	sent       []string // see Dispatcher.retainSecrets
	answer     *mcp.Message
	err        error
}

// recordFailure offers the checked outcome of t's request to the audit log, unless it can quote a
// secret that was sent by another node or for an earlier message.
func (d *Dispatcher) recordFailure(t *Target, answer *mcp.Message, err error) {
	t.of.Failure = nil
	if t.call.relayed && t.call.secretsKnown && t.of.Outcome.Result != exchange.OK {
		t.of.Failure = &failure{d, t.server, t.call.round.by, t.call.secrets, answer, err}
	}
}

// secretsWait limits the wait for an upstream's token, which may have to be refreshed.
const secretsWait = time.Second

// retainSecrets stores the secrets that the upstream is about to receive, if the audit log would store
// its error. The credential can be replaced or removed before the call ends. It reports whether it has
// stored them.
func (d *Dispatcher) retainSecrets(ctx context.Context, by upstream.Caller, t *Target) bool {
	if t.of == nil || !t.of.AuditsFailure {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, secretsWait)
	defer cancel()
	for _, secret := range d.upstreams.SentSecrets(ctx, t.server, by) {
		if !slices.Contains(t.call.secrets, secret) {
			t.call.secrets = append(t.call.secrets, secret)
		}
	}
	return ctx.Err() == nil
}

// Text implements exchange.Failure. Servers often repeat the credential that they reject.
func (f *failure) Text() string {
	ctx, cancel := context.WithTimeout(context.Background(), secretsWait)
	defer cancel()
	secrets := slices.Concat(f.sent, f.dispatcher.upstreams.SentSecrets(ctx, f.server, f.by))
	if ctx.Err() != nil {
		return ""
	}
	values := redact.Sent("", secrets...)
	for _, secret := range secrets {
		values.Add(secret) // Sent omits short words
	}
	return values.Replace(f.message())
}

func (f *failure) message() string {
	if f.err != nil {
		_, quote, _ := strings.Cut(fault.As(f.err).Message, ": ")
		return quote
	}
	if e := f.answer.Err(); e != nil {
		return e.Message
	}
	for block := range strictjson.Elements(mcp.Field(f.answer.Result(), "content")) {
		if text, _ := mcp.Text(mcp.Field(block, "text")); text != "" {
			return text
		}
	}
	return ""
}

// withhold records that the client receives replacement, because a guardrail blocked the response.
func (t *Target) withhold(replacement *mcp.Message) *mcp.Message {
	if t.of != nil {
		if t.of.Outcome.Result == exchange.OK {
			t.of.Outcome = exchange.OutcomeOf(replacement, nil)
		}
		t.of.Outcome.Cause = callcause.Denied
	}
	return replacement
}
