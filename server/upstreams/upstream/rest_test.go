package upstream_test

import (
	"context"
	"encoding/json"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

var restMethods = []string{"GET", "HEAD", "OPTIONS", "POST", "PUT", "DELETE"}

// A restAPI has one operation for each of restMethods, and one with a constant. It uses sockets, so that
// connections are reused.
type restAPI struct {
	*fixture
	url      string
	seenMu   sync.Mutex
	requests []string // except for probes

	guardsBase atomic.Bool // the handler also receives probes
}

// startREST returns an API below /v1. If proxied is set, it is also its own proxy, which makes the
// gateway use net/http.
func startREST(t *testing.T, proxied bool, credentials upstream.TestCredentials, handle http.HandlerFunc) *restAPI {
	api := new(restAPI)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1" {
			if api.guardsBase.Load() {
				handle(w, r)
			}
			return
		}
		api.seenMu.Lock()
		api.requests = append(api.requests, r.Method+" "+r.URL.RequestURI())
		api.seenMu.Unlock()
		handle(w, r)
	}))
	t.Cleanup(server.Close)
	config := upstream.TestConfig{Credentials: credentials, Operations: func(context.Context, *record.Upstream) (list []record.Operation, _ error) {
		const spec = `{"name":%q,"request":"%[1]s /{id}","arguments":{"id":{"in":"path"},"q":{"in":"query"},"Idempotency-Key":{"in":"header","value":"1"}}}`
		for _, method := range restMethods {
			list = append(list, record.Operation{Name: method, Spec: fmt.Appendf(nil, spec, method)})
		}
		const fixed = `{"name":"fixed","request":"GET /orders/{id}","arguments":{"id":{"in":"path"},"q":{"in":"query"},"tenant":{"in":"query","value":"north"}}}`
		return append(list, record.Operation{Name: "fixed", Spec: []byte(fixed)}), nil
	}}
	if proxied {
		config.Proxy = func(*url.URL) (*url.URL, error) { return url.Parse(server.URL) }
	}
	api.url = server.URL + "/v1"
	api.fixture = overSockets(t, nil, record.Upstream{URL: api.url}, config)
	api.change(func(u *record.Upstream) {
		if u.Transport = record.TransportREST; credentials != nil {
			u.Credential = "key"
		}
	})
	return api
}

func (api *restAPI) try(method, arguments string) (*mcp.Message, error) {
	return api.request(user("a"), mcp.ToolsCall, fmt.Sprintf(`{"name":%q,"arguments":%s}`, method, arguments), nil)
}

func (api *restAPI) result(method, arguments string) string {
	api.Helper()
	reply, err := api.try(method, arguments)
	if err != nil || reply.ID() != `"client-1"` {
		api.Fatalf("%s %s: got %v, %v", method, arguments, reply, err)
	}
	if parsed, err := mcp.Parse(reply.Bytes(), mcp.FromUpstream); err != nil || string(parsed.ResultSummary()) != string(reply.ResultSummary()) {
		api.Errorf("%s has the summary %s: %v", reply.Bytes(), reply.ResultSummary(), err)
	}
	return string(reply.Result())
}

// wantRequests checks the requests since its last call.
func (api *restAPI) wantRequests(want ...string) {
	api.Helper()
	api.seenMu.Lock()
	defer api.seenMu.Unlock()
	if !slices.Equal(api.requests, want) {
		api.Errorf("the API received %q, want %q", api.requests, want)
	}
	api.requests = nil
}

func TestRESTRequestsAreNeverRepeated(t *testing.T) {
	for _, proxied := range []bool{false, true} {
		for _, method := range restMethods {
			api := startREST(t, proxied, nil, func(w http.ResponseWriter, r *http.Request) {
				if len(r.TransferEncoding) > 0 || r.Header.Get("Idempotency-Key") != "1" || (r.Header["Content-Length"] != nil) != (method[0] == 'P') {
					t.Errorf("%s has the headers %v and the encoding %v", method, r.Header, r.TransferEncoding)
				}
				if r.URL.Path == "/v1/drop" {
					panic(http.ErrAbortHandler)
				}
				io.WriteString(w, "ok")
			})
			api.change(func(u *record.Upstream) { u.FallbackURLs = []string{api.url + "?fallback=1"} })
			api.result(method, `{"id":"open"}`)
			_, err := api.try(method, `{"id":"drop"}`)
			api.wantFault(err, fault.OutcomeUnknown)
			api.wantRequests(method+" /v1/open", method+" /v1/drop")
		}
	}
}

