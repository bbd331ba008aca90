package catalog

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

func skillEntry(uri, description string) []byte {
	return fmt.Appendf(nil, `{"uri":%q,"frontmatter":{"description":%q},"resources":"dynamic"}`, uri, description)
}

func TestSkillsAreListedOnlyIfEveryUserGetsThem(t *testing.T) {
	const declared = `"extensions":{"io.modelcontextprotocol/skills":{}}`
	for _, c := range []struct {
		capability               string
		upgraded, personal, want bool
	}{
		{declared, true, false, true},
		{declared, true, true, false},
		{declared, false, false, false},
		{`"experimental":{"` + metaSkills + `":{}}`, false, false, false},
		{`"extensions":{}`, true, false, false},
	} {
		l := newListing("books", Opened{Personal: c.personal, Initialize: []byte(`{"capabilities":{"resources":{},` + c.capability + `}}`)})
		if c.upgraded {
			l.markSkills()
		}
		var methods []string
		_ = l.walk(t.Context(), func(_ context.Context, method string, _ []byte) ([]byte, error) {
			methods = append(methods, method)
			return nil, mcp.NoMethod(method)
		})
		if slices.Contains(methods, mcp.SkillsList) != c.want {
			t.Errorf("%+v: requested %v", c, methods)
		}
	}
}

func TestSkillsThatLoopBackAreOmitted(t *testing.T) {
	ours := record.Slice{ID: record.SliceID{Alias: "books"}, Capabilities: []byte(`{"experimental":{"` + metaSkills + `":{}}}`)}
	view := NewView(NewSlice(&ours, []record.ListItem{{Kind: Skill, Name: "skill://pdf/SKILL.md", Raw: skillEntry("skill://pdf/SKILL.md", "ours")}}))
	loops := newLoopDetector(view, false)
	for _, uri := range []string{"skill://books/pdf/SKILL.md", "skill://gateway/books/pdf/SKILL.md"} {
		for description, want := range map[string]bool{"ours": true, "another": false} {
			if got := loops.has(Skill, uri, skillEntry(uri, description)); got != want {
				t.Errorf("%s described as %s: loops is %t", uri, description, got)
			}
		}
	}
}

func TestFilesOfSkillsAreKnownWithAnyScheme(t *testing.T) {
	const entry = `{"uri":"file:///pdf/SKILL.md","frontmatter":{},"resources":[{"uri":"file:///shared/a.md"}]}`
	books := record.Slice{ID: record.SliceID{Alias: "books"}, Capabilities: []byte(`{"experimental":{"` + metaSkills + `":{}}}`)}
	all := NewView(NewSlice(&books, []record.ListItem{{Kind: Skill, Name: "file:///pdf/SKILL.md", Raw: []byte(entry)}}), slice("crm", 1))
	e := NewSnapshot(all, new(record.HiddenTools), nil, nil)
	for uri, want := range map[string]bool{
		"file:///pdf/forms.md": true, "file:///shared/a.md": true, "file:///unlisted/SKILL.md": true, "file:///pdfs/a.md": false,
	} {
		if e.InSkill("books", uri) != want || e.InSkill("crm", uri) || e.InSkill("other", uri) {
			t.Errorf("%s: want %t, and only for its upstream", uri, want)
		}
	}
}
