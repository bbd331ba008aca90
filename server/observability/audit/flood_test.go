package audit

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// A floodedLog counts the events that unauthenticated requests cause.
type floodedLog struct {
	*Log
	events, requests uint64 // the requests that the events stand for
}

func newFloodedLog() *floodedLog {
	return &floodedLog{Log: &Log{anonymous: newFloodLimit(), proven: newFloodLimit()}}
}

// reject reports whether a request gets an event of its own.
func (l *floodedLog) reject(address, code string, holder record.Principal) bool {
	l.Message(&exchange.Message{
		Request: &exchange.Request{ID: "r", Remote: address}, Began: time.Now(), Rejection: &exchange.Rejection{Holder: holder},
		Outcome: exchange.Outcome{Result: exchange.Refused, Cause: code},
	}, "POST", "/mcp")
	return len(l.drain()) == 1
}

func (l *floodedLog) drain() []rawEvent {
	list, _ := l.queue.take(nil)
	for _, n := range list {
		l.events, l.requests = l.events+1, l.requests+max(n.times, 1)
	}
	return list
}

func (l *floodedLog) wait(d time.Duration) {
	time.Sleep(d)
	l.putSummaries(time.Now(), false)
	l.drain()
}

func TestALongFloodHidesNoOtherFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nobody := newFloodedLog(), record.Principal{}
		const seconds = 6 * 3600
		for range seconds {
			l.reject("192.0.2.1", callcause.Denied, nobody)
			l.reject("192.0.2.1", callcause.Denied, nobody)
			l.wait(time.Second)
		}
		if l.events > senderBurst+seconds {
			t.Errorf("%d events in %d seconds", l.events, seconds)
		}
		if l.reject("192.0.2.1", callcause.Denied, nobody) {
			t.Error("the flood still gets single events")
		}
		if !l.reject("192.0.2.2", callcause.Denied, nobody) || !l.reject("192.0.2.1", callcause.ForeignOrigin, nobody) {
			t.Error("the flood hides another address or another error")
		}
		l.putSummaries(time.Now(), true)
		if l.drain(); l.requests != 2*seconds+3 {
			t.Errorf("the events stand for %d requests, want %d", l.requests, 2*seconds+3)
		}
	})
}

func TestAFloodHidesNoOtherReasonForARejection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFloodedLog()
		for i := range 2 * senderBurst {
			check := "format"
			if i == 2*senderBurst-1 {
				check = "signature"
				l.drain()
			}
			l.Message(&exchange.Message{
				Request: &exchange.Request{Remote: "192.0.2.1"}, Began: time.Now(), Rejection: &exchange.Rejection{Reason: check},
				Outcome: exchange.Outcome{Result: exchange.Refused, Cause: callcause.Denied},
			}, "POST", "/mcp")
		}
		if len(l.drain()) != 1 {
			t.Error("the invalid signature has no event")
		}
	})
}

func TestAFloodFromManyAddressesFitsTheRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFloodedLog()
		l.anonymous.fit(&record.AuditSettings{MaxBytes: record.MinAuditBytes, MaxAge: uint64(time.Hour.Milliseconds())})
		for minute := range 60 {
			for i := range 1500 {
				l.reject(fmt.Sprintf("2001:db8::%x:%x", minute, i), callcause.Denied, record.Principal{})
			}
			if n := len(l.anonymous.senders); n > maxSenders+1 {
				t.Fatalf("%d senders are tracked", n)
			}
			if !l.reject("192.0.2.1", callcause.TokenExpired, alice.Principal) {
				t.Fatal("the flood hides a user's expired token")
			}
			l.wait(time.Minute)
		}
		if limit := uint64(60 + (record.MinAuditBytes/floodShare+floodBurst)/eventBytes); l.events > limit {
			t.Errorf("%d events, want at most %d", l.events, limit)
		}
	})
}