// endlessTokens has another token after every rejection.
type endlessTokens struct{ issued atomic.Int32 }

func (e *endlessTokens) Get(context.Context, string) (header, value string, err error) {
	return "Authorization", fmt.Sprint("Bearer token-", e.issued.Load()), nil
}

func (e *endlessTokens) Refused(_, _, _ string) bool { return e.issued.Add(1) > 0 }

func TestRESTRequestsAreResentOnlyOnceAfter401(t *testing.T) {
	for status, sends := range map[int]int{401: 2, 400: 1, 403: 1, 404: 1, 429: 1, 503: 1} {
		api := startREST(t, false, new(endlessTokens), func(w http.ResponseWriter, r *http.Request) {
			http.Error(w, "not for "+r.Header.Get("Authorization"), status)
		})
		if got := api.result("GET", `{"id":"a"}`); !strings.Contains(got, `"isError":true`) || !strings.Contains(got, "not for Bearer HIDDEN") {
			t.Errorf("HTTP %d: got %s", status, got)
		}
		api.wantRequests(slices.Repeat([]string{"GET /v1/a"}, sends)...)
	}
}

func TestRESTWriteIsNotResentAfterA401OfItsOwn(t *testing.T) {
	api := startREST(t, false, new(endlessTokens), func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) })
	for _, rejectsProbes := range []bool{false, true} {
		api.guardsBase.Store(rejectsProbes)
		api.result("POST", `{"id":"a"}`)
		api.wantRequests("POST /v1/a")
	}
}

func TestRESTWriteSurvivesAnExpiredToken(t *testing.T) {
	for sends, c := range map[int]upstream.Caller{1: approved("a"), 2: user("a")} {
		api := startREST(t, false, new(endlessTokens), func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Authorization") == "Bearer token-0" {
				http.Error(w, r.Method+" "+strings.ReplaceAll(r.URL.Path, "/", `\/`)+": the token has expired; "+r.Header.Get("Accept"), http.StatusUnauthorized)
			}
		})
		api.guardsBase.Store(true)
		reply, err := api.request(c, mcp.ToolsCall, `{"name":"POST","arguments":{"id":"a"}}`, nil)
		if err != nil || reply.UpstreamStatus() != 0 {
			t.Errorf("got %v, %v", reply, err)
		}
		api.wantRequests(slices.Repeat([]string{"POST /v1/a"}, sends)...)
	}
}

func TestRESTWriteIsNotResentIfItsTokenEndsWhileItRuns(t *testing.T) {
	api := startREST(t, false, new(endlessTokens), func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			http.Error(w, "saved, but not shared", http.StatusUnauthorized)
		} else if r.Header.Get("Authorization") == "Bearer token-0" {
			http.Error(w, "the token has expired", http.StatusUnauthorized)
		}
	})
	api.guardsBase.Store(true)
	api.result("POST", `{"id":"a"}`)
	api.wantRequests("POST /v1/a")
}

func TestRESTRedirectsStayBelowTheBaseURL(t *testing.T) {
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("a redirect left the origin") }))
	defer other.Close()
	for _, c := range []struct{ method, location, followed string }{
		{"GET", "/v1/new?key=the-key&page=2", "GET /v1/new?page=2&key=the-key"},
		{"GET", "new", "GET /v1/new?key=the-key"},
		{"GET", "/v1/old?key=the-key", ""},
		{"GET", "/v10/new", ""},
		{"GET", "/v1/%2e%2e/admin", ""},
		{"GET", other.URL + "/v1/new?key=the-key", ""},
		{"POST", "/v1/new", ""},
	} {
		api := startREST(t, false, &fixedSecret{Header: "query:key", Secret: "the-key"}, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/v1/old" {
				w.Header().Set("Location", c.location)
				w.WriteHeader(http.StatusTemporaryRedirect)
			}
		})
		if got := api.result(c.method, `{"id":"old"}`); strings.Contains(got, "Location") != (c.followed == "") || strings.Contains(got, "the-key") {
			t.Errorf("%v: got %s", c, got)
		}
		api.wantRequests(slices.DeleteFunc([]string{c.method + " /v1/old?key=the-key", c.followed}, func(s string) bool { return s == "" })...)
	}
}

