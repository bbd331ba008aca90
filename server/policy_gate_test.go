package server

import (
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/mcpclient"
)

// The node runs without its seeds, as the nodes of a new cluster do while a member is missing.
func TestNodeServesNoMCPUntilItEnforcesItsSeeds(t *testing.T) {
	t.Parallel()
	c := testConfig(t, t.TempDir())
	seed := Seed{
		Sessions: record.DefaultSessionSettings(),
		Access:   record.AccessSettings{Mode: record.AccessEnforce},
		Limits:   []record.Limit{{Name: "closed", Window: 1000, Algorithm: record.FixedWindow}},
	}
	s, err := New(t.Context(), c) // without a Seed, nothing stores one
	if err != nil {
		t.Fatal(err)
	}
	s.c.Seed = &seed
	p := serve(t, s)
	if err := s.node.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := s.auth.Keys().Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	open := func() error {
		client := mcpclient.New(mcpclient.Config{URLs: []string{"http://" + p.mcp + "/mcp"}, Token: secret})
		defer client.Close(t.Context())
		_, err := client.Open(t.Context())
		return err
	}
	if err := open(); fault.Of(err) == 0 || !strings.Contains(err.Error(), "cannot serve MCP yet") {
		t.Errorf("initialize before the seeds: %v", err)
	}
	if health, err := p.client(t, false).Health(t.Context(), adminapi.Readyz); err != nil || health.Status == "ok" {
		t.Errorf("readiness before the seeds: %+v, %v", health, err)
	}

	now := s.node.Status()
	seeder := &seeder{node: s.node, actor: record.Principal{Issuer: record.NodeIssuer, Subject: "n1"}, name: "n1", process: now.Process, seeds: seed.seeds()}
	if err := seeder.run(t.Context(), raftnode.Term(now.Term)); err != nil {
		t.Fatal(err)
	}
	if err := s.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	if mode := s.access.Now().Settings.Mode; mode != record.AccessEnforce {
		t.Errorf("the node is ready in mode %v", mode)
	}
	if err := open(); err != nil {
		t.Errorf("initialize after the seeds: %v", err)
	}
}
