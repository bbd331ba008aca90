package transcripts

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/test/model/cluster"
	"github.com/mcpraft/mcpraft/test/model/memnet"
)

// A stage is a cluster of three nodes, and those who talk to it. It is made inside a
// bubble.
type stage struct {
	t       *testing.T
	ctx     context.Context
	net     *memnet.Network
	cluster *cluster.Cluster
	nodes   map[string]*node
	root    seal.Ring
	leader  *node
	term    raftnode.Term
	servers map[string]*server
	clients map[string]*client
	running sync.WaitGroup

	badges map[string]badge // of clients

	shows   map[string]bool
	headers []string      // that are shown
	pace    time.Duration // that passes after each line

	mu    sync.Mutex
	said  []line
	hosts []string // in the order in which they came

	issued map[string]string // the latest value of each placeholder
}

// A line is what somebody was told.
type line struct {
	at    time.Time
	order string // of the conversation among those of the same time: servers come first
	text  string
}

// A stage has no two ways of the same length, so that what happens first does so each
// time: who comes later lives further away.
const (
	nearest = time.Millisecond
	further = time.Microsecond // for the first, and twice as much for each next
)

// latency is between a and b, one way.
func (s *stage) latency(a, b string) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	d := nearest
	for _, name := range []string{a, b} {
		if !slices.Contains(s.hosts, name) {
			s.hosts = append(s.hosts, name)
		}
		d += further << slices.Index(s.hosts, name)
	}
	return d
}

// longest is more than anything lasts that a node begins.
const longest = 24 * time.Hour

// perform plays a transcript and gives it as it went.
func perform(t *testing.T, script string) string {
	key, err := seal.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	s := &stage{
		t: t, ctx: ctx, net: memnet.New(), cluster: cluster.New(t, ctx), nodes: make(map[string]*node),
		servers: make(map[string]*server), clients: make(map[string]*client), badges: make(map[string]badge), shows: make(map[string]bool), pace: time.Second,
		hosts: []string{"n1", "n2", "n3"}, root: seal.NewRing(key),
	}
	for _, name := range []string{"n1", "n2", "n3"} {
		s.start(name)
	}
	s.elect()
	defer func() { // also when the transcript fails
		cancel()
		for _, n := range s.nodes {
			n.die()
		}
		for _, v := range s.servers {
			v.fall()
		}
		s.running.Wait()
		time.Sleep(longest) // handlers that nobody waits for
	}()
	var out strings.Builder
	for text := range strings.Lines(script) {
		text = strings.TrimRight(text, "\n")
		if strings.HasPrefix(text, " ") {
			continue // as it went before
		}
		out.WriteString(text + "\n")
		if text == "" || text[0] == '#' {
			continue
		}
		if err := s.act(text); err != nil {
			t.Fatalf("%v; so far it went\n%s", err, out.String())
		}
		for _, said := range s.hear() {
			out.WriteString("    " + said + "\n")
		}
	}
	return out.String()
}

// elect has the first node that lives lead.
func (s *stage) elect() {
	if s.leader != nil {
		s.leader.stepDown()
	}
	for _, name := range []string{"n1", "n2", "n3"} {
		if n := s.nodes[name]; n.Context().Err() == nil && !n.Isolated {
			s.term++
			s.leader = n
			n.lead(s.term)
			return
		}
	}
}

// tell notes what somebody was told.
func (s *stage) tell(order, format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.said = append(s.said, line{time.Now(), order, s.withPlaceholders(strings.TrimSuffix(fmt.Sprintf(format, args...), ": "))})
}

// hear is what was told since it was called last.
func (s *stage) hear() (told []string) {
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	slices.SortStableFunc(s.said, func(a, b line) int {
		if c := a.at.Compare(b.at); c != 0 {
			return c
		}
		return strings.Compare(a.order, b.order)
	})
	defer func() { s.said = nil }()
	for i := 0; i < len(s.said); {
		text, times := s.said[i].text, 1
		for i++; i < len(s.said) && s.said[i].text == text; i++ {
			times++
		}
		if times > 1 {
			text += fmt.Sprintf(" (%d times)", times)
		}
		told = append(told, text)
	}
	return told
}

