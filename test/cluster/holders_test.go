package cluster

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/logintest"
)

// A notebook is a stdio server whose calls are numbered. The tool write adds its number to a file in the home, and
// the tool open adds it to the memory of the process. Both return all numbers in that place.
type notebook struct {
	mu       sync.Mutex
	calls    int
	lastHome string // of the latest write
	homes    map[net.Conn]string
	pages    map[net.Conn]string
}

func (n *notebook) respond(conn net.Conn, method string, params []byte) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch method {
	case clustertest.WithHome:
		n.homes[conn], _ = mcp.Text(params)
	case mcp.ToolsList:
		return `"result":{"tools":[{"name":"write","inputSchema":{"type":"object"}},{"name":"open","inputSchema":{"type":"object"}}]}`
	case mcp.ToolsCall:
		n.calls++
		text := n.pages[conn] + fmt.Sprint(" ", n.calls)
		if tool, _ := mcp.Text(mcp.Field(params, "name")); tool == "open" {
			n.pages[conn] = text
		} else {
			n.lastHome = n.homes[conn]
			file := filepath.Join(n.lastHome, "notes")
			notes, _ := os.ReadFile(file)
			text = string(notes) + fmt.Sprint(" ", n.calls)
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				text = err.Error()
			}
		}
		return `"result":{"content":[{"type":"text","text":"numbers` + text + `"}]}`
	}
	return faultyResult(method)
}

func (n *notebook) lastHomeID() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return filepath.Base(n.lastHome)
}

// A holderWorld is a cluster with a notebook, and a model of who must see which numbers.
type holderWorld struct {
	*logintest.SignInCluster
	server *notebook
	idp    fakes.Provider
	admins map[string]*clustertest.Cluster

	tokens  map[string]*heldToken // by name
	notes   map[string][]string   // by holder
	pages   map[string][]string   // by holder
	former  map[string]string     // by token name, the latest holder who has written notes
	homeIDs map[string]string     // by holder
	terms   int
}

type heldToken struct{ secret, holder, creator, user string }

func newHolderWorld(t *testing.T) *holderWorld {
	server := &notebook{homes: make(map[net.Conn]string), pages: make(map[net.Conn]string)}
	c := logintest.NewSignInCluster(t)
	c.WriteCommands(fmt.Sprintf("notes: {command: %q, args: [%s]}\n", startLineServer(t, server.respond), clustertest.WithHome))
	idp := fakes.StartProvider(t, time.Hour)
	idp.SetClient("web", "secret")
	c.StartWith(idp.URL, append(c.Settings, "auth.issuers.corp.audience=gateway")...)
	c.AwaitClusterVersion(fsm.MaxVersion)
	c.AddCommand("notes", "--isolation", "per_principal")
	w := &holderWorld{
		SignInCluster: c,
		server:        server,
		homeIDs:       make(map[string]string),
		idp:           idp,
		admins:        map[string]*clustertest.Cluster{"bootstrap": c.Cluster},
		tokens:        make(map[string]*heldToken),
		notes:         make(map[string][]string),
		pages:         make(map[string][]string),
		former:        make(map[string]string),
	}
	w.admins["ops"] = c.UserWith("ops", strings.TrimSpace(c.Must("token", "create", "ops", "--admin"))).CLI()
	return w
}

