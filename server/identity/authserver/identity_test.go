package authserver

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/identity/users"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

func TestABrowserSessionFollowsNewerGroups(t *testing.T) {
	inWorld(t, corp, func(_ *testing.T, w *world) {
		w.provider.SetGroups("ann", "sales")
		tokens := w.signIn("ann")
		browser, _, err := w.identify("ann")
		w.check(err)
		w.wantCaller(browser.Credentials, "ann sales")
		w.provider.SetGroups("ann", "legal")
		w.wantOK(w.later(tokens))
		w.wantCaller(browser.Credentials, "ann legal")
	})
}

func TestABlockOfAFormerIDEndsASignIn(t *testing.T) {
	byObject := corp
	byObject.Subject = "oid"
	inWorld(t, byObject, func(_ *testing.T, w *world) {
		w.provider.EditClaims(func(_ string, c jwt.MapClaims) { c["oid"] = "object-" + c["sub"].(string) })
		ann, bob := w.signIn("ann"), w.signIn("bob")
		w.blockedFormerID.Store(new(oauthtest.Subject("ann")))
		w.want("a refresh", w.later(ann), "invalid_grant")
		w.wantOK(w.later(bob))
	})
}

func TestAnAlarmNamesTheWorkingTokensOfARejectedUser(t *testing.T) {
	inWorld(t, corp, func(t *testing.T, w *world) {
		w.signIn("ann")
		w.signIn("bob")
		ann, ci := w.principal("ann"), record.Principal{Issuer: record.TokenIssuer, Subject: "ci"}
		for i, token := range []record.Token{
			{Name: "by-ann", Principal: ci, Creators: []record.Principal{ann}},
			{Name: "expired", Principal: ci, Creators: []record.Principal{ann}, Expires: record.LogTimeAt(time.Now().Add(time.Minute))},
			{Name: "for-ann", Principal: ann},
			{Name: "for-bob", Principal: w.principal("bob")},
			{Name: "stopped", Principal: ci, Creators: []record.Principal{ann}},
		} {
			token.Declared, token.Hash = true, append(make([]byte, 31), byte(i))
			w.Must(t, node, &fsm.PutToken{Token: token})
		}
		tokenWorks := func(_ *fsm.View, t *record.Token) (bool, error) { return t.Name != "stopped", nil }
		d := users.New(w, w, tokenWorks, users.Config{Actor: node, Issuers: map[string]string{corp.Name: corp.Issuer}, Logger: slog.New(slog.DiscardHandler)})
		w.Watch(d.Changed)
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer stop()
		running.Go(func() { _ = d.Run(ctx) })
		wantAlarm := func(want string) {
			t.Helper()
			time.Sleep(5 * time.Second)
			synctest.Wait()
			stored, _ := w.alarms.Load(users.AlarmRejected)
			if got, _ := stored.(string); !strings.Contains(got, want) || (got == "") != (want == "") {
				t.Errorf("the alarm is %q, want %q", got, want)
			}
		}
		wantAlarm("")
		w.provider.EditClaims(func(_ string, c jwt.MapClaims) { c["sub"] = "somebody-else" })
		time.Sleep(auth.DefaultCheckInterval + time.Minute)
		w.accounts.StartCheck(ann, auth.DefaultCheckInterval)
		wantAlarm("(by-ann)")
		w.provider.EditClaims(func(string, jwt.MapClaims) {})
		w.signIn("ann")
		wantAlarm("")
	})
}

func TestARejectionStopsTheUsersTokensUntilTheNextSignIn(t *testing.T) {
	withUsers(t, corp, func(t *testing.T, w *world) {
		w.signIn("ann")
		ann := w.principal("ann")
		create := func(name string, user record.Principal) string {
			secret, err := w.auth.Keys().NewToken(name)
			w.check(err)
			w.Must(t, node, &fsm.PutToken{Token: record.Token{Name: name, Hash: secret.Hash, KeyID: secret.KeyID, Principal: user, Creators: []record.Principal{ann}}})
			return secret.Text
		}
		personal, service := create("laptop", ann), create("ci", record.Principal{Issuer: record.TokenIssuer, Subject: "ci"})
		running := w.authenticated(personal)
		w.provider.EditClaims(func(_ string, c jwt.MapClaims) { c["sub"] = "somebody-else" })
		time.Sleep(auth.DefaultCheckInterval + time.Minute)
		w.accounts.StartCheck(ann, auth.DefaultCheckInterval)
		time.Sleep(5 * time.Second)
		if _, err := w.auth.Authenticate(t.Context(), "", personal, "/mcp"); err == nil {
			t.Error("the token of a rejected user works")
		}
		if _, err := running.Cutoffs.Check(t.Context(), running); err == nil {
			t.Error("the call of a rejected user's token continues")
		}
		w.authenticated(service)
		w.provider.EditClaims(func(string, jwt.MapClaims) {})
		w.signIn("ann")
		w.authenticated(personal)
	})
}
