package placement

import (
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

func TestCallsWaitOnlyForAnInstallationInProgress(t *testing.T) {
	member := record.Member{Node: "n2", Disk: record.ID{1}, Process: record.ID{1}, PeerAddr: "n2:1", Supports: fsm.MaxVersion}
	member.Commands = []string{"packages"}
	member.Installations = []record.Installation{{ID: "failed", Problem: "no registry"}, {ID: "installed"}}
	replica := solo.NewAt(t, fsm.MaxVersion)
	replica.Must(t, record.Principal{Issuer: record.NodeIssuer, Subject: "n2"}, &fsm.PutMember{Member: member})
	view, _, err := replica.Read(t.Context(), raftnode.ReadOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()

	leader := &term{heard: map[record.ID]lastRenewal{member.Process: {at: time.Now().Add(time.Hour)}}}
	for installation, want := range map[string]fault.Kind{"installed": 0, "running": fault.Unavailable, "failed": fault.Unsupported} {
		need := record.Requirement{Command: "packages", Installation: installation}
		if _, err := leader.boundMember(view, "notes", "n2", need, ""); fault.Of(err) != want {
			t.Errorf("%s: got %v, want the kind %v", installation, err, want)
		}
	}
}
