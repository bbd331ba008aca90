package scim

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

const (
	testToken = "0123456789abcdef0123456789abcdef"
	objectID  = "0A21F0F2-8D2A-4F8E-BF98-7363C4AED4EF"
)

var testNode = record.Principal{Issuer: record.NodeIssuer, Subject: solo.Node}

// A world is a Server on a replica whose proposals a test can fail or delay.
type world struct {
	*solo.Replica
	t        testing.TB
	server   *Server
	log      bytes.Buffer
	before   func(fsm.Command) error
	tokenErr error
}

func (w *world) Propose(ctx context.Context, r raftnode.Request) (raftnode.Receipt, error) {
	if w.before != nil {
		if err := w.before(r.Command); err != nil {
			return raftnode.Receipt{}, err
		}
	}
	return w.Replica.Propose(ctx, r)
}

func newWorld(t testing.TB) *world {
	w := &world{Replica: solo.New(t), t: t}
	corp := Issuer{
		Name: "corp", ID: "corp",
		Tokens: func() ([]string, error) { return []string{"former", testToken}, w.tokenErr },
		InvalidGroupReason: func(name string) string {
			if strings.HasPrefix(name, "roles=") {
				return "it looks like a claim"
			}
			return ""
		},
	}
	entra := corp
	entra.Name, entra.ID, entra.Entra, entra.SharedGroupNames = "entra", "entra", true, true
	w.server = New(w, Config{Issuers: []Issuer{corp, entra}, PublicURL: "https://gw.example", Logger: slog.New(slog.NewTextHandler(&w.log, nil))})
	w.Watch(w.server.Changed)
	return w
}

// send sends a line such as "GET /Users". A path that starts with /scim names its issuer.
func (w *world) send(line, body, token string) *httptest.ResponseRecorder {
	return w.stream(line, strings.NewReader(body), token)
}

func (w *world) stream(line string, body io.Reader, token string) *httptest.ResponseRecorder {
	method, path, _ := strings.Cut(line, " ")
	if !strings.HasPrefix(path, "/scim/") {
		path = "/scim/corp/v2" + path
	}
	r, res := httptest.NewRequest(method, path, body), httptest.NewRecorder()
	r.Header.Set("Authorization", "Bearer "+token)
	w.server.Serve(Call{Writer: res, Request: r, Path: r.URL.Path, Authenticated: func(record.Principal) {}})
	return res
}

// expect checks the status, and that the response has each word, or lacks it after a "!". It returns the id.
func (w *world) expect(status int, line, body string, words ...string) string {
	w.t.Helper()
	res := w.send(line, body, testToken)
	ok := res.Code == status
	for _, word := range words {
		word, lacks := strings.CutPrefix(word, "!")
		ok = ok && strings.Contains(res.Body.String(), word) != lacks
	}
	if !ok {
		w.t.Errorf("%.200s %.200s\ngot %d %.900s\nwant %d %q", line, body, res.Code, res.Body, status, words)
	}
	var resource struct{ ID string }
	_ = json.Unmarshal(res.Body.Bytes(), &resource)
	return resource.ID
}

func (w *world) user(name string) string {
	w.t.Helper()
	return w.expect(201, "POST /Users", fmt.Sprintf(`{"userName":%q,"externalId":"sub-%s","displayName":"Dr. %[2]s","emails":[{"type":"work","value":"%[2]s@x.example"}]}`, name, name))
}

func (w *world) view() *fsm.View {
	v, _, err := w.Read(context.Background(), raftnode.ReadOptions{Mode: raftnode.Linearizable})
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(v.Close)
	return v
}

func (w *world) state(subject string) record.DirectoryState {
	u, _ := w.view().DirectoryUser(0, record.Principal{Issuer: "corp", Subject: subject})
	return u.State
}

func (w *world) writes() (records, events uint64) {
	v := w.view()
	d, _ := v.Directory(0, "corp")
	log, _ := v.ChangeLog(0)
	return d.Writes, log.Next
}

