// Command mcpgo calls a tool with the client of mark3labs/mcp-go at its latest protocol version, and prints the
// result. It is a separate module, so that the product does not depend on that library.
//
//	mcpgo URL TOKEN TOOL
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"slices"
	"time"

	"github.com/mark3labs/mcp-go/client"
	"github.com/mark3labs/mcp-go/client/transport"
	"github.com/mark3labs/mcp-go/mcp"
)

func main() {
	if len(os.Args) != 4 {
		log.Fatal("usage: mcpgo URL TOKEN TOOL")
	}
	if err := call(os.Args[1], os.Args[2], os.Args[3]); err != nil {
		log.Fatal(err)
	}
}

func call(url, token, tool string) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	c, err := client.NewStreamableHttpClient(url, transport.WithHTTPHeaders(map[string]string{"Authorization": "Bearer " + token}))
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.Start(ctx); err != nil {
		return err
	}
	hello := mcp.InitializeParams{ProtocolVersion: mcp.LATEST_PROTOCOL_VERSION, ClientInfo: mcp.Implementation{Name: "mcp-go", Version: "1"}}
	if _, err := c.Initialize(ctx, mcp.InitializeRequest{Params: hello}); err != nil {
		return fmt.Errorf("cannot connect: %w", err)
	}
	list, err := c.ListTools(ctx, mcp.ListToolsRequest{})
	if err != nil {
		return fmt.Errorf("cannot list tools: %w", err)
	}
	if !slices.ContainsFunc(list.Tools, func(t mcp.Tool) bool { return t.Name == tool }) {
		return fmt.Errorf("the tool %s is not listed", tool)
	}
	result, err := c.CallTool(ctx, mcp.CallToolRequest{Params: mcp.CallToolParams{Name: tool}})
	if err != nil {
		return fmt.Errorf("cannot call %s: %w", tool, err)
	}
	return json.NewEncoder(os.Stdout).Encode(result)
}
