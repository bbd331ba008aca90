package packages

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

// An upgrade passes its trial on the node first. The node other responds with the result of respond.
type upgrade struct {
	raftnode.Replica
	t       *testing.T
	trials  *Trials
	trial   Trial
	respond func() (trialResponse, error)
}

var newLock = []byte("the new lock")

func newUpgrade(t *testing.T, installed ...record.Installation) *upgrade {
	u := &upgrade{Replica: solo.NewAt(t, fsm.MaxVersion), t: t}
	member := record.Member{Node: "other", Disk: record.ID{1}, Process: record.ID{1}, PeerAddr: "other:1", Supports: fsm.MaxVersion}
	member.Commands = []string{"packages"}
	member.Installations = installed
	notes := record.Upstream{Alias: "notes", Transport: record.TransportStdio, Command: "packages", SessionMode: record.ModePerPrincipal, Files: record.FilesKeep}
	u.commit(&fsm.PutMember{Member: member})
	u.commit(&fsm.PutUpstream{Upstream: notes})
	u.trials = NewTrials("admin", u, nil, nil)
	u.trial = Trial{Upstream: notes, Nodes: []string{"first"}, Others: []string{"first", "other"}}
	return u
}

func (u *upgrade) commit(c fsm.Command) {
	actor := record.Principal{Issuer: record.NodeIssuer, Subject: "admin"}
	if _, err := u.Propose(u.t.Context(), raftnode.Request{Actor: actor, Command: c}); err != nil {
		u.t.Error(err)
	}
}

func (u *upgrade) writeFirstFile() {
	id := record.FilesID{Alias: "notes", User: record.Principal{Issuer: "corp", Subject: "ann"}}
	u.commit(&fsm.BindFiles{Files: record.Files{ID: id, Node: "other", Home: true}})
}

func (*upgrade) Handle(uint16, peer.Handler) {}

func (u *upgrade) Call(ctx context.Context, node string, _ uint16, body []byte) ([]byte, error) {
	_, serve := opTrial.ServedBy(func(_ context.Context, _ peer.From, q trialRequest) (trialResponse, error) {
		if node == "first" || q.Forget {
			return trialResponse{Passed: true, Lock: newLock}, nil
		}
		return u.respond()
	})
	return serve(ctx, peer.From{}, body)
}

// await polls the nodes once.
func (u *upgrade) await() error {
	_, _, err := u.trials.Await(u.t.Context(), time.Now(), []Trial{u.trial})
	return err
}

func silent() (trialResponse, error) {
	return trialResponse{}, fault.New(fault.Unreachable, "connection refused")
}

func TestUpgradeWaitsForASilentNodeWithFiles(t *testing.T) {
	u := newUpgrade(t)
	u.respond = silent
	if err := u.await(); err != nil {
		t.Fatalf("a node without files has delayed the upgrade: %v", err)
	}
	u.writeFirstFile()
	if err := u.await(); !isRunning(err) || !strings.Contains(err.Error(), "on other") {
		t.Fatalf("got %v, want to wait for the node", err)
	}
	u.trials.silences.list[0].since = time.Now().Add(-maxSilence)
	if err := u.await(); err == nil || isRunning(err) || !strings.Contains(fault.As(err).Hint, "upstreams files notes --node other") {
		t.Fatalf("got %v, want a final error that names the node", err)
	}
	u.respond = func() (trialResponse, error) { return trialResponse{Passed: true}, nil }
	if err := u.await(); err != nil {
		t.Errorf("after the node has returned: %v", err)
	}
}

func TestUpgradeIgnoresASilentNodeThatHasTheVersion(t *testing.T) {
	u := newUpgrade(t, record.Installation{ID: record.InstallationID("packages", record.OperationSetOf(newLock).Digest)})
	u.respond = silent
	u.writeFirstFile()
	if err := u.await(); err != nil {
		t.Error(err)
	}
}

func TestUpgradeFailsIfANodeWithFilesCannotInstall(t *testing.T) {
	for name, arrange := range map[string]func(u *upgrade){
		"a first file during the installation": func(u *upgrade) {
			u.respond = func() (trialResponse, error) {
				u.writeFirstFile()
				return trialResponse{Failure: &failure{Message: "no registry"}}, nil
			}
		},
		"a runner that denies the package": func(u *upgrade) {
			u.writeFirstFile()
			u.respond = func() (trialResponse, error) { return trialResponse{}, fault.New(fault.Unsupported, "not allowed") }
		},
		"a node without the new runner": func(u *upgrade) {
			u.writeFirstFile()
			u.trial.Others = []string{"first"}
		},
	} {
		t.Run(name, func(t *testing.T) {
			u := newUpgrade(t)
			arrange(u)
			if err := u.await(); err == nil || isRunning(err) || !strings.Contains(err.Error(), "node other") {
				t.Errorf("got %v, want a failure that names the node", err)
			}
		})
	}
}
