package packages

import (
	"context"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/modelcontextprotocol/go-sdk/mcp"
)

// note is in the data of every mock. A result that has it shows that the call did its work.
const note = "Replace the disk"

const page = `<!doctype html><html><head><title>` + note + `</title><link rel="icon" href="data:,"></head>
<body><main><article><h1>Maintenance</h1><p>` + note + ` before Friday.</p></article></main></body></html>`

// publicPages are the responses that need no key, by host and path.
var publicPages = map[string]string{
	"intranet.example.com/page":      page,
	"www.example.com/page":           page,
	"docs.aws.amazon.com/disks.html": page,
}

// apis are the responses to requests that have the secret, by host and path.
var apis = map[string]string{
	"context7.com/api/v2/context":             note,
	"graph.microsoft.com/v1.0/me/messages":    `{"value": [{"id": "1", "subject": "` + note + `"}]}`,
	"api.notion.com/v1/search":                `{"object": "list", "results": [{"object": "page", "title": "` + note + `"}]}`,
	"api.firecrawl.dev/v2/scrape":             `{"success": true, "data": {"markdown": "` + note + `"}}`,
	"api.github.com/repos/ops/disks/issues/1": `{"number": 1, "title": "` + note + `"}`,

	"gitlab.example.com/api/v4/projects/1/labels": `[{"id": 1, "name": "` + note + `", "color": "#ff0000"}]`,
	"jira.example.com/rest/api/2/issue/OPS-1":     `{"id": "1", "key": "OPS-1", "fields": {"summary": "` + note + `"}}`,
	"grafana.example.com/api/search":              `[{"id": 1, "uid": "disks", "type": "dash-db", "title": "` + note + `"}]`,

	"bedrock-agent-runtime.us-east-1.amazonaws.com/knowledgebases/KB12345678/retrieve": `{"retrievalResults": [
		{"content": {"text": "` + note + `"}, "score": 1}]}`,

	"search.example.com/":              `{"version": {"number": "3.1.0", "distribution": "opensearch"}}`,
	"search.example.com/notes/_search": `{"hits": {"hits": [{"_id": "1", "_source": {"text": "` + note + `"}}]}}`,

	"kubernetes.example.com/version": `{"major": "1", "minor": "35", "gitVersion": "v1.35.0"}`,
	"kubernetes.example.com/api":     `{"kind": "APIVersions", "versions": ["v1"]}`,
	"kubernetes.example.com/apis":    `{"kind": "APIGroupList", "apiVersion": "v1", "groups": []}`,
	"kubernetes.example.com/api/v1": `{"kind": "APIResourceList", "groupVersion": "v1", "resources": [
		{"name": "configmaps", "singularName": "configmap", "kind": "ConfigMap", "namespaced": true, "verbs": ["get"]}]}`,
	"kubernetes.example.com/api/v1/namespaces/ops/configmaps/notes": `{"kind": "ConfigMap", "apiVersion": "v1",
		"metadata": {"name": "notes", "namespace": "ops"}, "data": {"next": "` + note + `"}}`,
}

const remoteHost = "mcp.example.com"

// mockedHosts returns the names of the web services.
func mockedHosts() []string {
	hosts := []string{remoteHost}
	for _, responses := range []map[string]string{publicPages, apis} {
		for address := range responses {
			host, _, _ := strings.Cut(address, "/")
			hosts = append(hosts, host)
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// newMocks returns the handler of all web services.
func newMocks() http.Handler {
	remote := newRemoteServer()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		host, _, _ := strings.Cut(r.Host, ":")
		if body, ok := publicPages[host+r.URL.Path]; ok {
			w.Header().Set("Content-Type", "text/html")
			_, _ = io.WriteString(w, body)
			return
		}
		body, isAPI := apis[host+r.URL.Path]
		isRemote := host == remoteHost && r.URL.Path == "/mcp"
		switch {
		case !isAPI && !isRemote:
			http.NotFound(w, r)
		case !hasSecret(r):
			http.Error(w, "the key is missing or wrong", http.StatusUnauthorized)
		case isRemote:
			remote.ServeHTTP(w, r)
		default:
			w.Header().Set("Content-Type", "application/json")
			_, _ = io.WriteString(w, body)
		}
	})
}

func hasSecret(r *http.Request) bool {
	_, password, _ := r.BasicAuth()
	keys := r.Header.Get("Authorization") + r.Header.Get("Private-Token")
	return password == secret || strings.Contains(keys, secret)
}

// newRemoteServer returns an MCP server for mcp-remote.
func newRemoteServer() http.Handler {
	remote := mcp.NewServer(&mcp.Implementation{Name: "remote", Version: "1"}, nil)
	readNote := func(context.Context, *mcp.CallToolRequest, struct{}) (*mcp.CallToolResult, any, error) {
		return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: note}}}, nil, nil
	}
	mcp.AddTool(remote, &mcp.Tool{Name: "read_note", Description: "Read the note."}, readNote)
	options := &mcp.StreamableHTTPOptions{Stateless: true, DisableLocalhostProtection: true}
	return mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return remote }, options)
}
