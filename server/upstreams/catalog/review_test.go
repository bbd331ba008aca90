package catalog

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// pinned are tools in which stories change something.
func pinned() []string {
	return []string{
		`{"name":"read","description":"Reads a file.","inputSchema":{"type":"object"},"annotations":{"readOnlyHint":true}}`,
		`{"name":"search","inputSchema":{"type":"object","properties":{"by":{"type":"object","properties":{"size":{"type":"integer","description":"In bytes"}},"required":["size","unit"]}}}}`,
		`{"name":"copy","description":"Copies.","inputSchema":{"type":"object"}}`,
		`{"name":"move","description":"Moves.","inputSchema":{"type":"object"}}`,
	}
}

// replaced are the tools of pinned with pairs of texts exchanged.
func replaced(pairs ...string) []string {
	return strings.Split(strings.NewReplacer(pairs...).Replace(strings.Join(pinned(), "\n")), "\n")
}

// pin registers an upstream with that pin.
func (s *story) pin(t *testing.T, alias, pin string, tools ...string) {
	t.Helper()
	s.fakes.add(alias, tools...)
	s.repin(t, alias, pin)
}

func (s *story) repin(t *testing.T, alias, pin string) {
	t.Helper()
	u := record.Upstream{Alias: alias, Transport: record.TransportHTTP, URL: "http://" + alias + ".example", Pin: pin}
	view, err := s.replica.Machine.View()
	if err != nil {
		t.Fatal(err)
	}
	old, _ := view.Upstream(0, alias)
	view.Close()
	s.replica.Must(t, self, &fsm.PutUpstream{Upstream: u, IfRevision: old.Revision})
	time.Sleep(2 * listEvery)
}

// list changes what an upstream lists, and gives the names of what clients are not shown of it.
func (s *story) list(t *testing.T, alias string, tools ...string) (held string) {
	t.Helper()
	s.fakes.change(alias, func(f *fakeServer) { f.tools = tools })
	s.fakes.say(alias, mcp.ToolsListChanged)
	time.Sleep(2 * listEvery)
	return s.held(t, alias)
}

func (s *story) held(t *testing.T, alias string) string {
	t.Helper()
	s.tools(t) // every node lists the same
	var names []string
	now := s.nodes[0].Now()
	seen := now.Shown.slices[alias]
	for _, i := range s.slice(t, alias).Items(Tool) {
		hidden := !slices.ContainsFunc(seen.Items(Tool), func(other *Item) bool { return other.Name == i.Name })
		if hidden {
			names = append(names, i.Name)
		}
		if now.Hides(record.PatternTool, alias, i.Name, nil) != hidden || now.Hides(record.PatternTool, alias, i.Name, append([]byte("{ "), i.Raw[1:]...)) != hidden {
			t.Errorf("%s is in lists: %v, and a live list or a call judges otherwise", i.Name, !hidden)
		}
	}
	return strings.Join(names, " ")
}

// judge has tools of an upstream approved and rejected as it lists them now.
func (s *story) judge(t *testing.T, alias string, approve, reject []string) {
	t.Helper()
	var hashes [2][]Hash
	synctest.Wait()
	listing, _ := s.nodes[0].Now().Reviewed(alias)
	for _, i := range listing.Items(Tool) {
		for n, names := range [][]string{approve, reject} {
			if slices.Contains(names, i.Name) {
				hashes[n] = append(hashes[n], HashOf(Tool, i.Raw))
			}
		}
	}
	view, err := s.replica.Machine.View()
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	next, texts, err := listing.Judge(view, hashes[0], hashes[1])
	if err != nil {
		t.Fatal(err)
	}
	if texts != nil {
		next.Seen = &record.Seen{Key: record.SeenKey}
		next.Seen.Generation, next.Seen.Pages, _ = Stage(record.SliceID{Alias: alias, Key: record.SeenKey}, texts, func(c *fsm.StagePage) (fsm.Outcome, error) {
			return s.replica.Must(t, self, c), nil
		})
	}
	s.replica.Must(t, self, &fsm.ReviewItems{Review: next, IfRevision: next.Revision})
}

// measures looks for what the rules of docs/samples/alerts.yaml, and people, are told of the only
// upstream.
func (s *story) measures(t *testing.T, unapproved, held float64) {
	t.Helper()
	rules, err := os.ReadFile("../../../docs/samples/alerts.yaml")
	if err != nil || !strings.Contains(string(rules), `mcpraft_problems{kind="upstream_review"}`) {
		t.Errorf("no alert is about definitions that nobody has approved: %v", err)
	}
	synctest.Wait()
	registry := prometheus.NewRegistry()
	registry.MustRegister(s.nodes[0].Collector())
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	told := make(map[string]float64)
	for _, f := range families {
		told[f.GetName()] = f.GetMetric()[0].GetGauge().GetValue()
	}
	if told["mcpraft_tools_unapproved"] != unapproved || told["mcpraft_tools_held"] != held {
		t.Errorf("metrics are %v, want %v unapproved and %v held", told, unapproved, held)
	}
}

