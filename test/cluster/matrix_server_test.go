package cluster

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// A statefulServer has separate state for each session or process, and notifies only that session.
type statefulServer struct {
	legacy, modern bool
	discovers      atomic.Int64
	sessions       sync.Map // by ID, over HTTP
}

type serverSession struct {
	server  *statefulServer
	out     chan *mcp.Message // the GET stream, or standard output
	taken   atomic.Bool       // the GET stream is open
	replies sync.Map          // of the client, by request ID

	mu           sync.Mutex
	capabilities []byte // of initialize; nil before
	roots        string
	present      map[string]bool   // edited notes, subscribed URIs and enabled tools
	listens      map[mcp.ID][]byte // filters of subscriptions/listen
}

func (s *statefulServer) newSession() *serverSession {
	return &serverSession{server: s, out: make(chan *mcp.Message, 256), present: make(map[string]bool), listens: make(map[mcp.ID][]byte)}
}

// serveProcesses returns the address at which each connection is a process.
func (s *statefulServer) serveProcesses(t *testing.T) string {
	l, err := clustertest.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go s.serveProcess(conn)
		}
	}()
	return l.Addr().String()
}

func (s *statefulServer) serveProcess(conn net.Conn) {
	defer conn.Close()
	session, ended := s.newSession(), make(chan struct{})
	defer close(ended)
	go session.copyOutput(ended, func(m *mcp.Message) { fmt.Fprintf(conn, "%s\n", m.Bytes()) })
	for lines := bufio.NewScanner(conn); lines.Scan(); {
		m, err := mcp.Parse(bytes.Clone(lines.Bytes()), mcp.FromUpstream)
		if err != nil {
			return
		}
		if m.Method() == mcp.Discover {
			s.discovers.Add(1)
		}
		go session.handle(m, session.send)
	}
}

func (s *statefulServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	m, _ := mcp.Parse(body, mcp.FromUpstream)
	id := r.Header.Get(mcp.HeaderSession)
	if m != nil && m.Method() == mcp.Initialize {
		id = rand.Text()
		s.sessions.Store(id, s.newSession())
		w.Header().Set(mcp.HeaderSession, id)
	}
	found, _ := s.sessions.Load(id)
	session, _ := found.(*serverSession)
	write := func(m *mcp.Message) {
		fmt.Fprintf(w, "data: %s\n\n", m.Bytes())
		w.(http.Flusher).Flush()
	}
	w.Header().Set("Content-Type", "text/event-stream")
	switch {
	case id == "":
		http.Error(w, `{"jsonrpc":"2.0","id":null,"error":{"code":-32000,"message":"no session"}}`, http.StatusBadRequest)
	case session == nil:
		http.Error(w, "session not found", http.StatusNotFound)
	case r.Method == http.MethodDelete:
		s.sessions.Delete(id)
	case r.Method == http.MethodGet && session.taken.Swap(true):
		http.Error(w, "one stream for each session", http.StatusConflict)
	case r.Method == http.MethodGet:
		defer session.taken.Store(false)
		w.(http.Flusher).Flush()
		session.copyOutput(r.Context().Done(), write)
	case m.Kind() == mcp.KindRequest:
		session.handle(m, write)
	default:
		go session.handle(m, nil)
		w.WriteHeader(http.StatusAccepted)
	}
}

func (s *serverSession) copyOutput(ended <-chan struct{}, write func(*mcp.Message)) {
	for {
		select {
		case m := <-s.out:
			write(m)
		case <-ended:
			return
		}
	}
}

func (s *serverSession) send(m *mcp.Message) { s.out <- m }

func (s *serverSession) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *serverSession) has(name string) (ok bool) {
	s.locked(func() { ok = s.present[name] })
	return ok
}

// ask sends a request to a legacy client that has declared the capability, and returns the result or "".
func (s *serverSession) ask(capability, method, params string, send func(*mcp.Message)) string {
	var declared []byte
	if s.locked(func() { declared = mcp.Field(s.capabilities, capability) }); declared == nil {
		return ""
	}
	id, reply := mcp.TextID(rand.Text()), make(chan *mcp.Message, 1)
	s.replies.Store(id, reply)
	send(mcp.Request(id, method, []byte(params)))
	select {
	case m := <-reply:
		return string(m.Result())
	case <-time.After(3 * time.Second):
		return ""
	}
}

// notify reports a change to the subscriptions whose filter contains wanted, or to a legacy client.
func (s *serverSession) notify(method, params, wanted string, legacy bool) {
	s.locked(func() {
		if s.capabilities != nil && legacy {
			s.send(mcp.Notification(method, []byte(params)))
		}
		for id, filter := range s.listens {
			if bytes.Contains(filter, []byte(wanted)) {
				s.send(mcp.Notification(method, mcp.WithField([]byte(params), []byte(id), "_meta", mcp.MetaSubscriptionID)))
			}
		}
	})
}

const statefulCapabilities = `"capabilities":{"tools":{"listChanged":true},"resources":{"subscribe":true},"logging":{}}`