func patch(operations ...string) string {
	return `{"Operations":[` + strings.Join(operations, ",") + `]}`
}

func filtered(endpoint, filter string) string {
	return "GET " + endpoint + "?filter=" + url.QueryEscape(filter)
}

func membersOf(ids ...string) string {
	return `[{"value":"` + strings.Join(ids, `"},{"value":"`) + `"}]`
}

const deactivation = `{"op":"replace","path":"active","value":false}`

func TestDiscoveryAndAuthentication(t *testing.T) {
	w := newWorld(t)
	w.expect(200, "GET /ServiceProviderConfig", "", `"patch":{"supported":true}`, `"location":"https://gw.example/scim/corp/v2/ServiceProviderConfig"`)
	w.expect(200, "GET /ResourceTypes", "", `"totalResults":2`, `"endpoint":"/Groups"`)
	w.expect(200, "GET /ResourceTypes/User", "", `"endpoint":"/Users"`)
	w.expect(200, "GET /Schemas/"+corePrefix+"User", "", `"givenName"`, "!password")
	w.expect(404, "GET /Schemas/other", "", `"status":"404"`, "messages:2.0:Error")
	w.expect(404, "GET /Other", "")
	w.expect(405, "POST /Schemas", "{}")
	w.expect(403, filtered("/Schemas", "id pr"), "")
	w.expect(501, "POST /Bulk", "{}")
	for line, token := range map[string]string{"GET /Users": "wrong", "GET /Schemas": "", "GET /scim/other/v2/Users": testToken} {
		if res := w.send(line, "", token); res.Code != 401 || res.Header().Get("WWW-Authenticate") == "" {
			t.Errorf("%s: %d", line, res.Code)
		}
	}
	w.tokenErr = errors.New("no such file")
	w.expect(503, "GET /Users", "", "token_file")
}

func TestUserPatches(t *testing.T) {
	w := newWorld(t)
	at := "PATCH /Users/" + w.user("ann")
	for _, c := range [][]string{
		{`{"op":"Replace","path":"emails[type eq \"work\"].value","value":"new@x"}`, `[{"type":"work","value":"new@x"}]`},
		{`{"op":"Add","path":"emails[type eq \"home\"].value","value":"home@x"}`, `{"type":"home","value":"home@x"}`},
		{`{"op":"replace","value":{"emails[type eq \"home\"].primary":"True","name.givenName":"Ann","id":"x","schemas":[],"foo":1}}`, `"primary":true`, `"givenName":"Ann"`},
		{`{"op":"add","path":"emails","value":[{"value":"third@x","primary":true}]}`, `{"primary":false,"type":"home"`, "new@x"},
		{`{"op":"remove","path":"emails[value ew \"D@X\" or type eq \"x\" or type eq \"home\"]"}`, "!third", "!home"},
		{`{"op":"replace","path":"NAME","value":{"FamilyName":"Lee"}}`, `{"familyName":"Lee","givenName":"Ann"}`},
		{`{"op":"remove","path":"` + corePrefix + `User:name.givenName"}`, `{"familyName":"Lee"}`},
		{`{"op":"Add","path":"urn:ietf:params:scim:schemas:extension:enterprise:2.0:User:manager","value":"bob"}`, "!bob"},
		{`{"op":"Replace","path":"displayName","value":[{"$ref":null,"value":"<b>Ann"}]}`, `\u003cb\u003eAnn`},
		{`{"op":"replace","path":"password","value":"hunter2"},{"op":"add","path":"addresses[type eq \"work\"].country","value":"NZ"}`, "!hunter2"},
		{`{"op":"remove","path":"name"},{"op":"remove","path":"emails"}`, `!"name"`, "!emails"},
		{`{"op":"Replace","path":"active","value":"False"}`, `"active":false`},
		{`{"op":"replace","path":null,"value":{"active":true}}`, `"active":true`},
	} {
		w.expect(200, at, patch(c[0]), c[1:]...)
	}
}