func TestRESTRedirectsRetainTheQueryOfTheBaseURL(t *testing.T) {
	api := startREST(t, false, nil, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/old" {
			http.Redirect(w, r, "/v1/new?v=1", http.StatusFound)
		}
	})
	api.change(func(u *record.Upstream) { u.URL += "?tenant=a&v=1" })
	api.result("GET", `{"id":"old"}`)
	api.wantRequests("GET /v1/old?tenant=a&v=1", "GET /v1/new?tenant=a&v=1")
}

func TestArgumentsCannotChooseTheTargetOfARedirect(t *testing.T) {
	for _, c := range []struct {
		argument, location string
		followed           bool
	}{
		{"/v1/salaries?a=1", "/v1/salaries?a=1", false},
		{"salaries", "salaries", false},
		{"/v1/%/../salaries", "/v1/%25/../salaries", false},
		{"/v1/\t/../salaries", "/v1/%09/../salaries", false},
		{"%3F/../salaries", "%3F/../salaries", false},
		{"/v1/go%23/../salaries", "/v1/go%23/../salaries", false},
		{"", "/v1/new", true},
		{"A1", "/v1/A1", true},
	} {
		api := startREST(t, false, nil, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/v1/go" {
				w.Header().Set("Location", c.location)
				w.WriteHeader(http.StatusFound)
			}
		})
		if got := api.result("GET", fmt.Sprintf(`{"id":"go","q":%q}`, c.argument)); strings.Contains(got, "302") == c.followed {
			t.Errorf("%v: got %s", c, got)
		}
	}
}

func TestRESTExplainsARejectedSignature(t *testing.T) {
	api := startREST(t, false, nil, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v1/blob" {
			http.Redirect(w, r, "/v1/blob?sig=1", http.StatusFound)
		} else if r.URL.RawQuery != "sig=1" {
			w.WriteHeader(http.StatusForbidden)
		}
	})
	if got := api.result("fixed", `{"id":"7"}`); !strings.Contains(got, "without fixed query parameters") {
		t.Errorf("with a constant: got %s", got)
	}
	if got := api.result("GET", `{"id":"7"}`); !strings.Contains(got, "200") || strings.Contains(got, "fixed") {
		t.Errorf("without a constant: got %s", got)
	}
}

func TestArgumentsCannotShortenARedirect(t *testing.T) {
	api := startREST(t, false, nil, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/orders/signed" {
			http.Redirect(w, r, "/v1/blob/?sig=1", http.StatusFound)
		} else if !strings.HasSuffix(r.URL.Path, "/") { // like a server that builds the target from decoded values
			w.Header().Set("Location", r.URL.Path+"/?q="+r.FormValue("q")+"&tenant="+r.FormValue("tenant"))
			w.WriteHeader(http.StatusTemporaryRedirect)
		}
	})
	for arguments, want := range map[string][]string{
		`{"id":"7"}`:          {"GET /v1/orders/7?tenant=north", "GET /v1/orders/7/?q=&tenant=north"},
		`{"id":"7","q":"a#"}`: {"GET /v1/orders/7?q=a%23&tenant=north", "GET /v1/orders/7/?tenant=north&q=a"},
		`{"id":"signed"}`:     {"GET /v1/orders/signed?tenant=north", "GET /v1/blob/?tenant=north&sig=1"},
		`{"id":"7%2523#"}`:    {"GET /v1/orders/7%252523%23?tenant=north"},
		`{"id":"7#"}`:         {"GET /v1/orders/7%23?tenant=north"},
		`{"id":"7?x="}`:       {"GET /v1/orders/7%3Fx%3D?tenant=north"},
	} {
		api.result("fixed", arguments)
		api.wantRequests(want...)
	}
}

func TestRESTQueryKeysAreSentLastAndMasked(t *testing.T) {
	for _, key := range []string{"zq7plainkey", `zq7/a+b "c"&d==`, "zq7"} {
		api := startREST(t, false, &fixedSecret{Header: "query:api_key", Secret: key}, func(w http.ResponseWriter, r *http.Request) {
			if r.FormValue("api_key") != key || !strings.HasPrefix(r.URL.RawQuery, "q=1&api_key=") {
				t.Errorf("the query is %s", r.URL.RawQuery)
			}
			link := r.URL.String()
			w.Header().Set("Link", "<"+link+">")
			json.NewEncoder(w).Encode([]string{strings.ToLower(link), url.QueryEscape(link), html.EscapeString("api_key=" + key), "api_key=" + key})
		})
		for range 2 { // the second call takes the fast path
			if got := api.result("GET", `{"id":"a","q":1}`); strings.Contains(got, "zq7") || strings.Count(got, "HIDDEN") != 5 {
				t.Errorf("key %s: got %s", key, got)
			}
		}
		if got := api.result("GET", `{"id":"a","q":{"api_key":"mine"}}`); !strings.Contains(got, "would overwrite the credential") {
			t.Errorf("got %s", got)
		}
	}
}

