package mcp_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

func rejected(status string, wait time.Duration) error {
	return fault.New(fault.Unreachable, "no").WithDetail("upstream", "up").WithDetail(mcp.DetailUpstreamStatus, status).After(wait)
}

func TestPaginate(t *testing.T) {
	failures := map[string]error{
		"invalid": mcp.InvalidParams("invalid cursor"), "400": rejected("400", 0), "429": rejected("429", 0),
		"broken": fault.New(fault.OutcomeUnknown, "no").WithDetail("upstream", "up"),
	}
	var restless []string
	for i := range 51 {
		restless = append(restless, fmt.Sprintf(`ab "%d"`, i))
	}
	for _, c := range []struct {
		name  string
		pages []string // the response to each request: one letter per item and the next cursor, or a failure
		want  string
		fails bool
	}{
		{"null cursor", []string{`ab null`}, "ab", false},
		{"constant cursor", []string{`ab "p"`, `ab "p"`}, "ab", false},
		{"constant cursor with new items", []string{`a "p"`, `b "p"`, `c "p"`, ` "p"`}, "abc", false},
		{"cycle", []string{`a "1"`, `b "2"`, `c "1"`, `b "2"`}, "abc", false},
		{"new cursors without new items", restless, "ab", false},
		{"empty page", []string{`a "1"`, ` "2"`, `b null`}, "ab", false},
		{"overlap", []string{`ab "1"`, `bc null`}, "abc", false},
		{"empty cursor is ignored", []string{`ab ""`, `ab ""`}, "ab", false},
		{"empty cursor restarts the list", []string{`a "1"`, `b ""`, `a "1"`}, "ab", false},
		{"empty cursor has a page", []string{`a ""`, `b null`}, "ab", false},
		{"empty cursor is invalid", []string{`a ""`, "invalid"}, "a", false},
		{"empty cursor is a bad request", []string{`a ""`, "400"}, "a", false},
		{"empty cursor is throttled", []string{`a ""`, "429"}, "a", true},
		{"empty cursor loses the connection", []string{`a ""`, "broken"}, "a", true},
		{"other cursor is invalid", []string{`a "1"`, "invalid"}, "a", true},
	} {
		for member, key := range map[string]string{"tools": "name", "prompts": "name", "resources": "uri", "resourceTemplates": "uriTemplate"} {
			requests, next, got := 0, "", ""
			err := mcp.Paginate(member, 100, func(cursor []byte) ([]byte, error) {
				if requests == len(c.pages) || string(cursor) != next {
					t.Fatalf("%s, %s: unexpected request %d with cursor %s", c.name, member, requests+1, cursor)
				}
				page := c.pages[requests]
				requests++
				if err := failures[page]; err != nil {
					return nil, err
				}
				var names string
				var items [][]byte
				names, next, _ = strings.Cut(page, " ")
				for _, name := range names {
					items = append(items, fmt.Appendf(nil, `{%q:"%c","title":"%d"}`, key, name, requests))
				}
				return fmt.Appendf(nil, `{%q:%s,"nextCursor":%s}`, member, mcp.Array(items), next), nil
			}, func(item []byte, repeated bool) bool {
				if name, _ := mcp.Text(mcp.Field(item, key)); !repeated {
					got += name
				}
				return true
			})
			if got != c.want || (err != nil) != c.fails || requests != len(c.pages) {
				t.Errorf("%s, %s: got %q after %d requests, error %v", c.name, member, got, requests, err)
			}
		}
	}
}

func TestBackoff(t *testing.T) {
	for _, c := range []struct {
		err         error
		usual, want time.Duration
	}{
		{nil, time.Second, 0},
		{errors.New("other"), time.Second, 0},
		{fault.New(fault.Unreachable, "down").After(time.Minute), time.Second, 0},
		{rejected("503", 0), time.Second, 0},
		{rejected("503", time.Minute), time.Second, time.Minute},
		{rejected("429", time.Second), time.Minute, time.Minute},
		{rejected("429", 24*time.Hour), time.Second, mcp.MaxBackoff},
		{rejected("401", 0), time.Second, 8 * time.Second},
		{rejected("403", 0), time.Hour, 2 * time.Minute},
	} {
		if got := mcp.Backoff(c.err, c.usual); got != c.want {
			t.Errorf("Backoff(%+v, %v) = %v, want %v", c.err, c.usual, got, c.want)
		}
		if got := mcp.Backoff(mcp.FromFault(c.err, ""), c.usual); got != c.want {
			t.Errorf("as a JSON-RPC error, Backoff(%+v, %v) = %v, want %v", c.err, c.usual, got, c.want)
		}
	}
}
