package workload

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/jepsen/history"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/test/model"
)

func TestEveryStreamButARequestToReconnectCountsAsServed(t *testing.T) {
	reconnect := string(sse.Append(nil, exchange.ComeBack("")))
	open := context.DeadlineExceeded
	for _, c := range []struct {
		status int
		body   string
		end    error
		want   string
	}{
		{http.StatusNotFound, "", io.EOF, history.Rejected},
		{http.StatusOK, reconnect, io.EOF, history.Refused},
		{http.StatusOK, reconnect, io.ErrUnexpectedEOF, history.Unknown},
		{http.StatusOK, "", open, history.Unknown},
		{http.StatusOK, "", io.EOF, history.OK},
		{http.StatusOK, ": open\n\n", open, history.OK},
		{http.StatusOK, "id: 1\ndata:\n\n", open, history.OK},
		{http.StatusOK, "retry: 1000\nid: 1\n\n", io.EOF, history.OK},
		{http.StatusOK, reconnect + "data: {}\n\n", io.EOF, history.OK},
	} {
		body := io.NopCloser(io.MultiReader(strings.NewReader(c.body), iotest.ErrReader(c.end)))
		got := history.OK
		if err := readStreamStart(&http.Response{StatusCode: c.status, Body: body}, new(history.Operation)); err != nil {
			got = model.FateOf(fault.Of(err)).String()
		}
		if got != c.want {
			t.Errorf("%d %q, then %v: %s, want %s", c.status, c.body, c.end, got, c.want)
		}
	}
}
