package demo

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/internal/net/sse"
)

//lint:file-ignore SA1019 sampling and logging are deprecated, and offered as long as clients have them

// serve starts a server.
func serve(t *testing.T) (*Server, string) {
	s := New()
	web := httptest.NewServer(s)
	t.Cleanup(web.Close)
	t.Cleanup(s.Close)
	return s, web.URL + "/mcp"
}

// A client is the official one, with what it was told.
type client struct {
	*mcp.ClientSession
	updated  chan string // URIs of resources
	changed  chan string // lists
	progress chan float64
	logged   chan string
}

// told is a place for more notifications than a test makes.
func told[T any]() chan T { return make(chan T, 100) }

// connect opens a client that speaks one revision.
func connect(t *testing.T, url, revision string, options mcp.ClientOptions) *client {
	t.Helper()
	return connectBy(t, &mcp.StreamableClientTransport{Endpoint: url}, revision, options)
}

func connectBy(t *testing.T, transport mcp.Transport, revision string, options mcp.ClientOptions) *client {
	t.Helper()
	c := &client{updated: told[string](), changed: told[string](), progress: told[float64](), logged: told[string]()}
	options.ResourceUpdatedHandler = func(_ context.Context, r *mcp.ResourceUpdatedNotificationRequest) { c.updated <- r.Params.URI }
	options.ResourceListChangedHandler = func(context.Context, *mcp.ResourceListChangedRequest) { c.changed <- "resources" }
	options.ProgressNotificationHandler = func(_ context.Context, r *mcp.ProgressNotificationClientRequest) { c.progress <- r.Params.Progress }
	options.LoggingMessageHandler = func(_ context.Context, r *mcp.LoggingMessageRequest) { c.logged <- r.Params.Data.(string) }
	var err error
	c.ClientSession, err = mcp.NewClient(&mcp.Implementation{Name: "t", Version: "1"}, &options).
		Connect(t.Context(), transport, &mcp.ClientSessionOptions{ProtocolVersion: revision})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	if got := c.InitializeResult().ProtocolVersion; got != revision {
		t.Fatalf("speaks %s, want %s", got, revision)
	}
	return c
}

// said is the text of a tool's result, as JSON with what is structured; an error in words.
func (c *client) said(t *testing.T, tool string, arguments any) string {
	t.Helper()
	params := &mcp.CallToolParams{Name: tool, Arguments: arguments}
	params.SetProgressToken("p")
	result, err := c.CallTool(t.Context(), params)
	if err != nil {
		return "error: " + err.Error()
	}
	var text strings.Builder
	for _, content := range result.Content {
		text.WriteString(content.(*mcp.TextContent).Text)
	}
	if result.IsError {
		return "refused: " + text.String()
	}
	return text.String()
}

// everyRevision runs a test with a client of each.
func everyRevision(t *testing.T, options mcp.ClientOptions, test func(t *testing.T, c *client)) {
	for _, revision := range mcp.SupportedProtocolVersions() {
		t.Run(revision, func(t *testing.T) {
			_, url := serve(t)
			test(t, connect(t, url, revision, options))
		})
	}
}

type object map[string]any