func TestBadInputChangesNothing(t *testing.T) {
	w := newWorld(t)
	ann, bob := w.user("ann"), w.user("bob")
	group := w.expect(201, "POST /Groups", `{"displayName":"Sales"}`, `"members":[]`)
	w.expect(201, "POST /Groups", `{"displayName":"Ops"}`)
	w.Must(t, testNode, &fsm.ObserveUsers{Observations: []fsm.Observation{{User: record.Principal{Issuer: "corp", Subject: "sub-ann"}}}})
	rename, join := `{"op":"replace","path":"displayName","value":"Other"}`, `{"op":"add","path":"members","value":`+membersOf(bob)+`}`
	records, events := w.writes()
	for operation, scimType := range map[string]string{
		`{"op":"move","path":"active"}`:                                  invalidSyntax,
		`{"op":"remove"}`:                                                noTarget,
		`{"op":"add","path":"displayName"}`:                              invalidValue,
		`{"op":"add","path":"nonsense","value":1}`:                       invalidPath,
		`{"op":"add","path":"emails[","value":1}`:                        invalidPath,
		`{"op":"add","path":"userName.x","value":"x"}`:                   invalidPath,
		`{"op":"replace","path":"id","value":"x"}`:                       mutability,
		`{"op":"replace","path":"active","value":"maybe"}`:               invalidValue,
		`{"op":"replace","path":"externalId","value":"other"}`:           mutability,
		`{"op":"remove","path":"userName"}`:                              invalidValue,
		`{"op":"replace","path":"userName","value":"a\u001b[2J"}`:        invalidValue,
		`{"op":"add","path":"emails[value co \"zz\"].type","value":"x"}`: noTarget,
	} {
		w.expect(400, "PATCH /Users/"+ann, patch(rename, operation), scimType)
	}
	w.expect(409, "PATCH /Users/"+ann, patch(`{"op":"replace","path":"userName","value":"BOB"}`), uniqueness)
	w.expect(409, "POST /Users", `{"userName":"other","externalId":"sub-ann"}`, uniqueness)
	w.expect(409, "POST /Users", `{"userName":"Ann"}`, uniqueness)
	w.expect(400, "POST /Users", `{"externalId":"x"}`, "userName")
	w.expect(400, "POST /Users", `{"externalId":"sub-ann"}`, "userName")
	w.expect(400, "PATCH /Users/"+ann, patch(`{"op":"add","path":"password=hunter2","value":1}`), invalidPath, "!hunter2")
	w.expect(400, "PATCH /Users/"+ann, patch(`{"op":"replace","value":{"active":false},"Value":{"title":"x"}}`), "only once")
	w.expect(400, "POST /Users", `{"userName":"x","x":`+strings.Repeat("[", 40)+strings.Repeat("]", 40)+`}`, "levels")
	w.expect(413, "POST /Users", strings.Repeat(" ", maxBody+1))
	w.expect(400, "POST /scim/entra/v2/Users", `{"userName":"x","externalId":"nickname"}`, "objectId")
	for _, body := range []string{"", "[]", `{"password":"hunter2`, "{}"} {
		w.expect(400, "PATCH /Users/"+ann, body, invalidSyntax, "!hunter2")
	}
	w.expect(404, "PATCH /Users/"+group, patch(deactivation))
	w.expect(400, "PATCH /Groups/"+group, patch(rename, `{"op":"add","path":"members","value":`+membersOf(bob)+`}`, `{"op":"add","path":"members.value","value":"x"}`), mutability)
	w.expect(400, "PATCH /Groups/"+group, patch(join, `{"op":"remove","path":"members[value ne \"x\"]"}`), invalidFilter)
	w.expect(409, "PATCH /Groups/"+group, patch(join, `{"op":"replace","value":{"displayName":"ops"}}`), uniqueness)
	w.expect(400, "POST /Groups", `{"displayName":"roles=admin"}`, "claim")
	w.expect(400, "POST /Groups", `{"displayName":"x","externalId":"roles=admin"}`, "claim")

	// Nor do requests that repeat the state.
	w.expect(200, "PATCH /Users/"+ann, patch(`{"op":"replace","value":{"active":true,"userName":"ann","title":"x"}}`))
	w.expect(200, "PUT /Groups/"+group, `{"displayName":"Sales","members":[]}`)
	if r, e := w.writes(); r != records || e != events {
		t.Errorf("%d records and %d events were written", r-records, e-events)
	}
}

