package session

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A resultKind describes what happens on the stream of a call before its response.
type resultKind string

const (
	deliveredResult resultKind = "delivered"
	progressResult  resultKind = "with progress"
	missedResult    resultKind = "undelivered"
)

// resultStore is a node that only retains results.
type resultStore struct {
	*Sessions
	t *testing.T
}

func newResultStore(t *testing.T, bytes int64) resultStore {
	return resultStore{newSessions(idleNode{}, "a", Config{RingBytes: bytes}), t}
}

// finish runs a streamed call in the numbered session of user.
func (s resultStore) finish(user string, session int, kind resultKind, response *mcp.Message) *Call {
	stored := record.Session{ID: fmt.Sprint(user, session), Principal: record.Principal{Issuer: "idp", Subject: user}, Protocol: string(mcp.V20251125)}
	client := new(wire)
	c, err := s.OpenCall(s.t.Context(), &Live{Record: stored}, call1, client, CallOptions{})
	if err != nil {
		panic(err)
	}
	c.openNow()
	if kind == missedResult {
		client.hangUp()
	}
	if kind != deliveredResult {
		c.Notify(notification(1))
	}
	c.Finish(response)
	return c
}

func responseOfSize(bytes int) *mcp.Message {
	return mcp.Answer(call1, []byte(`{"x":"`+strings.Repeat("x", bytes)+`"}`))
}

// hasResponse reports whether a client that has only the first event can fetch the response.
func hasResponse(c *Call) bool {
	_, _, err := c.attach(1)
	return err == nil
}

func TestOtherUsersDoNotDisplaceASmallerShare(t *testing.T) {
	const limit = 1 << 20
	kinds := []resultKind{deliveredResult, progressResult, missedResult}
	floods := []struct{ users, sessions, calls, bytes int }{
		{1, 1, 30, limit / 16},
		{1, 3000, 3000, 1},
		{3, 30, 90, limit / 16},
	}
	for _, own := range kinds {
		for _, others := range kinds {
			for _, flood := range floods {
				t.Run(fmt.Sprint(own, ", ", others, flood), func(t *testing.T) {
					s := newResultStore(t, limit)
					small, response := responseOfSize(limit/32), responseOfSize(flood.bytes)
					before := s.finish("ann", 0, own, small)
					for i := range flood.calls {
						s.finish(strconv.Itoa(i%flood.users)+"-", i%flood.sessions, others, response)
					}
					after := s.finish("cat", 0, own, small)
					if !hasResponse(before) || !hasResponse(after) || s.events.bytes() > limit {
						t.Errorf("retained from before the flood: %t, and from after it: %t; %d bytes", hasResponse(before), hasResponse(after), s.events.bytes())
					}
				})
			}
		}
	}
}

func TestFullBudgetEvictsForEachNewUser(t *testing.T) {
	const limit = 1 << 20
	s := newResultStore(t, limit)
	response := responseOfSize(limit / 32)
	for i := range 40 {
		s.finish([]string{"bob", "dan"}[i%2], i, progressResult, response)
	}
	var calls []*Call
	for i := range 20 { // more than the reserve holds
		calls = append(calls, s.finish(fmt.Sprint("user", i, "-"), 0, progressResult, response))
	}
	if i := slices.IndexFunc(calls, func(c *Call) bool { return !hasResponse(c) }); i >= 0 {
		t.Errorf("the only result of user %d is lost", i)
	}
}

func TestUserAtALimitLosesTheOldestResult(t *testing.T) {
	for name, c := range map[string]struct{ limit, sessions, bytes int }{
		"user":    {1 << 20, 12, 100 << 10},
		"session": {DefaultRingBytes, 1, 6 << 20},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newResultStore(t, int64(c.limit))
				response := responseOfSize(c.bytes)
				var calls []*Call
				for i := range 12 {
					calls = append(calls, s.finish("bob", i%c.sessions, missedResult, response))
					time.Sleep(time.Second)
				}
				for i := range 12 {
					s.finish("bob", i%c.sessions, deliveredResult, response) // they displace none of the others
				}
				if hasResponse(calls[0]) || !hasResponse(calls[7]) || !hasResponse(calls[11]) {
					t.Errorf("retained: the oldest %t, a later one %t, the newest %t", hasResponse(calls[0]), hasResponse(calls[7]), hasResponse(calls[11]))
				}
			})
		})
	}
}

func TestEvictedAndExpiredResultsLeaveNothing(t *testing.T) {
	s := newResultStore(t, 1<<20)
	response := responseOfSize(50 << 10)
	var users sync.WaitGroup
	for user := range 6 {
		users.Go(func() {
			for i := range 100 {
				s.finish(fmt.Sprint(user, "-"), i%7, []resultKind{deliveredResult, progressResult}[i%2], response)
			}
		})
	}
	users.Wait()
	s.eachHub(func(h *hub) {
		h.sweep(time.Now())
		for _, st := range h.retained {
			if st.discarded {
				t.Error("an evicted stream remains after a sweep")
			}
		}
		h.sweep(time.Now().Add(2 * retentionPeriod))
	})
	if held := s.events.bytes() + s.events.delivered.Bytes() + s.events.others.Bytes(); held != 0 {
		t.Errorf("%d bytes are left", held)
	}
}

func TestHandoverIncludesEachUser(t *testing.T) {
	s := newResultStore(t, DefaultRingBytes)
	response := responseOfSize(1)
	own := s.finish("ann", 0, deliveredResult, response)
	for i := range maxAdopted + 1 {
		s.finish("bob", i/maxRetained, progressResult, response)
	}
	list := s.streamsToHandOver()
	if len(list) != maxAdopted || !slices.Contains(list, own.stream) {
		t.Errorf("%d streams are handed over, including the only stream of a user: %t", len(list), slices.Contains(list, own.stream))
	}
}