func TestEveryRevisionAnswersTheSame(t *testing.T) {
	everyRevision(t, mcp.ClientOptions{}, func(t *testing.T, c *client) {
		if _, err := c.ListTools(t.Context(), nil); err != nil { // says which arguments headers repeat
			t.Fatal(err)
		}
		for _, test := range []struct {
			tool      string
			arguments object
			want      string
		}{
			{"add", object{"a": 2, "b": 0.5}, `{"sum":2.5}`},
			{"add", object{"a": "2"}, "refused: "},
			{"add", object{"a": 1.7e308, "b": 1.7e308}, "refused: the sum is too large"},
			{"echo", object{"text": "é\n"}, "é\n"},
			{"slow", object{"steps": 2, "delay_ms": 0}, "took 2 steps"},
			{"slow", object{"steps": 1000}, "refused: "},
			{"count", object{"key": "a b"}, `{"calls":1,"key":"a b","key_calls":1}`},
			{"count", nil, `{"calls":2,"key":"","key_calls":1}`},
			{"count", object{"key": strings.Repeat("k", 65)}, "refused: "},
			{"write_note", object{"text": "x"}, "wrote demo://note/welcome"},
			{"write_note", object{"name": "A", "text": "x"}, "refused: "},
			{"write_note", object{"text": strings.Repeat("x", 4097)}, "refused: "},
			{"nothing", nil, "error: "},
		} {
			if got := c.said(t, test.tool, test.arguments); !strings.HasPrefix(got, test.want) {
				t.Errorf("%s %v says %q, want %q", test.tool, test.arguments, got, test.want)
			}
		}
		for uri, want := range map[string]string{"demo://note/welcome": "x", "demo://count/a%20b": "1", "demo://count/none": "0", "demo://clock": time.Now().UTC().Format("2006")} {
			result, err := c.ReadResource(t.Context(), &mcp.ReadResourceParams{URI: uri})
			if err != nil || !strings.HasPrefix(result.Contents[0].Text, want) {
				t.Errorf("%s is %+v, %v, want %s", uri, result, err, want)
			}
		}
		for _, uri := range []string{"demo://none", "demo://note/none", "demo://count/%"} {
			_, err := c.ReadResource(t.Context(), &mcp.ReadResourceParams{URI: uri})
			if e, ok := errors.AsType[*jsonrpc.Error](err); !ok || !strings.Contains(string(e.Data), uri) {
				t.Errorf("%s: %v", uri, err)
			}
		}
	})
}

func TestEveryRevisionListsTheSame(t *testing.T) {
	everyRevision(t, mcp.ClientOptions{}, func(t *testing.T, c *client) {
		var names []string
		for tool, err := range c.Tools(t.Context(), nil) {
			if err != nil {
				t.Fatal(err)
			}
			names = append(names, tool.Name)
		}
		for resource, err := range c.Resources(t.Context(), nil) {
			if err != nil {
				t.Fatal(err)
			}
			names = append(names, resource.URI)
		}
		for template, err := range c.ResourceTemplates(t.Context(), nil) {
			if err != nil {
				t.Fatal(err)
			}
			names = append(names, template.URITemplate)
		}
		for prompt, err := range c.Prompts(t.Context(), nil) {
			if err != nil {
				t.Fatal(err)
			}
			names = append(names, prompt.Name)
		}
		const want = "add confirm count echo slow summarize write_note demo://clock demo://note/welcome demo://count/{key} demo://note/{name} haiku review"
		if got := strings.Join(names, " "); got != want {
			t.Errorf("lists %s, want %s", got, want)
		}
	})
}

func TestPromptsAreCompleted(t *testing.T) {
	everyRevision(t, mcp.ClientOptions{}, func(t *testing.T, c *client) {
		result, err := c.GetPrompt(t.Context(), &mcp.GetPromptParams{Name: "review", Arguments: map[string]string{"language": "go", "code": "x"}})
		if err != nil || !strings.Contains(result.Messages[0].Content.(*mcp.TextContent).Text, "written in go:\n\nx") {
			t.Errorf("review: %+v, %v", result, err)
		}
		if _, err := c.GetPrompt(t.Context(), &mcp.GetPromptParams{Name: "review"}); err == nil {
			t.Error("review needs no language")
		}
		for _, test := range []struct {
			ref       mcp.CompleteReference
			name, has string
			want      string
		}{
			{mcp.CompleteReference{Type: "ref/prompt", Name: "review"}, "language", "e", "erlang elixir"},
			{mcp.CompleteReference{Type: "ref/resource", URI: "demo://note/{name}"}, "name", "", "welcome"},
			{mcp.CompleteReference{Type: "ref/prompt", Name: "haiku"}, "language", "e", "error"},
		} {
			got := "error"
			if result, err := c.Complete(t.Context(), &mcp.CompleteParams{Ref: &test.ref, Argument: mcp.CompleteParamsArgument{Name: test.name, Value: test.has}}); err == nil {
				got = strings.Join(result.Completion.Values, " ")
			}
			if got != test.want {
				t.Errorf("%s%s %s %q: %s, want %s", test.ref.Name, test.ref.URI, test.name, test.has, got, test.want)
			}
		}
	})
}