// handle handles m. respond writes to the stream of a request.
func (s *serverSession) handle(m *mcp.Message, respond func(*mcp.Message)) {
	params, result := m.Params(), "{}"
	modern := mcp.Meta(params, mcp.MetaProtocolVersion) != nil
	uri, _ := mcp.Text(mcp.Field(params, "uri"))
	var initialized bool
	s.locked(func() { initialized = s.capabilities != nil })
	if m.Kind() == mcp.KindRequest && (modern && (initialized || !s.server.modern || mcp.LegacyOnly(m.Method())) || !modern && !s.server.legacy) {
		respond(mcp.Failed(m.ID(), mcp.NoMethod(m.Method())))
		return
	}
	switch m.Method() {
	case "":
		if reply, ok := s.replies.LoadAndDelete(m.ID()); ok {
			reply.(chan *mcp.Message) <- m
		}
	case mcp.Initialize:
		s.locked(func() { s.capabilities = mcp.Field(params, "capabilities") })
		result = `{"protocolVersion":"2025-11-25","serverInfo":{"name":"stateful","version":"1"},` + statefulCapabilities + `}`
	case mcp.Discover:
		result = `{"supportedVersions":["2026-07-28"],` + statefulCapabilities + `}`
	case mcp.RootsListChanged:
		if roots := s.ask("roots", mcp.RootsList, "{}", s.send); roots != "" {
			s.locked(func() { s.roots = roots })
		}
	case mcp.SubscriptionsListen:
		filter := mcp.Field(params, "notifications")
		s.locked(func() { s.listens[m.ID()] = filter })
		respond(mcp.Notification(mcp.Acknowledged, mcp.WithField(mcp.WithField(nil, filter, "notifications"), []byte(m.ID()), "_meta", mcp.MetaSubscriptionID)))
		return
	case mcp.Cancelled:
		id, _ := mcp.ParseID(mcp.Field(params, "requestId"))
		s.locked(func() { delete(s.listens, id) })
	case mcp.ResourcesSub, mcp.ResourcesUnsub:
		s.locked(func() { s.present[uri] = m.Method() == mcp.ResourcesSub })
	case mcp.ToolsList:
		names := []string{"edit", "log", "elicit", "sample", "roots", "enable"}
		s.locked(func() {
			for name := range s.present {
				if strings.HasPrefix(name, "extra") {
					names = append(names, name)
				}
			}
		})
		result = `{"tools":[{"inputSchema":{"type":"object"},"name":"` + strings.Join(names, `"},{"inputSchema":{"type":"object"},"name":"`) + `"}]}`
	case "resources/list":
		result = `{"resources":[{"name":"index","uri":"note://index"}]}`
	case "resources/templates/list":
		result = `{"resourceTemplates":[{"name":"note","uriTemplate":"note://{key}"}]}`
	case mcp.ResourcesRead:
		result = fmt.Sprintf(`{"contents":[{"uri":%q,"text":"edited=%v"}]}`, uri, s.has("edited "+uri))
	case mcp.ToolsCall:
		result = s.call(params, modern, respond)
	}
	if modern && !strings.Contains(result, "resultType") {
		result = string(mcp.WithField([]byte(result), []byte(`"complete"`), "resultType"))
	}
	if m.Kind() == mcp.KindRequest {
		respond(mcp.Answer(m.ID(), []byte(result)))
	}
}

func (s *serverSession) call(params []byte, modern bool, respond func(*mcp.Message)) string {
	name, _ := mcp.Text(mcp.Field(params, "name"))
	key, _ := mcp.Text(mcp.Field(params, "arguments", "key"))
	text := func(value string) string { return fmt.Sprintf(`{"content":[{"type":"text","text":%q}]}`, value) }
	input := func(capability, method, request string) string {
		if !modern {
			return text(s.ask(capability, method, request, respond))
		}
		if reply := mcp.InputResponse(params, "it"); reply != nil || mcp.Field(mcp.Meta(params, mcp.MetaClientCapabilities), capability) == nil {
			return text(string(reply))
		}
		return fmt.Sprintf(`{"resultType":"input_required","inputRequests":{"it":{"method":%q,"params":%s}}}`, method, request)
	}
	switch name {
	case "edit":
		uri := "note://" + key
		s.locked(func() { s.present["edited "+uri] = true })
		s.notify(mcp.ResourceUpdated, fmt.Sprintf(`{"uri":%q}`, uri), uri, s.has(uri))
	case "log":
		s.send(mcp.Notification(mcp.LogMessage, fmt.Appendf(nil, `{"level":"error","data":%q}`, key)))
		time.Sleep(100 * time.Millisecond)
	case "elicit":
		return input("elicitation", mcp.ElicitationCreate, fmt.Sprintf(`{"message":%q,"requestedSchema":{"type":"object","properties":{}}}`, key))
	case "sample":
		return input("sampling", mcp.SamplingCreate, fmt.Sprintf(`{"messages":[],"maxTokens":1,"systemPrompt":%q}`, key))
	case "roots": // a legacy server asks once, and again after a change
		var roots string
		if s.locked(func() { roots = s.roots }); modern {
			return input("roots", mcp.RootsList, "{}")
		} else if roots == "" {
			roots = s.ask("roots", mcp.RootsList, "{}", respond)
			s.locked(func() { s.roots = roots })
		}
		return text(roots)
	case "enable":
		s.locked(func() { s.present["extra"+key] = true })
		s.notify(mcp.ToolsListChanged, "{}", "toolsListChanged", true)
	default:
		return text(fmt.Sprintf("enabled=%v", s.has(name)))
	}
	return text("done")
}
