package capacity

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

type alarm struct{ message atomic.Value }

func (a *alarm) Raise(_, message string) { a.message.Store(message) }

func (a *alarm) Clear(string) { a.message.Store("") }

func (a *alarm) after(d time.Duration) string {
	time.Sleep(d)
	synctest.Wait()
	return a.message.Load().(string)
}

func TestTenSecondsAtALimitRaiseTheAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, a := NewNode(Resources{}), new(alarm)
		go func() { _ = n.Run(t.Context(), a) }()
		l := n.NewLimiter(Bounds{Limit: ForwardedCalls, Common: 3})
		var holds [3]Hold
		for i, who := range []Holder{at("amy", "crm"), at("bob", "crm"), at("bob", "wiki")} {
			l.TryAcquire(&holds[i], who, 1)
		}
		if got := a.after(time.Minute); got != "" {
			t.Errorf("before a rejection: %s", got)
		}
		fill(l, at("eve", "wiki"))
		if got := a.after(9 * time.Second); got != "" {
			t.Errorf("after 9 s: %s", got)
		}
		want := `the limit on forwarded calls is reached (user corp#bob holds 2, upstream "crm" holds 2);`
		if got := a.after(time.Second); !strings.HasPrefix(got, want) {
			t.Errorf("after 10 s: %q", got)
		}
		holds[0].Release()
		if got := a.after(clearAfter); got != "" {
			t.Errorf("with room: %s", got)
		}
	})
}