func TestProgressComesBeforeTheAnswer(t *testing.T) {
	everyRevision(t, mcp.ClientOptions{}, func(t *testing.T, c *client) {
		c.said(t, "slow", object{"steps": 3, "delay_ms": 0})
		for want := range 3 {
			if got := <-c.progress; got != float64(want+1) {
				t.Errorf("progress %v, want %d", got, want+1)
			}
		}
	})
}

func TestTheUserAndTheModelAreAsked(t *testing.T) {
	answer := &mcp.ElicitResult{Action: "accept", Content: object{"ok": true}}
	question := ""
	options := mcp.ClientOptions{
		ElicitationHandler: func(_ context.Context, r *mcp.ElicitRequest) (*mcp.ElicitResult, error) {
			question = r.Params.Message
			return answer, nil
		},
		CreateMessageHandler: func(_ context.Context, r *mcp.CreateMessageRequest) (*mcp.CreateMessageResult, error) {
			if strings.HasSuffix(r.Params.Messages[0].Content.(*mcp.TextContent).Text, "secret") {
				return nil, &jsonrpc.Error{Code: codeDeclined, Message: "no"}
			}
			return &mcp.CreateMessageResult{Role: "assistant", Model: "m", Content: &mcp.TextContent{Text: "short"}}, nil
		},
	}
	everyRevision(t, options, func(t *testing.T, c *client) {
		for want, given := range map[string]*mcp.ElicitResult{
			"the user said yes":                {Action: "accept", Content: object{"ok": true}},
			"the user said no":                 {Action: "accept", Content: object{"ok": false}},
			"the user did not answer: decline": {Action: "decline"},
		} {
			answer = given
			if got := c.said(t, "confirm", object{"question": "Sure?"}); got != want || question != "Sure?" {
				t.Errorf("confirm asks %q and says %q, want %q", question, got, want)
			}
		}
		if got := c.said(t, "summarize", object{"text": "long"}); got != "short" {
			t.Errorf("summarize says %q", got)
		}
		if got := c.said(t, "summarize", object{"text": "secret"}); c.InitializeResult().ProtocolVersion < modern && got != "refused: the client declined: no" {
			t.Errorf("declined, summarize says %q", got)
		}
	})
}

func TestAClientIsAskedOnlyWhatItDeclared(t *testing.T) {
	everyRevision(t, mcp.ClientOptions{}, func(t *testing.T, c *client) {
		for tool, needs := range map[string]string{"confirm": `{"elicitation":{"form":{}}}`, "summarize": `{"sampling":{}}`} {
			if got := c.said(t, tool, object{"text": "x"}); !strings.Contains(got, needs) {
				t.Errorf("%s says %q, want %s in it", tool, got, needs)
			}
		}
	})
}

// TestAnAnswerBelongsToItsQuestion repeats a call as a modern client does, by hand.
func TestAnAnswerBelongsToItsQuestion(t *testing.T) {
	_, url := serve(t)
	c := connect(t, url, modern, mcp.ClientOptions{
		MultiRoundTrip:     &mcp.MultiRoundTripOptions{Disabled: true},
		ElicitationHandler: func(context.Context, *mcp.ElicitRequest) (*mcp.ElicitResult, error) { return nil, nil },
	})
	call := func(question, state string, answers mcp.InputResponseMap) (*mcp.CallToolResult, error) {
		return c.CallTool(t.Context(), &mcp.CallToolParams{Name: "confirm", Arguments: object{"question": question}, RequestState: state, InputResponses: answers})
	}
	asked, err := call("Sure?", "", nil)
	if err != nil || asked.InputRequests["confirm"] == nil {
		t.Fatalf("the first answer is %+v, %v", asked, err)
	}
	yes := mcp.InputResponseMap{"confirm": &mcp.ElicitResult{Action: "accept", Content: object{"ok": true}}}
	if result, err := call("Sure?", asked.RequestState, yes); err != nil || result.Content[0].(*mcp.TextContent).Text != "the user said yes" {
		t.Errorf("the second answer is %+v, %v", result, err)
	}
	for name, forged := range map[string]func() (*mcp.CallToolResult, error){
		"another question": func() (*mcp.CallToolResult, error) { return call("Delete all?", asked.RequestState, yes) },
		"no state":         func() (*mcp.CallToolResult, error) { return call("Sure?", "", yes) },
		"another state":    func() (*mcp.CallToolResult, error) { return call("Sure?", "0"+asked.RequestState, yes) },
		"no answer":        func() (*mcp.CallToolResult, error) { return call("Sure?", asked.RequestState, nil) },
	} {
		if result, err := forged(); err == nil {
			t.Errorf("%s: %+v", name, result)
		}
	}
}

