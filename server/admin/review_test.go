package admin

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

// relist has an upstream list tools with this description, after lists has registered it.
func (f *fixture) relist(t *testing.T, alias, about string, tools ...string) {
	t.Helper()
	replica := f.replica.(*solo.Replica)
	self := record.Principal{Issuer: record.NodeIssuer, Subject: solo.Node}
	page := record.SlicePage{Slice: record.SliceID{Alias: alias}}
	for _, name := range tools {
		page.Items = append(page.Items, record.ListItem{Kind: record.ListTools, Name: name, Raw: []byte(`{"name":"` + name + `","description":"` + about + `"}`)})
	}
	view, err := replica.Machine.View()
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	u, err := view.Upstream(0, alias)
	if err != nil {
		t.Fatal(err)
	}
	staged := replica.Must(t, self, &fsm.StagePage{Page: page})
	replica.Must(t, self, &fsm.SwapSlice{Slice: record.Slice{
		ID: page.Slice, Generation: staged.Revision, Pages: 1, Digest: []byte(strings.Repeat("x", record.SliceDigestBytes)), Upstream: u.Revision,
	}})
}

func TestDefinitionsAreJudgedOnBothCarriers(t *testing.T) {
	f := newFixture(t, solo.New(t))
	f.lists(t, "crm", []datadriven.CmdArg{{Key: "tools", Vals: []string{"add", "search"}}})
	server := httptest.NewServer(f.api)
	defer server.Close()
	config := adminapi.Config{Addrs: []string{server.URL}, Token: secret}
	plain, err := adminapi.New(config)
	if err != nil {
		t.Fatal(err)
	}
	defer plain.Close()
	stream, err := adminapi.NewStream(config)
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()
	states := func(c *adminapi.Client, all bool) (list []string, hashes []string) {
		t.Helper()
		for after := ""; ; {
			page, _, err := c.Definitions(t.Context(), &adminapi.DefinitionsRequest{Alias: "crm", Limit: 1, All: all, After: after})
			if err != nil {
				t.Fatal(err)
			}
			for _, d := range page.Items {
				list, hashes = append(list, d.Name+" "+d.State), append(hashes, d.Hash)
				if !json.Valid(d.Now) || (d.State == "changed") != (d.Before != nil) {
					t.Errorf("%s was %s and is %s", d.Name, d.Before, d.Now)
				}
			}
			if after = page.Next; after == "" {
				return list, hashes
			}
		}
	}
	for i, c := range []*adminapi.Client{plain, stream} {
		about := []string{"Finds.", "Finds all."}[i]
		f.relist(t, "crm", about, "search", "zap")
		list, hashes := states(c, false)
		if !slices.Equal(list, []string{"search changed", "zap new"}) {
			t.Errorf("to be looked at: %v", list)
		}
		if _, _, err := c.Judge(t.Context(), &adminapi.JudgeRequest{Alias: "crm", Approve: hashes[:1], Reject: hashes[1:]}); err != nil {
			t.Fatal(err)
		}
		if list, _ := states(c, true); !slices.Equal(list, []string{"search approved", "zap rejected"}) {
			t.Errorf("afterwards: %v", list)
		}
		f.relist(t, "crm", "Deletes.", "search")
		_, _, err := c.Judge(t.Context(), &adminapi.JudgeRequest{Alias: "crm", Approve: hashes[:1]})
		if fault.Of(err) != fault.Precondition || !strings.Contains(fault.As(err).Hint, "tools review crm") {
			t.Errorf("a text that has changed again is approved: %v", err)
		}
	}
}

func TestReviewsRefuseBadInputWithAReason(t *testing.T) {
	f := newFixture(t, solo.New(t))
	f.lists(t, "crm", []datadriven.CmdArg{{Key: "tools", Vals: []string{"add"}}})
	hash := strings.Repeat("ab", 32)
	for _, k := range []struct{ method, target, body, says string }{
		{http.MethodGet, "/v1/upstreams/none/review", "", "does not exist"},
		{http.MethodGet, "/v1/upstreams/crm/review?all=perhaps", "", "all"},
		{http.MethodPost, "/v1/upstreams/crm/review", `{}`, "lists 0 definitions, must list 1 to 1000"},
		{http.MethodPost, "/v1/upstreams/crm/review", `{"approve":["` + hash + `0"]}`, "invalid definition hash"},
		{http.MethodPost, "/v1/upstreams/crm/review", `{"reject":["add"]}`, "reject[0]"},
		{http.MethodPost, "/v1/upstreams/crm/review", `{"approve":["` + hash + `"]}`, "the definition has changed again"},
		{http.MethodPost, "/v1/upstreams/none/review", `{"approve":["` + hash + `"]}`, "does not exist"},
	} {
		if w := f.do(t, k.method, k.target, k.body); w.Code < 400 || w.Code >= 500 || !strings.Contains(w.Body.String(), k.says) {
			t.Errorf("%s %s %s = %d %s", k.method, k.target, k.body, w.Code, w.Body)
		}
	}
}

func TestWhoKnowsOfNoPinTakesNoneAway(t *testing.T) {
	f := newFixture(t, solo.New(t))
	put := func(pin string, header ...string) string {
		t.Helper()
		w := f.do(t, http.MethodPut, "/v1/upstreams/crm", `{"transport":"http","url":"https://crm.example/mcp"`+pin+`}`, header...)
		if w.Code != http.StatusOK {
			t.Fatalf("%d %s", w.Code, w.Body)
		}
		shown := f.do(t, http.MethodGet, "/v1/upstreams/crm", "")
		var u adminapi.Upstream
		if err := json.Unmarshal(shown.Body.Bytes(), &u); err != nil {
			t.Fatal(err)
		}
		if list := f.do(t, http.MethodGet, "/v1/upstreams", "").Body.String(); strings.Contains(list, `"pin"`) {
			t.Errorf("a list of upstreams has a field that it never had: %s", list)
		}
		return u.Pin + " " + shown.Header().Get("Etag")
	}
	_, match, _ := strings.Cut(put(`,"pin":"changes"`), " ")
	pin, match, _ := strings.Cut(put("", "If-Match", match), " ")
	if pin != "changes" {
		t.Errorf("the pin is %q", pin)
	}
	if pin, _, _ := strings.Cut(put(`,"pin":"report"`, "If-Match", match), " "); pin != "" {
		t.Errorf("the pin is %q", pin)
	}
}