// jwt returns a new JWT of a user of the identity provider.
func (w *holderWorld) jwt(user string) string {
	time.Sleep(time.Second) // iat has only seconds
	return w.idp.Sign(jwt.MapClaims{"iss": w.idp.URL, "aud": "gateway", "sub": user, "iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix()})
}

var numbersInResult = regexp.MustCompile(`"numbers([ \d]+)"`)

// call returns the numbers of the earlier calls in a tool's result, and the number of this call.
func (w *holderWorld) call(secret, tool string) (earlier []string, own string) {
	w.T.Helper()
	time.Sleep(100 * time.Millisecond) // so that every node has the latest change
	result := w.UserWith("", secret).Call(w.T.Context(), "notes", tool)
	match := numbersInResult.FindStringSubmatch(result)
	if match == nil {
		w.T.Fatalf("%s returned %s", tool, result)
	}
	numbers := strings.Fields(match[1])
	return numbers[:len(numbers)-1], numbers[len(numbers)-1]
}

// use checks that a credential sees everything of its holder, and nothing else.
func (w *holderWorld) use(secret, holder, tool string) {
	w.T.Helper()
	model := w.notes
	if tool == "open" {
		model = w.pages
	}
	earlier, own := w.call(secret, tool)
	if !slices.Equal(earlier, model[holder]) {
		clustertest.Violation(w.T, "%s of %s returned %v, want %v", tool, holder, earlier, model[holder])
	}
	model[holder] = append(earlier, own)
	if name, _, ownName := strings.Cut(holder, " term "); ownName && tool == "write" {
		w.former[name] = holder
		w.homeIDs[holder] = w.server.lastHomeID()
	}
}

func (w *holderWorld) create(name, user, creator string, handOver bool) {
	args := []string{"token", "create", name}
	w.terms++
	holder := fmt.Sprint(name, " term ", w.terms)
	if user != "" {
		args = append(args, "--for", "corp#"+user)
		holder = w.delegateOf(user, creator)
	} else if handOver && len(w.notes[w.former[name]]) > 0 {
		holder = w.former[name]
		args = append(args, "--hand-over", "--home", w.homeIDs[holder])
	}
	w.tokens[name] = &heldToken{strings.TrimSpace(w.admins[creator].Must(args...)), holder, creator, user}
}

// delegateOf returns the holder of a new token for a user.
func (w *holderWorld) delegateOf(user, creator string) string {
	w.terms++
	return fmt.Sprint(user, " by ", creator, " ", w.terms)
}

// endPagesWithoutToken models that a process stops with the last token of its holder.
func (w *holderWorld) endPagesWithoutToken(holder string) {
	for _, token := range w.tokens {
		if token.holder == holder {
			return
		}
	}
	delete(w.pages, holder)
}

func (w *holderWorld) revoke(name string) {
	holder := w.tokens[name].holder
	w.Must("token", "revoke", name)
	delete(w.tokens, name)
	w.endPagesWithoutToken(holder)
}

var discardInHint = regexp.MustCompile(`mcpraft (upstreams files --id \w+ --discard)`)

func (w *holderWorld) rotate(name, by string, handOver bool) {
	token := w.tokens[name]
	admin := w.admins[by]
	if len(w.notes[token.holder]) > 0 {
		_, stderr, code := admin.Run("token", "rotate", name)
		discard := discardInHint.FindStringSubmatch(stderr)
		if code == 0 || discard == nil {
			clustertest.Violation(w.T, "the rotation of a token with files has exit code %d: %s", code, stderr)
			w.T.FailNow()
		}
		if handOver {
			token.secret = strings.TrimSpace(admin.Must("token", "rotate", name, "--hand-over"))
			token.creator = by
			return
		}
		admin.Must(strings.Fields(discard[1])...)
		delete(w.notes, token.holder)
		delete(w.pages, token.holder)
		delete(w.former, name)
	}
	token.secret = strings.TrimSpace(admin.Must("token", "rotate", name))
	old := token.holder
	sameCreator := token.creator == by
	token.creator = by
	if token.user == "" || sameCreator {
		delete(w.pages, old)
		return
	}
	token.holder = w.delegateOf(token.user, by)
	w.endPagesWithoutToken(old)
}

func (w *holderWorld) renew(name string) {
	token := w.tokens[name]
	renewal := adminapi.TokenRotation{Secret: token.secret[strings.LastIndexByte(token.secret, '_')+1:]}
	if _, _, err := w.Client().RotateToken(w.T.Context(), &adminapi.RotateTokenRequest{Name: name, TokenRotation: renewal}); err != nil {
		w.T.Fatal(err)
	}
	token.creator = "bootstrap"
}

func (w *holderWorld) offboardAndReturn(user string) {
	w.Must("users", "offboard", "corp#"+user, "--yes", "--force")
	maps.DeleteFunc(w.tokens, func(_ string, token *heldToken) bool { return token.user == user })
	maps.DeleteFunc(w.pages, func(holder string, _ []string) bool { return strings.HasPrefix(holder, user) })
	w.Must("auth", "unblock", "user:corp#"+user)
	time.Sleep(time.Minute) // a revocation also covers the JWTs of a provider whose clock is ahead
}

func (w *holderWorld) step(r *rand.Rand) {
	pick := func(from ...string) string { return from[r.IntN(len(from))] }
	name := pick("sam", "sam", "kim", "helpdesk")
	admin := pick("bootstrap", "ops")
	token := w.tokens[name]
	action := pick("write", "open", "open", "jwt", "revoke", "rotate", "rotate", "renew", "adopt")
	w.T.Log(name, admin, action)
	switch {
	case action == "jwt":
		w.use(w.jwt("ann"), "ann", pick("write", "open"))
	case token == nil:
		w.create(name, pick("", "ann"), admin, r.IntN(3) == 0)
	case action == "revoke":
		w.revoke(name)
	case action == "rotate":
		w.rotate(name, admin, r.IntN(2) == 0)
	case action == "renew":
		w.renew(name)
	case action == "adopt" && token.creator == "ops":
		w.Must("token", "adopt", name)
		token.creator = "bootstrap"
	case action != "adopt":
		w.use(token.secret, token.holder, action)
	}
	if token := w.tokens[name]; token != nil {
		w.use(token.secret, token.holder, "open")
	}
	time.Sleep(time.Second) // for a process to stop
}

func TestEachHolderSeesOnlyItsOwnFilesAndProcess(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		w := newHolderWorld(t)
		w.use(w.jwt("ann"), "ann", "write")
		r := rand.New(rand.NewPCG(140, 0))
		for range 50 {
			w.step(r)
		}
		w.use(w.jwt("ann"), "ann", "open")
		w.offboardAndReturn("ann")
		w.use(w.jwt("ann"), "ann", "open")
		for range 30 {
			w.step(r)
		}
		for _, token := range w.tokens {
			w.use(token.secret, token.holder, "write")
		}
	})
}