func TestChangesReachWhoeverListens(t *testing.T) {
	everyRevision(t, mcp.ClientOptions{}, func(t *testing.T, c *client) {
		if err := c.Subscribe(t.Context(), &mcp.SubscribeParams{URI: "demo://note/welcome"}); err != nil {
			t.Fatal(err)
		}
		for heard := false; !heard; { // a modern client does not wait until the server has heard of it
			c.said(t, "write_note", object{"text": "x"})
			select {
			case uri := <-c.updated:
				heard = uri == "demo://note/welcome"
			case <-time.After(10 * time.Millisecond):
			}
		}
		if c.InitializeResult().ProtocolVersion == modern {
			return // the official client listens to changes of lists only as it connects
		}
		c.said(t, "write_note", object{"name": "new", "text": "x"})
		<-c.changed
		if err := c.Subscribe(t.Context(), &mcp.SubscribeParams{URI: "demo://note/none"}); err == nil {
			t.Error("subscribed to a note that is not there")
		}
	})
}

func TestTheClockIsTold(t *testing.T) {
	s, url := serve(t)
	c := connect(t, url, "2025-11-25", mcp.ClientOptions{})
	if err := c.Subscribe(t.Context(), &mcp.SubscribeParams{URI: clockURI}); err != nil {
		t.Fatal(err)
	}
	s.step(time.Now())
	if uri := <-c.updated; uri != clockURI {
		t.Errorf("heard of %s", uri)
	}
}

// TestListenGrantsWhatThereIs listens by hand, to see what the server promises and how it ends.
func TestListenGrantsWhatThereIs(t *testing.T) {
	s, url := serve(t)
	const listen = `{"jsonrpc":"2.0","id":7,"method":"subscriptions/listen","params":{
		"notifications":{"resourcesListChanged":true,"resourceSubscriptions":["demo://note/welcome","demo://none"]},
		"_meta":{"io.modelcontextprotocol/protocolVersion":"2026-07-28","io.modelcontextprotocol/clientCapabilities":{}}}}`
	r := request(t, http.MethodPost, url, listen, "Mcp-Protocol-Version", modern, "Mcp-Method", "subscriptions/listen")
	events := sse.NewReader(r.Body, maxBody)
	next := func(want string) {
		t.Helper()
		if e, err := events.Next(); err != nil || !strings.Contains(string(e.Data), want) {
			t.Errorf("%s, %v, want %s in it", e.Data, err, want)
		}
	}
	next(`"notifications":{"resourcesListChanged":true,"resourceSubscriptions":["demo://note/welcome"]}`)
	if err := s.putNote("new", "x"); err != nil {
		t.Fatal(err)
	}
	next("notifications/resources/list_changed")
	s.Close()
	next(`"result":{`)
}

func TestLogMessagesFollowTheLevel(t *testing.T) {
	_, url := serve(t)
	c := connect(t, url, "2025-11-25", mcp.ClientOptions{})
	c.said(t, "add", object{"a": 1, "b": 2})
	if err := c.SetLoggingLevel(t.Context(), &mcp.SetLoggingLevelParams{Level: "debug"}); err != nil {
		t.Fatal(err)
	}
	c.said(t, "echo", object{"text": "x"})
	if got := <-c.logged; got != "calling echo" {
		t.Errorf("logged %q", got)
	}
}

// A breaking connection is lost once a call has reported its first progress.
type breaking struct{ io.ReadCloser }