func TestNothingPreventsADeactivation(t *testing.T) {
	w := newWorld(t)
	w.user("taken")
	attributes := []string{
		`"userName":"taken"`, `"userName":null`, `"userName":7`, `"externalId":"sub-taken"`, `"externalId":"\u0000"`, `"externalId":{}`, `"emails":"x"`,
		`"displayName":"` + strings.Repeat("x", 2*smallBody) + `"`, `"x":` + strings.Repeat("[", 100) + strings.Repeat("]", 100), `"name":"` + "\xff" + `"`,
		`"password":"hunter2","name":[]`, `"userName":"renamed on a full disk"`,
	}
	var requests [][2]string
	for _, a := range attributes {
		requests = append(requests, [2]string{"PUT", `{` + a + `,"active":false}`}, [2]string{"PATCH", patch(`{"op":"replace","value":{` + a + `,"Active":"False"}}`)})
	}
	for _, o := range []string{`7`, `{"op":"move"}`, `{"op":"add","path":"nonsense","value":1}`, `{"op":"add","path":"emails[[","value":1}`, `{"op":"remove","path":"active"}`} {
		requests = append(requests, [2]string{"PATCH", patch(o, deactivation)}, [2]string{"PATCH", patch(deactivation, o)})
	}
	requests = append(requests,
		[2]string{"PUT", `{"userName":"twice","active":false,"Active":true}`},
		[2]string{"PATCH", patch(`{"op":"add","value":{"` + corePrefix + `User":{"active":false},"active":true}}`)},
		[2]string{"PATCH", `{"Operations":[` + deactivation + `],"operations":[{"op":"add","path":"title","value":"x"}],"OPERATIONS":null}`},
		[2]string{"PATCH", `{"Operations":` + deactivation + `}`},
	)
	for i, r := range requests {
		name := fmt.Sprint("u", i)
		w.before = nil
		id := w.user(name)
		w.before = func(c fsm.Command) error {
			if fsm.Grows(c) && strings.Contains(r[1], "full disk") {
				return fault.New(fault.Overloaded, "the disk is almost full")
			}
			return nil
		}
		if w.expect(200, r[0]+" /Users/"+id, r[1], `"active":false`); w.state("sub-"+name) != record.DirectoryInactive {
			t.Errorf("%.100s leaves the user active", r)
		}
	}
	w.before = nil
	w.expect(201, "POST /Users", `{"externalId":"new","userName":"taken","active":false}`, `"active":false`)
	w.expect(200, "PUT /Users/"+w.user("unmapped"), `{"externalId":"mapped","userName":"taken","active":false}`, `"externalId":"mapped"`)
	if !w.state("new").Denies() || !w.state("mapped").Denies() || w.state("sub-taken") != record.DirectoryActive || strings.Contains(w.log.String(), "hunter2") {
		t.Errorf("wrong states, or a password in the log:\n%s", &w.log)
	}

	w.user("linked")
	unlinked := w.expect(201, "POST /Users", `{"userName":"unlinked"}`)
	if w.expect(200, "PUT /Users/"+unlinked, `{"userName":"unlinked","externalId":"sub-linked","active":false}`); !w.state("sub-linked").Denies() {
		t.Error("a deactivation succeeded, but applies to nobody")
	}

	id := w.user("last")
	w.before = func(fsm.Command) error { return fault.New(fault.OutcomeUnknown, "the leader has failed") }
	w.expect(503, "PATCH /Users/"+id, patch(deactivation))
	w.expect(503, "DELETE /Users/"+id, "")
}

