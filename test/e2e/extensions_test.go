package e2e

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/mcp"
)

// startExtensionServer runs a server of 2026-07-28 with the given extension. respond returns the
// members of a result, or "" to reject the params.
func startExtensionServer(t *testing.T, extension string, respond func(method string, params []byte) string) string {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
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

// startAppServer runs a server that offers its view and app-only tools only to clients with apps.
func startAppServer(t *testing.T, alias string) string {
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

// startSkillServer runs a server with one skill of two files.
func startSkillServer(t *testing.T, name string) string {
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

// requestWithApps sends a request of 2026-07-28 to /mcp at node i, and returns the response.
func (c *Cluster) requestWithApps(i int, method, name string) string {
	c.t.Helper()
	params := mcp.WithField(nil, mcp.Quote(string(mcp.V20260728)), "_meta", mcp.MetaProtocolVersion)
	params = mcp.WithField(params, []byte("{}"), "_meta", mcp.MetaClientCapabilities, "extensions", mcp.ExtensionUI)
	headers := map[string]string{mcp.HeaderVersion: string(mcp.V20260728), mcp.HeaderMethod: method}
	if name != "" {
		params, headers[mcp.HeaderName] = mcp.WithField(params, mcp.Quote(name), mcp.NameField(method)), name
	}
	response, err := c.post("http://"+c.mcp()[i]+"/mcp", headers, string(mcp.Request(mcp.NumberID(1), method, params).Bytes()))
	if err != nil {
		c.t.Fatal(err)
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	return string(body)
}

// awaitListed waits until the list of every node contains all the texts.
func (c *Cluster) awaitListed(method string, texts ...string) {
	c.t.Helper()
	for i, n := range c.nodes {
		for _, text := range texts {
			eventually(c.t, n.id+" lists "+text, func() bool { return strings.Contains(c.requestWithApps(i, method, ""), text) })
		}
	}
}

func TestConformanceOfSkills(t *testing.T) {
	t.Parallel()
	c, _, _ := joinedCluster(t, map[string]string{"books": startSkillServer(t, "pdf"), "taxes": startSkillServer(t, "refunds")})
	c.awaitListed(mcp.SkillsList, "skill://books/pdf/", "skill://taxes/refunds/")
	front := startBalancer(t, c.token, c.mcp()...)
	for scenario, want := range map[string]string{
		"enumeration": `Passed: [1-9]\d/\d+, 0 failed, 0 warnings`,
		"manifest":    `Passed: [5-9]/\d+, 0 failed, 0 warnings`,
		// The suite skips these checks, because /mcp does not declare the optional directoryRead.
		"directory": `SKIPPED(?s:.*), 0 failed, 0 warnings`,
	} {
		output, code := node(t, t.TempDir(), nil, peerFile(t, "node_modules", "conformance-0.2", "dist", "index.js"), "server",
			"--url", front.URL+"/mcp", "--scenario", "sep-2640-skills-"+scenario, "-o", t.TempDir())
		if t.Log(scenario, lastLines(output, 3)); code != 0 || !regexp.MustCompile(want).MatchString(output) {
			t.Errorf("%s: the suite ends with %d:\n%s", scenario, code, lastLines(output, 60))
		}
	}
}

func TestOfficialAppsHostAndViewCallTheirTools(t *testing.T) {
	t.Parallel()
	c, _, url := joinedCluster(t, map[string]string{"bank": startAppServer(t, "bank"), "shop": startAppServer(t, "shop")})
	c.awaitListed(mcp.ToolsList, `"only_bank"`, `"only_shop"`)
	host := startProgram(t, "host", t.TempDir(), nodeBinary(t), peerFile(t, "apps.mjs"), url, c.token)
	host.Says(`{"kind":"remove"}`)
	c.must("upstreams", "rm", "bank")
	wantSteps(t, host, []string{"model", "views", "calls", "conflict", "removed"})
}

func TestAppNamesCanBeDisabled(t *testing.T) {
	t.Parallel()
	c := NewCluster(t, "e2e", 1)
	c.settings = append(c.settings, "mcp.apps.names=false")
	c.StartAll()
	c.must("upstreams", "add", "shop", startAppServer(t, "shop"))
	c.awaitListed(mcp.ToolsList, `"shop__refresh"`)
	list, call := c.requestWithApps(0, mcp.ToolsList, ""), c.requestWithApps(0, mcp.ToolsCall, "refresh")
	if strings.Contains(list, `"refresh"`) || !strings.Contains(call, "must use /servers/NAME/mcp") {
		t.Errorf("tools/list: %s\ntools/call: %s", list, call)
	}
}

// A leader of this release must write no skills, and list no URI that an older node would reject.
func TestSkillsAppearAfterTheLastNodeIsUpgraded(t *testing.T) {
	t.Parallel()
	c := NewCluster(t, "e2e", 3)
	c.nodes[0].program = buildRelease(t, secondRelease)
	c.StartAll()
	c.awaitClusterVersion(2)
	c.lead(1)
	c.must("upstreams", "add", "books", startSkillServer(t, "pdf"))
	const wrapped = "gw://books/skill://pdf/SKILL.md"
	c.awaitListed(mcp.ResourcesList, wrapped)
	c.SameDigest(0, 1, 2)

	c.nodes[0].Stop()
	c.nodes[0].program = ""
	c.Start(0)
	c.Ready(0)
	c.awaitClusterVersion(fsm.MaxVersion)
	c.awaitListed(mcp.SkillsList, "skill://books/pdf/SKILL.md")
	if got := c.requestWithApps(0, mcp.ResourcesRead, wrapped); !strings.Contains(got, "Fills in forms") {
		t.Errorf("reading %s: %s", wrapped, got)
	}
	if out, talk, _ := c.Run("tools", "review"); !strings.Contains(out, "skill://books/pdf/SKILL.md") || !strings.Contains(out, "sha256:") {
		t.Errorf("tools review:\n%s%s", out, talk)
	}
	c.must("tools", "approve", "books", "skill://pdf/SKILL.md", "--yes")
}
