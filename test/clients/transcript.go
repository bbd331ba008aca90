// Package clients holds transcripts of how MCP clients open, list, call and come back,
// and reads them: README.md tells where they are from. test/clients/record writes
// them, test/cluster replays them.
package clients

import (
	"bufio"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/tools/txtar"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// An Exchange is one request of a client and the kind of answer that it got. In
// headers {TOKEN}, {SESSION} and {EVENT} stand for what differs from run to run: the
// bearer token, the id of the session, and that of the last event that the client had.
type Exchange struct {
	Method  string
	Path    string
	Header  http.Header
	Body    string
	Status  int
	Type    string   // media type of the answer
	Answers []string // see Summary; each once
	Cut     bool     // the connection broke in the midst of the answer
}

// Summary is a message in a few words: what it is and, of a result, which members it
// has.
func Summary(m *mcp.Message) string {
	switch {
	case m.Method() != "" && m.ID() != "":
		return "request " + m.Method()
	case m.Method() != "":
		return "notification " + m.Method()
	case m.Err() != nil:
		return fmt.Sprintf("error %s %d", m.ID(), m.Err().Code)
	}
	var members []string
	for member := range strictjson.Members(m.Result()) {
		if name, _ := mcp.Text(member.Name); name != "_meta" {
			members = append(members, name)
		}
	}
	slices.Sort(members)
	return strings.TrimSpace(fmt.Sprintf("result %s %s", m.ID(), strings.Join(members, " ")))
}

// Format is a transcript as an archive: for each exchange a file with the request, as
// HTTP has it, and one with the answer.
func Format(comment string, exchanges []*Exchange) *txtar.Archive {
	a := &txtar.Archive{Comment: []byte(strings.TrimSpace(comment) + "\n\n")}
	for i, x := range exchanges {
		var request, answer strings.Builder
		fmt.Fprintf(&request, "%s %s\n", x.Method, x.Path)
		for _, name := range slices.Sorted(maps.Keys(x.Header)) {
			fmt.Fprintf(&request, "%s: %s\n", name, strings.Join(x.Header[name], ", "))
		}
		if x.Body != "" {
			fmt.Fprintf(&request, "\n%s\n", x.Body)
		}
		fmt.Fprintf(&answer, "%s\n", strings.TrimSpace(fmt.Sprint(x.Status, " ", x.Type)))
		for _, line := range x.Answers {
			fmt.Fprintln(&answer, line)
		}
		if x.Cut {
			fmt.Fprintln(&answer, "cut")
		}
		a.Files = append(a.Files,
			txtar.File{Name: fmt.Sprint(i + 1), Data: []byte(request.String())},
			txtar.File{Name: fmt.Sprint(i+1, " answer"), Data: []byte(answer.String())})
	}
	return a
}

// Parse is the inverse of Format.
func Parse(a *txtar.Archive) ([]*Exchange, error) {
	if len(a.Files)%2 != 0 {
		return nil, fmt.Errorf("%d files are no pairs of request and answer", len(a.Files))
	}
	var list []*Exchange
	for pair := range slices.Chunk(a.Files, 2) {
		x, err := parse(string(pair[0].Data), string(pair[1].Data))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", pair[0].Name, err)
		}
		list = append(list, x)
	}
	return list, nil
}

func parse(request, answer string) (*Exchange, error) {
	x := &Exchange{Header: make(http.Header)}
	head, body, _ := strings.Cut(request, "\n\n")
	x.Body = strings.TrimSpace(body)
	lines := bufio.NewScanner(strings.NewReader(head))
	lines.Scan()
	var ok bool
	if x.Method, x.Path, ok = strings.Cut(lines.Text(), " "); !ok {
		return nil, fmt.Errorf("%q is not METHOD PATH", lines.Text())
	}
	for lines.Scan() {
		name, value, ok := strings.Cut(lines.Text(), ": ")
		if !ok {
			return nil, fmt.Errorf("%q is no header", lines.Text())
		}
		x.Header[name] = []string{value}
	}
	status, rest, _ := strings.Cut(strings.TrimSpace(answer), "\n")
	code, kind, _ := strings.Cut(status, " ")
	var err error
	if x.Status, err = strconv.Atoi(code); err != nil {
		return nil, err
	}
	x.Type = kind
	for line := range strings.Lines(rest) {
		if line = strings.TrimSpace(line); line == "cut" {
			x.Cut = true
		} else if line != "" {
			x.Answers = append(x.Answers, line)
		}
	}
	return x, nil
}
