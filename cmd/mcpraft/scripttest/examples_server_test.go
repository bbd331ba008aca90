package scripttest

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	sdk "github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/demo"
	"github.com/mcpraft/mcpraft/test/kit/registrytest"
)

// serveSampleArgument makes the test binary run the sample server on stdio.
const serveSampleArgument = "serve-sample"

// newSampleServer returns the MCP server that stands for every upstream of the examples.
func newSampleServer() *sdk.Server {
	s := sdk.NewServer(&sdk.Implementation{Name: "sample", Version: "1"}, nil)
	for _, name := range sampleTools {
		tool := &sdk.Tool{
			Name: name, InputSchema: map[string]any{"type": "object"},
			Annotations: &sdk.ToolAnnotations{ReadOnlyHint: strings.HasPrefix(name, "search")},
		}
		s.AddTool(tool, func(context.Context, *sdk.CallToolRequest) (*sdk.CallToolResult, error) {
			return &sdk.CallToolResult{Content: []sdk.Content{&sdk.ImageContent{MIMEType: "image/png", Data: []byte("image")}}}, nil
		})
	}
	s.AddPrompt(&sdk.Prompt{Name: "greeting"}, func(context.Context, *sdk.GetPromptRequest) (*sdk.GetPromptResult, error) {
		return &sdk.GetPromptResult{}, nil
	})
	s.AddResource(&sdk.Resource{Name: "logo", URI: "file:///logo.png"}, func(_ context.Context, r *sdk.ReadResourceRequest) (*sdk.ReadResourceResult, error) {
		return &sdk.ReadResourceResult{Contents: []*sdk.ResourceContents{{URI: r.Params.URI, MIMEType: "image/png", Blob: []byte("image")}}}, nil
	})
	return s
}

func serveSample() {
	_ = newSampleServer().Run(context.Background(), &sdk.StdioTransport{}) // ends with its input
}

// startSampleServer serves the sample server, a registry and an OAuth token endpoint, and returns the address.
func startSampleServer(t *testing.T) string {
	sample := newSampleServer()
	get := func(*http.Request) *sdk.Server { return sample }
	mux := http.NewServeMux()
	mux.Handle("/", sdk.NewStreamableHTTPHandler(get, nil))
	mux.Handle("/{host}/sse", sdk.NewSSEHandler(get, nil))
	mux.HandleFunc("/{host}/token", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"access_token":"sample","token_type":"Bearer","expires_in":3600}`)
	})
	server := httptest.NewServer(mux)
	registry := new(registrytest.Registry)
	mux.Handle("/{host}/v0.1/", registry)
	for _, version := range []string{"1.4.2", "1.5.0"} {
		registry.Publish(t, "active", fmt.Sprintf(`{"name": "com.example/tracker", "version": %q, "remotes": [{"type": "streamable-http", "url": "%s/{region}/mcp"}]}`, version, server.URL))
	}
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

func startDemoServer(t *testing.T) string {
	handler := demo.New()
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	t.Cleanup(handler.Close)
	return server.Listener.Addr().String()
}
