package cluster

import (
	"context"
	"encoding/json"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

const ownerArgument = `"owner":{"type":"string","x-mcp-header":"Owner"},"id":{"type":"integer"}`

// echoArguments adds a tool that returns its arguments.
func echoArguments(server *mcp.Server, name, properties string) {
	server.AddTool(&mcp.Tool{Name: name, InputSchema: json.RawMessage(`{"type":"object","properties":{` + properties + `}}`)},
		func(_ context.Context, r *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
			return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: string(r.Params.Arguments)}}}, nil
		})
}

// startWithRepositories starts a node with the upstream git, whose tool users lacks the argument owner.
func startWithRepositories(t *testing.T) (*clustertest.Cluster, *mcp.Server) {
	server := mcp.NewServer(&mcp.Implementation{Name: "git"}, nil)
	echoArguments(server, "issues", ownerArgument)
	echoArguments(server, "users", `"q":{"type":"string"}`)
	url := fakes.ServeLarge(t, server) // first, so that it outlasts the node
	c := clustertest.New(t, "e2e", 1)
	c.EnableArchive()
	c.StartAll()
	c.AwaitClusterVersion(fsm.MaxVersion)
	c.Must("upstreams", "add", "git", url, "--pin", "changes", "--wait", "1m")
	return c, server
}

func TestOverrideAppliesAtEveryEndpoint(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c, _ := startWithRepositories(t)
		c.Must("virtual", "put", "desk", "--tools", "git__*")
		c.Says(2, "tools override git__* --set owner=acme", "git__users: it has no argument owner", "--yes")
		c.Says(0, "tools override git__* --set owner=acme --yes --read-only")
		for path, tool := range map[string]string{"/mcp": "git__issues", "/servers/git/mcp": "issues", "/servers/desk/mcp": "issues"} {
			for _, era := range []string{"legacy", "auto"} {
				session, err := goclient.ConnectAs(t.Context(), "http://"+c.MCPAddrs()[0]+path, c.Token, era, nil)
				if err != nil {
					t.Fatal(err)
				}
				list, err := session.ListTools(t.Context(), nil)
				if text, _ := json.Marshal(list); strings.Contains(string(text), "owner") || strings.Contains(string(text), "users") || !strings.Contains(string(text), `"readOnlyHint":true`) {
					t.Errorf("%s, %s: the list is %s, %v", path, era, text, err)
				}
				for _, test := range []struct {
					call goclient.Call
					want string
				}{
					{goclient.Call{Tool: tool}, `{"owner":"acme"}`},
					{goclient.Call{Tool: tool, Arguments: goclient.Object{"owner": "acme", "id": 1}}, `{"id":1,"owner":"acme"}`},
					{goclient.Call{Tool: tool, Arguments: goclient.Object{"Owner": "other"}}, `call again without "Owner"`},
					{goclient.Call{Tool: strings.Replace(tool, "issues", "users", 1)}, "not found"},
					{goclient.Call{Tool: strings.Replace(tool, "issues", "unlisted", 1)}, "not found"},
				} {
					if got := goclient.CallTool(t.Context(), session, test.call); !strings.Contains(got.Text+got.Error, test.want) {
						t.Errorf("%s, %s: %v returned %+v, want %s", path, era, test.call, got, test.want)
					}
				}
				session.Close()
			}
		}
		if out := c.Must("tools", "review", "git", "-o", "json"); strings.Contains(out, "issues") {
			t.Errorf("the override counts as a change of the server: %s", out)
		}
	})
}

func TestRulesAndTheirPreviewsReadTheOverride(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c, _ := startWithRepositories(t)
		c.Must("auth", "roles", "put", "acme", "--permissions", "tools.call", "--on", "server/git", "--when", "tool.read_only && args.owner == 'a@example.org'")
		token := c.Must("token", "create", "bot", "--role", "acme")
		c.Says(1, "auth can-i tools.call git__issues --token "+token)
		c.MustAll("tools override git__issues --set owner=a@example.org --read-only", "guardrails put mail --on server/git --detect email --in arguments --action redact")
		c.Says(2, "tools override git__issues --destructive", "remove the fixed argument owner from the override", "--yes")
		c.Says(0, "auth can-i tools.call git__issues --token "+token)
		c.Says(1, `auth can-i tools.call git__issues --args {"owner":"other"} --token `+token, "the gateway sets the argument owner")
		c.Says(0, "guardrails test git__issues", `"owner": "a@example.org"`)
		session, err := goclient.ConnectAs(t.Context(), "http://"+c.MCPAddrs()[0]+"/mcp", token, "auto", nil)
		if err != nil {
			t.Fatal(err)
		}
		defer session.Close()
		if got := goclient.CallTool(t.Context(), session, goclient.Call{Tool: "git__issues"}); got.Text != `{"owner":"a@example.org"}` {
			t.Errorf("the call returned %+v", got)
		}
	})
}

