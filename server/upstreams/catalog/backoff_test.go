package catalog

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

func rejection(status string, wait time.Duration) error {
	return fault.New(fault.Overloaded, "no quota").WithDetail(mcp.DetailUpstreamStatus, status).After(wait)
}

func (s *story) wantListings(t *testing.T, after time.Duration, want int) {
	t.Helper()
	time.Sleep(after)
	if tools, got := s.tools(t), s.fakes.listings("a"); got != want || !slices.Equal(tools, []string{"a__x"}) {
		t.Errorf("%d listings and the tools %v, want %d listings and a__x", got, tools, want)
	}
}

// rejectOnce makes the upstream reject one listing. Rejected listings are not counted.
func (s *story) rejectOnce(t *testing.T, err error) {
	t.Helper()
	time.Sleep(2 * time.Second)
	s.fakes.change("a", func(f *fakeServer) {
		if e, ok := err.(*mcp.Error); ok { //nolint:errorlint // never wrapped
			f.refuse = map[string]*mcp.Error{mcp.ToolsList: e}
		} else {
			f.down = err
		}
	})
	s.fakes.say("a", mcp.ToolsListChanged)
	if v := s.slice(t, "a"); !strings.Contains(v.Err, "no quota") {
		t.Errorf("the error is %q", v.Err)
	}
	s.fakes.change("a", func(f *fakeServer) { f.down, f.refuse = nil, nil })
	s.fakes.say("a", mcp.ToolsListChanged)
}

func retryAfterDelaysListing(t *testing.T, s *story) {
	s.fakes.add("a", "x")
	revision := s.put(t, "a", 0, false)
	s.rejectOnce(t, mcp.FromFault(rejection("429", 2*time.Minute), ""))
	s.wantListings(t, 119*time.Second, 1)
	s.wantListings(t, 2*time.Second, 2)

	s.rejectOnce(t, rejection("503", 24*time.Hour))
	s.resign()
	s.lead(t, t.Context(), 1)
	defer s.resign()
	s.wantListings(t, mcp.MaxBackoff-2*time.Second, 2)
	s.wantListings(t, 3*time.Second, 3)

	s.rejectOnce(t, rejection("429", time.Hour))
	s.put(t, "a", revision, false)
	s.wantListings(t, listEvery, 4)
}

func rejectionBacksOff(t *testing.T, s *story) {
	credential := record.Credential{Name: "key", Kind: record.CredentialHeader, Secret: []byte("sealed")}
	revision := s.replica.Must(t, self, &fsm.PutCredential{Credential: credential}).Revision
	s.fakes.add("a", "x")
	s.replica.Must(t, self, &fsm.PutUpstream{Upstream: record.Upstream{Alias: "a", Transport: record.TransportHTTP, URL: "http://a.example", Credential: "key"}})
	s.rejectOnce(t, rejection("401", 0))
	s.wantListings(t, 3*time.Second, 1)
	s.wantListings(t, 6*time.Second, 2)

	s.rejectOnce(t, rejection("403", time.Hour))
	revision = s.replica.Must(t, self, &fsm.SealCredential{Name: "key", IfRevision: revision, Secret: []byte("resealed")}).Revision
	s.wantListings(t, time.Minute, 2)
	s.replica.Must(t, self, &fsm.PutCredential{Credential: credential, IfRevision: revision})
	s.wantListings(t, listEvery, 3)
}

func undeclaredListsAreListed(t *testing.T, s *story) {
	broken := &mcp.Error{Code: mcp.CodeInternal, Message: "unknown method"}
	for alias, c := range map[string]struct {
		initialize, want string
		tools, prompts   int
	}{
		"missing":  {`{}`, `{"tools":{},"prompts":{}}`, 1, 1},
		"null":     {`{"capabilities":null}`, `{"tools":{},"prompts":{}}`, 1, 1},
		"empty":    {`{"capabilities":{}}`, `{"tools":{},"prompts":{}}`, 1, 1},
		"logging":  {`{"capabilities":{"logging":{}}}`, `{"logging":{},"tools":{},"prompts":{}}`, 1, 1},
		"member":   {`{"capabilities":{"tools":null,"prompts":{}}}`, `{"tools":{},"prompts":{}}`, 1, 1},
		"declared": {`{"capabilities":{"prompts":{}}}`, `{"prompts":{}}`, 0, 1},
	} {
		s.fakes.add(alias, "x")
		s.fakes.change(alias, func(f *fakeServer) {
			f.initialize, f.others = c.initialize, map[string][]string{mcp.PromptsList: {`{"name":"p"}`}}
			f.refuse = map[string]*mcp.Error{mcp.ResourcesList: broken}
		})
		s.put(t, alias, 0, false)
		v := s.slice(t, alias)
		declared := mcp.Field(v.Declare([]byte(c.initialize)), "capabilities")
		if v.Err != "" || len(v.Items(Tool)) != c.tools || len(v.Items(Prompt)) != c.prompts || string(declared) != c.want {
			t.Errorf("%s: %+v declares %s", alias, v, declared)
		}
	}
	all := map[string]*mcp.Error{mcp.ToolsList: broken, mcp.PromptsList: broken, mcp.ResourcesList: broken, mcp.TemplatesList: broken}
	s.fakes.change("empty", func(f *fakeServer) { f.refuse = all })
	s.fakes.say("empty", mcp.ToolsListChanged)
	time.Sleep(2 * listEvery)
	if v := s.slice(t, "empty"); v.Err != "" || len(v.Items(Tool)) != 1 {
		t.Errorf("after all lists failed: %+v", v)
	}
}
