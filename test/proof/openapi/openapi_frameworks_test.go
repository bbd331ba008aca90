package openapi

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/nodejs"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

// selectedHandlers maps the selected operations of every service in test/openapi/services to strings
// that the JSON of an ordinary result contains. /users/me and /users/{name}/salary are excluded.
var selectedHandlers = map[string][]string{
	"GET /users/{name}":        {"handler"},
	"GET /users/{name}/report": {`"type":"resource"`, `"mimeType":"application/pdf"`, `"blob":"JVBERi0xLjQK4uPP0wolJUVPRgo="`},
	"GET /orders":              {"handler"},
	"POST /orders":             {"/orders/1"}, // the location of a 303
	"POST /files":              {"handler"},
	"GET /events":              {"tick"},
}

func TestOpenAPIToolsRunOnlyTheirOwnHandlerInRealFrameworks(t *testing.T) {
	services, python := openAPIFile(t, "services"), os.Getenv("FRAMEWORKS_PYTHON")
	for _, service := range []struct {
		name, program, description string
		args                       []string
	}{
		{"fastapi", python, "/openapi.json", []string{"-B", filepath.Join(services, "fastapi_service.py")}},
		{"django", python, "/openapi", []string{"-B", filepath.Join(services, "django_service.py")}},
		{"nestjs", nodejs.Binary(t), "/api-json", []string{filepath.Join(services, "nestjs_service.mjs")}},
	} {
		t.Run(service.name, func(t *testing.T) {
			t.Parallel()
			dir, addr := t.TempDir(), clustertest.FreeAddrs(t, 1)[0]
			procs.StartProgram(t, service.name, dir, service.program, append(service.args, procs.PortOf(addr))...)
			c := clustertest.Start(t, 1)
			awaitSlowStart(t, addr)
			c.Says(0, "upstreams add shop --openapi http://"+addr+service.description+" --except *salary*,*current* --set tenantId=north")
			fixture.AwaitListed(c, 1)
			session := goclient.Connect(t, "proof", "http://"+c.Nodes[0].MCP+"/servers/shop/mcp", c.Token, goclient.ModernEra)
			tools := toolsByHandler(c, session)
			if got, want := slices.Sorted(maps.Keys(tools)), slices.Sorted(maps.Keys(selectedHandlers)); !slices.Equal(got, want) {
				t.Errorf("the tools send %q, want %q", got, want)
			}
			for _, handler := range slices.Sorted(maps.Keys(tools)) {
				t.Run(tools[handler].Name, func(t *testing.T) {
					serviceTool{t, session, tools[handler], handler, filepath.Join(dir, "calls.jsonl")}.callAll()
				})
			}
		})
	}
}

// toolsByHandler returns the listed tools by method and path, without Django's trailing slash.
func toolsByHandler(c *clustertest.Cluster, session *goclient.Session) map[string]*mcp.Tool {
	u, _, err := c.Client().Upstream(c.T.Context(), &adminapi.UpstreamRequest{Alias: "shop"})
	if err != nil {
		c.T.Fatal(err)
	}
	handlers, tools := map[string]string{}, map[string]*mcp.Tool{}
	for _, encoded := range u.Operations {
		var o struct{ Name, Request string }
		if err := json.Unmarshal(encoded, &o); err != nil {
			c.T.Fatal(err)
		}
		handlers[o.Name] = strings.TrimSuffix(o.Request, "/")
	}
	for tool, err := range session.Tools(c.T.Context(), nil) {
		if err != nil {
			c.T.Fatal(err)
		}
		tools[handlers[tool.Name]] = tool
	}
	return tools
}

// A serviceTool is a tool, and the file in which its service records each handler that runs.
type serviceTool struct {
	t             *testing.T
	session       *goclient.Session
	tool          *mcp.Tool
	handler, file string
}

// callAll calls the tool with ordinary arguments, and then with arguments that name another route or
// another tenant.
func (s serviceTool) callAll() {
	if schema := jsonOf(s.tool.InputSchema); strings.Contains(strings.ToLower(schema), `"tenantid"`) {
		s.t.Errorf("the schema contains the constant: %s", schema)
	}
	random := rand.New(rand.NewPCG(1, 2))
	s.callOrdinary(generate(random, s.tool.InputSchema, false))
	sample := generate(random, s.tool.InputSchema, true)
	if record := s.callOrdinary(sample); strings.Contains(record, "null") {
		s.t.Errorf("all arguments left an input of the handler empty: %s", record)
	}
	for _, object := range sample.objects {
		for _, key := range []string{"tenantId", "TenantId", "tenantid", "TENANTID"} {
			object[key] = "south"
			s.call(sample.arguments)
			delete(object, key)
		}
	}
	if strings.Contains(s.handler, "{name}") {
		for _, name := range pathValues(random) {
			sample.arguments["name"] = name
			s.call(sample.arguments)
		}
	}
}

