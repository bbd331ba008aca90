package e2e

import (
	"fmt"
	"os/exec"
	"reflect"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func TestOlderCLIsPreserveUnknownFields(t *testing.T) {
	t.Parallel()
	for commit := range releaseBuilds {
		t.Run(commit, func(t *testing.T) {
			t.Parallel()
			checkOlderCLI(t, commit, buildRelease(t, commit))
		})
	}
}

func checkOlderCLI(t *testing.T, commit, program string) {
	c := NewCluster(t, "e2e", 1)
	c.Start(0)
	c.Ready(0)
	c.awaitClusterVersion(fsm.MaxVersion)
	old := func(args ...string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), program, append([]string{"--addr", c.nodes[0].admin, "--token", c.token}, args...)...)
		cmd.Env = environment(c.dir)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%q: %v\n%s", args, err, out)
		}
	}
	client := c.Client()
	upstream := func() adminapi.Upstream {
		u, _, err := client.Upstream(t.Context(), &adminapi.UpstreamRequest{Alias: "a"})
		if err != nil {
			t.Fatal(err)
		}
		return u
	}
	const url = "https://a.invalid/mcp" // never contacted, because the upstream is disabled
	c.must("upstreams", "add", "a", url, "--disabled", "--pin", "changes", "--host-header", "b.invalid", "--server-name", "c.invalid",
		"--protocol-version", "2025-11-25", "--forward-header", "X-Team")
	want := upstream().UpstreamSpec
	want.Pool.Size = 7
	check := func() {
		t.Helper()
		if got := upstream().UpstreamSpec; !reflect.DeepEqual(got, want) {
			t.Errorf("got  %+v\nwant %+v", got, want)
		}
	}
	old("upstreams", "add", "a", url, "--disabled", "--pool-size", "7", "--if-revision", fmt.Sprint(upstream().Revision))
	check()

	if commit == firstRelease {
		c.must("token", "create", "robot", "--role", "viewer", "--sessions", "memory")
		before, _, _ := client.Token(t.Context(), &adminapi.TokenRequest{Name: "robot"})
		old("token", "create", "robot", "--if-revision", fmt.Sprint(before.Revision))
		if after, _, err := client.Token(t.Context(), &adminapi.TokenRequest{Name: "robot"}); len(after.Roles) != 1 || after.Sessions != "memory" {
			t.Errorf("the replaced token is %+v (%v)", after, err)
		}
		return
	}
	want.Pool.Size = 8
	for range 2 { // the second update changes nothing
		old("upstreams", "set", "a", "--pool-size", "8")
		check()
	}
	if commit != secondRelease {
		old("upstreams", "set", "a", "--unset", "host-header,server-name,protocol-version,forward-header")
		want.HostHeader, want.ServerName, want.ProtocolVersion, want.ForwardHeaders = "", "", "", nil
		check()
	}
}
