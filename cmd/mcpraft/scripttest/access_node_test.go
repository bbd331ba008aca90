package scripttest

import (
	"os"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// startAccessNode starts a node in enforce mode, and returns a function that runs a command line
// against it with a token. The words of the line contain no spaces.
func startAccessNode(t *testing.T) func(token string, result any, line string) {
	file, addr := clitest.WriteNode(t, false)
	stop := startServer(t, file, sets("upstreams.allow_private=true")...)
	t.Cleanup(func() { stop() })
	return func(token string, result any, line string) {
		t.Helper()
		runJSON(t, result, append([]string{"--addr", addr, "--token", token}, strings.Fields(line)...)...)
	}
}

func TestANewSecretDoesNotWidenAToken(t *testing.T) {
	t.Parallel()
	run := startAccessNode(t)
	var created adminapi.CreatedToken
	current := func() adminapi.Token {
		var list adminapi.Page[adminapi.Token]
		run(clitest.Token, &list, "token ls")
		return list.Items[0]
	}
	run(clitest.Token, &created, "token create agent --role user@server/crm --scope s --for svc --client c --sessions memory")
	want := current()

	run(clitest.Token, &created, "token create agent --if-revision "+strconv.FormatUint(want.Revision, 10))
	got := current()
	want.Revision, want.Expires = got.Revision, got.Expires
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}

	run(clitest.Token, &created, "token create agent --role viewer --if-revision "+strconv.FormatUint(got.Revision, 10))
	if got = current(); len(got.Roles) != 1 || got.Roles[0].Role != "viewer" || got.User != want.User {
		t.Errorf("with --role viewer: %+v", got)
	}
}

func TestTheDocumentedTeamRoleCoversDailyWork(t *testing.T) {
	t.Parallel()
	guide, err := os.ReadFile("../../../docs/guides/delegation.md")
	must(t, err)
	role := regexp.MustCompile("auth roles put crm-team[^`]*").FindString(string(guide))
	run, url := startAccessNode(t), "http://"+startSampleServer(t)+"/mcp"
	run(clitest.Token, new(any), strings.NewReplacer(`\`, "", "'", "").Replace(role))
	var team adminapi.CreatedToken
	run(clitest.Token, &team, "token create team --role crm-team")
	for _, line := range []string{
		"upstreams add crm-a " + url + " --header X-Key:one --wait 1m",
		"upstreams set crm-a --header X-Key:two",
		"virtual put crm-desk --tools crm-a__search_*",
		"tools hide crm-a__delete_*",
		"upstreams cache crm-a --tool search --ttl 1m",
		"cache clear crm-a",
		"virtual rm crm-desk",
		"upstreams rm crm-a",
	} {
		run(team.Token, new(any), line)
	}
}