func TestToolThatLosesItsFixedArgumentIsWithheld(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c, server := startWithRepositories(t)
		c.MustAll("upstreams set git --pin off", "tools override git__* --except git__users --set owner=acme")
		echoArguments(server, "issues", `"org":{"type":"string"}`)
		c.Must("upstreams", "refresh", "git")
		c.Says(0, "status", "an override withholds (1), such as git__issues: it has no argument owner")
		c.Says(0, "tools ls git --all", "an override withholds it: it has no argument owner")
		c.Says(3, "tools call git__issues org=other")
		c.MustAll("upstreams set git --pool-size 3", "tools hide git__issues") // the stored rule stays valid
		if out := c.Must("status"); strings.Contains(out, "override") {
			t.Errorf("a hidden tool causes a warning:\n%s", out)
		}
		c.Must("upstreams", "disable", "git")
		c.Says(0, "tools override", "git__*", "git__users", `owner="acme"`)
	})
}

func TestClientOfOneUpstreamLearnsOfAnOverride(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c, _ := startWithRepositories(t)
		var notified atomic.Bool
		client := mcp.NewClient(&mcp.Implementation{Name: "editor"}, &mcp.ClientOptions{
			ToolListChangedHandler: func(context.Context, *mcp.ToolListChangedRequest) { notified.Store(true) },
		})
		session, err := client.Connect(t.Context(), &mcp.StreamableClientTransport{Endpoint: "http://" + c.MCPAddrs()[0] + "/servers/git/mcp", HTTPClient: goclient.BearerClient(c.Token)}, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer session.Close()
		c.Must("tools", "override", "git__issues", "--read-only")
		clustertest.Eventually(t, "the client receives list_changed", notified.Load)
	})
}

func TestInvalidOverrideIsNotStored(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c, _ := startWithRepositories(t)
		for flags, want := range map[string]string{
			"git__* --set ownr=acme":                "no selected tool has it",
			"git__* --set id=one":                   "invalid --set id",
			`git__* --set id:="1"`:                  `no selected tool accepts the value "1"`,
			"git__isues --read-only":                "selects no tool of git",
			"*__issues --destructive":               "must select tools of one server",
			"git__* --destructive --except users":   "--except git__NAME",
			"git__issues --destructive --read-only": "--read-only cannot be used with --destructive",
		} {
			c.Says(2, "tools override "+flags, want)
		}
		c.Says(3, "tools override git__* --remove", "has no override")
		c.Says(0, "tools override git__* --set id=1 --dry-run", "withholds git__users")
		c.Says(0, "tools override", "no overrides")
	})
}

func TestOverridesSurviveExportsAndRestores(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c, _ := startWithRepositories(t)
		c.AwaitBackup()
		c.Must("pitr", "label", "before")
		c.Must("tools", "override", "git__issues", "--set", "id=9007199254740993", "--set", "owner=007")
		c.RestoreInMemory("before")
		const want = `id=9007199254740993 owner="007"`
		c.Says(0, "tools override", want)

		exported, file := c.Must("export", "--kind", "upstream"), filepath.Join(c.Dir, "git.yaml")
		c.WriteFile("git.yaml", exported)
		c.MustAll("tools override git__issues --remove", "apply --adopt --owner files -f "+file, "diff --owner files -f "+file)
		c.Says(0, "tools override", want)
		c.Says(0, "tools call git__issues", `{"id":9007199254740993,"owner":"007"}`)
		c.WriteFile("git.yaml", strings.Replace(exported, "owner:", "ownr:", 1))
		c.Says(2, "apply --owner files -f "+file, `"ownr": no selected tool has it`)
	})
}
