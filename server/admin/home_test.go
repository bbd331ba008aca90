package admin

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/upstreams/homes"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

// LocateHome knows the commands of newHomeWorld. The command ownhome sets HOME, and no node with the command silent
// responds.
func (twoNodes) LocateHome(_ context.Context, _ string, change homes.Change) (homes.Location, error) {
	homeOf := func(u *record.Upstream) string {
		if u.Command == "ownhome" {
			return "/srv/notes"
		}
		if u.UsesNodeHome() && strings.HasPrefix(u.Command, "notebook") {
			return "/home/" + u.Command
		}
		return ""
	}
	if change.Old.Command == "silent" {
		return homes.Location{}, errors.New("no response")
	}
	next := homeOf(&change.Next)
	return homes.Location{OldHome: homeOf(&change.Old), NextHome: next, Binds: next != ""}, nil
}

// newHomeWorld has the nodes a and b, and an upstream notes without a files setting, whose process runs on b.
func newHomeWorld(t *testing.T, command string) sandboxWorld {
	replica := solo.NewAt(t, fsm.NodeHomesSince)
	for i, node := range []string{"a", "b"} {
		id := record.ID{byte(i + 1)}
		member := record.Member{Node: node, Disk: id, Process: id, PeerAddr: node + ":1", Supports: fsm.MaxVersion}
		member.Commands = []string{"notebook", "notebook2", "ownhome", "silent"}
		replica.Must(t, thisNode, &fsm.PutMember{Member: member})
	}
	stored := record.Upstream{Alias: "notes", Transport: record.TransportStdio, Command: command}
	replica.Must(t, thisNode, &fsm.PutUpstream{Upstream: stored})
	claim := record.Claim{Name: record.ChildClaim("notes", "0"), Node: "b", Process: record.ID{2}}
	replica.Must(t, thisNode, &fsm.AcquireClaim{Claim: claim})
	return sandboxWorld{fixture: newFixture(t, replica), t: t}
}

const notesPath = "/v1/upstreams/notes"

// rejects checks that a request leaves notes as it is, with an error that contains want.
func (w sandboxWorld) rejects(method, path, body, want string) {
	w.t.Helper()
	before := w.upstream("notes").Revision
	response := w.do(w.t, method, path, body).Body.String()
	if !strings.Contains(response, want) || w.upstream("notes").Revision != before {
		w.t.Errorf("%s %s: got %s, want an error with %q", method, body, response, want)
	}
}

func (w sandboxWorld) boundNode() string {
	w.t.Helper()
	view, _, err := w.replica.Read(w.t.Context(), raftnode.ReadOptions{})
	if err != nil {
		w.t.Fatal(err)
	}
	defer view.Close()
	files, err := view.Files(0, "notes", record.SharedFiles)
	if err != nil {
		w.t.Fatal(err)
	}
	return files.Node
}

func notesDocument(spec string) string {
	return `{"adopt":true,"documents":[{"kind":"upstream","name":"notes","spec":{` + spec + `}}]}`
}

func TestOlderServerLeavesItsHomeOnlyOnRequest(t *testing.T) {
	const oldHome = "/home/notebook on a, b"
	w := newHomeWorld(t, "notebook")
	for _, patch := range []string{
		`{"files":"keep"}`,
		`{"files":"discard"}`,
		`{"session_mode":"per_principal"}`,
		`{"session_mode":"per_session","home":"node"}`,
		`{"command":"notebook2"}`,
		`{"transport":"http","command":null,"url":"https://notes.example/mcp"}`,
	} {
		w.rejects(http.MethodPatch, notesPath, patch, oldHome)
	}
	w.rejects(http.MethodPatch, notesPath, `{"recovery":"relocate"}`, "lacks its files")
	w.rejects(http.MethodPost, "/v1/apply", notesDocument(`"command":"notebook","session_mode":"per_principal"`), oldHome)
	w.rejects(http.MethodPost, "/v1/apply", notesDocument(`"command":"notebook","session_mode":"shared","files":"keep"`), oldHome)

	w.send(http.MethodPatch, notesPath, `{"request_timeout":"5m"}`)
	if u := w.upstream("notes"); !u.HasUntrackedFiles() {
		t.Errorf("another change has decided on the files: %+v", u)
	}
	w.send(http.MethodPatch, notesPath, `{"session_mode":"per_principal","home":"private"}`)
	if u := w.upstream("notes"); u.UsesNodeHome() || u.Files != record.FilesKeep || w.boundNode() != "" {
		t.Errorf("the users have no private homes on any node: %+v", u)
	}
}

