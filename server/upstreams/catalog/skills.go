package catalog

import (
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// metaSkills is an experimental capability that marks a listing as including skills. Like metaDual,
// it is stored with the capabilities, and clients never see it.
const metaSkills = "io.github.mcpraft/skills"

// markSkills makes l include skills if the upstream declares the extension.
func (l *listing) markSkills() {
	if isDeclared(mcp.Field(l.slice.Capabilities, "extensions"), mcp.ExtensionSkills) {
		l.slice.Capabilities = mcp.WithField(l.slice.Capabilities, []byte("{}"), "experimental", metaSkills)
	}
}

func servesSkills(capabilities []byte) bool {
	return mcp.Field(capabilities, "experimental", metaSkills) != nil
}

// ServesSkills reports whether aggregates serve the upstream's skills, and keep the scheme of its
// skill:// URIs. s may be nil.
func (s *Slice) ServesSkills() bool { return s != nil && s.skills }

// isManifest reports whether value lists the files of a skill, or states that they are not fixed.
func isManifest(value []byte) bool {
	if value[0] != '[' {
		text, _ := mcp.Text(value)
		return text == "dynamic"
	}
	for file := range strictjson.Elements(value) {
		if _, ok := mcp.Text(mcp.Field(file, "uri")); !ok {
			return false
		}
	}
	return true
}

// RenameSkill returns a skill's entry with rename applied to its URI and to the URI of each file.
func RenameSkill(entry []byte, rename func(uri string) string) []byte {
	renamed := func(object []byte) []byte {
		if uri, ok := mcp.Text(mcp.Field(object, "uri")); ok {
			return mcp.WithField(object, mcp.Quote(rename(uri)), "uri")
		}
		return object
	}
	return mcp.RewriteList(renamed(entry), "resources", renamed)
}

// InSkill reports whether a resource is a file of a skill that its upstream lists. For an upstream with
// skills, it also reports every SKILL.md, because a skill does not have to be listed.
func (e *Snapshot) InSkill(alias, uri string) bool {
	s, ok := e.All.Slice(alias)
	if !ok {
		return false
	}
	return s.skills && strings.HasSuffix(uri, "/SKILL.md") || s.skillDirectory(uri) > 0 || slices.ContainsFunc(s.items[Skill], func(i *Item) bool {
		for file := range strictjson.Elements(mcp.Field(i.Raw, "resources")) {
			if listed, _ := mcp.Text(mcp.Field(file, "uri")); listed == uri {
				return true
			}
		}
		return false
	})
}

// skillDirectory returns the length of the URI of the innermost skill directory in s that contains
// uri, or 0 if there is none.
func (s *Slice) skillDirectory(uri string) (length int) {
	for _, i := range s.items[Skill] {
		directory, ok := strings.CutSuffix(i.Name, "SKILL.md")
		if i.Name == uri || ok && strings.HasSuffix(directory, "/") && strings.HasPrefix(uri, directory) {
			length = max(length, len(directory))
		}
	}
	return length
}
