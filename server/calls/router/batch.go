package router

import (
	"context"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/session"
)

// batchAtOnce is the maximum number of requests of one batch that run concurrently.
const batchAtOnce = 8

// Batch handles the messages of a JSON-RPC array. Only sessions of version 2025-03-26 support
// batches. They are also accepted for 2024-11-05, where they do no harm.
func (r *Router) Batch(ctx context.Context, q *exchange.Request, batch []*exchange.Message, s exchange.Stream) ([]*mcp.Message, error) {
	if !q.HasSession {
		return nil, fault.New(fault.Invalid, "a batch needs a session").WithHint("send initialize separately, then send its session ID with the batch").
			WithDetail(callcause.Detail, callcause.NoSession)
	}
	for _, m := range batch {
		r.arrive(m.Span.In(ctx), q, m)
		defer r.sessions.Leave(m)
	}
	l, err := r.live(ctx, q)
	if err != nil {
		return nil, err
	}
	claims := make([]claim, len(batch))
	for i, m := range batch {
		claims[i] = classify(q, m.Message)
		if err := batched(l, m.Message, &claims[i]); err != nil {
			return nil, err
		}
	}
	if _, _, err := r.enter(ctx, q); err != nil {
		return nil, err
	}
	return r.batch(ctx, q, batch, claims, l, shared{s})
}

// batched returns an error if m is not allowed in a batch of session l.
func batched(l *session.Live, m *mcp.Message, c *claim) error {
	switch {
	case !l.Version().Batches():
		return fault.New(fault.Invalid, "this session uses protocol version %s, which does not support batches", l.Version()).WithHint("send one message in each request").
			WithDetail(callcause.Detail, callcause.NoBatches)
	case c.modern:
		return fault.New(fault.Invalid, "protocol version %s does not support batches", mcp.V20260728).WithHint("send one message in each request").
			WithDetail(callcause.Detail, callcause.NoBatches)
	case m.Method() == mcp.Initialize:
		return fault.New(fault.Invalid, "initialize must not be in a batch").WithHint("send it in a separate request")
	}
	return nil
}

// batch handles the messages and returns the responses in request order. Notifications and
// responses do not wait for a slot, because an earlier request may be waiting for them.
func (r *Router) batch(ctx context.Context, q *exchange.Request, batch []*exchange.Message, claims []claim, l *session.Live, s exchange.Stream) ([]*mcp.Message, error) {
	answers := make([]*mcp.Message, len(batch))
	var wg supervise.Crew // a panic fails the batch
	places := make(chan struct{}, batchAtOnce)
	for i, m := range batch {
		if m.Kind() != mcp.KindRequest {
			_, err := r.consistently(ctx, q, m, s, func(e endpoint, _ exchange.Stream) (exchange.Answer, error) {
				if m.Kind() == mcp.KindNotification {
					if dropped, err := screen(e, m); dropped {
						return exchange.Answer{}, err
					}
				}
				return exchange.Answer{}, r.sessionMessage(ctx, q, e, m, l)
			})
			if err != nil {
				r.log.DebugContext(ctx, "a message in a batch was rejected", "request_id", q.ID, "error", err)
			}
			m.Ended(nil, err)
			continue
		}
		wg.Go(func() {
			defer r.sessions.Leave(m)
			select {
			case places <- struct{}{}:
				defer func() { <-places }()
			case <-untilCanceled(ctx, m).Done(): // the dispatcher rejects it
			}
			ctx := m.Span.In(ctx)
			answer, err := r.consistently(ctx, q, m, s, func(e endpoint, s exchange.Stream) (exchange.Answer, error) {
				return r.sessionRequest(ctx, q, e, m, &claims[i], l, s)
			})
			m.Ended(answer.Message, err)
			if err != nil {
				answer.Message = mcp.Failed(m.ID(), mcp.FromRejection(err, q.ID))
			}
			answers[i] = mcp.ForModel(m.Message, answer.Message)
		})
	}
	wg.Wait()
	given := answers[:0]
	for _, a := range answers {
		if a != nil {
			given = append(given, a)
		}
	}
	return given, nil
}

// shared marks the stream of a batch, which several calls write to.
type shared struct{ exchange.Stream }
