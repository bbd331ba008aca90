package upstreams

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

func TestLogsOfAllNodesAreJoinedByTimeAndCutToTheNewest(t *testing.T) {
	line := func(at int64, text string) upstream.LogLine { return upstream.LogLine{Slot: "0", At: at, Text: text} }
	joined := joinLogs([]operation.NodeResponse[upstream.Log]{
		{Node: "n1", Value: upstream.Log{Lines: []upstream.LogLine{line(1, "a"), line(3, "c")}, Earlier: 5}},
		{Node: "n2", Err: errors.New("away")},
		{Node: "n3", Value: upstream.Log{Lines: []upstream.LogLine{line(2, "b")}}},
	}, 2)
	if len(joined.Lines) != 2 || joined.Lines[0].Node+joined.Lines[0].Text != "n3b" || joined.Lines[1].Text != "c" || joined.Earlier != 6 {
		t.Errorf("lines %+v, %d earlier", joined.Lines, joined.Earlier)
	}
	if len(joined.Missing) != 1 || joined.Missing[0].Node != "n2" || joined.Missing[0].Problem != "away" {
		t.Errorf("missing: %+v", joined.Missing)
	}
}

func TestAJoinedLogFitsIntoAnAnswer(t *testing.T) {
	var log upstream.Log
	for range upstream.MaxLogLines {
		log.Lines = append(log.Lines, upstream.LogLine{At: 1, Text: strings.Repeat("x", 4<<10)})
	}
	joined := joinLogs([]operation.NodeResponse[upstream.Log]{{Node: "n1", Value: log}}, upstream.MaxLogLines)
	if n := len(joined.Lines); n == 0 || n*(4<<10) > operation.MaxPageBytes || joined.Earlier != uint64(upstream.MaxLogLines-n) {
		t.Errorf("%d lines, %d earlier", n, joined.Earlier)
	}
}

func TestAnUnreachableOwnerIsAProblemOfItsProcessesAlone(t *testing.T) {
	told := operation.NodeResponse[[]upstream.Process]{Node: "n1", Value: []upstream.Process{{Slot: "0", PID: 7, Since: time.Second.Milliseconds(), LastExit: "killed"}}}
	if p := processOf(told, owned{slot: "0"}); p.Node != "n1" || p.PID != 7 || p.Since != 1000 || p.LastExit != "killed" || p.Problem != "" {
		t.Errorf("%+v", p)
	}
	told.Err = errors.New("away")
	if p := processOf(told, owned{slot: "0"}); p.PID != 0 || p.Problem != "away" {
		t.Errorf("%+v", p)
	}
}
