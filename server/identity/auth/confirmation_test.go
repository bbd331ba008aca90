package auth

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

const day = 24 * time.Hour

// A confirmationTest has a user of the issuer small, who has the API token laptop.
type confirmationTest struct {
	*fixture
	t     *testing.T
	user  record.Principal
	token string
}

func newConfirmationTest(t *testing.T, version uint32, login Login) *confirmationTest {
	i := small()
	i.Groups = "groups"
	i.Login = login
	c := &confirmationTest{fixture: newFixtureOn(t, solo.NewAt(t, version), i), t: t}
	c.fakes().observe = func(o fsm.Observation) {
		c.replica.Must(t, self, &fsm.ObserveUsers{Observations: []fsm.Observation{o}})
	}
	c.user = c.authenticate(c.jwt("hr")).Principal
	c.token = c.fixture.token(t, record.Token{Name: "laptop", Principal: c.user, Limited: true})
	return c
}

// jwt returns a new JWT that is valid for a month.
func (c *confirmationTest) jwt(groups ...string) string {
	return small2JWT(c.t, func(f *forgery) {
		f.claims["groups"] = groups
		f.claims["iat"] = time.Now().Unix()
		f.claims["exp"] = time.Now().Add(30 * day).Unix()
	})
}

func (c *confirmationTest) authenticate(credentials string) exchange.Caller {
	c.t.Helper()
	caller, err := c.Authenticate(c.t.Context(), "", credentials, "/mcp")
	if err != nil {
		c.t.Fatal(err)
	}
	return caller
}

// wantAfter lets time pass, and checks whether the group hr grants to the API token. It must always restrict.
func (c *confirmationTest) wantAfter(d time.Duration, grants bool) {
	c.t.Helper()
	time.Sleep(d)
	caller := c.authenticate(c.token)
	hr := record.Subject{Kind: record.SubjectGroup, Issuer: c.user.Issuer, Name: "hr"}
	if got := caller.TokenUser().Match(hr) == exchange.Yes; got != grants || caller.Restricted(hr) == nil {
		c.t.Errorf("the group grants: %t, want %t; it restricts: %t", got, grants, caller.Restricted(hr) != nil)
	}
	if slices.Contains(caller.Confirmation().ExpiredGroups, "hr") == grants {
		c.t.Errorf("the unconfirmed groups are %q", caller.Confirmation().ExpiredGroups)
	}
}

// review runs the leader task briefly, and returns the text of its alarm.
func (c *confirmationTest) review() string {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 10*time.Second)
	defer cancel()
	if err := c.Confirm(ctx, 0); err != nil {
		c.t.Fatal(err)
	}
	r, err := c.reviewTokens(c.t.Context(), false)
	if err != nil {
		c.t.Fatal(err)
	}
	if r == nil {
		return ""
	}
	return r.problem()
}

func (c *confirmationTest) wantAlarm(want string) {
	c.t.Helper()
	if got := c.review(); !strings.Contains(got, want) || (got == "") != (want == "") {
		c.t.Errorf("the alarm is %q, want %q", got, want)
	}
}

func TestGroupsGrantOnlyWhileAJWTConfirmsThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newConfirmationTest(t, fsm.MaxVersion, Login{})
		unchanged := c.jwt("hr")
		for range 3 {
			c.wantAfter(3*day, true)
			c.wantAlarm("")
			c.authenticate(unchanged)
		}
		c.wantAfter(6*day, true)
		c.wantAlarm("will lose access")
		c.wantAfter(day, false)
		c.wantAlarm("have lost access (laptop)")
		c.authenticate(unchanged)
		c.wantAfter(rebindInterval, true)
	})
}

func TestAnOlderJWTConfirmsNoOtherGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newConfirmationTest(t, fsm.MaxVersion, Login{})
		older := c.jwt("staff")
		time.Sleep(time.Minute)
		c.authenticate(c.jwt("hr", "staff"))
		c.wantAfter(6*day, true)
		c.authenticate(older)
		c.wantAfter(2*day, false)
	})
}

func TestThePeriodForAConfirmationStartsAtTheUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newConfirmationTest(t, fsm.ConfirmationsSince-1, Login{})
		c.wantAfter(20*day, true)
		c.wantAlarm("")
		c.replica.Must(t, self, &fsm.SetClusterVersion{Version: fsm.ConfirmationsSince})
		c.wantAlarm("(laptop)")
		c.wantAfter(6*day, true)
		c.wantAlarm("(laptop)") // as at a new leader
		c.wantAfter(day, false)
	})
}

func TestOnlyAPersonsTokenStopsWithoutAConfirmation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newConfirmationTest(t, fsm.MaxVersion, Login{ClientID: "gateway"})
		service := c.fixture.token(t, record.Token{Name: "ci", Creators: []record.Principal{c.user}})
		time.Sleep(8 * day)
		c.authenticate(service)
		_, err := c.Authenticate(t.Context(), "", c.token, "/mcp")
		if fault.Of(err) != fault.Forbidden || !strings.Contains(fault.As(err).Hint, "signs in") {
			t.Errorf("the person's token: %v", err)
		}
		c.wantAlarm("have lost access (laptop)")
	})
}
