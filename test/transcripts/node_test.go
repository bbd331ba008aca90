package transcripts

import (
	"context"
	"net"
	"os"
	"path/filepath"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
	gateway "github.com/mcpraft/mcpraft/server"
	"github.com/mcpraft/mcpraft/server/calls/cache"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
	"github.com/mcpraft/mcpraft/test/model/bubble"
	"github.com/mcpraft/mcpraft/test/model/cluster"
)

// A node is the production data plane on a node of the model cluster.
type node struct {
	*cluster.Node
	s *stage

	gateway  *gateway.Simulation
	stepDown context.CancelFunc // nil: it does not lead
}

// start starts a node, or a new process of one that died.
func (s *stage) start(name string) {
	n := &node{s: s}
	s.cluster.Start(name, func(replica *cluster.Node) {
		n.Node = replica
		var err error
		if n.gateway, err = gateway.Simulate(s.ctx, n.config(), replica, s.identify); err != nil {
			s.t.Fatal(err)
		}
	})
	s.running.Go(func() {
		if err := n.gateway.Run(n.Context()); err != nil {
			s.t.Error(err)
		}
	})
	s.nodes[name] = n
}

func (n *node) config() gateway.Config {
	listener, err := n.s.net.Host(n.Name).Listen(n.Name + ":80")
	if err != nil {
		n.s.t.Fatal(err)
	}
	dir := bubble.TempDir(n.s.t)
	secrets := make(map[string]upstream.Secret)
	for _, name := range []string{loopCredential, upstreamCredential} {
		secrets[name] = upstream.Secret{File: filepath.Join(dir, name)}
		if err := os.WriteFile(secrets[name].File, []byte(name), 0o600); err != nil {
			n.s.t.Fatal(err)
		}
	}
	return gateway.Config{
		Node:  raftnode.Config{Node: n.Name, Dir: dir, FS: n.Files(), Binary: "1.0", Fatal: func(err error) { n.s.t.Error(err) }},
		MCP:   listener,
		Cache: cache.Options{Memory: 1 << 20},
		Auth: auth.Options{
			Root: n.s.root, PublicURL: "https://gateway.example",
			Issuers: []auth.Issuer{{Name: "login", Issuer: issuer, Audiences: []string{"gateway"}, Secret: make([]byte, auth.MinSecret)}},
		},
		Gateway: gateway.Gateway{
			Dial: n.dial, ConsoleURL: "https://gateway.example/console/", Tasks: gateway.Tasks{MaxResult: 320},
			Secrets: secrets,
		},
	}
}

// loopCredential is the credential of an upstream that leads back to the cluster.
const loopCredential = "self"

func (n *node) dial(ctx context.Context, network, at string) (net.Conn, error) {
	if err := n.Context().Err(); err != nil {
		return nil, err
	}
	return n.s.dialer(n.Name)(ctx, network, at)
}

// die ends a node as kill -9 does.
func (n *node) die() {
	n.Kill()
	n.s.net.Host(n.Name).Kill()
}

// stop ends a node as SIGTERM does.
func (n *node) stop() {
	n.gateway.Drain(n.Context())
	n.die()
}

// lead starts the leader tasks of n.
func (n *node) lead(term raftnode.Term) {
	ctx, cancel := context.WithCancel(n.Context())
	n.stepDown = cancel
	n.Lead(ctx, term, &n.s.running)
}

const issuer = "https://issuer.example"

func person(name string) record.Principal {
	return record.Principal{Issuer: issuer, Subject: name}
}
