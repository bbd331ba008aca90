package packages

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/s3"
)

var users = []string{"alice", "bob", "carol"}

// noteOf returns the note that a user writes in a round.
func noteOf(user string, round int) string { return fmt.Sprint(user, "wrote", round) }

// A homesCluster has the noteServers, and users who write a note to each in every round.
type homesCluster struct {
	*cluster
	tokens map[string]string // by user
	rounds int
}

// TestUsersKeepTheirHomes follows docs/operations/cluster.md, docs/guides/stdio-files.md and docs/operations/restore.md.
func TestUsersKeepTheirHomes(t *testing.T) {
	c := startHomesCluster(t)
	c.writeAndRead()

	t.Log("replacing a node")
	c.replaceNode(firstHosts[2], "127.0.0.5")
	c.read()
	c.writeAndRead()

	t.Log("destroying a node")
	c.loseNode(firstHosts[1])
	c.read()
	c.writeAndRead()

	t.Log("restoring the cluster onto empty nodes")
	c.loseCluster([]string{firstHosts[0], firstHosts[1], "127.0.0.5"})
	c.read()
	c.writeAndRead()
}

func startHomesCluster(t *testing.T) *homesCluster {
	readable := runtimes(t)
	bucket := s3.Start(t, false).Bucket("vault")
	flags := fmt.Sprintf("--backup s3://%s/%s --s3-endpoint %s --s3-access-key-file %s --s3-secret-key-file %s",
		bucket.Bucket, bucket.Prefix, bucket.Endpoint, bucket.AccessKeyFile, bucket.SecretKeyFile)
	flags += " --packages npm:@modelcontextprotocol/server-memory,pypi:mcp-server-sqlite,pypi:basic-memory"

	// The servers get no network, so that they reach nothing outside this machine.
	sandbox := fmt.Sprintf("{allow_partial: true, network: none, read: [%s]}", readable)
	c := &homesCluster{cluster: initCluster(t, flags, sandbox, ""), tokens: make(map[string]string)}
	c.dataDir = shortDir(t)
	c.installAll()
	c.awaitVoters()
	for _, s := range noteServers {
		c.Run(0, "upstreams add "+s.alias+" --wait 10m -- "+s.line)
		t.Log("added", c.show(s.alias).Package)
	}
	c.awaitPackages()
	for _, user := range users {
		c.tokens[user] = c.createToken(user)
	}
	return c
}

// replaceNode replaces a node that has all homes.
func (c *homesCluster) replaceNode(oldHost, newHost string) {
	old := nodeName(oldHost)
	c.gatherHomes(old)
	c.admin("init prod --add " + newHost)
	c.install(newHost)
	c.awaitVoters()
	c.awaitPackages()
	c.admin("cluster remove " + old + " --retire --yes")
	c.destroy(old)
	if !slices.ContainsFunc(c.homes(), func(f adminapi.Files) bool { return f.Node == nodeName(newHost) }) {
		c.T.Errorf("the new node has no home: %+v", c.homes())
	}

	c.unlist(oldHost)
}

// loseNode destroys a node that has all homes, and restores them on the other nodes.
func (c *homesCluster) loseNode(host string) {
	lost := nodeName(host)
	c.gatherHomes(lost)
	c.writeAndRead() // the backup must copy the homes of running servers
	c.admin("backup run")
	c.destroy(lost)

	// A home must not be restored automatically, or be replaced with an empty one.
	read := noteServers[0].reads("")[0]
	text, ok := c.callAs(users[0], lost, read)
	if ok || !strings.Contains(text, lost) {
		c.T.Errorf("without its node, %s returned: %s", read.tool, text)
	}
	c.T.Logf("without its node, %s returned: %s", read.tool, text)

	c.admin("upstreams files --node " + lost + " --restore")
}