func TestGroupRequestsDoNotDelayADeactivation(t *testing.T) {
	w := newWorld(t)
	ann := w.user("ann")
	stalled, resume := make(chan struct{}), make(chan struct{})
	w.before = func(c fsm.Command) error {
		if _, ok := c.(*fsm.PutDirectoryGroup); ok {
			stalled <- struct{}{}
			<-resume
		}
		return nil
	}
	var wg sync.WaitGroup
	for i := range heavySlots + lightSlots {
		padding := ""
		if i < heavySlots {
			padding = strings.Repeat(" ", smallBody)
		}
		wg.Go(func() { w.expect(201, "POST /Groups", fmt.Sprintf(`{"displayName":"g%d"%s}`, i, padding)) })
		<-stalled
	}
	w.expect(200, filtered("/Users", `userName eq "ann"`), "", ann)
	w.expect(200, "PUT /Users/"+ann, `{"userName":"ann","active":false`+strings.Repeat(" ", smallBody)+`}`, `"active":false`)
	close(resume)
	wg.Wait()
}

func TestUserRequestsDoNotDelayADeactivation(t *testing.T) {
	w := newWorld(t)
	ann, bob, eve := w.user("ann"), w.user("bob"), w.user("eve")
	stalled, resume := make(chan struct{}), make(chan struct{})
	w.before = func(c fsm.Command) error {
		if _, ok := c.(*fsm.PutDirectoryUser); ok {
			stalled <- struct{}{}
			<-resume
		}
		return nil
	}
	var wg sync.WaitGroup
	padding := strings.Repeat(" ", 2*smallBody)
	for i := range heavySlots + lightSlots {
		body := fmt.Sprintf(`{"userName":"u%d"}`, i)
		if i < heavySlots {
			body += padding
		}
		wg.Go(func() { w.expect(201, "POST /Users", body) })
		<-stalled
	}
	w.expect(200, "PATCH /Users/"+ann, patch(deactivation), `"active":false`)
	w.expect(200, "PATCH /Users/"+bob, patch(deactivation)+padding, `"active":false`)
	w.expect(204, "DELETE /Users/"+eve, "")
	close(resume)
	wg.Wait()
}

func TestSlowSendersHoldOnlyTheBytesThatTheySent(t *testing.T) {
	w := newWorld(t)
	var wg sync.WaitGroup
	var senders []*io.PipeWriter
	stall := func(count, size int) {
		for range count {
			body, sender := io.Pipe()
			senders = append(senders, sender)
			wg.Go(func() { w.stream("POST /Users", body, testToken); body.Close() })
			_, _ = sender.Write(make([]byte, size))
			_, _ = sender.Write([]byte{0}) // returns when the earlier bytes are charged
		}
	}
	large := `{"userName":"large"` + strings.Repeat(" ", 8*smallBody) + `}`
	stall(lightSlots, 1)
	stall(heavySlots, 2*smallBody)
	w.user("ann")
	w.expect(201, "POST /Users", large)
	stall(maxBodies/maxBody, maxBody-smallBody)
	w.expect(429, "POST /Users", large)
	w.expect(200, "PATCH /Users/"+w.user("bob"), patch(deactivation))
	for _, sender := range senders {
		sender.Close()
	}
	wg.Wait()
	w.expect(409, "POST /Users", large)
}