func (b *breaking) Read(p []byte) (int, error) {
	if b.ReadCloser == nil {
		return 0, io.ErrUnexpectedEOF
	}
	n, err := b.ReadCloser.Read(p)
	if strings.Contains(string(p[:n]), `"progress":1,`) {
		b.ReadCloser.Close()
		b.ReadCloser = nil
	}
	return n, err
}

func (b *breaking) Close() error {
	if b.ReadCloser == nil {
		return nil
	}
	return b.ReadCloser.Close()
}

type breakingTransport struct{}

func (breakingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := http.DefaultTransport.RoundTrip(r)
	if err == nil {
		response.Body = &breaking{response.Body}
	}
	return response, err
}

func TestACallGoesOnWithoutItsConnectionAndIsResumed(t *testing.T) {
	_, url := serve(t)
	c := connectBy(t, &mcp.StreamableClientTransport{Endpoint: url, HTTPClient: &http.Client{Transport: breakingTransport{}}}, "2025-11-25", mcp.ClientOptions{})
	if got := c.said(t, "slow", object{"steps": 4, "delay_ms": 20}); got != "took 4 steps" {
		t.Errorf("slow says %q", got)
	}
	for want := range 4 {
		if got := <-c.progress; got != float64(want+1) {
			t.Errorf("progress %v, want %d", got, want+1)
		}
	}
}

// running is a client whose call takes a minute; answered gets what comes of it.
func running(t *testing.T, url string) (c *client, answered chan string) {
	t.Helper()
	c, answered = connect(t, url, "2025-11-25", mcp.ClientOptions{}), make(chan string, 1)
	if err := c.SetLoggingLevel(t.Context(), &mcp.SetLoggingLevelParams{Level: "debug"}); err != nil {
		t.Fatal(err)
	}
	go func() { answered <- c.said(t, "slow", object{"steps": 1, "delay_ms": 60_000}) }() // ends with the server
	<-c.logged
	return c, answered
}

func TestCloseEndsEverything(t *testing.T) {
	s, url := serve(t)
	_, answered := running(t, url)
	s.Close()
	if got := <-answered; got != "refused: the server is stopping" {
		t.Errorf("the call says %q", got)
	}
	if r := request(t, http.MethodPost, url, ping); r.StatusCode != http.StatusServiceUnavailable {
		t.Errorf("after Close: %d", r.StatusCode)
	}
}

func TestADeleteEndsTheCallsOfItsSession(t *testing.T) {
	_, url := serve(t)
	c, answered := running(t, url)
	if r := request(t, http.MethodDelete, url, "", "Mcp-Session-Id", c.ID()); r.StatusCode != http.StatusNoContent {
		t.Errorf("DELETE: %d", r.StatusCode)
	}
	<-answered
	if r := request(t, http.MethodPost, url, ping, "Mcp-Session-Id", c.ID()); r.StatusCode != http.StatusNotFound {
		t.Errorf("after DELETE: %d", r.StatusCode)
	}
}

func TestIdleSessionsAreForgotten(t *testing.T) {
	s, url := serve(t)
	idle := connectBy(t, &mcp.StreamableClientTransport{Endpoint: url, DisableStandaloneSSE: true}, "2025-11-25", mcp.ClientOptions{})
	busy, _ := running(t, url)
	s.step(time.Now().Add(2 * idleAfter))
	if err := idle.Ping(t.Context(), nil); err == nil {
		t.Error("the idle session answers")
	}
	if err := busy.Ping(t.Context(), nil); err != nil {
		t.Errorf("the busy session answers %v", err)
	}
}

