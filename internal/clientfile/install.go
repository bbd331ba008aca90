package clientfile

import (
	"encoding/base64"
	"encoding/json"
	"net/url"
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/shell"
)

// A Remote is an HTTP server that a user adds without the CLI. It has no field for a token, because
// links and commands end up in histories.
type Remote struct {
	Name, URL    string
	RegistryName string // its name in the client's registry, or ""
	NeedsToken   bool   // the client cannot sign in
}

// InstallLink returns a URL that opens the client and offers to add r, or "" if there is none.
func (c Client) InstallLink(r Remote) string {
	switch {
	case c.Name == "vscode":
		return vscodeLink(r)
	case c.Name == "cursor" && !r.NeedsToken:
		config, _ := json.Marshal(map[string]string{"url": r.URL}) // strings always encode
		return "cursor://anysphere.cursor-deeplink/mcp/install?name=" + url.QueryEscape(r.Name) +
			"&config=" + url.QueryEscape(base64.StdEncoding.EncodeToString(config))
	}
	return ""
}

func vscodeLink(r Remote) string {
	config := map[string]any{"name": r.Name, "type": "http", "url": r.URL}
	if r.RegistryName != "" { // the "registry only" policy compares names
		config["name"], config["gallery"] = r.RegistryName, true
	}
	if r.NeedsToken {
		config["headers"] = map[string]string{"Authorization": "Bearer ${input:mcpraft_token}"}
		config["inputs"] = []map[string]any{{"id": "mcpraft_token", "type": "promptString", "description": "Your mcpraft API token", "password": true}}
	}
	text, _ := json.Marshal(config) // plain data always encodes
	return "vscode:mcp/install?" + strings.ReplaceAll(url.QueryEscape(string(text)), "+", "%20")
}

// InstallCommand returns the client's own command that adds r, or "" if there is none.
func (c Client) InstallCommand(r Remote) string {
	name, address := shell.Quote(r.Name), shell.Quote(r.URL)
	switch {
	case r.NeedsToken:
	case c.Name == "claude-code":
		return "claude mcp add --scope user --transport http " + name + " " + address
	case c.Name == "codex":
		return "codex mcp add " + name + " --url " + address
	}
	return ""
}
