package workload

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/internal/storage/durable"
	"github.com/mcpraft/mcpraft/jepsen/cluster"
	"github.com/mcpraft/mcpraft/jepsen/history"
	"github.com/mcpraft/mcpraft/jepsen/leak"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

const notesAlias = "notes"

// NotesFile is the file of the notes server, in its working directory.
const NotesFile = "notes.txt"

// RegisterNotes registers the stdio server of the files workload, with the default settings.
func RegisterNotes(ctx context.Context, l *cluster.Cluster) error {
	return register(ctx, l, notesAlias, adminapi.UpstreamSpec{Transport: "stdio", Command: cluster.NotesCommand})
}

// MoveNotes asks a node to move the homes of the files workload, and returns how many have moved.
func MoveNotes(ctx context.Context, through *cluster.Node, from, to string) (uint64, error) {
	moved, err := through.Client().ChangeFiles(ctx, adminapi.FilesChangeSpec{Upstream: notesAlias, Node: from, To: to}, nil)
	return moved.Count, err
}

// files appends a note. It often continues as a new user, so that faults also meet first writes.
func (c *Client) files(_ context.Context, in session) (reusable bool) {
	o := c.begin(c.node(), history.Append, c.subject+"/"+c.value())
	o.Value = c.subject
	ctx, cancel := c.patience()
	defer cancel()
	m, _, err := c.exchange(ctx, packet{method: http.MethodPost, node: o.Node, session: in.id, token: c.token, body: toolCall(arguments{Key: o.Key})}, &o)
	if err == nil {
		err = m.fault()
	}
	o.Result, o.GaveUp = m.text(), ctx.Err() != nil
	c.finish(&o, err)
	return err != nil || c.rng.IntN(100) != 0 // a user who fails must see the files again
}

// ServeNotes is a stdio server that adds the key of each call to a file in its working directory. It responds with
// all keys in that file. On request, it leaks files or threads instead.
func ServeNotes(in io.Reader, out io.Writer) error {
	lines := bufio.NewScanner(in)
	for lines.Scan() {
		var m incoming
		if err := json.Unmarshal(lines.Bytes(), &m); err != nil {
			return err
		}
		if m.ID == nil {
			continue
		}
		response := m.formality()
		if response == "" {
			text, err := runNotesTool(m.Params.Arguments)
			if err != nil {
				return err
			}
			m.Params.Arguments.Key = text
			response = m.marked()
		}
		if _, err := fmt.Fprintln(out, response); err != nil {
			return err
		}
	}
	return lines.Err()
}

// runNotesTool returns the text of a call's result. A leak continues until the process exits.
func runNotesTool(a arguments) (string, error) {
	switch {
	case a.LeakBytes > 0:
		go leak.Files(a.LeakBytes)
	case a.LeakThreads > 0:
		go leak.Threads(a.LeakThreads)
	default:
		return addNote(a.Key)
	}
	return strconv.Itoa(os.Getpid()), nil
}

// addNote appends a note to NotesFile, and returns all notes.
func addNote(note string) (string, error) {
	stored, err := os.ReadFile(NotesFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	notes := append(strings.Fields(string(stored)), note)
	text := strings.Join(notes, " ")
	return text, durable.Replace(NotesFile, []byte(text), durable.Options{})
}