// trim is m as far as the transcript wants to see it.
func (s *stage) trim(m *mcp.Message) *mcp.Message {
	if s.shows["whole messages"] {
		return m
	}
	return bare(m)
}

// head is what HTTP says beside a message: a status that is none of the usual, 0 for a
// request, and the headers that the transcript wants to see.
func (s *stage) head(status int, h http.Header) string {
	var list []string
	if status != 0 && status != http.StatusOK && status != http.StatusAccepted {
		list = append(list, strconv.Itoa(status))
	}
	for _, name := range s.headers {
		if name == "Content-Type" && status == 0 {
			continue // of a request, which is always JSON
		}
		if value := h.Get(name); value != "" {
			list = append(list, name+": "+s.named(value))
		}
	}
	if list == nil {
		return ""
	}
	return " [" + strings.Join(list, ", ") + "]"
}

// named is an id that differs each time, as a transcript calls it.
func (s *stage) named(id string) string {
	for name, c := range s.clients {
		if id == c.session {
			return name + "'s"
		}
	}
	return id
}

// A sentence is a form that a line at the margin can have. The first that fits counts.
type sentence struct {
	form *regexp.Regexp
	does func(s *stage, part []string) error
}

func form(text string, does func(s *stage, part []string) error) sentence {
	return sentence{regexp.MustCompile("^" + text + "$"), does}
}

var sentences = []sentence{
	form(`(\S+) -> (\S+)(?: \(([^)]*)\))?(?: \[([^\]]*)\])?: ?(.*)`, func(s *stage, part []string) error {
		return s.say(part[1], part[2], part[3], part[4], part[5])
	}),
	form(`(tool/\S+) is (hidden|shown again)`, func(s *stage, part []string) error {
		return s.order(&fsm.HideTools{Of: []string{part[1]}, Show: part[2] != "hidden"})
	}),
	form(`(\S+) is a virtual server of (.*?)(?: with (\{.*))?`, func(s *stage, part []string) error {
		return s.compose(part[1], part[2], part[3])
	}),
	form(`virtual server (\S+) is removed`, func(s *stage, part []string) error { return s.order(&fsm.RemoveVirtual{Name: part[1]}) }),
	form(`(\S+) is a server of (\S+)(?: with (.*))?`, func(s *stage, part []string) error {
		return s.addServer(part[1], mcp.Version(part[2]), part[3])
	}),
	form(`(\S+) is a client of (\S+) at (\S+)(?: with (.*))?`, func(s *stage, part []string) error {
		s.addClient(part[1], part[2], part[3], part[4])
		return nil
	}),
	form(`(\S+) has a session of (\S+) at (\S+), opened on (\S+?)(?: with (.*))?`, func(s *stage, part []string) error {
		return s.openSession(s.addClient(part[1], part[2], part[3], part[5]), part[4])
	}),
	form(`(\S+) always answers (\S+): (.*)`, func(s *stage, part []string) error {
		s.server(part[1]).answers[part[2]] = part[3]
		return nil
	}),
	form(`(\S+) is upgraded to (\S+)`, func(s *stage, part []string) error {
		s.server(part[1]).upgrade(mcp.Version(part[2]))
		return nil
	}),
	form(`new sessions are (\S+)`, func(s *stage, part []string) (err error) {
		settings := record.DefaultSessionSettings()
		if settings.Backend, err = record.ParseBackend(part[1]); err != nil {
			return err
		}
		s.cluster.Announce()
		return s.order(&fsm.PutSessionSettings{Settings: settings})
	}),
	form(`a caller may have (\d+) sessions`, func(s *stage, part []string) error {
		settings := record.DefaultSessionSettings()
		settings.MaxPerPrincipal, _ = strconv.ParseUint(part[1], 10, 64)
		return s.order(&fsm.PutSessionSettings{Settings: settings})
	}),
	form(`(\S+) is pinned to (\S+)`, func(s *stage, part []string) error {
		s.cluster.Announce()
		return s.register(record.Upstream{Alias: part[1], URL: "http://" + part[1] + "/mcp", ProtocolVersion: part[2]})
	}),
	form(`(\S+) allows event webhooks`, func(s *stage, part []string) error {
		s.cluster.Announce()
		return s.register(record.Upstream{Alias: part[1], URL: "http://" + part[1] + "/mcp", EventWebhooks: true})
	}),
	form(`(\S+) leads to (\S+)`, func(s *stage, part []string) error {
		return s.register(record.Upstream{Alias: part[1], URL: "http://" + part[2], SecretRef: loopCredential})
	}),
	form(`(\S+) now lists (.*)`, func(s *stage, part []string) error { return s.server(part[1]).offer(part[2]) }),
	form(`show (.*)`, func(s *stage, part []string) error {
		for what := range strings.SplitSeq(part[1], ", ") {
			if http.CanonicalHeaderKey(what) == what {
				s.headers = append(s.headers, what)
			}
			s.shows[what] = true
		}
		return nil
	}),
	form(`(\S+) (.*)`, func(s *stage, part []string) error { return s.change(part[1], part[2]) }),
}

