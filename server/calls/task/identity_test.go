package task

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

func TestFollowerRecognizesAReusedID(t *testing.T) {
	const first = "1999-01-01T00:00:00Z"
	for name, tt := range map[string]struct {
		createdAt string // of later descriptions; "now" is the time of each response
		reused    bool
	}{
		"the same task":    {createdAt: first},
		"a rounded time":   {createdAt: "1999-01-01T00:00:01Z"},
		"another zone":     {createdAt: "1999-01-01T02:00:00+02:00"},
		"no time":          {},
		"the current time": {createdAt: "now"},
		"a later task":     {createdAt: "1999-01-01T00:00:05Z", reused: true},
		"local time":       {createdAt: "1999-01-01T01:00:00"},
	} {
		// The legacy server restarts during tasks/result, whose response has no creation time.
		for era, handle := range map[string]string{
			"modern": `{"resultType":"task","taskId":"1","status":"working","createdAt":%q}`,
			"legacy": `{"task":{"taskId":"1","status":"input_required","createdAt":%q}}`,
		} {
			t.Run(name+"/"+era, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					u, description := UpstreamOf(fmt.Appendf(nil, handle, first), true)
					follower, restarted := Follower{Upstream: u}, false
					follower.Send = func(_ context.Context, m *mcp.Message, _ func(context.Context, *mcp.Message) (*mcp.Message, error)) (*mcp.Message, error) {
						if !restarted {
							restarted = true
							return nil, fault.New(fault.OutcomeUnknown, "connection reset")
						}
						if tt.reused && m.Method() != mcp.TasksGet {
							t.Errorf("%s was sent for another task", m.Method())
						}
						created := strings.Replace(tt.createdAt, "now", time.Now().Format(time.RFC3339), 1)
						return mcp.Answer("0", fmt.Appendf(nil, `{"status":"completed","createdAt":%q,"result":{}}`, created)), nil
					}
					if _, err := follower.Follow(t.Context(), description); (err != nil) != tt.reused {
						t.Errorf("Follow returned the error %v", err)
					}
				})
			})
		}
	}
}

func TestFollowerIdentifiesATaskBeforeItCancels(t *testing.T) {
	const first = "1999-01-01T00:00:00Z"
	for created, want := range map[string]bool{first: true, "now": true, "1999-01-01T00:00:05Z": false} {
		// The cancellation precedes a new owner's first poll, or interrupts the second one.
		for _, after := range []time.Duration{0, createdPrecision / 2} {
			synctest.Test(t, func(t *testing.T) {
				u, _ := UpstreamOf(fmt.Appendf(nil, `{"resultType":"task","taskId":"1","createdAt":%q}`, first), true)
				follower, canceled := Follower{Upstream: u}, false
				follower.Send = func(_ context.Context, m *mcp.Message, _ func(context.Context, *mcp.Message) (*mcp.Message, error)) (*mcp.Message, error) {
					canceled = canceled || m.Method() == mcp.TasksCancel
					stated := strings.Replace(created, "now", time.Now().Format(time.RFC3339), 1)
					return mcp.Answer("0", fmt.Appendf(nil, `{"status":"working","createdAt":%q}`, stated)), nil
				}
				ctx, stop := context.WithTimeout(t.Context(), after)
				defer stop()
				if _, err := follower.Follow(ctx, nil); err == nil || canceled != want {
					t.Errorf("createdAt %s, after %v: canceled is %t, error %v", created, after, canceled, err)
				}
			})
		}
	}
}
