package devnode

import (
	"io"
	"net"
	"os"
	"sync"
)

// LinkVariable is set in the environment of a node whose file descriptor 3 is a devLink.
const LinkVariable = "MCPRAFT_DEV_LINK"

// Link returns l, the MCP listener. In a node of mcpraft dev, it also starts the node's side
// of the devLink. If that fails, the front port does not use this process.
func Link(l net.Listener) net.Listener {
	if l == nil || os.Getenv(LinkVariable) == "" {
		return l
	}
	return EchoWhileOpen(l, os.NewFile(3, "dev link"))
}

// EchoWhileOpen takes over file, and echoes on it until the returned listener is closed.
func EchoWhileOpen(l net.Listener, file *os.File) net.Listener {
	defer file.Close()
	conn, err := net.FileConn(file)
	if err != nil {
		return l
	}
	linked := &linkedListener{Listener: l, link: conn}
	linked.echo.Go(func() { _, _ = io.Copy(conn, conn) })
	return linked
}

type linkedListener struct {
	net.Listener
	link net.Conn
	echo sync.WaitGroup
}

// Close stops the echo before it releases the port.
func (l *linkedListener) Close() error {
	l.link.Close()
	l.echo.Wait()
	return l.Listener.Close()
}

// PortUnavailable is the text of a node's error when another process holds its port, possibly only
// briefly.
const PortUnavailable = "the port cannot be opened"
