package server

import (
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/raftnode"
)

func TestSnapshotsHoldNoSecretInPlaintext(t *testing.T) {
	const result = `"text":"ran`
	n := startOnceNode(t, false)
	token := n.token("ann")
	c := n.openWithTasks(overWebSocket, token)
	expectText(t, n.finish(c, c.startTask("send", `{"note":"planted-argument"}`)), result)
	c.call("refund", `{}`)
	expectText(t, c.call("refund", `{}`), result, repeatMark) // the repeat reads the stored result

	view, _, err := n.server.node.Read(t.Context(), raftnode.ReadOptions{Mode: raftnode.Linearizable})
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	var snapshot strings.Builder
	if _, err := fsm.SnapshotOf(view).WriteTo(&snapshot); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(snapshot.String(), "refund") {
		t.Fatal("cannot search the snapshot: it lacks the tool's name, which is not sealed")
	}
	for name, secret := range map[string]string{
		"an upstream credential": "upstream-credential",
		"an API token":           token[len(token)-16:],
		"a task's arguments":     "planted-argument",
		"a call's result":        result,
	} {
		if strings.Contains(snapshot.String(), secret) {
			t.Errorf("the snapshot contains %s", name)
		}
	}
}
