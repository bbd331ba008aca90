package useraccount

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
)

// watchOutcomes returns a function that checks the outcomes at an upstream since its last call.
func (w *world) watchOutcomes(upstream string) func(want ...string) {
	reported := make(chan string, 100)
	for _, n := range w.nodes {
		n.observer = func(alias string, user record.Principal, refresh bool, failure string, own bool) {
			if alias == upstream {
				reported <- fmt.Sprintf("%s refresh=%t failed=%t own=%t", user.Subject, refresh, failure != "", own)
			}
		}
	}
	return func(want ...string) {
		w.t.Helper()
		synctest.Wait()
		var got []string
		for len(reported) > 0 {
			got = append(got, <-reported)
		}
		if got = slices.Compact(got); !slices.Equal(got, want) {
			w.t.Errorf("got the outcomes %q, want %q", got, want)
		}
	}
}

func TestLoginsAndRefreshesReportTheirOutcomes(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		want := w.watchOutcomes("crm")
		w.login("ann")
		want("ann refresh=false failed=false own=false")
		time.Sleep(2 * time.Hour)
		w.check(w.call(0, "ann"))
		want("ann refresh=true failed=false own=false")

		w.rejectClient(true, http.StatusBadRequest, `{"error":"invalid_grant"}`)
		w.tryLogin("bob")
		want("bob refresh=false failed=true own=true")
		time.Sleep(2 * time.Hour)
		if w.call(0, "ann") == nil {
			t.Error("the refresh has succeeded")
		}
		want("ann refresh=true failed=true own=true")

		w.rejectClient(true, http.StatusBadGateway, "")
		w.tryLogin("bob")
		want("bob refresh=false failed=true own=false")
	})
}

// exchanger is an identity provider that ends every exchange with err.
type exchanger struct {
	Issuers
	err error
}

func (e exchanger) Exchange(context.Context, record.Principal, string, *record.Credential) (oauth.Token, error) {
	return oauth.Token{Access: "exchanged", Type: "Bearer"}, e.err
}

func TestExchangesReportTheirOutcomes(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.login("ann")
		account, err := w.nodes[0].Account(&w.upstream, principal("ann"), false)
		w.check(err)
		e, want := account.(*Account).exchangedFor(&record.Credential{Name: "wiki", Kind: record.CredentialExchange}), w.watchOutcomes("wiki")
		for err, outcomes := range map[error][]string{
			nil:              {"ann refresh=false failed=false own=false"},
			context.Canceled: nil,

			&oauth.Error{Status: http.StatusBadGateway}:                        {"ann refresh=false failed=true own=false"},
			&oauth.Error{Status: http.StatusBadRequest, Code: "access_denied"}: {"ann refresh=false failed=true own=true"},
		} {
			w.nodes[0].issuers = exchanger{err: err}
			e.exchange(t.Context(), "wiki")
			want(outcomes...)
		}
	})
}