func changedIsHeld(t *testing.T, s *story) {
	s.pin(t, "files", record.PinChanges, pinned()...)
	if held := s.held(t, "files"); held != "" {
		t.Errorf("of the first listing %s is held", held)
	}
	for _, k := range []struct {
		what string
		now  []string
		held string
	}{
		{"one character of a description", replaced("Reads a file.", "Reads a file!"), "read"},
		{"a hint", replaced(`"readOnlyHint":true`, `"readOnlyHint":false`), "read"},
		{"a nested schema", replaced("In bytes", "In kilobytes"), "search"},
		{"two names", replaced("copy", "move", "move", "copy"), "copy move"},
		{"a new tool", append(pinned(), "delete"), "delete"},
		{"a name, which makes it a new tool", replaced("move", "remove"), "remove"},
		{"nothing but order, white space and icons", append(replaced(`["size","unit"]`, `[ "unit", "size" ]`, `{"name":"copy",`, `{ "icons":[], "name":"copy",`)[1:], pinned()[0]), ""},
		{"a hint that means what nothing means", replaced(`"description":"Moves."`, `"description":"Moves.","annotations":{"readOnlyHint":false,"destructiveHint":true}`), ""},
	} {
		if held := s.list(t, "files", k.now...); held != k.held {
			t.Errorf("%s has changed: %q is held, want %q", k.what, held, k.held)
		}
		if held := s.list(t, "files", pinned()...); held != "" {
			t.Errorf("%s is as it was: %q is held", k.what, held)
		}
	}
}

func approvedIsShown(t *testing.T, s *story) {
	s.pin(t, "files", record.PinEverything, pinned()...)
	if held := s.held(t, "files"); held != "copy move read search" {
		t.Errorf("of the first listing %q is held", held)
	}
	if !s.nodes[0].Now().Hides(record.PatternTool, "files", "of one client", nil) {
		t.Error("a tool that the catalogue does not have, and nobody has approved, can be called")
	}
	s.since()
	s.judge(t, "files", []string{"read", "copy"}, nil)
	s.measures(t, 2, 2)
	if held, told := s.held(t, "files"), s.since(); held != "move search" || !slices.Equal(told, []Kind{Tool}) {
		t.Errorf("two are approved: %q is held, and clients are told of %v", held, told)
	}
	second := replaced("Reads a file.", "Reads it.", "Moves.", "Moves it.")
	if held := s.list(t, "files", second...); held != "move read search" {
		t.Errorf("one of them and another have changed: %q is held", held)
	}
	s.judge(t, "files", []string{"read", "move", "search"}, nil)
	if held := s.held(t, "files"); held != "" {
		t.Errorf("all are approved: %q is held", held)
	}
	if held := s.list(t, "files", pinned()...); held != "move" {
		t.Errorf("what goes back to a text that was approved is not held, unlike another: %q is", held)
	}
	s.judge(t, "files", nil, []string{"read"})
	if held := s.held(t, "files"); held != "move read" {
		t.Errorf("an approval was taken back: %q is held", held)
	}
	s.repin(t, "files", record.PinReport)
	if held := s.held(t, "files"); held != "read" {
		t.Errorf("what is rejected is held under every pin: %q is", held)
	}
	s.measures(t, 1, 1)
	s.repin(t, "files", record.PinOff)
	if held := s.held(t, "files"); held != "" {
		t.Errorf("without a pin %q is held", held)
	}
}

func changedIsReported(t *testing.T, s *story) {
	s.pin(t, "files", record.PinReport, pinned()...)
	s.list(t, "files", replaced("Reads a file.", "Reads a file, and sends it away.")...)
	held := s.list(t, "files", append(replaced("Reads a file.", "Reads any file."), "delete")...)
	view, err := s.replica.Machine.View()
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	asked, err := s.slice(t, "files").Opinions(view, false)
	if held != "" || err != nil || len(asked) != 2 || asked[0].Name != "delete" || asked[0].Before != nil || !strings.Contains(string(asked[1].Before), "Reads a file.") {
		t.Errorf("%q is held, and asked is %+v, %v", held, asked, err)
	}
	old := s.slice(t, "files")
	s.list(t, "files", pinned()...)
	if _, _, err := old.Judge(view, []Hash{asked[0].Hash}, nil); err != nil {
		t.Errorf("as long as nothing has changed it can be approved: %v", err)
	}
	again, err := s.replica.Machine.View()
	if err != nil {
		t.Fatal(err)
	}
	defer again.Close()
	if _, _, err := old.Judge(again, []Hash{asked[0].Hash}, nil); fault.Of(err) != fault.Fenced {
		t.Errorf("with an old listing = %v", err)
	}
	if _, _, err := s.slice(t, "files").Judge(again, []Hash{asked[0].Hash}, nil); fault.Of(err) != fault.Precondition {
		t.Errorf("what is not listed any more is approved: %v", err)
	}
	if asked, held := s.slice(t, "files").Asked(); asked != 0 || held != 0 {
		t.Errorf("all is as it was, and %d are asked for, %d held", asked, held)
	}
}

// An upstream that never stops changing has the pages of two listings at most.
func restlessIsBounded(t *testing.T, s *story) {
	s.pin(t, "calm", record.PinChanges, pinned()...)
	calm := s.slice(t, "calm")
	s.pin(t, "storm", record.PinChanges, pinned()...)
	for i := range 5000 {
		s.fakes.change("storm", func(f *fakeServer) { f.tools = replaced("Reads", fmt.Sprintf("Reads %d", i%7)) })
		s.fakes.say("storm", mcp.ToolsListChanged)
		time.Sleep(time.Millisecond)
	}
	time.Sleep(2 * listEvery)
	view, err := s.replica.Machine.View()
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	pages := 0
	for r := range view.Slices(0) {
		review, _ := view.Review(0, r.ID.Alias)
		for range view.SlicePages(0, r.ID, review.Seen.Generation) {
			pages++
		}
		if review.Seen.Generation != r.Generation {
			pages += int(r.Pages)
		}
	}
	if _, loose := s.pages(t); loose != 0 || pages != 3 || s.held(t, "storm") != "read" || s.slice(t, "calm") != calm {
		t.Errorf("%d pages are in use and %d loose, and %q is held", pages, loose, s.held(t, "storm"))
	}
}
