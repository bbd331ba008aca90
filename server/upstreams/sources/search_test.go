package sources

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

func TestSearchRanksOwnNamesFirst(t *testing.T) {
	var names []string
	for i := range 2 * maxEntries {
		names = append(names, fmt.Sprintf("io.github.dev%d/notes", i))
	}
	names = append(names, "io.github.z/mcp-github", "io.github.z/github-server", "io.github.z/GitHub", "io.github.z/wiki")
	s := New(nil, nil, inMemory(func(w http.ResponseWriter, r *http.Request) {
		var found []string
		for _, name := range names {
			if strings.Contains(strings.ToLower(name), r.FormValue("search")) {
				found = append(found, fmt.Sprintf(`{"name":%q,"version":"1"}`, name))
			}
		}
		start, _ := strconv.Atoi(r.FormValue("cursor"))
		end, next := len(found), ""
		if end > start+pageSize {
			end, next = start+pageSize, strconv.Itoa(start+pageSize)
		}
		fmt.Fprintf(w, `{"servers":[%s],"metadata":{"nextCursor":%q}}`, strings.Join(found[start:end], ","), next)
	}), nil, Config{})
	for query, want := range map[string][]string{
		"github":      {"io.github.z/GitHub", "io.github.z/github-server", "io.github.z/mcp-github", "io.github.dev0/notes"},
		"github wiki": {"io.github.z/wiki"},
	} {
		found, err := s.Search(t.Context(), []Source{{"big", record.Source{URL: "https://big"}}}, query)
		var got []string
		for _, e := range found.Items[:min(len(found.Items), len(want))] {
			got = append(got, e.Name)
		}
		if err != nil || !slices.Equal(got, want) || len(found.Items) > maxEntries {
			t.Errorf("%s: %d results that start with %q, %v", query, len(found.Items), got, err)
		}
	}
}

func TestOnlyARegistryReportsADeletion(t *testing.T) {
	replica, actor := solo.New(t), record.Principal{Issuer: record.NodeIssuer, Subject: solo.Node}
	spec, _ := record.Encode(&record.Source{URL: "https://catalog.example"})
	replica.Must(t, actor, &fsm.PutObject{Object: record.Object{Kind: record.SourceKind.ID, Name: "corp", Spec: spec}})
	for _, test := range []struct{ contentType, list, want string }{
		{"text/html", `{"servers":[]}`, ""},
		{"text/plain", "", ""},
		{"application/json", "", ""},
		{"application/json", `{"servers":[` + entry("1", "a") + `]}`, ""},
		{"application/json", `{"servers":[]}`, record.OriginDeleted},
	} {
		s := New(replica, nil, inMemory(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/v0.1/servers" && test.list != "" {
				fmt.Fprint(w, test.list)
				return
			}
			w.Header().Set("Content-Type", test.contentType)
			w.WriteHeader(http.StatusNotFound)
		}), nil, Config{})
		check, err := s.compare(t.Context(), &record.UpstreamOrigin{Source: "corp", Name: "com.example/wiki", Version: "1"})
		if check.Status != test.want || (err == nil) != (test.want != "") {
			t.Errorf("%+v: status %q, %v", test, check.Status, err)
		}
	}
}