func (s *stage) server(name string) *server {
	v := s.servers[name]
	if v == nil {
		s.t.Fatalf("there is no server %q; a line like this makes one: %s is a server of 2025-11-25 with tools add", name, name)
	}
	return v
}

// Of time there are two sentences, which take none themselves.
var (
	passes = regexp.MustCompile(`^(\S+) pass$`)
	apart  = regexp.MustCompile(`^lines are (\S+) apart$`)
)

// act does what a line of the transcript says, and lets what follows happen.
func (s *stage) act(text string) (err error) {
	if s.leader.Context().Err() != nil || s.leader.Isolated {
		s.elect()
	}
	if part := apart.FindStringSubmatch(text); part != nil {
		s.pace, err = time.ParseDuration(part[1])
		return err
	}
	if part := passes.FindStringSubmatch(text); part != nil {
		d, err := time.ParseDuration(part[1])
		time.Sleep(d)
		return err
	}
	defer func() { time.Sleep(s.pace) }()
	for _, can := range slices.Concat(aboutLimits, aboutCaches, aboutAccess, aboutReviews, aboutGuardrails, sentences) {
		if part := can.form.FindStringSubmatch(text); part != nil {
			return can.does(s, part)
		}
	}
	return fmt.Errorf("%q: what does it mean?", text)
}

// openSession has a client greet a node, of which the transcript does not tell.
func (s *stage) openSession(c *client, at string) error {
	c.send(at, http.MethodPost, nil, mcp.Request("0", mcp.Initialize, nil))
	time.Sleep(s.pace)
	c.send(at, http.MethodPost, nil, mcp.Notification(mcp.Initialized, nil))
	if said := s.hear(); len(said) != 1 || c.session == "" {
		return fmt.Errorf("no session was opened: %q", said)
	}
	return nil
}

