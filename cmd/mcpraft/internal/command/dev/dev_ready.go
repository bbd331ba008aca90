package dev

import (
	"fmt"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
)

// A devReady is the content of the ready file, for programs that use a dev cluster.
type devReady struct {
	Token string         `json:"token,omitempty"` // for the admin API and for MCP
	Front string         `json:"front"`           // base URL that survives node failures
	Nodes []devReadyNode `json:"nodes"`
}

// A devReadyNode describes a node's process and addresses.
type devReadyNode struct {
	ID    string `json:"id"`
	PID   int    `json:"pid"`   // changes when the node restarts
	MCP   string `json:"mcp"`   // base URL
	Admin string `json:"admin"` // base URL
	Peer  string `json:"peer"`  // host:port
	TCP   string `json:"tcp"`   // host:port of MCP over TCP
}

// admins returns the admin API addresses of all nodes.
func (r devReady) admins() []string {
	return cli.Map(r.Nodes, func(n devReadyNode) string { return n.Admin })
}

func (r devReady) mcps() []string {
	return cli.Map(r.Nodes, func(n devReadyNode) string { return n.MCP })
}

func (r *devRun) readyNow() devReady {
	plan := r.dataDir.plan
	doc := devReady{Token: r.dataDir.token, Front: "http://" + loopback(plan.front())}
	for i, n := range plan.Nodes {
		doc.Nodes = append(doc.Nodes, devReadyNode{
			ID: n.ID, PID: r.nodes[i].PID(),
			MCP: "http://" + loopback(n.MCP), Admin: "http://" + loopback(n.Admin), Peer: loopback(n.Peer), TCP: loopback(n.TCP),
		})
	}
	return doc
}

// publish writes the ready file for the first time. After that, refresh keeps it current.
func (r *devRun) publish() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.published = true
	return r.writeReady()
}

// refresh rewrites the ready file with the new process ID after a node starts.
func (r *devRun) refresh() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.published {
		return
	}
	if err := r.writeReady(); err != nil {
		r.gate.Print(fmt.Sprintf("cannot update the ready file: %s", err))
	}
}

func (r *devRun) writeReady() error {
	if r.ready == "" {
		return nil
	}
	text, err := cli.EncodeJSON(r.readyNow())
	if err != nil {
		return err
	}
	return cli.WritePrivate(r.ready, text)
}
