package router

import (
	"errors"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/configgate"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/session"
)

// A call is open in its session before it is sent if, for example, it has waited for a login.
func TestOpenCallContinuesAfterASwitch(t *testing.T) {
	withRig(t, mcp.V20251125, record.ModeShared, func(g *rig) {
		q := &exchange.Request{Alias: "files", JSONOnly: true, Caller: exchange.Caller{Principal: record.Principal{Issuer: "i", Subject: "a"}, Method: "jwt"}.Identified()}
		request := func(id mcp.ID, method, params string) *exchange.Message {
			return &exchange.Message{Message: mcp.Request(id, method, []byte(params)), Request: q}
		}
		initialized, err := g.Post(g.ctx, q, request("1", mcp.Initialize, `{"protocolVersion":"2025-11-25"}`), nil)
		if err != nil {
			g.Fatal(err)
		}
		q.Session, q.HasSession = initialized.Session, true
		l, err := g.live(g.ctx, q)
		if err != nil {
			g.Fatal(err)
		}
		m := request("2", mcp.ResourcesRead, `{"uri":"note://a"}`)
		var call *session.Call
		answer, err := g.consistently(g.ctx, q, m, nil, func(e endpoint, s exchange.Stream) (exchange.Answer, error) {
			if call != nil {
				return g.post(g.ctx, q, e, m, s)
			}
			if call, err = g.sessions.OpenCall(g.ctx, l, m.ID(), s, session.CallOptions{JSONOnly: true}); err != nil {
				g.Fatal(err)
			}
			return exchange.Answer{}, &openedCall{s, call}
		})
		if err != nil || answer.Message.Kind() != mcp.KindResult || call.Context().Err() == nil {
			g.Errorf("response = %+v, %v; the call's context: %v", answer, err, call.Context().Err())
		}

		attempts := 0
		_, err = g.consistently(g.ctx, q, m, nil, func(endpoint, exchange.Stream) (exchange.Answer, error) {
			attempts++
			return exchange.Answer{}, configgate.ErrSwitched
		})
		if !errors.Is(err, configgate.ErrSwitched) || attempts != configgate.MaxAttempts {
			g.Errorf("endless switches: %v after %d attempts", err, attempts)
		}
	})
}