func TestGroupsWithOneName(t *testing.T) {
	w := newWorld(t)
	w.expect(201, "POST /Groups", `{"displayName":"Sales","externalId":"1"}`)
	w.expect(409, "POST /Groups", `{"displayName":"Sales","externalId":"2"}`)

	const at = "/scim/entra/v2/Groups"
	ann := w.expect(201, "POST /scim/entra/v2/Users", `{"userName":"ann","externalId":"`+objectID+`"}`)
	first := w.expect(201, "POST "+at, `{"displayName":"Sales","externalId":"`+objectID+`","members":`+membersOf(ann)+`}`)
	second := w.expect(201, "POST "+at, `{"displayName":"sales","externalId":"2"}`)
	w.expect(201, "POST "+at, `{"displayName":"Sales team"}`)
	w.expect(409, "POST "+at, `{"displayName":"Sales","externalId":"2"}`)
	w.expect(409, "POST "+at, `{"displayName":"Sales"}`)
	w.expect(200, filtered(at, `displayName eq "SALES"`), "", `"totalResults":2`, first, second)
	w.expect(400, "PATCH "+at+"/"+first, patch(`{"op":"Replace","path":"externalId","value":"3"}`), mutability, "objectId")
	w.expect(204, "PATCH "+at+"/"+second, patch(`{"op":"Replace","path":"externalId","value":"3"}`))
	w.expect(204, "DELETE "+at+"/"+first, "")
	w.expect(200, "GET "+at, "", `"itemsPerPage":2`, second)
	w.expect(204, "DELETE "+at+"/"+second, "")
	w.expect(201, "POST "+at, `{"displayName":"Sales"}`)
}

func TestLargeGroupChangeHasOneEventAndConverges(t *testing.T) {
	w := newWorld(t)
	var ids []string
	for i := range fsm.MaxUserBatch + 20 {
		id := newID()
		w.Must(t, testNode, &fsm.PutDirectoryUser{User: fsm.DirectoryRef{Issuer: "corp", ID: id}, Active: true, Names: record.DirectoryNames{UserName: fmt.Sprint(i)}})
		ids = append(ids, id.String())
	}
	group := w.expect(201, "POST /Groups", `{"displayName":"All","members":`+membersOf(ids[:10]...)+`}`)
	var order []string
	w.before = func(c fsm.Command) error {
		if order = append(order, fsm.CommandName(c)); len(order) == 3 { // another request wins a race
			id, _ := record.ParseID(group)
			first, _ := record.ParseID(ids[0])
			w.Must(t, testNode, &fsm.AddDirectoryMembers{Group: fsm.DirectoryRef{Issuer: "corp", ID: id}, Users: []record.ID{first}})
		}
		return nil
	}
	_, events := w.writes()
	w.expect(200, "PUT /Groups/"+group, `{"displayName":"All","members":`+membersOf(append(ids[10:], "deleted")...)+`}`, ids[10], ids[len(ids)-1])
	if _, now := w.writes(); now != events+1 || order[0] != "RemoveDirectoryMembers" {
		t.Errorf("%d events for %v", now-events, order)
	}
	if body := w.send("GET /Groups/"+group, "", testToken).Body.String(); strings.Count(body, `"value"`) != len(ids)-10 || strings.Contains(body, ids[0]) {
		t.Errorf("the group has %d members", strings.Count(body, `"value"`))
	}
}

