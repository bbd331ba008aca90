package fakes

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/base/mcp"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// startExtensionServer runs a server of 2026-07-28 with the given extension. respond returns the
// members of a result, or "" to reject the params.
func startExtensionServer(t *testing.T, extension string, respond func(method string, params []byte) string) string {
	s := clustertest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		m, err := mcp.Parse(body, mcp.Inbound)
		if err != nil {
			w.WriteHeader(http.StatusMethodNotAllowed)
			return
		}
		members := respond(m.Method(), m.Params())
		switch m.Method() {
		case mcp.Discover:
			members = fmt.Sprintf(`"supportedVersions":["2026-07-28"],"capabilities":{"tools":{},"resources":{},"extensions":{%q:{}}}`, extension)
		case mcp.TemplatesList:
			members = `"resourceTemplates":[]`
		}
		response := mcp.Answer(m.ID(), []byte(`{"resultType":"complete",`+members+`}`))
		w.Header().Set("Content-Type", "application/json")
		if members == "" {
			response = mcp.Failed(m.ID(), mcp.InvalidParams("not found"))
			w.WriteHeader(http.StatusBadRequest)
		}
		_, _ = w.Write(response.Bytes())
	}))
	t.Cleanup(s.Close)
	return s.URL
}

// StartAppServer runs a server that offers its view and app-only tools only to clients with apps.
func StartAppServer(t *testing.T, alias string) string {
	return startExtensionServer(t, mcp.ExtensionUI, func(method string, params []byte) string {
		const tool = `{"name":%q,"inputSchema":{"type":"object"},"_meta":{"ui":{%s}}}`
		switch name, _ := mcp.Text(mcp.Field(params, "name")); method {
		case mcp.ToolsList:
			if mcp.Field(mcp.Meta(params, mcp.MetaClientCapabilities), "extensions", mcp.ExtensionUI) == nil {
				return fmt.Sprintf(`"tools":[`+tool+`]`, "show", "")
			}
			return fmt.Sprintf(`"tools":[`+tool+`,`+tool+`,`+tool+`]`,
				"show", `"resourceUri":"ui://view.html"`, "refresh", `"visibility":["app"]`, "only_"+alias, `"visibility":["app"]`)
		case mcp.ToolsCall:
			return fmt.Sprintf(`"content":[{"type":"text","text":"%s at %s"}]`, name, alias)
		case mcp.ResourcesList:
			return `"resources":[]`
		case mcp.ResourcesRead:
			return fmt.Sprintf(`"contents":[{"uri":"ui://view.html","mimeType":"text/html;profile=mcp-app","text":"<p>%s</p>"}]`, alias)
		}
		return ""
	})
}

// StartSkillServer runs a server with one skill of two files.
func StartSkillServer(t *testing.T, name string) string {
	uri := "skill://" + name + "/SKILL.md"
	files := map[string]string{
		uri:                             "---\nname: " + name + "\ndescription: Fills in forms\n---\n\nSee [forms](forms.md) and " + uri + ".\n",
		"skill://" + name + "/forms.md": "Café\r\n",
	}
	var manifest []string
	for file, text := range files {
		manifest = append(manifest, fmt.Sprintf(`{"uri":%q,"digest":"sha256:%x","size":%d}`, file, sha256.Sum256([]byte(text)), len(text)))
	}
	about := fmt.Sprintf(`"name":%q,"description":"Fills in forms"`, name)
	entry := fmt.Sprintf(`{"uri":%q,"frontmatter":{%s},"resources":[%s]}`, uri, about, strings.Join(manifest, ","))
	return startExtensionServer(t, mcp.ExtensionSkills, func(method string, params []byte) string {
		switch requested, _ := mcp.Text(mcp.Field(params, "uri")); {
		case method == mcp.ToolsList:
			return `"tools":[{"name":"fill","inputSchema":{"type":"object"}}]`
		case method == mcp.ResourcesList:
			return fmt.Sprintf(`"resources":[{"uri":%q,"mimeType":"text/markdown",%s}]`, uri, about)
		case method == mcp.SkillsList:
			return `"skills":[` + entry + `]`
		case method == mcp.SkillsGet && requested == uri:
			return `"skill":` + entry
		case method == mcp.ResourcesRead && files[requested] != "":
			return fmt.Sprintf(`"contents":[{"uri":%q,"mimeType":"text/markdown","text":%s}]`, requested, mcp.Quote(files[requested]))
		}
		return ""
	})
}