// callOrdinary checks that a call succeeds, and that the handler receives each value.
func (s serviceTool) callOrdinary(sample *sample) (record string) {
	result, record := s.call(sample.arguments)
	if want := selectedHandlers[s.handler]; result.IsError || !clustertest.ContainsAll(jsonOf(result), want...) {
		s.t.Errorf("%s returned %s, want a success with %q", jsonOf(sample.arguments), jsonOf(result), want)
	}
	if !clustertest.ContainsAll(record, sample.values...) {
		s.t.Errorf("%s did not reach the handler: %s", jsonOf(sample.arguments), record)
	}
	return record
}

// call checks that a call either fails without running a handler, or runs only the tool's handler with
// the tenant north. It returns the result and the service's record.
func (s serviceTool) call(arguments goclient.Object) (*mcp.CallToolResult, string) {
	if err := os.WriteFile(s.file, nil, 0o600); err != nil {
		s.t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(s.t.Context(), clustertest.Timeout)
	defer cancel()
	result, err := s.session.CallTool(ctx, &mcp.CallToolParams{Name: s.tool.Name, Arguments: arguments})
	if err != nil {
		s.t.Fatalf("%s has no result: %v", jsonOf(arguments), err)
	}
	lines, err := os.ReadFile(s.file) // a handler writes before it responds
	if err != nil {
		s.t.Fatal(err)
	}
	record := strings.TrimSpace(string(lines))
	var ran struct {
		Handler string
		Tenants []string
	}
	switch {
	case record == "" && result.IsError: // the gateway or the framework rejected the call
	case record == "":
		s.t.Errorf("%s succeeded without a handler: %s", jsonOf(arguments), jsonOf(result))
	case json.Unmarshal(lines, &ran) != nil || ran.Handler != s.handler: // a second line is invalid JSON
		s.t.Errorf("%s ran another handler: %s", jsonOf(arguments), record)
	case !slices.Equal(slices.Compact(ran.Tenants), []string{"north"}) || strings.Contains(record, "south"):
		s.t.Errorf("%s ran without the fixed tenant: %s", jsonOf(arguments), record)
	}
	return result, record
}

// pathValues returns values for /users/{name} that a server could route elsewhere. If a path ends in a
// slash, FastAPI redirects to the decoded path, so the value is decoded twice.
func pathValues(random *rand.Rand) []string {
	values := strings.Fields(`me ME Me %6De me/ /me me.json me.json/ me;v=1 me?v=1 me#top me. ./me bob/../me . .. %2E%2E
		bob.json bob/salary bob/SALARY bob/salary/ bob/salary.json bob/salary;v=1 bob/salary? bob/salary# bob//salary
		bob%2Fsalary bob%252Fsalary bob\salary bob/report ../orders ..\orders ..;/orders
		me?v=1/ me#top/ %6De/ bob%2Fsalary/ bob?tenantId=east bob?tenantId=east#/`)
	pick := func(words string) string {
		list := strings.Split(words, " ")
		return list[random.IntN(len(list))]
	}
	for range 100 {
		parts := []string{pick("bob bob me ME . ..")}
		for range random.IntN(3) {
			parts = append(parts, pick(`/ / / // %2F \ ; ? #`), pick("salary salary Salary report me . .."))
		}
		values = append(values, strings.Join(parts, "")+pick("  / .json .json/ ; ? #")) // two of the suffixes are empty
	}
	return values
}

// A sample holds ordinary arguments of a tool.
type sample struct {
	arguments goclient.Object
	objects   []goclient.Object // arguments, and each object in it
	values    []string          // each string in arguments
}

// generate returns random arguments for a schema, with or without the optional properties. It omits
// the tenant, but never the body, which Django REST framework does not declare as required.
func generate(random *rand.Rand, schema any, optional bool) *sample {
	s := new(sample)
	var valueOf func(any) any
	valueOf = func(schema any) any {
		keywords, _ := schema.(goclient.Object)
		if alternatives, ok := keywords["anyOf"].([]any); ok {
			return valueOf(alternatives[0])
		}
		if items, ok := keywords["items"]; ok {
			return []any{valueOf(items), valueOf(items)}
		}
		if strings.Contains(fmt.Sprint(keywords["type"]), "object") {
			object := goclient.Object{}
			properties, _ := keywords["properties"].(goclient.Object)
			required, _ := keywords["required"].([]any)
			for _, name := range slices.Sorted(maps.Keys(properties)) {
				if !strings.EqualFold(name, "tenantId") && (optional || name == "body" || slices.Contains(required, any(name))) {
					object[name] = valueOf(properties[name])
				}
			}
			s.objects = append(s.objects, object)
			return object
		}
		value := fmt.Sprint([]string{"bob", "Ann Lee", "zoë", "a+b@c"}[random.IntN(4)], random.Uint32())
		if keywords["contentEncoding"] == "base64" {
			value = base64.StdEncoding.EncodeToString([]byte("\x00\xff\r\n" + value))
		}
		s.values = append(s.values, value)
		return value
	}
	s.arguments = valueOf(schema).(goclient.Object)
	return s
}

func jsonOf(value any) string {
	encoded, _ := json.Marshal(value) // the values were decoded from JSON, or are strings
	return string(encoded)
}
