package task

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"reflect"
	"testing"
	"testing/synctest"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// checkGolden checks that value is stored as the bytes in golden, and returns them.
func checkGolden[T any](f *testing.F, value *T, golden string) []byte {
	var decoded T
	data, err := record.Marshal(value)
	if err != nil || hex.EncodeToString(data) != golden || record.Unmarshal(data, &decoded) != nil || !reflect.DeepEqual(&decoded, value) {
		f.Errorf("%T is stored as %x (%v)", value, data, err)
	}
	return data
}

func FuzzStoredTask(f *testing.F) {
	f.Add(checkGolden(f, &Request{Params: []byte("{}"), Partial: true, Session: "S", Client: Client{"c", true}}, "01a401427b7d02f503615304a201616302f5"))
	f.Add(checkGolden(f, &Request{Params: []byte("{}"), Partial: true, Abridged: []string{"a"}, Creators: []record.Principal{{Issuer: "i", Subject: "s"}}}, "01a401427b7d02f5058161610681a2016169026173"))
	f.Add(checkGolden(f, &State{
		Message: "m", Asked: 1, Inputs: []Input{{"input-1", "roots/list", []byte("{}"), []byte("{}")}},
		Checkpoint: Checkpoint{Approval: 17, Round: "{}", UpstreamTask: "u", Modern: true, LastEventID: "e", Protocol: "p", Session: "s", RequestID: "1"},
	}, "01a401616d0281a40167696e7075742d31026a726f6f74732f6c69737403427b7d04427b7d030104a8011102627b7d03617504f5056165066170076173086131"))
	f.Add(checkGolden(f, &State{Checkpoint: Checkpoint{UpstreamTask: "u", Created: 1000}}, "01a104a20361750e1903e8"))
	f.Fuzz(func(t *testing.T, data []byte) {
		task := Task{Status: record.TaskWorking}
		_ = record.Unmarshal(data, &task.Request)
		if record.Unmarshal(data, &task.State) == nil && (!json.Valid(task.Handle(true)) || !json.Valid(task.Handle(false))) {
			t.Errorf("%+v is described as %s", task.State, task.Describe(true))
		}
	})
}

func FuzzTaskID(f *testing.F) {
	for _, text := range []string{newID().String(), "t-", "t-00000000000000000000000000000000", "T-0123456789ABCDEF0123456789ABCDEF"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if id, err := record.ParseTaskID(text); err == nil && (id.String() != text || id == record.TaskID{}) {
			t.Errorf("%q is parsed as %v", text, id)
		}
	})
}

// The upstream responds to every request with the same result, forever.
func FuzzFollowedTaskEnds(f *testing.F) {
	for _, result := range []string{
		`{"status":"completed","result":{"content":[]}}`, `{"status":"completed","result":{"resultType":"input_required"}}`, `{"status":"failed","error":1}`,
		`{"status":"completed","resultType":"input_required"}`,
		`{"status":"working","pollIntervalMs":1e99}`, `{"status":"input_required","pollIntervalMs":30000,"inputRequests":{"k":{"method":"roots/list"},"":1}}`, `{}`,
	} {
		f.Add(result, true)
		f.Add(result, false)
	}
	f.Fuzz(func(t *testing.T, result string, modern bool) {
		answer, err := mcp.Parse([]byte(`{"jsonrpc":"2.0","id":0,"result":`+result+`}`), mcp.FromUpstream)
		if err != nil || answer.Kind() != mcp.KindResult {
			return
		}
		synctest.Test(t, func(t *testing.T) {
			follower := Follower{
				ID: "u", Modern: modern, Report: func(string) {},
				Ask: func(context.Context, *mcp.Message) (*mcp.Message, error) { return mcp.Answer("0", nil), nil },
				Send: func(context.Context, *mcp.Message, func(context.Context, *mcp.Message) (*mcp.Message, error)) (*mcp.Message, error) {
					return answer, nil
				},
			}
			got, err := follower.Follow(t.Context(), nil)
			if err != nil && fault.Of(err) != fault.OutcomeUnknown || err == nil && (!json.Valid(got.Bytes()) || got.Err() == nil && mcp.ResultType(got.Result()) != mcp.ResultComplete) {
				t.Errorf("%s ends with %v, %v", result, got, err)
			}
		})
	})
}
