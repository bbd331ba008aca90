package workload

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"syscall"

	"github.com/mcpraft/mcpraft/jepsen/cluster"
	"github.com/mcpraft/mcpraft/jepsen/history"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// childAlias is what the server is called that nodes run as a process of theirs.
const childAlias = "child"

// RegisterChild tells the cluster of the server that its nodes may run.
func RegisterChild(ctx context.Context, l *cluster.Cluster) error {
	return register(ctx, l, childAlias, adminapi.UpstreamSpec{Transport: "stdio", Command: cluster.ChildCommand, SessionMode: "shared", Files: "discard"})
}

// A Child is that server: one process, which a node has started. It writes down each
// call that it is given, into the file that all of them share.
type Child struct {
	Node  string
	File  string
	Clock *history.Clock // of the run
}

// Serve answers what comes, until there is no more.
func (c *Child) Serve(in io.Reader, out io.Writer) error {
	file, err := os.OpenFile(c.File, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer file.Close()
	self := rand.Text()
	lines := bufio.NewScanner(in)
	lines.Buffer(nil, maxAnswer)
	for lines.Scan() {
		var m incoming
		if err := json.Unmarshal(lines.Bytes(), &m); err != nil {
			return fmt.Errorf("no JSON: %w", err)
		}
		if m.ID == nil {
			continue
		}
		answer := m.formality()
		if answer == "" {
			if err := c.note(file, self, m.Params.Arguments.Key); err != nil {
				return err
			}
			answer = m.marked()
		}
		if _, err := fmt.Fprintln(out, answer); err != nil {
			return err
		}
	}
	return lines.Err()
}

// note writes a call down. The order of lines is that of their times, whoever writes.
func (c *Child) note(file *os.File, self, key string) error {
	fd := int(file.Fd())
	if err := syscall.Flock(fd, syscall.LOCK_EX); err != nil {
		return err
	}
	defer func() { _ = syscall.Flock(fd, syscall.LOCK_UN) }() // it ends with the process at the latest
	now := c.Clock.Now()
	line, err := json.Marshal(&history.Operation{
		Client: "child", Node: c.Node, Workload: Children, Do: history.Executed, Key: key, Value: self, Call: now, Return: now, Ended: now, End: history.OK,
	})
	if err != nil {
		return err
	}
	_, err = file.Write(append(line, '\n'))
	return err
}
