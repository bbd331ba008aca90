package upstreams

import (
	"cmp"
	"encoding/json"
	"strconv"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/notation"
	"github.com/mcpraft/mcpraft/internal/rest"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// restFields returns the fields that only a REST upstream has.
func restFields(u adminapi.Upstream) [][2]string {
	if u.Transport != record.TransportREST {
		return nil
	}
	fields := [][2]string{
		{"operations", strconv.Itoa(len(u.Operations))},
		{"max result", cmp.Or(u.MaxResult, record.DefaultResultLimit).String()},
	}
	if u.OpenAPI != nil && u.OpenAPI.Version != "" {
		fields = append(fields, [2]string{"api version", u.OpenAPI.Version})
	}
	return fields
}

// showStoredOperations prints the request of each tool of a REST upstream.
func showStoredOperations(p *cli.Page, u adminapi.Upstream) {
	var rows [][]string
	for _, spec := range u.Operations {
		var o rest.Operation
		_ = json.Unmarshal(spec, &o) // the cluster has validated it
		rows = append(rows, []string{o.Name, o.Request, cli.YesNo(o.IsReadOnly())})
	}
	if rows != nil {
		p.Line("")
		p.Table([]string{"TOOL", "REQUEST", "READ-ONLY"}, rows)
	}
}

// A specSize adapts a notation.Size to pflag.Value.
type specSize struct{ *notation.Size }

func (s specSize) Set(text string) error { return s.UnmarshalText([]byte(text)) }

// Type names the value in a command's help.
func (specSize) Type() string { return "size" }
