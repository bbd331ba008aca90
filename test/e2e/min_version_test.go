package e2e

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// upgradeAllAtOnce follows the printed steps on three nodes whose version is held below the minimum. One
// member is lost during the upgrade.
func (s servedNode) upgradeAllAtOnce(held uint32) {
	s.growToThree(buildPreviousRelease(s.T))
	s.Says(fault.Unsupported.Exit(), "cluster in-turn --node released-2 -- false", fmt.Sprint("at version ", held), "mcpraft cluster version raise")

	for _, n := range s.Nodes {
		n.Stop()
		n.Program = ""
	}
	s.Start(1)
	s.startHeld(held)
	s.Nodes = s.Nodes[:2]
	client := &goclient.Raw{Token: s.Token, Era: goclient.ModernEra}
	for _, n := range s.Nodes {
		clustertest.Eventually(s.T, n.ID+" rejects MCP with the steps", func() bool {
			r, _ := client.Send(s.T.Context(), n.MCP, "tools/list", nil)
			return r.HTTP == http.StatusServiceUnavailable && strings.Contains(r.String(), "mcpraft cluster version raise")
		})
		n.Says("waiting for an operator")
	}
	s.Says(fault.Unavailable.Exit(), "registry register tool new --location here", "mcpraft cluster version raise")
	s.Says(0, "upstreams ls", "crm")
	s.Says(fault.Conflict.Exit(), "cluster version raise --yes", "released-3", "remove")

	s.Says(0, "cluster remove released-3 --yes")
	s.endHold()
	s.Ready(1)
	s.Says(0, "registry register tool new --location here")
	s.SameDigest(0, 1)
	if version := s.Status(1).ClusterVersion; version != fsm.MaxVersion {
		s.T.Errorf("the cluster is at version %d, want %d", version, fsm.MaxVersion)
	}
}

// growToThree starts the stored node with program, and lets two more nodes join it. The nodes do not become
// ready if the version is held below the minimum of program.
func (s servedNode) growToThree(program string) {
	ca, err := peer.MakeCA(s.Name)
	if err != nil {
		s.T.Fatal(err)
	}
	s.WriteFile("ca.crt", string(ca.Pair().Cert))
	s.Nodes = append(s.Nodes, s.NewNode("released-2"), s.NewNode("released-3"))
	for i, n := range s.Nodes {
		pair, err := ca.Issue(n.ID, []string{"127.0.0.1"}, 0)
		if err != nil {
			s.T.Fatal(err)
		}
		s.WriteFile(n.ID+".crt", string(pair.Cert))
		s.WriteFile(n.ID+".key", string(pair.Key))
		config := strings.NewReplacer(
			"released-1", n.ID, "@HERE@/data", n.DataDir(), "@HERE@", s.Dir, "http://@MCP@", "http://"+s.Nodes[0].MCP, "@MCP@", n.MCP, "@ADMIN@", n.Admin,
			`"@PEER@"`, fmt.Sprintf("%q, tls: peer", n.Peer), "bootstrap_expect: 1", fmt.Sprintf("bootstrap_expect: 0, join: [%q]", s.Nodes[0].Peer),
		).Replace(s.read("mcpraft.yaml"))
		file := filepath.Join(s.Dir, n.ID)
		config += fmt.Sprintf("\ntls: {profiles: {peer: {cert_file: %s.crt, key_file: %[1]s.key, ca_file: %s/ca.crt}}}\n", file, s.Dir)
		s.WriteFile(strings.TrimPrefix(n.ConfigFile(), s.Dir), config)
		n.Program = program
		s.Start(i)
		s.Member(n.ID, "a voter", func(m adminapi.Member) bool { return m.Voter })
	}
}
