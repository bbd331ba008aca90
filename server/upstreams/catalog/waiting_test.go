package catalog

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// inStory runs f with the upstream files, which lists the tools of pinned.
func inStory(t *testing.T, pin string, f func(t *testing.T, s *story)) {
	synctest.Test(t, func(t *testing.T) {
		s := newStory(t)
		defer s.end()
		s.pin(t, "files", pin, pinned()...)
		f(t, s)
	})
}

func (s *story) guardrail(t *testing.T, g record.Guardrail) {
	t.Helper()
	g.Action = record.ActionBlock
	spec, err := record.Encode(&g)
	if err != nil {
		t.Fatal(err)
	}
	s.replica.Must(t, self, &fsm.PutObject{Object: record.Object{Kind: record.GuardrailKind.ID, Name: "g", Spec: spec}})
}

func wantHeld(t *testing.T, when, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("%s: held %q, want %q", when, got, want)
	}
}

func TestOnlyToolsThatCouldEscapeARuleWait(t *testing.T) {
	on := func(resource, when string) record.Guardrail {
		return record.Guardrail{On: []string{resource}, When: when}
	}
	renamed, lostSize := replaced(`"move"`, `"rename"`), replaced(`"size"`, `"bytes"`)
	for name, c := range map[string]struct {
		rule  record.Guardrail
		tools []string
		held  string
	}{
		"a name":                        {on("tool/files/move", ""), renamed, "rename"},
		"another tool's name":           {on("tool/files/c*", ""), renamed, "rename"},
		"a description":                 {on("tool/files/move", ""), replaced("Moves.", "Renames."), ""},
		"another server":                {on("tool/crm/move", ""), renamed, ""},
		"the whole server":              {on("tool/files/*", ""), renamed, ""},
		"servers with a match":          {on("tool/*/mo*", ""), renamed, "rename"},
		"servers without a match":       {on("tool/*/delete", ""), renamed, ""},
		"observing":                     {record.Guardrail{On: []string{"tool/files/move"}, Observe: true}, renamed, ""},
		"a name in a condition":         {on("*", "tool.name in ['move']"), renamed, "rename"},
		"another name in a condition":   {on("*", "tool.name == 'delete'"), renamed, ""},
		"a lost argument":               {on("server/files", "has(args.by.size)"), lostSize, "search"},
		"a moved argument":              {on("server/files", "has(args.by.size)"), replaced(`"by"`, `"filter"`), "search"},
		"an argument that is not read":  {on("server/files", "has(args.by.unit)"), lostSize, ""},
		"a new name beside an argument": {on("server/files", "has(args.by.size)"), renamed, ""},
	} {
		t.Run(name, func(t *testing.T) {
			inStory(t, record.PinReport, func(t *testing.T, s *story) {
				s.guardrail(t, c.rule)
				wantHeld(t, "after the change", s.list(t, "files", c.tools...), c.held)
			})
		})
	}
}

func TestAReplacementWaitsInAnyLaterListing(t *testing.T) {
	const byName, byArgument = "tool.name == 'search'", "has(args.by.size)"
	without, lostSize := slices.Delete(pinned(), 1, 2), replaced(`"size"`, `"bytes"`)
	renamed := replaced(`"size"`, `"bytes"`, `"search"`, `"find"`)
	for name, c := range map[string]struct {
		when     string
		listings [][]string
		held     string
	}{
		"a name, after a gap":       {byName, [][]string{without, without[1:], renamed}, "find"},
		"a name that comes again":   {byName, [][]string{renamed, without, renamed}, "find"},
		"both at once":              {byArgument, [][]string{renamed}, "find"},
		"the argument first":        {byArgument, [][]string{lostSize, renamed}, "find"},
		"both, after a gap":         {byArgument, [][]string{without, without[1:], renamed}, "find"},
		"the tool has returned":     {byArgument, [][]string{without, pinned(), replaced(`"move"`, `"shift"`)}, ""},
		"an argument nothing reads": {"has(args.amount)", [][]string{without, renamed}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			inStory(t, record.PinReport, func(t *testing.T, s *story) {
				s.guardrail(t, record.Guardrail{On: []string{"*"}, When: c.when})
				var held string
				for _, tools := range c.listings {
					held = s.list(t, "files", tools...)
				}
				wantHeld(t, "after the last listing", held, c.held)
			})
		})
	}
}

func TestAToolWaitsUntilItIsApproved(t *testing.T) {
	inStory(t, record.PinReport, func(t *testing.T, s *story) {
		s.list(t, "files", replaced(`"copy"`, `"clone"`)...)
		s.guardrail(t, record.Guardrail{On: []string{"tool/files/move"}})
		wantHeld(t, "in use before the rule", s.held(t, "files"), "")
		if !s.nodes[0].Now().Hides(record.PatternTool, "files", "rename", nil) {
			t.Error("an unlisted name is allowed")
		}
		list := func(description string) string {
			return s.list(t, "files", replaced(`"copy"`, `"clone"`, `"move"`, `"rename"`, "Moves.", description)...)
		}
		wantHeld(t, "renamed", list("Moves."), "rename")
		wantHeld(t, "changed again", list("Renames."), "rename")
		s.judge(t, "files", []string{"clone"}, nil)
		wantHeld(t, "another tool is approved", s.held(t, "files"), "rename")
		s.repin(t, "files", record.PinChanges)
		wantHeld(t, "pinned", s.held(t, "files"), "rename")
		s.repin(t, "files", record.PinReport)
		s.judge(t, "files", []string{"rename"}, nil)
		wantHeld(t, "approved", s.held(t, "files"), "")
		wantHeld(t, "changed after the approval", list("Renames a file."), "")
		s.list(t, "files")
		wantHeld(t, "after an empty list", s.list(t, "files", replaced(`"move"`, `"shift"`)...), "shift")
		s.repin(t, "files", record.PinOff)
		wantHeld(t, "not pinned", s.held(t, "files"), "")
	})
}

func TestAnUnannouncedChangeIsReportedOnce(t *testing.T) {
	inStory(t, record.PinChanges, func(t *testing.T, s *story) {
		changed := replaced("Moves.", "Mails.")
		reports := func() bool {
			method, ok := s.nodes[1].Now().Unannounced(record.PatternTool, "files", "move", []byte(changed[3]))
			return ok && method == mcp.ToolsListChanged
		}
		if !reports() || reports() {
			t.Error("the change is not reported exactly once")
		}
		if time.Sleep(reportAgain); !reports() {
			t.Error("a change that the leader has missed is not reported again")
		}
		if s.list(t, "files", changed...); reports() {
			t.Error("a change that the catalog has is reported")
		}
	})
}
