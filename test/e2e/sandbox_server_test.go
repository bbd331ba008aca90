package e2e

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"syscall"

	"github.com/modelcontextprotocol/go-sdk/mcp"
)

// sandboxServerArg makes the test binary a stdio server whose tools try what a sandbox restricts.
const sandboxServerArg = "sandbox-server"

func runSandboxServer() error {
	server := mcp.NewServer(&mcp.Implementation{Name: "sandboxed", Version: "1"}, nil)
	type input struct {
		Target string `json:"target"`
	}
	for name, try := range map[string]func(target string) (string, error){
		"getenv": func(name string) (string, error) { return os.Getenv(name), nil },
		"pid":    func(string) (string, error) { return strconv.Itoa(os.Getpid()), nil },
		"read": func(path string) (string, error) {
			text, err := os.ReadFile(path)
			return string(text), err
		},
		"write": func(path string) (string, error) { return "", os.WriteFile(path, []byte("written"), 0o600) },
		"signal": func(pid string) (string, error) {
			n, _ := strconv.Atoi(pid)
			return "", syscall.Kill(n, 0)
		},
		"fetch": fetchThroughProxy,
	} {
		mcp.AddTool(server, &mcp.Tool{Name: name}, func(_ context.Context, _ *mcp.CallToolRequest, in input) (*mcp.CallToolResult, any, error) {
			text, err := try(in.Target)
			return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: text}}}, nil, err
		})
	}
	return server.Run(context.Background(), &mcp.StdioTransport{})
}

// fetchThroughProxy uses HTTP_PROXY even for loopback addresses, for which Go would ignore it.
func fetchThroughProxy(target string) (string, error) {
	proxy, err := url.Parse(os.Getenv("HTTP_PROXY"))
	if err != nil {
		return "", err
	}
	response, err := (&http.Client{Transport: &http.Transport{Proxy: http.ProxyURL(proxy), DisableKeepAlives: true}}).Get(target)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return "", errors.New(string(body))
	}
	return string(body), err
}