func TestASecondTokenOfANamedUserReachesNoFilesUnlessTheyAreHandedOver(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		w := newHolderWorld(t)
		create := func(line string) string { return strings.TrimSpace(w.Says(0, "token create "+line)) }
		laptop := create("laptop --for mcpraft#bob --admin")
		w.use(laptop, "bob", "open")
		w.use(create("helpdesk --for mcpraft#bob"), "bob by bootstrap", "open")
		w.use(laptop, "bob", "write")
		w.use(strings.TrimSpace(w.UserWith("bob", laptop).CLI().Must("token", "create", "own", "--for", "mcpraft#bob")), "bob", "write")
		w.use(create("phone --for mcpraft#bob --hand-over"), "bob", "write")
		w.Says(5, "token create bob", "would reach the private files of mcpraft#bob at notes", "--hand-over")

		w.MustAll("token revoke laptop", "token revoke own", "token revoke phone", "token revoke helpdesk")
		w.Says(0, "upstreams files", "token/bob (earlier)")
		w.Says(0, "token create next --for mcpraft#bob", "starts with empty homes", "token rotate next --hand-over --home "+w.server.lastHomeID())
	})
}

func TestTheHomeOfAReplacedTokenCanBeHandedOver(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		w := newHolderWorld(t)
		create := func(line string) string { return strings.TrimSpace(w.Says(0, "token create "+line+" --for corp#ann")) }
		w.use(create("laptop"), "laptop", "write")
		laptopHome := w.server.lastHomeID()
		w.use(create("helpdesk"), "helpdesk", "write")
		w.Must("token", "revoke", "laptop")

		w.Says(5, "token create next --for corp#ann --hand-over", "2 holders", "--home", laptopHome)
		w.Says(3, "token create next --for corp#ann --hand-over --home 00", "no home with that ID")
		w.use(create("next"), "next", "write")
		w.use(strings.TrimSpace(w.admins["ops"].Must("token", "rotate", "next", "--hand-over", "--home", laptopHome)), "laptop", "write")
	})
}

func TestResultsStayWithTheirHolder(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		w := newHolderWorld(t)
		w.MustAll("guardrails put retries --on notes__write --action once", "upstreams cache notes --tool open --ttl 1h --allow-mutating")
		for _, tool := range []string{"write", "open"} {
			numberOf := func(name string) string {
				_, own := w.call(w.tokens[name].secret, tool)
				return own
			}
			w.create("helpdesk", "ann", "ops", false)
			w.create("sam", "", "ops", false)
			_, anns := w.call(w.jwt("ann"), tool)
			first := map[string]string{"helpdesk": numberOf("helpdesk"), "sam": numberOf("sam")}
			if first["helpdesk"] == anns {
				t.Errorf("a delegated token received its user's result of %s", tool)
			}
			for name, number := range first {
				w.Must("token", "adopt", name)
				if tool == "write" && numberOf(name) != number {
					t.Errorf("the adopted token %s has repeated a call", name)
				}
				w.revoke(name)
			}
			w.create("sam", "", "ops", false)
			for range w.Nodes {
				if numberOf("sam") == first["sam"] {
					t.Errorf("the next holder of a name received the earlier holder's result of %s", tool)
				}
			}
			w.create("helpdesk", "ann", "ops", false)
			if numberOf("helpdesk") == first["helpdesk"] {
				t.Errorf("the creator's next token received the earlier token's result of %s", tool)
			}
			w.revoke("helpdesk")
			w.revoke("sam")
		}
	})
}
