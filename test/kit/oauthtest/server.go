package oauthtest

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/modelcontextprotocol/go-sdk/mcp"
)

// ProfileURI is the resource whose text is the name of the user.
const ProfileURI = "account://profile"

const metadataPath = "/.well-known/oauth-protected-resource"

// A Server is an MCP server that requires a bearer token, and reports whose token it received. Each
// user has these items:
//
//   - The tool whoami, the prompt greet and the resource ProfileURI return the user's name.
//   - The tool announce sends the user an update for ProfileURI, with the user's name in _meta.
//   - The tool erase requires the scope "write".
type Server struct {
	url, issuer string
	verify      func(token string) (user, scope string)
	transport   func(*mcp.Server) http.Handler

	Calls          atomic.Int64 // of whoami
	Tokens         atomic.Int64 // requests that had any bearer token
	SharedSessions atomic.Int64 // requests in a session that another user opened

	mu       sync.Mutex
	handlers map[string]http.Handler // by user
	owners   map[string]string       // users by session ID
}

// NewServer returns a Server for the origin address. verify returns the user of a token, or "".
// transport returns the handler for one user's MCP server.
func NewServer(address, issuer string, verify func(token string) (user, scope string), transport func(*mcp.Server) http.Handler) *Server {
	return &Server{url: address, issuer: issuer, verify: verify, transport: transport, handlers: make(map[string]http.Handler), owners: make(map[string]string)}
}

// Streamable returns the transport argument of NewServer for streamable HTTP. A stateless server
// supports the modern era.
func Streamable(stateless bool) func(*mcp.Server) http.Handler {
	return func(s *mcp.Server) http.Handler {
		return mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return s }, &mcp.StreamableHTTPOptions{Stateless: stateless})
	}
}

func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == metadataPath {
		Respond(w, http.StatusOK, map[string]any{"resource": s.url, "authorization_servers": []string{s.issuer}, "scopes_supported": []string{"read"}})
		return
	}
	token := strings.TrimPrefix(cmp.Or(r.Header.Get("Authorization"), r.Header.Get("X-Api-Key")), "Bearer ")
	user, scope := "", ""
	if token != "" {
		s.Tokens.Add(1)
		user, scope = s.verify(token)
	}
	body, _ := io.ReadAll(r.Body) // the handler reports a broken body
	r.Body = io.NopCloser(bytes.NewReader(body))
	switch {
	case user == "":
		w.Header().Set("WWW-Authenticate", fmt.Sprintf(`Bearer resource_metadata=%q`, s.url+metadataPath))
		http.Error(w, "invalid token "+token, http.StatusUnauthorized) // some servers repeat the token
	case bytes.Contains(body, []byte(`"erase"`)) && !slices.Contains(strings.Fields(scope), "write"):
		w.Header().Set("WWW-Authenticate", `Bearer error="insufficient_scope", scope="write"`)
		w.WriteHeader(http.StatusForbidden)
	default:
		s.handlerOf(user, cmp.Or(r.Header.Get("Mcp-Session-Id"), r.URL.Query().Get("sessionid"))).ServeHTTP(w, r)
	}
}

func (s *Server) handlerOf(user, session string) http.Handler {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.owners[session] = cmp.Or(s.owners[session], user); session != "" && s.owners[session] != user {
		s.SharedSessions.Add(1)
	}
	if s.handlers[user] == nil {
		s.handlers[user] = s.transport(UserServer(user, func() { s.Calls.Add(1) }))
	}
	return s.handlers[user]
}

// UserServer returns the MCP server that one user of a Server gets. It calls called for each whoami.
func UserServer(user string, called func()) *mcp.Server {
	server := mcp.NewServer(&mcp.Implementation{Name: "accounts", Version: "1"}, &mcp.ServerOptions{
		SubscribeHandler:   func(context.Context, *mcp.SubscribeRequest) error { return nil },
		UnsubscribeHandler: func(context.Context, *mcp.UnsubscribeRequest) error { return nil },
	})
	name := &mcp.TextContent{Text: user}
	for tool, run := range map[string]func(context.Context) error{
		"whoami": func(context.Context) error { called(); return nil },
		"erase":  func(context.Context) error { return nil },
		"announce": func(ctx context.Context) error {
			return server.ResourceUpdated(ctx, &mcp.ResourceUpdatedNotificationParams{URI: ProfileURI, Meta: mcp.Meta{"user": user}})
		},
	} {
		definition := &mcp.Tool{Name: tool, InputSchema: json.RawMessage(`{"type":"object"}`), Annotations: &mcp.ToolAnnotations{ReadOnlyHint: tool == "whoami"}}
		server.AddTool(definition, func(ctx context.Context, _ *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
			return &mcp.CallToolResult{Content: []mcp.Content{name}}, run(ctx)
		})
	}
	server.AddPrompt(&mcp.Prompt{Name: "greet"}, func(context.Context, *mcp.GetPromptRequest) (*mcp.GetPromptResult, error) {
		return &mcp.GetPromptResult{Description: user, Messages: []*mcp.PromptMessage{{Role: "user", Content: name}}}, nil
	})
	server.AddResource(&mcp.Resource{Name: user, URI: ProfileURI}, func(context.Context, *mcp.ReadResourceRequest) (*mcp.ReadResourceResult, error) {
		return &mcp.ReadResourceResult{Contents: []*mcp.ResourceContents{{URI: ProfileURI, Text: user}}}, nil
	})
	return server
}