// change is what happens to one of those on the stage.
func (s *stage) change(who, what string) error {
	n, v, c := s.nodes[who], s.servers[who], s.clients[who]
	switch {
	case n != nil && what == "dies":
		n.die()
	case n != nil && what == "stops":
		s.running.Go(n.stop)
	case n != nil && what == "starts":
		s.start(who)
	case n != nil && what == "is cut off":
		s.cluster.Change(func() { n.Isolated = true })
	case n != nil && what == "falls behind":
		s.cluster.Change(func() { n.Held = true })
	case n != nil && what == "catches up":
		s.cluster.Change(func() { n.Held = false })
	case n != nil && what == "is back":
		s.cluster.Change(func() { n.Isolated = false })
	case v != nil && what == "restarts":
		v.fall()
		v.listen()
	case v != nil && strings.HasPrefix(what, "is away for "):
		d, err := time.ParseDuration(strings.TrimPrefix(what, "is away for "))
		v.fall()
		time.Sleep(d)
		v.listen()
		time.Sleep(time.Minute) // until everybody has found it again
		return err
	case v != nil && what == "goes down":
		v.fall()
	case v != nil && what == "is back":
		v.listen()
	case v != nil && what == "lists one item at a time":
		v.atATime = 1
	case v != nil && what == "numbers its events":
		v.numbered = true
	case v != nil && what == "starts its streams at once":
		v.eager = true
	case v != nil && what == "sends progress on the GET stream":
		v.progressOnGET = true
	case v != nil && what == "also accepts initialize":
		v.alsoLegacy = true
		return s.register(record.Upstream{Alias: who, URL: "http://" + who + "/mcp", RequestTimeout: 60_000}) // a change makes nodes probe again
	case v != nil && what == "has a timeout of 3s":
		return s.register(record.Upstream{Alias: who, URL: "http://" + who + "/mcp", RequestTimeout: 3000})
	case v != nil && what == "has a pool of 512":
		return s.register(record.Upstream{Alias: who, URL: "http://" + who + "/mcp", Pool: record.Pool{Size: 512}})
	case v != nil && what == "is enabled":
		return s.register(record.Upstream{Alias: who, URL: "http://" + who + "/mcp"})
	case v != nil && what == "is disabled":
		return s.register(record.Upstream{Alias: who, URL: "http://" + who + "/mcp", Disabled: true})
	case v != nil && what == "is removed":
		o, _ := s.cluster.Append(person("admin"), &fsm.RemoveUpstream{Alias: who})
		return o.Err()
	case c != nil && what == "hangs up":
		c.hangUp()
	default:
		return fmt.Errorf("%s %s: what does it mean?", who, what)
	}
	return nil
}

// say has a client or a server say something.
func (s *stage) say(from, to, which, options, text string) error {
	headers, status := make(map[string]string), 0
	for option := range strings.SplitSeq(options, ", ") {
		name, value, _ := strings.Cut(option, ":")
		if n, err := strconv.Atoi(name); err == nil {
			status = n
		} else if name != "" {
			headers[name] = strings.TrimSpace(value)
		}
	}
	if c := s.clients[from]; c != nil {
		text = s.withoutPlaceholders(text)
		if times, ok := strings.CutSuffix(which, " times"); ok {
			n, err := strconv.Atoi(times)
			for range n - 1 {
				if err := s.say(from, to, "", options, text); err != nil {
					return err
				}
			}
			if err != nil {
				return err
			}
		}
		if text == http.MethodGet || text == http.MethodDelete {
			c.send(to, text, headers)
			return nil
		}
		var list []*mcp.Message
		for part := range strings.SplitSeq(text, " & ") {
			m, err := parse(part)
			if err != nil {
				return err
			}
			list = append(list, m)
		}
		c.send(to, http.MethodPost, headers, list...)
		return nil
	}
	v := s.servers[from]
	if v == nil {
		return fmt.Errorf("who is %s?", from)
	}
	if text == "" && status != 0 {
		return v.say(to, which, status, nil)
	}
	m, err := parse(text)
	if err != nil {
		return err
	}
	return v.say(to, which, status, m)
}

func (s *stage) addClient(name, version, path, capabilities string) *client {
	c := &client{s: s, name: name, version: mcp.Version(version), path: path, capabilities: []byte("{}")}
	if capabilities != "" {
		c.capabilities = []byte(capabilities)
	}
	c.http = &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: s.dialer(name)}}
	s.clients[name] = c
	return c
}

