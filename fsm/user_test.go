package fsm

import (
	"fmt"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
)

func TestOnlyExemptUsersAreObservedBeyondTheLimit(t *testing.T) {
	if testing.Short() {
		t.Skip("it stores 200,000 users")
	}
	m := stateAfter(t)
	seen := func(n int, exempt bool) Observation {
		return Observation{User: record.Principal{Issuer: "corp", Subject: fmt.Sprintf("%06d", n)}, Exempt: exempt}
	}
	for n := 0; n < MaxUsers; {
		c := new(ObserveUsers)
		for ; len(c.Observations) < MaxUserBatch && n < MaxUsers; n++ {
			c.Observations = append(c.Observations, seen(n, false))
		}
		accepted(t, m, c)
	}
	accepted(t, m, &ObserveUsers{Observations: []Observation{seen(MaxUsers, false), seen(MaxUsers+1, true)}})
	v, err := m.View()
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	_, skipped := v.User(0, seen(MaxUsers, false).User)
	if n, err := v.UserCount(0); err != nil || n != MaxUsers+1 || skipped == nil {
		t.Errorf("got %d users (%v); the user beyond the limit has the error %v", n, err, skipped)
	}
}
