package openapi

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/rest"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/nodejs"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

// prismLacks selects the operations that Prism cannot validate. It crashes on a delimited object and
// on commas in a path, and rejects commas in a form. It also parses neither JSON nor repeated fields in
// a multipart body without an encoding. The tests of internal/rest cover these styles.
const prismLacks = "*Delimited*,paths_*nonExploded,paths_simple*,paths_standard,formData_form_nonExploded,formData_standard"

// A prism is a mock server that validates requests against one of ReadMe's example descriptions.
type prism struct {
	*clustertest.Cluster
	description, addr string
}

func startPrism(c *clustertest.Cluster, name string) prism {
	t := c.T
	description := openAPIFile(t, "node_modules/@readme/oas-examples/3.0/json/"+name+".json")
	if text, err := os.ReadFile(description); err != nil || regexp.MustCompile(`"\$ref":\s*"[^#]`).Match(text) {
		t.Fatalf("%s is unreadable, or has a reference that Prism would download: %v", name, err)
	}
	addr := clustertest.FreeAddrs(t, 1)[0]
	_, port, _ := net.SplitHostPort(addr)
	procs.StartProgram(t, "prism", t.TempDir(), nodejs.Binary(t), openAPIFile(t, "node_modules/.bin/prism"), "mock", "--host", "127.0.0.1", "--port", port, description)
	return prism{c, description, addr}
}

// callAll adds the API, and calls each tool with all of its arguments. It returns the errors by request.
func (p prism) callAll(flags string) map[string]string {
	awaitSlowStart(p.T, p.addr)
	p.Says(0, fmt.Sprintf("upstreams add mock http://%s --openapi %s --wait 1m %s", p.addr, p.description, flags))
	defer p.Says(0, "upstreams rm mock")
	u, _, err := p.Client().Upstream(p.T.Context(), &adminapi.UpstreamRequest{Alias: "mock"})
	if err != nil {
		p.T.Fatal(err)
	}
	operations, calls := make([]rest.Operation, len(u.Operations)), make([]sdkCall, len(u.Operations))
	for i, encoded := range u.Operations {
		if err := json.Unmarshal(encoded, &operations[i]); err != nil {
			p.T.Fatal(err)
		}
		arguments := map[string]any{}
		for name, a := range operations[i].Arguments {
			arguments[name] = sampleFor(a.Schema)
		}
		calls[i].Name = operations[i].Name
		calls[i].Arguments, _ = json.Marshal(arguments)
	}
	failed := map[string]string{}
	for i, result := range callWithSDK(p.T, "http://"+p.Nodes[0].MCP+"/servers/mock/mcp", p.Token, calls...) {
		// Prism looks for a response only after the request has passed.
		if result.IsError && !strings.Contains(result.Text, "NO_RESPONSE_DEFINED") {
			failed[operations[i].Request] = result.Text
		}
	}
	p.T.Logf("Prism accepted %d of %d requests", len(calls)-len(failed), len(calls))
	return failed
}

// sampleFor returns a value with all properties of a schema.
func sampleFor(schema json.RawMessage) any {
	var s struct {
		Type       string
		Enum       []any
		Items      json.RawMessage
		Properties map[string]json.RawMessage
	}
	_ = json.Unmarshal(schema, &s) // a missing schema allows a string
	switch {
	case s.Enum != nil:
		return s.Enum[0]
	case s.Type == "array":
		return []any{sampleFor(s.Items), sampleFor(s.Items)}
	case s.Type == "integer" || s.Type == "number":
		return 7
	case s.Type == "boolean":
		return true
	case s.Type != "object":
		return "blue"
	}
	object := map[string]any{}
	for name, property := range s.Properties {
		object[name] = sampleFor(property)
	}
	return object
}

func TestOpenAPIRequestsOfTheSDKClientPassPrism(t *testing.T) {
	openAPIFile(t, "")
	c := clustertest.Start(t, 1)
	secured := startPrism(c, "security")
	for p, selection := range map[prism]string{
		startPrism(c, "parameters-style"):      "--except " + prismLacks,
		startPrism(c, "schema-encoding-style"): "--all",
		startPrism(c, "form-data"):             "--all",
	} {
		for request, text := range p.callAll(selection) {
			t.Errorf("%s: %s", request, text)
		}
	}
	c.WriteFile("key.txt", "Bearer the-key-of-the-mock")
	for i, test := range []struct{ operation, credential string }{
		{"get_anything_apiKey", "--query apiKey"},
		{"put_anything_apiKey", "--header X-API-KEY"},
		{"post_anything_basic", "--basic user"},
		{"post_anything_bearer", ""},
	} {
		if failed := secured.callAll("--only " + test.operation); !strings.Contains(fmt.Sprint(failed), "HTTP 401") {
			t.Errorf("%s without a credential: %v", test.operation, failed)
		}
		c.Says(0, fmt.Sprintf("credentials add key%d --value-file key.txt %s", i, test.credential))
		if failed := secured.callAll(fmt.Sprintf("--only %s --credential key%d", test.operation, i)); len(failed) > 0 {
			t.Errorf("%s: %v", test.operation, failed)
		}
	}
}