// loseCluster destroys all nodes, and restores the cluster on empty machines.
func (c *homesCluster) loseCluster(hosts []string) {
	c.admin("backup run")
	c.admin("backup verify --level drill")
	for _, n := range c.nodes {
		n.Kill()
	}
	for name := range c.nodes {
		c.destroy(name)
	}

	for _, host := range hosts {
		c.install(host)
	}
	for _, n := range c.nodes {
		n.Says("pitr restore")
	}
	first := c.nodes[nodeName(hosts[0])]
	first.Stop()
	restore := c.startOn(first, "pitr restore --latest --yes")
	if restore.Wait() != 0 {
		c.T.Fatalf("cannot restore the cluster:\n%s", restore.Output)
	}
	c.T.Logf("mcpraft pitr restore\n%s", restore.Output)
	c.start(first)
	c.awaitVoters()
	c.awaitPackages()
	clustertest.Eventually(c.T, "all homes are available", func() bool {
		return !slices.ContainsFunc(c.homes(), func(f adminapi.Files) bool { return f.State != adminapi.FilesAvailable })
	})
}

// gatherHomes moves all homes to one node.
func (c *homesCluster) gatherHomes(to string) {
	for name := range c.nodes {
		if name != to {
			c.admin("upstreams files --node " + name + " --to " + to)
		}
	}
	homes := c.homes()
	elsewhere := slices.ContainsFunc(homes, func(f adminapi.Files) bool { return f.Node != to })
	if elsewhere || len(homes) != len(users)*len(noteServers) {
		c.T.Fatalf("node %s does not have one home for each user and server: %+v", to, homes)
	}
}

// writeAndRead has every user write the note of a new round to every server.
func (c *homesCluster) writeAndRead() {
	c.rounds++
	for _, s := range noteServers {
		for _, user := range users {
			home := c.nodeOfHome(s.alias, user)
			for _, write := range s.write(noteOf(user, c.rounds)) {
				c.mustCall(user, home, write)
			}
		}
	}
	c.read()
}

// read checks that every user reads the notes of all rounds from every server, and no note of another user.
func (c *homesCluster) read() {
	for _, s := range noteServers {
		for _, user := range users {
			home := c.nodeOfHome(s.alias, user)
			for round := 1; round <= c.rounds; round++ {
				for _, read := range s.reads(noteOf(user, round)) {
					c.mustCall(user, home, read)
				}
			}
		}
	}
}

// mustCall is like callAs, and checks that the result has call.want and no note of another user.
func (c *homesCluster) mustCall(user, home string, call toolCall) {
	text, ok := c.callAs(user, home, call)
	if strings.Count(text, "wrote") != strings.Count(text, user+"wrote") {
		clustertest.Violation(c.T, "%s returns another user's note to %s: %s", call.tool, user, text)
	}
	if !ok || !strings.Contains(text, call.want) {
		c.T.Fatalf("%s does not return %q to %s, whose home is on node %q: %s", call.tool, call.want, user, home, text)
	}
}

// callAs calls a tool with the official client, at /mcp of any node except avoided. It does not retry.
func (c *homesCluster) callAs(user, avoided string, call toolCall) (text string, ok bool) {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(c.nodes)), func(name string) bool { return name == avoided })
	session := c.connect(c.nodes[names[0]].host, c.tokens[user])
	defer func() { _ = session.Close() }()

	result, err := session.CallTool(c.T.Context(), &mcp.CallToolParams{Name: call.tool, Arguments: json.RawMessage(call.arguments)})
	if err != nil {
		return err.Error(), false
	}
	content, err := json.Marshal(result.Content)
	check(c.T, err)
	return string(content), !result.IsError
}

func (c *homesCluster) homes() []adminapi.Files {
	var page adminapi.Page[adminapi.Files]
	c.decode("upstreams files", &page)
	return page.Items
}

// nodeOfHome returns the node that has a user's home, or "" before the first write.
func (c *homesCluster) nodeOfHome(alias, user string) string {
	for _, f := range c.homes() {
		if f.Upstream == alias && strings.HasSuffix(f.User, "#"+user) {
			return f.Node
		}
	}
	if c.rounds > 1 {
		c.T.Fatalf("%s has no home at %s: %+v", user, alias, c.homes())
	}
	return ""
}

func (c *homesCluster) awaitPackages() {
	for _, s := range noteServers {
		c.awaitInstalled(s.alias)
	}
}
