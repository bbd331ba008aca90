package cluster

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// newPerson makes a token as an administrator does, and opens a session with it.
func newPerson(t *testing.T, c *clustertest.Cluster, name string) *goclient.Person {
	t.Helper()
	out, talk, code := c.Run("token", "create", name)
	if code != 0 {
		t.Fatalf("token create: %d\n%s%s", code, out, talk)
	}
	p := &goclient.Person{T: t, Alias: "demo", Token: strings.TrimSpace(out)}
	a := p.Send(http.MethodPost, c.Nodes[0], "", "", `{"jsonrpc":"2.0","id":0,"method":"initialize","params":{"protocolVersion":"2025-11-25","capabilities":{"elicitation":{"form":{}}},"clientInfo":{"name":"`+name+`","version":"1"}}}`)
	text := goclient.ReadBody(t, a)
	if p.Session = a.Header.Get("Mcp-Session-Id"); p.Session == "" {
		t.Fatalf("%s has no session: %d %s", name, a.StatusCode, text)
	}
	a = p.Send(http.MethodPost, c.Nodes[1], p.Session, "", `{"jsonrpc":"2.0","method":"notifications/initialized"}`)
	if goclient.ReadBody(t, a); a.StatusCode != http.StatusAccepted {
		t.Fatalf("notifications/initialized: %d", a.StatusCode)
	}
	return p
}

var eventID = regexp.MustCompile(`(?m)^id: ?(\S+)$`)

// TestTwoPrincipalsNeverSeeEachOther lets one use all that the other was given:
// its session, its event ids, the id of a question it was asked; and what was
// never given to anybody.
func TestTwoPrincipalsNeverSeeEachOther(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.Start(t, 3)
		if out, talk, code := c.Run("upstreams", "add", "demo", fakes.StartCounted(t).URL+"/mcp"); code != 0 {
			t.Fatalf("adding the upstream: %d\n%s%s", code, out, talk)
		}
		for i := range c.Nodes {
			c.Ready(i)
		}
		alice, bob := newPerson(t, c, "alice"), newPerson(t, c, "bob")

		streamed := goclient.ReadBody(t, alice.Send(http.MethodPost, c.Nodes[0], alice.Session, "", goclient.SlowCall))
		ids := eventID.FindAllStringSubmatch(streamed, -1)
		if len(ids) < 2 {
			t.Fatalf("the call has no events to resume from:\n%s", streamed)
		}
		event := ids[0][1]
		for _, n := range c.Nodes {
			if status := alice.Status(http.MethodPost, n, alice.Session, "", goclient.Ping); status != http.StatusOK {
				t.Errorf("%s: Alice's own session answers %d", n.ID, status)
			}
			if text := goclient.ReadBody(t, alice.Send(http.MethodGet, n, alice.Session, event, "")); !strings.Contains(text, `"result"`) {
				t.Errorf("%s: Alice's own event does not bring the answer again: %s", n.ID, text)
			}
			for _, method := range []string{http.MethodPost, http.MethodGet, http.MethodDelete} {
				for whose, session := range map[string]string{"Alice's": alice.Session, "a forged": altered(alice.Session), "an altered own": altered(bob.Session), "an invented": "0123456789abcdef"} {
					if status := bob.Status(method, n, session, "", goclient.Ping); status != http.StatusNotFound {
						t.Errorf("%s: Bob's %s in %s session answers %d, want 404", n.ID, method, whose, status)
					}
				}
			}
			for whose, id := range map[string]string{"Alice's": event, "a forged": altered(event), "an invented": "7"} {
				a := bob.Send(http.MethodGet, n, bob.Session, id, "") // opens a stream of his own
				begin, err := bufio.NewReader(a.Body).ReadString('\n')
				a.Body.Close()
				if a.StatusCode != http.StatusOK || err != nil || strings.Contains(begin, "result") || strings.Contains(begin, event) {
					t.Errorf("%s: Bob resumes behind %s event: %d %s, %v", n.ID, whose, a.StatusCode, begin, err)
				}
			}
			if status := bob.Status(http.MethodGet, n, alice.Session, event, ""); status != http.StatusNotFound {
				t.Errorf("%s: Bob resumes in Alice's session: %d", n.ID, status)
			}
		}

		asked := alice.Send(http.MethodPost, c.Nodes[0], alice.Session, "", goclient.Confirm)
		defer asked.Body.Close()
		events := bufio.NewScanner(asked.Body)
		question := nextMessage(t, events)
		if question.Method != "elicitation/create" {
			t.Fatalf("Alice is told %+v", question)
		}
		for _, n := range c.Nodes { // whatever they answer, nothing must come of it
			bob.Status(http.MethodPost, n, bob.Session, "", accept(question.ID, false))
			bob.Status(http.MethodPost, n, alice.Session, "", accept(question.ID, false))
		}
		if status := alice.Status(http.MethodPost, c.Nodes[2], alice.Session, "", accept(question.ID, true)); status != http.StatusAccepted {
			t.Errorf("Alice's answer: %d", status)
		}
		if answer := nextMessage(t, events); string(answer.ID) != "3" || !strings.Contains(string(answer.Result), "said yes") {
			t.Errorf("the call that asked Alice is answered %s", answer.Result)
		}

		if _, talk, code := clustertest.RunCLI(t, c.Dir, "--addr", c.Nodes[0].Admin, "--token", bob.Token, "sessions", "ls"); code == 0 || !strings.Contains(talk, "admin") {
			t.Errorf("Bob lists sessions: %d %s", code, talk)
		}
		for _, n := range c.Nodes {
			if status := alice.Status(http.MethodPost, n, alice.Session, "", goclient.Ping); status != http.StatusOK {
				t.Errorf("%s: Alice's session answers %d after all that", n.ID, status)
			}
		}
	})
}

// altered is an id with another last character but one: the last may hold bits
// that mean nothing.
func altered(id string) string {
	i := len(id) - 2
	other := byte('A')
	if id[i] == other {
		other = 'B'
	}
	return id[:i] + string(other) + id[i+1:]
}

func accept(id json.RawMessage, ok bool) string {
	return fmt.Sprintf(`{"jsonrpc":"2.0","id":%s,"result":{"action":"accept","content":{"ok":%t}}}`, id, ok)
}

// A message is what an event carries.
type message struct {
	ID     json.RawMessage
	Method string
	Result json.RawMessage
}

// nextMessage reads events up to the next that carries a request or an answer.
func nextMessage(t *testing.T, events *bufio.Scanner) message {
	t.Helper()
	for events.Scan() {
		data, ok := strings.CutPrefix(events.Text(), "data:")
		if !ok || strings.TrimSpace(data) == "" {
			continue
		}
		var m message
		if err := json.Unmarshal([]byte(data), &m); err != nil {
			t.Fatalf("%v: %s", err, data)
		}
		if len(m.ID) > 0 {
			return m
		}
	}
	t.Fatalf("the stream ends: %v", events.Err())
	return message{}
}
