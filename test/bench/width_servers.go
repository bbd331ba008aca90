package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
)

// An object is a JSON object that a benchmark sends.
type object = map[string]any

func encoded(v any) string {
	text, _ := json.Marshal(v) // plain data always encodes
	return string(text)
}

var (
	widthVerbs = strings.Fields("get list search create update delete export archive")
	widthNouns = strings.Fields("issue customer invoice order ticket document branch message calendar report")
	widthWords = strings.Fields("the a of to and in for with on by from when after returns each all only new open closed record field value " +
		"status owner team project account payment request page filter date label history service error retry queue build review token")
)

func prose(r *rand.Rand, words int) string {
	list := make([]string, words)
	for i := range list {
		list[i] = widthWords[r.IntN(len(widthWords))]
	}
	return strings.Join(list, " ") + "."
}

// issues returns records of about size bytes in total.
func issues(size int) (list []object) {
	r := rand.New(rand.NewPCG(1, 1))
	for range size/330 + 1 {
		id := r.IntN(1e6)
		list = append(list, object{
			"id": id, "title": prose(r, 7), "created": fmt.Sprintf("2026-03-%02dT10:00:00Z", id%28+1), "amount": id / 100,
			"assignee": object{"email": fmt.Sprintf("user%d@example.org", id%500)}, "url": fmt.Sprint("https://tracker.example/OPS-", id),
			"body": prose(r, 12) + "\n\n" + prose(r, 9),
		})
	}
	return list
}

// widthServers serves an MCP server with N tools at /NAME/N/mcp, and a REST API at /api. A tool returns about as
// many bytes as its argument size states.
type widthServers struct{ results sync.Map }

func (s *widthServers) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	parts := strings.Split(r.URL.Path, "/")
	if parts[1] == "api" {
		size, _ := strconv.Atoi(r.FormValue("size"))
		_, _ = io.WriteString(w, s.cached(size, func() any { return object{"items": issues(size)} }))
		return
	}
	body, _ := io.ReadAll(r.Body)
	tools, _ := strconv.Atoi(parts[min(2, len(parts)-1)])
	switch response := s.respond(parts[1], tools, body); {
	case r.Method != http.MethodPost:
		w.WriteHeader(http.StatusMethodNotAllowed)
	case response == "":
		w.WriteHeader(http.StatusAccepted)
	default:
		w.Header().Set("Content-Length", strconv.Itoa(len(response)))
		_, _ = io.WriteString(w, response)
	}
}

func (s *widthServers) cached(key any, value func() any) string {
	text, ok := s.results.Load(key)
	if !ok {
		text, _ = s.results.LoadOrStore(key, encoded(value()))
	}
	return text.(string)
}

// respond returns the response to a message, or "" if it needs none.
func (s *widthServers) respond(server string, tools int, message []byte) string {
	var m struct {
		ID     json.RawMessage
		Method string
		Params struct{ Arguments struct{ Size int } }
	}
	if json.Unmarshal(message, &m) != nil || m.ID == nil {
		return ""
	}
	size := m.Params.Arguments.Size
	result := s.cached(fmt.Sprint(server, m.Method, size), func() any { return widthResult(server, m.Method, tools, size) })
	if result == "null" {
		return fmt.Sprintf(`{"jsonrpc":"2.0","id":%s,"error":{"code":-32601,"message":"unknown method"}}`, m.ID)
	}
	return fmt.Sprintf(`{"jsonrpc":"2.0","id":%s,"result":%s}`, m.ID, result)
}

// widthResult returns the result of a method, or nil. A tool has about 1 KB, as in real servers.
func widthResult(server, method string, tools, size int) object {
	r, list := rand.New(rand.NewPCG(2, 2)), []object{}
	switch method {
	case "initialize":
		return object{"protocolVersion": "2025-11-25", "capabilities": object{"tools": object{}, "prompts": object{}, "resources": object{}}, "serverInfo": object{"name": server, "version": "1"}}
	case "ping":
		return object{}
	case "tools/list":
		for i := range tools {
			properties := object{}
			for _, field := range []string{"org string", "kind string", "body string", "size integer", "amount number", "rows array"} {
				name, kind, _ := strings.Cut(field, " ")
				properties[name] = object{"type": kind, "description": prose(r, 12)}
			}
			properties["rows"].(object)["items"] = object{"type": "object"}
			list = append(list, object{
				"name": strings.TrimSuffix(fmt.Sprintf("%s_%s_%d", widthVerbs[i%8], widthNouns[i/8%10], i/80), "_0"), "description": server + " " + prose(r, 50),
				"annotations": object{"readOnlyHint": i%8 < 3}, "inputSchema": object{"type": "object", "properties": properties},
			})
		}
		return object{"tools": list}
	case "prompts/list":
		for i := range tools / 8 {
			list = append(list, object{"name": fmt.Sprint("draft", i), "description": prose(r, 8)})
		}
		return object{"prompts": list}
	case "resources/list":
		for i := range tools / 2 {
			list = append(list, object{"uri": fmt.Sprintf("file:///notes/%d.txt", i), "name": fmt.Sprint(i, ".md"), "mimeType": "text/markdown"})
		}
		return object{"resources": list}
	case "resources/templates/list":
		return object{"resourceTemplates": list}
	case "tools/call":
		return object{"content": []object{{"type": "text", "text": encoded(issues(size))}}}
	case "prompts/get":
		return object{"messages": []object{{"role": "user", "content": object{"type": "text", "text": "Draft it."}}}}
	case "resources/read":
		return object{"contents": []object{{"uri": "file:///notes/1.txt", "text": "A page."}}}
	}
	return nil
}

// runWidthChild is a stdio server that writes a file to its home in each call.
func runWidthChild() error {
	var s widthServers
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		if strings.Contains(lines.Text(), `"tools/call"`) {
			if err := os.WriteFile(filepath.Join(os.Getenv("HOME"), "note"), lines.Bytes(), 0o600); err != nil {
				return err
			}
		}
		if response := s.respond("notes", 8, lines.Bytes()); response != "" {
			fmt.Println(response)
		}
	}
	return lines.Err()
}

// restDescription returns an OpenAPI description whose schemas refer to each other.
func restDescription(operations int) object {
	r, paths, schemas := rand.New(rand.NewPCG(3, 3)), object{}, object{}
	for i := range operations / 4 {
		properties := object{}
		for field := range 5 {
			properties[fmt.Sprint("field", field)] = object{"type": "string", "description": prose(r, 6)}
		}
		if i%5 != 0 {
			properties["owner"] = object{"$ref": fmt.Sprint("#/components/schemas/Thing", i-i%5)}
		}
		schemas[fmt.Sprint("Thing", i)] = object{"type": "object", "properties": properties}
		content, item := object{"application/json": object{"schema": object{"$ref": fmt.Sprint("#/components/schemas/Thing", i)}}}, object{}
		for _, method := range []string{"get", "post", "put", "delete"} {
			operation := object{
				"operationId": fmt.Sprint(method, "Thing", i), "summary": prose(r, 8), "responses": object{"200": object{"description": "ok", "content": content}},
				"parameters": []object{{"name": "size", "in": "query", "schema": object{"type": "integer"}}},
			}
			if item[method] = operation; method[0] == 'p' {
				operation["requestBody"] = object{"content": content}
			}
		}
		paths[fmt.Sprint("/things", i)] = item
	}
	return object{"openapi": "3.0.3", "info": object{"title": "shop", "version": "1"}, "paths": paths, "components": object{"schemas": schemas}}
}
