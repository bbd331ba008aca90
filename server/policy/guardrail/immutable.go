package guardrail

import (
	"bytes"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// The files that guardrails never change. Clients verify the digests of a skill, and run an app view.
const (
	aSkill    = "a skill"
	anAppView = "an app view"
)

// corrupted returns the kind of immutable file that would be damaged if changed replaced the text of
// p, or "" if there is none.
func (in *Inspection) corrupted(p *payload, changed []byte) string {
	if changed == nil || p.kind != kindResult {
		return ""
	}
	if p.method == mcp.SkillsGet {
		return aSkill
	}
	if in.call.What == record.PatternResource && p.method == mcp.ResourcesRead && mcp.ResultType(p.text) == mcp.ResultComplete {
		if kind := in.immutable(in.call.Item, ""); kind != "" {
			return kind
		}
	}
	var retained map[string]bool
	for _, file := range files(p.method, p.text) {
		uri, _ := mcp.Text(mcp.Field(file, "uri"))
		mimeType, _ := mcp.Text(mcp.Field(file, "mimeType"))
		kind := in.immutable(uri, mimeType)
		if kind == "" {
			continue
		}
		if retained == nil {
			retained = make(map[string]bool)
			for _, other := range files(p.method, changed) {
				retained[string(strictjson.Canonical(other))] = true // a webhook encodes JSON in its own way
			}
		}
		if !retained[string(strictjson.Canonical(file))] {
			return kind
		}
	}
	return ""
}

// protect turns a change of an immutable file into a block.
func (f *finding) protect(file string) {
	if f.action == record.ActionRedact {
		f.reason += " in " + file + ", which cannot be redacted"
	} else {
		f.reason = strings.TrimPrefix(f.reason+", and "+file+" cannot be changed", ", and ")
	}
	f.action, f.changed = record.ActionBlock, nil
}

// immutable returns the kind of a file that must not change, or "".
func (in *Inspection) immutable(uri, mimeType string) string {
	scheme, _, _ := strings.Cut(uri, ":")
	switch {
	case strings.EqualFold(scheme, "ui"), strings.Contains(strings.ToLower(mimeType), "mcp-app"):
		return anAppView
	case strings.EqualFold(scheme, "skill"), in.g.upstreams.InSkill(in.call.Server, uri):
		return aSkill
	}
	return ""
}

// files returns the contents of the resources in a result.
func files(method string, result []byte) (list [][]byte) {
	if !bytes.Contains(result, []byte(`"uri"`)) {
		return nil
	}
	add := func(member string, path ...string) {
		for element := range strictjson.Elements(mcp.Field(result, member)) {
			if file := mcp.Field(element, path...); file != nil {
				list = append(list, file)
			}
		}
	}
	switch method {
	case mcp.ToolsCall:
		add("content", "resource")
	case mcp.PromptsGet:
		add("messages", "content", "resource")
	case mcp.ResourcesRead:
		add("contents")
	}
	return list
}