func TestStoresAreBounded(t *testing.T) {
	var n counter
	for i := range maxKeys {
		_, _ = n.add(strconv.Itoa(i))
	}
	if _, err := n.add("one more"); err == nil {
		t.Error("a counter took a key above its limit")
	}
	if c, err := n.add("0"); err != nil || c.KeyCalls != 2 {
		t.Error("a full counter does not count what it knows")
	}
	var texts notes
	for i := range maxNotes {
		if _, err := texts.put(strconv.Itoa(i), "x"); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := texts.put("one-more", "x"); err == nil {
		t.Error("a note above the limit was taken")
	}
	all := sessions{ctx: t.Context()}
	for i := range maxSessions {
		if err := all.Open(t.Context(), strconv.Itoa(i), ""); err != nil {
			t.Fatal(err)
		}
	}
	if err := all.Open(t.Context(), "one more", ""); err == nil {
		t.Error("a session above the limit was opened")
	}
}

// TestEventsAreKeptForAWhile holds the event store to what the SDK expects of one.
func TestEventsAreKeptForAWhile(t *testing.T) {
	all := sessions{ctx: t.Context()}
	after := func(id, name string, number int) string {
		var events []string
		for event, err := range all.After(t.Context(), id, name, number) {
			if err != nil {
				return "gone"
			}
			events = append(events, string(event))
		}
		return strings.Join(events, " ")
	}
	want := func(id, name string, number int, want string) {
		t.Helper()
		if got := after(id, name, number); got != want {
			t.Errorf("%s %s after %d: %.40q, want %q", id, name, number, got, want)
		}
	}
	open := func(name string) error { return all.Open(t.Context(), "s", name) }
	add := func(name string, events ...string) {
		for _, event := range events {
			if err := all.Append(t.Context(), "s", name, []byte(event)); err != nil {
				t.Errorf("%s %s: %v", name, event, err)
			}
		}
	}
	_, _ = open(""), open("call")
	add("call", "a", "b", "c")
	want("s", "call", 0, "b c")
	want("s", "call", 2, "")
	want("other", "call", 0, "gone")
	want("s", "other", 0, "gone")
	for range maxEvents {
		add("call", "x")
	}
	want("s", "call", 1, "gone")
	want("s", "call", maxEvents+1, "x")

	// Who listens for the first time, or anew, gets what nobody has heard.
	add("", "d", "e")
	want("s", "", -1, "d e")
	_, leave := all.enter(&http.Request{Method: http.MethodGet, Header: http.Header{"Mcp-Session-Id": {"s"}}})
	leave()
	add("", "f")
	want("s", "", 1, "f")
	want("s", "", -1, "f")
	add("", "g")
	want("s", "", 0, "g")

	// A call that runs keeps its stream; one that was answered makes room.
	add("call", `{"jsonrpc":"2.0","id":1,"result":{}}`)
	for i := range maxStreams - 1 {
		if err := open(strconv.Itoa(i)); err != nil {
			t.Fatal(err)
		}
	}
	want("s", "call", maxEvents, "gone")
	want("s", "0", 0, "")
	if err := open("one more"); err == nil {
		t.Error("a session runs more calls than its limit")
	}
	if err := all.SessionClosed(t.Context(), "s"); err != nil {
		t.Error(err)
	}
	want("s", "0", 0, "gone")
}

const ping = `{"jsonrpc":"2.0","id":1,"method":"ping"}`

func TestOnlyThisMachineIsAnswered(t *testing.T) {
	_, url := serve(t)
	for _, test := range []struct {
		header, value string
		status        int
	}{
		{"Origin", "https://evil.example", http.StatusForbidden},
		{"Origin", "null", http.StatusForbidden},
		{"Host", "evil.example", http.StatusForbidden},
		{"Host", "127.0.0.1.evil.example", http.StatusForbidden},
		{"Origin", "http://localhost:3000", http.StatusNotFound},
		{"Host", "[::1]:99", http.StatusNotFound},
	} {
		// An unknown session is what an admitted request gets to hear of.
		r := request(t, http.MethodPost, url, ping, "Mcp-Session-Id", "none", test.header, test.value)
		if r.StatusCode != test.status {
			t.Errorf("%s %q: status %d, want %d", test.header, test.value, r.StatusCode, test.status)
		}
	}
}

// request makes a request by hand.
func request(t *testing.T, method, url, body string, headers ...string) *http.Response {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Accept", "application/json, text/event-stream")
	for pair := range slices.Chunk(headers, 2) {
		r.Header.Set(pair[0], pair[1])
		if pair[0] == "Host" {
			r.Host = pair[1]
		}
	}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { response.Body.Close() })
	return response
}