func TestRESTCallsNeedTheDefinitionThatWasAuthorized(t *testing.T) {
	api := startREST(t, false, nil, func(http.ResponseWriter, *http.Request) {})
	list, err := api.request(user("a"), mcp.ToolsList, "{}", nil)
	var listed struct{ Tools []json.RawMessage }
	if err != nil || json.Unmarshal(list.Result(), &listed) != nil {
		t.Fatal(list, err)
	}
	caller := user("a")
	caller.Tool = listed.Tools[0]
	for method, want := range map[string]fault.Kind{"GET": 0, "DELETE": fault.Unavailable} {
		_, err := api.request(caller, mcp.ToolsCall, fmt.Sprintf(`{"name":%q,"arguments":{"id":"a"}}`, method), nil)
		api.wantFault(err, want)
	}
	api.wantRequests("GET /v1/a")
}

func TestRESTKeysInTheUserNameAreMasked(t *testing.T) {
	for _, secret := range []string{"zq7plainkey", "zq7plainkey:X", "zq7plainkey:api_token"} {
		key := &fixedSecret{Header: "Authorization", Secret: new(record.Credential).BasicValue(secret)}
		api := startREST(t, false, key, func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "for zq7plainkey") })
		if got := api.result("GET", `{"id":"a"}`); !strings.Contains(got, "for HIDDEN") {
			t.Errorf("%s: got %s", secret, got)
		}
	}
}

func TestRESTResponsesAreBounded(t *testing.T) {
	api := startREST(t, false, nil, func(w http.ResponseWriter, _ *http.Request) { w.Write(make([]byte, upstream.MaxMessage+1)) })
	_, err := api.try("GET", `{"id":"a"}`)
	api.wantFault(err, fault.OutcomeUnknown, "exceeds the limit")
}

func TestRESTConnectionIsNotReusedAfterA500(t *testing.T) {
	for _, proxied := range []bool{false, true} {
		api := startREST(t, proxied, nil, func(w http.ResponseWriter, r *http.Request) {
			w.WriteHeader(http.StatusInternalServerError)
			io.WriteString(w, r.RemoteAddr)
		})
		if first := api.result("GET", `{"id":"a"}`); api.result("GET", `{"id":"a"}`) == first {
			t.Errorf("with proxied %t, both calls used one connection: %s", proxied, first)
		}
	}
}

func TestRESTEndsAnEndlessStream(t *testing.T) {
	api := startREST(t, false, nil, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		io.WriteString(w, "data: 1\n\n")
		http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})
	if got := api.result("GET", `{"id":"a"}`); !strings.Contains(got, "data: 1") || !strings.Contains(got, "Incomplete") {
		t.Errorf("got %s", got)
	}
}

func TestRESTMasksHeadersByWhatTheyAre(t *testing.T) {
	for header, masked := range map[string]bool{
		"Api-Version": false, "X-Tenant": false, "X-Org-Id": false,
		"X-Tenant-Key": true, "X-Acme": true, "X-Acme,X-Other": true, "X-Tenant,X-Api-Key": false,
	} {
		secret := "northwind" + strings.Repeat("\nsecond-value", strings.Count(header, ","))
		api := startREST(t, false, &fixedSecret{Header: header, Secret: secret}, func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "northwind") })
		if got := api.result("GET", `{"id":"a"}`); strings.Contains(got, "HIDDEN") != masked {
			t.Errorf("%s: got %s", header, got)
		}
		if got := api.ups.SentSecrets(t.Context(), "up", user("a")); slices.Contains(got, "northwind") != masked {
			t.Errorf("%s: the detector looks for %q", header, got)
		}
	}
}

// A fixedSecret is the value of every credential.
type fixedSecret struct{ Header, Secret string }

func (s *fixedSecret) Get(context.Context, string) (header, value string, err error) {
	return strings.Join(record.HeaderNames(s.Header), ","), s.Secret, nil
}

func (*fixedSecret) Refused(_, _, _ string) bool { return false }
