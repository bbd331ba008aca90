package upstream

import (
	"io"
	"strings"
	"testing"

	"golang.org/x/sync/semaphore"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/membudget"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/stdio"
)

func TestBlankLinesOfAProcessHoldNothingOfTheBudget(t *testing.T) {
	budget := new(countingBudget)
	blank := membudget.NewReader(t.Context(), strings.NewReader(strings.Repeat(" \n", 8*membudget.MaxRead)), &membudget.Meter{Budget: budget})
	blank.Persistent = true
	if err := new(channel).readChild(process.NewLines(blank, MaxMessage), blank, &stdio.Child{Slot: new(stdio.Slot)}); err != io.EOF {
		t.Errorf("reading ended with %v", err)
	}
	if budget.held != 0 {
		t.Errorf("%d bytes are held for blank lines", budget.held)
	}
}

func TestWhatUpstreamsAskTakesAQuarterOfTheBudget(t *testing.T) {
	budget := semaphore.NewWeighted(DefaultBudget)
	u := NewTest(TestConfig{Budget: budget})
	const quarter = DefaultBudget / 4
	who := capacity.Holder{Upstream: "up"}
	var release func()
	for range quarter / MaxMessage {
		var err error
		if release, err = u.reserveServerRequest(who, MaxMessage); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := u.reserveServerRequest(who, 1); fault.Of(err) != fault.Overloaded {
		t.Errorf("beyond that: %v", err)
	}
	release()
	if !budget.TryAcquire(DefaultBudget - quarter + MaxMessage) {
		t.Fatal("the rest is not free")
	}
	if _, err := u.reserveServerRequest(who, 1); fault.Of(err) != fault.Overloaded {
		t.Errorf("while others take the rest: %v", err)
	}
	budget.Release(1)
	if _, err := u.reserveServerRequest(who, 1); err != nil {
		t.Errorf("when there is room again: %v", err)
	}
}

func TestAQuestionThatNobodyIsToAnswerTakesNothingOfTheBudget(t *testing.T) {
	u := NewTest(TestConfig{Budget: semaphore.NewWeighted(0)})
	a := newServerRequests(&upstream{common: &common{ups: u}}, nil, nil, nil)
	large := mcp.Request("1", mcp.ElicitationCreate, []byte(`{"message":"`+strings.Repeat("m", 2*membudget.MaxRead)+`"}`))
	if held, answer, _ := a.reserveMemory(t.Context(), large); answer != nil || len(held.Bytes()) > membudget.MaxRead {
		t.Errorf("%d bytes are held, to be answered: %v", len(held.Bytes()), answer != nil)
	}
}
