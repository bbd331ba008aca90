package clustertest

import (
	"context"
	"fmt"
	"net"
	"slices"

	"github.com/mcpraft/mcpraft/server/upstreams/process"
)

// simulateCommands makes p the simulator of all commands from source.
func (p *virtualProcess) simulateCommands(source func() map[string]process.Command) func() map[string]process.Command {
	return func() map[string]process.Command {
		commands := make(map[string]process.Command)
		for name, c := range source() {
			c.Simulator = p
			commands[name] = c
		}
		return commands
	}
}

// WithHome is the argument of a simulated program that needs its home. The program first receives a notification
// with this method, whose params are the path as a JSON string.
const WithHome = "with-home"

// Start implements process.Simulator. The program of c is an address on the in-memory network, so the
// child ends with its node.
func (p *virtualProcess) Start(c *process.Command) (net.Conn, int, error) {
	conn, err := p.dial(context.Background(), "tcp", c.Path)
	if err == nil && slices.Contains(c.Args, WithHome) && c.Sandbox.Private != nil {
		_, err = fmt.Fprintf(conn, `{"jsonrpc":"2.0","method":%q,"params":%q}`+"\n", WithHome, c.Sandbox.Private.Home)
	}
	return conn, int(p.runtime.lastPID.Add(1)), err
}