func TestSearches(t *testing.T) {
	w := newWorld(t)
	ann, bob := w.user("ann"), w.user("bob")
	w.expect(201, "POST /Users", `{"userName":"CORP\\Émile \"E\"","active":false}`, "!externalId")
	sales := w.expect(201, "POST /Groups", `{"displayName":"Sales","externalId":"g1","members":`+membersOf(ann)+`}`)
	for filter, want := range map[string]int{
		`userName eq "ANN"`: 1, `USERNAME Eq "corp\\\u00e9mile \"e\""`: 1, corePrefix + `User:userName eq "bob"`: 1, `userName eq "nobody"`: 0,
		`externalId eq "sub-ann"`: 1, `externalId eq "SUB-ANN"`: 0, `externalId pr`: 2, `id eq "` + bob + `" and active eq true`: 1, `displayName eq "dr. bob"`: 1,
		`emails[type eq "work"].value eq "ann@x.example"`: 1, `emails[type eq "home" or type eq "work"].value sw "b"`: 1, `emails.value co "@x"`: 2, `emails co "bob"`: 1,
		`not (active eq true) or (userName ge "b" and userName lt "c")`: 2, `meta.lastModified gt "1960-01-01T00:00:00+02:00"`: 3, `title eq "x"`: 0,
		`id eq "` + ann + `" and manager eq "x"`: 0, `((((userName pr))))`: 3,
		`userName eq ANN`: 1, `userName eq 12`: 0, `userName sw b and (emails co bob@x.example or emails[type EQ  home])`: 1, `displayName ne "a eq b" and active eq False`: 1,
	} {
		w.expect(200, filtered("/Users", filter), "", fmt.Sprintf(`"totalResults":%d`, want))
	}
	for filter, want := range map[string]int{
		`displayName eq "sales"`: 1, `externalId eq "g1"`: 1, `externalId eq "g"`: 0, `members[value eq "` + ann + `"]`: 1, `members.value eq "` + bob + `"`: 0,
		`id eq "` + sales + `" and members eq "` + ann + `"`: 1,
	} {
		w.expect(200, filtered("/Groups", filter), "", fmt.Sprintf(`"totalResults":%d`, want))
	}
	for _, filter := range []string{`userName`, `userName eq "a`, `nonsense eq "a"`, `active gt true`, `(((((id pr)))))`, `id eq "` + strings.Repeat("x", maxFilter) + `"`} {
		w.expect(400, filtered("/Users", filter), "", invalidFilter)
	}
	w.expect(200, "GET /Users?startIndex=3&count=2", "", `"totalResults":3`, `"itemsPerPage":1`, `"startIndex":3`)
	w.expect(200, "GET /Users?startIndex=-1&count=-1", "", `"totalResults":3`, `"Resources":[]`, `"startIndex":1`)
	w.expect(200, "GET /Users?filter=userName+eq+%22a;b%22", "", `"totalResults":0`)
	w.expect(400, "GET /Users?count=many", "", invalidValue)
	w.expect(200, "GET /Users/"+ann+"?attributes=emails.value,USERNAME", "", `"emails":[{"value":"ann@x.example"}]`, `"userName"`, `"id"`, "!meta", "!active")
	w.expect(200, "GET /Groups?excludedAttributes=members,id", "", sales, "!members")
	w.expect(200, "POST /Users/.search", `{"filter":"userName sw \"b\"","attributes":["userName"],"count":1}`, bob, "!displayName")
	w.expect(200, "POST /.search", `{"startIndex":3}`, `"totalResults":4`, `"itemsPerPage":2`, sales)
	w.expect(200, "POST /.search", `{"filter":"userName eq \"ann\" or displayName eq \"Sales\""}`, `"totalResults":2`)
	w.expect(201, "POST /scim/entra/v2/Users", `{"userName":"ann","externalId":"`+objectID+`"}`, strings.ToLower(objectID))
	w.expect(200, filtered("/scim/entra/v2/Users", `externalId eq "`+objectID+`"`), "", `"totalResults":1`)
	w.expect(404, "GET /scim/entra/v2/Users/"+ann, "")
	if res := w.send("POST /Groups", `{"displayName":"x"}`, testToken); !strings.Contains(res.Body.String(), `"location":"`+res.Header().Get("Location")+`"`) {
		t.Errorf("Location %q differs from %s", res.Header().Get("Location"), res.Body)
	}
}