func (s *stage) addServer(name string, version mcp.Version, offers string) error {
	v := &server{
		s: s, name: name, version: version, sessions: make(map[string]*opened), events: make(map[string]*request),
		capabilities: []byte(`{}`),
		answers:      map[string]string{mcp.ResourcesSub: "{}", mcp.ResourcesUnsub: "{}", mcp.SetLevel: "{}"},
		lists: map[string][]byte{
			mcp.ToolsList: []byte(`{"tools":[]}`), mcp.PromptsList: []byte(`{"prompts":[]}`),
			mcp.ResourcesList: []byte(`{"resources":[]}`), mcp.TemplatesList: []byte(`{"resourceTemplates":[]}`),
		},
	}
	if err := v.offer(offers); err != nil {
		return err
	}
	s.servers[name] = v
	v.listen()
	return s.register(record.Upstream{Alias: name, URL: "http://" + name + "/mcp"})
}

// register has the cluster know a server, in place of the one of that name.
func (s *stage) register(u record.Upstream) error {
	view, err := s.cluster.View()
	if err != nil {
		return err
	}
	defer view.Close()
	old, _ := view.Upstream(0, u.Alias) // the zero one: there is none
	u.Transport = record.TransportHTTP
	o, _ := s.cluster.Append(person("admin"), &fsm.PutUpstream{IfRevision: old.Revision, Upstream: u})
	return o.Err()
}

// kinds are what a server may have: the method that lists it, the member of the result,
// an item of which only the name is said, and the capability that goes with it.
var kinds = map[string]struct{ method, member, item, capability string }{
	"tools":     {mcp.ToolsList, "tools", `{"name":%q,"inputSchema":{"type":"object"}}`, `{"listChanged":true}`},
	"prompts":   {mcp.PromptsList, "prompts", `{"name":%q}`, `{"listChanged":true}`},
	"resources": {mcp.ResourcesList, "resources", `{"uri":%q,"name":"a resource"}`, `{"subscribe":true,"listChanged":true}`},
	"templates": {mcp.TemplatesList, "resourceTemplates", `{"uriTemplate":%q,"name":"a template"}`, ""},
	"skills":    {mcp.SkillsList, "skills", `{"uri":%q,"frontmatter":{},"resources":"dynamic"}`, ""},
}

// offer reads what a server has: KIND ITEM, ITEM; KIND …, each item a name or JSON.
func (v *server) offer(text string) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	for text != "" {
		word, rest, _ := strings.Cut(text, " ")
		kind, isList := kinds[word]
		items := []string{}
		for more := true; more; {
			var item string
			if rest != "" && (rest[0] == '{' || rest[0] == '"') {
				from := json.NewDecoder(strings.NewReader(rest))
				var value json.RawMessage
				if err := from.Decode(&value); err != nil {
					return fmt.Errorf("%s: %w", rest, err)
				}
				item, rest = string(value), rest[from.InputOffset():]
			} else {
				end := strings.IndexAny(rest+";", ",;")
				item, rest = fmt.Sprintf(kind.item, rest[:end]), rest[end:]
			}
			items = append(items, item)
			rest, more = strings.CutPrefix(rest, ", ")
		}
		switch {
		case isList:
			result := `{"` + kind.member + `":[` + strings.Join(items, ",") + `]}`
			if v.version.Modern() {
				result = `{"resultType":"complete","ttlMs":0,"cacheScope":"private",` + result[1:]
			}
			v.lists[kind.method] = []byte(result)
			if word == "skills" {
				v.capabilities = mcp.WithField(v.capabilities, []byte(`{"directoryRead":true}`), "extensions", mcp.ExtensionSkills)
			}
			if kind.capability != "" && mcp.Field(v.capabilities, word) == nil {
				v.capabilities = mcp.WithField(v.capabilities, []byte(kind.capability), word)
			}
		case word == "capabilities":
			v.capabilities = []byte(items[0])
		case word == "instructions":
			v.instructions, _ = mcp.Text([]byte(items[0]))
		default:
			return fmt.Errorf("servers have no %s", word)
		}
		text = strings.TrimPrefix(rest, "; ")
	}
	return nil
}
