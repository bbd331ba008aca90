package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/logintest"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

const (
	// keyServerArg makes the test binary a stdio server for the user whose key is in keyVariable.
	keyServerArg = "test-key-server"
	keyVariable  = "SERVICE_KEY"
)

func userOfKey(key string) (user, scope string) {
	if user, ok := strings.CutPrefix(key, oauthtest.SecretPrefix); ok {
		return user, ""
	}
	return "", ""
}

func runKeyServer() error {
	user, _ := userOfKey(os.Getenv(keyVariable))
	if user == "" {
		return fmt.Errorf("%s is not set", keyVariable)
	}
	fmt.Fprintln(os.Stderr, "starting with the key", os.Getenv(keyVariable))
	return oauthtest.UserServer(user, func() {}).Run(context.Background(), new(mcp.StdioTransport))
}

func TestPersonalKeysReachOnlyTheirUsersServer(t *testing.T) {
	t.Parallel()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	c := logintest.NewLoginCluster(t)
	c.WriteCommands(fmt.Sprintf("local: {command: %s, args: [%s], personal_env: %s}\n", self, keyServerArg, keyVariable))
	c.StartNodes()
	_, address := fakes.ServeAt(t, func(address string) *oauthtest.Server {
		return oauthtest.NewServer(address, "", userOfKey, oauthtest.Streamable(false))
	})
	c.Says(0, "upstreams add web "+address+" --personal-key X-Api-Key", "upstreams login web --catalog")
	c.Says(2, "upstreams set web --personal-key env", "only to stdio servers")
	c.Says(2, "upstreams add other "+address+" --personal-key X-Key --forward-header x-key", "do not forward")
	c.WriteFile("wrong.key", "mistyped")
	c.Says(6, "upstreams login web --catalog --key-file wrong.key", "the account that lists", "HTTP 401")
	c.Says(2, "upstreams add local --command local --personal-key LD_PRELOAD", "personal_env")
	c.Says(2, "upstreams add local --command local --personal-key env --isolation shared", "per_principal")
	c.AddCommand("local", "--personal-key", "env", "--wait", "0")
	alice, bob := c.User("alice"), c.User("bob")
	for _, name := range []string{"admin", "bob"} {
		c.WriteFile(name+".key", "\ufeff"+oauthtest.SecretPrefix+name+"\r\n")
	}
	for _, alias := range []string{"web", "local"} {
		c.Says(0, "upstreams login "+alias+" --catalog --key-file admin.key", alias+" responded: 3 tools, 1 prompt")
		alice.Wants(t, alias, c.URL+"/connections/"+alias)
		if err := alice.ConnectAt(c.URL+"/connections/"+alias, "action", "key", "key", oauthtest.SecretPrefix+"alice"); err != nil {
			t.Fatal(err)
		}
		bob.CLI().Says(0, "upstreams login "+alias+" --key-file bob.key", "connected the account of")
		for _, u := range []*logintest.User{alice, bob} {
			u.Settles(t, alias, `"text":"`+u.Name+`"`)
			usesOwnAccount(u, t, u.Dial(t, "/servers/"+alias+"/mcp", goclient.LegacyEra, nil), "")
		}
	}
	var before adminapi.Upstream
	c.RunJSON(&before, "upstreams", "show", "local")
	var logs strings.Builder
	logs.WriteString(c.Must("upstreams", "logs", "local"))
	for _, n := range c.Nodes {
		logs.WriteString(n.Output.String())
	}
	if !strings.Contains(logs.String(), "starting with the key") || strings.Contains(logs.String(), oauthtest.SecretPrefix) {
		t.Errorf("the logs lack the server's output, or show a key:\n%s", logs.String())
	}
	c.Says(0, "connections rm local --all --yes", "removed 3 connections")
	alice.Settles(t, "local", "is not connected")
	for _, process := range before.Processes {
		clustertest.Eventually(t, "a process with a removed key ends", func() bool { return process.PID == 0 || syscall.Kill(int(process.PID), 0) != nil })
	}
	if len(before.Processes) < 3 {
		t.Errorf("three users have the processes %+v", before.Processes)
	}
	c.WriteFile("bob.key", "mistyped")
	bob.CLI().Says(0, "upstreams login web --key-file bob.key")
	bob.Settles(t, "web", "rejected by the server")
	alice.Wants(t, "web", "")
}

func TestLoginsSurviveARestore(t *testing.T) {
	t.Parallel()
	c, p := logintest.NewLoginCluster(t), fakes.StartProvider(t, time.Hour)
	_, address := p.Protect(t, oauthtest.Streamable(true))
	c.StartAll()
	c.AddWithLogin("crm", address)
	alice := c.User("alice")
	alice.Connect("crm")
	c.Must("keys", "rotate")
	snapshot := filepath.Join(c.Dir, "state.snapshot")
	c.Must("snapshot", "save", snapshot)
	c.LoseAll()
	c.Must("snapshot", "restore", snapshot, "--config", c.Nodes[0].ConfigFile(), "--yes")
	c.StartFromFirst()
	alice.Settles(t, "crm", `"text":"alice"`)
	if counts := p.Counts(); counts.Registrations != 1 || counts.Logins != 2 {
		t.Errorf("%+v", counts)
	}
}
