package upstreams

import (
	"cmp"
	"context"
	"encoding/json"
	"strconv"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/rest"
	"github.com/mcpraft/mcpraft/internal/text/notation"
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

// reachREST makes a node connect to the API if u is a REST upstream, whose tools are listed without it.
func reachREST(ctx context.Context, a *cli.App, c *adminapi.Client, u adminapi.Upstream) error {
	if u.Transport != record.TransportREST {
		return nil
	}
	r := &adminapi.TestUpstreamRequest{Alias: u.Alias}
	r.UpstreamSpec, r.IfMatch = u.UpstreamSpec, u.Revision
	switch result, _, err := c.TestUpstream(ctx, r); {
	case err != nil:
		return err
	case !result.OK:
		return fault.New(fault.Unreachable, "%s", result.Error).WithHint("%s", result.Hint)
	}
	a.Note("the API is reachable; only a tool call tests its credential")
	return nil
}

// A specSize adapts a notation.Size to pflag.Value.
type specSize struct{ *notation.Size }

func (s specSize) Set(text string) error { return s.UnmarshalText([]byte(text)) }

// Type names the value in a command's help.
func (specSize) Type() string { return "size" }