func TestOlderServerCanBeRemoved(t *testing.T) {
	newHomeWorld(t, "notebook").send(http.MethodDelete, notesPath, "")
}

func TestOlderServerStaysWithItsFiles(t *testing.T) {
	w := newHomeWorld(t, "notebook")
	const advice = "mcpraft upstreams set notes --home node"
	if status := w.send(http.MethodGet, "/v1/cluster/status", ""); !strings.Contains(status, advice) {
		t.Errorf("the status lacks the advice: %s", status)
	}
	w.send(http.MethodPatch, notesPath, `{"home":"node"}`)
	if u := w.upstream("notes"); !u.NodeHome || u.Files != record.FilesKeep || w.boundNode() != "b" {
		t.Errorf("the upstream is bound to %q: %+v", w.boundNode(), u)
	}
	if status := w.send(http.MethodGet, "/v1/cluster/status", ""); strings.Contains(status, advice) {
		t.Errorf("the advice remains: %s", status)
	}

	w.rejects(http.MethodPatch, notesPath, `{"home":null}`, "/home/notebook")
	w.rejects(http.MethodPatch, notesPath, `{"recovery":"relocate"}`, "lacks its files")
	w.rejects(http.MethodPatch, notesPath, `{"files_node":"a"}`, "its files are on node b")
	w.rejects(http.MethodPost, "/v1/apply", notesDocument(`"command":"notebook","session_mode":"shared"`), "home: node")
	w.rejects(http.MethodDelete, notesPath, "", "it has files")
}

func TestServerWithItsOwnHomeNeedsNoDecision(t *testing.T) {
	w := newHomeWorld(t, "ownhome")
	w.send(http.MethodPatch, notesPath, `{"files":"keep"}`)
	if node := w.boundNode(); node != "b" {
		t.Errorf("the upstream is bound to %q, want the node of its process", node)
	}
	w.rejects(http.MethodPatch, notesPath, `{"command":"notebook"}`, "/srv/notes")
}

func TestUnknownHomeNeedsADecision(t *testing.T) {
	newHomeWorld(t, "silent").rejects(http.MethodPatch, notesPath, `{"files":"keep"}`, "did not respond")
}

func TestReturnToTheNodesHomeNamesTheNodeAndSparesPrivateHomes(t *testing.T) {
	w := newHomeWorld(t, "notebook")
	w.send(http.MethodPatch, notesPath, `{"home":"private"}`)
	w.rejects(http.MethodPatch, notesPath, `{"home":"node"}`, "--files-node")

	id := record.FilesID{Alias: "notes"}
	for _, step := range []fsm.Command{&fsm.BindFiles{Files: record.Files{ID: id, Node: "a", Home: true}}, &fsm.MoveFiles{ID: id, From: "a"}} {
		if w.boundNode() != "" {
			w.rejects(http.MethodPatch, notesPath, `{"home":"node"}`, "it has files")
		}
		if _, err := w.replica.Propose(t.Context(), raftnode.Request{Actor: thisNode, Command: step}); err != nil {
			t.Fatal(err)
		}
	}
	w.send(http.MethodPatch, notesPath, `{"home":"node","files_node":"b"}`)
	if node := w.boundNode(); node != "b" {
		t.Errorf("the upstream is bound to %q, want b", node)
	}
}