func FuzzFilter(f *testing.F) {
	for _, seed := range []string{`userName eq "a\"b"`, `emails[type eq "work"].value eq "x"`, `not (members[value eq "1"] or id pr) and meta.created lt 5`, `name.givenName ne null`} {
		f.Add(seed)
	}
	q := &request{directory: new(directory)}
	resource := q.renderUser(record.DirectoryUser{State: record.DirectoryActive, Names: record.DirectoryNames{Given: "a", Emails: []record.DirectoryEmail{{Value: "x"}}}})
	f.Fuzz(func(t *testing.T, text string) {
		for _, of := range []*resourceType{users, groups} {
			c, err := of.parseFilter(text)
			var matches predicate
			if err == nil {
				matches, err = c.compile(of.known, false)
			}
			if err == nil {
				matches(resource)
				c.equalities()
			} else if errorResponse(http.Header{}, new(http.Request), err).status != http.StatusBadRequest {
				t.Errorf("unexpected error: %v", err)
			}
		}
	})
}

func FuzzPatch(f *testing.F) {
	for _, seed := range []string{
		deactivation, `{"op":"add","value":{"emails[type eq \"work\"].value":"x","name":{"givenName":"a"},"active":"False"}}`,
		`{"op":"remove","path":"members[value eq \"1\"]"}`, `{"op":"replace","path":"members","value":[{"value":"1"}]}`,
		`{"op":"add","path":"emails[primary eq true]","value":{"value":"x"}}`,
	} {
		f.Add([]byte(patch(seed)))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		if !json.Valid(body) {
			return
		}
		for _, method := range []string{http.MethodPatch, http.MethodPut} {
			before := userState{"sub", true, record.DirectoryNames{UserName: "ann", Emails: []record.DirectoryEmail{{Value: "a", Type: "work"}}}}
			after, err := patchUser(before, method, body)
			if _, deactivates := intentOf(method, body); err == nil && deactivates == after.active {
				t.Errorf("%s: active is %t, and so is the deactivation", method, after.active)
			}
			if before.names.Emails[0] != (record.DirectoryEmail{Value: "a", Type: "work"}) {
				t.Errorf("%s modifies the stored user", method)
			}
			_, groupErr := patchGroup(&record.DirectoryGroup{DisplayName: "g"}, method, body)
			for _, err := range []error{err, groupErr} {
				if err != nil && errorResponse(http.Header{}, new(http.Request), err).status != http.StatusBadRequest {
					t.Errorf("%s: unexpected error: %v", method, err)
				}
			}
		}
	})
}

func TestAMemberThatIsNoUserIsSkipped(t *testing.T) {
	w := newWorld(t)
	ann, bob, nested := w.user("ann"), w.user("bob"), w.expect(201, "POST /Groups", `{"displayName":"Nested"}`)
	group := w.expect(201, "POST /Groups", `{"displayName":"All","members":`+membersOf(nested, ann)+`}`, ann, "!"+nested)
	w.expect(204, "PATCH /Groups/"+group, patch(`{"op":"Add","path":"members","value":`+membersOf("unknown", "", nested, bob)+`}`))
	w.expect(200, "GET /Groups/"+group, "", ann, bob, "!"+nested)
	if !strings.Contains(w.log.String(), "not_users=2") {
		t.Errorf("the log lacks the count: %s", &w.log)
	}
}

func TestOnlyOktaGets429ForATemporaryError(t *testing.T) {
	w := newWorld(t)
	w.tokenErr = fault.New(fault.Unavailable, "cannot read the token file")
	for agent, want := range map[string]int{"Okta SCIM Client 1.0.0": 429, "OKTA SCIM CLIENT": 429, "authentik": 503, "": 503} {
		r, res := httptest.NewRequest(http.MethodGet, "/scim/corp/v2/Users", nil), httptest.NewRecorder()
		r.Header.Set("Authorization", "Bearer "+testToken)
		r.Header.Set("User-Agent", agent)
		w.server.Serve(Call{Writer: res, Request: r, Path: r.URL.Path, Authenticated: func(record.Principal) {}})
		if res.Code != want || res.Header().Get("Retry-After") == "" || !strings.Contains(res.Body.String(), fmt.Sprintf(`"status":"%d"`, want)) {
			t.Errorf("%q: got %d %v %s, want %d", agent, res.Code, res.Header(), res.Body, want)
		}
	}
}
