package e2e

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// awaitApproval waits for an approval in the given state whose arguments have the key of t.
func awaitApproval(t *testing.T, admin *adminapi.Client, state string) (found adminapi.Approval) {
	t.Helper()
	eventually(t, "an approval that is "+state, func() bool {
		list, _, _ := admin.Approvals(t.Context(), &adminapi.ApprovalsRequest{State: state}) // empty without a leader
		for _, listed := range list.Items {
			found, _, _ = admin.Approval(t.Context(), &adminapi.ApprovalRequest{ID: listed.ID})
			if strings.Contains(found.Arguments, strconv.Quote(t.Name())) {
				return true
			}
		}
		return false
	})
	return found
}

const decisionReason = "wrong customer"

// decide waits for the pending approval of t, decides it, and returns its ID.
func decide(t *testing.T, admin *adminapi.Client, decision string) string {
	t.Helper()
	a := awaitApproval(t, admin, "pending")
	request := &adminapi.DecideApprovalRequest{
		WriteOptions: adminapi.WriteOptions{IdempotencyKey: rand.Text()},
		ID:           a.ID, DecisionSpec: adminapi.DecisionSpec{Decision: decision, Reason: decisionReason, Binding: a.Binding},
	}
	eventually(t, "a decision on "+a.ID, func() bool {
		_, _, err := admin.DecideApproval(t.Context(), request)
		if err != nil && !unsettled(err) {
			t.Fatalf("cannot %s %s: %v", decision, a.ID, err)
		}
		return err == nil
	})
	return a.ID
}

func TestOfficialClientsWaitForApprovals(t *testing.T) {
	t.Parallel()
	long, short := startGuarded(t, 1, longHold), startGuarded(t, 1, shortHold)
	forOfficialClients(t, func(t *testing.T, connect connector) {
		long.checkHeldCalls(t, connect)
		long.checkConfirmations(t, connect)
		short.checkLateApproval(t, connect)
	})
}

func TestPythonWaitsForApprovals(t *testing.T) {
	python(t, "sdk1")
	long, short := startGuarded(t, 1, longHold), startGuarded(t, 1, shortHold)
	forPythonClients(t, func(t *testing.T, connect connector) {
		long.checkHeldCalls(t, connect)
		short.checkLateApproval(t, connect)
	})
}

func TestOfficialClientsRetryAfterTheDefaultHold(t *testing.T) {
	t.Parallel()
	forOfficialClients(t, startGuarded(t, 3).checkRetryAtAnotherNode)
}

func TestPythonWithAShortTimeoutGetsTheApprovedResult(t *testing.T) {
	connect, c := scriptConnector(t, python(t, "sdk1"), "-B", pythonFile(t, "client.py"), "sdk1-5s"), startGuarded(t, 3)
	t.Run("slow approver", func(t *testing.T) { c.checkRetryAtAnotherNode(t, connect) })
	t.Run("slow tool", func(t *testing.T) {
		call := connect(t, c.url(0, "legacy"), c.agent)
		call("refund", keyOf(t)).wantToolError(t, "is pending")
		decide(t, c.Client(), adminapi.DecisionAllow)
		c.paused.Lock()
		first := call("refund", keyOf(t))
		if c.paused.Unlock(); !strings.Contains(first.Error, "Timed out") {
			t.Fatalf("the call returned %+v, want a timeout", first)
		}
		call("refund", keyOf(t)).wantResult(t, "done")
		c.wantRuns(t, 1)
	})
}

// checkRetryAtAnotherNode uses a different node for the call, the decision and the retry.
func (c *guardedCluster) checkRetryAtAnotherNode(t *testing.T, connect connector) {
	connect(t, c.url(0, "modern"), c.agent)("refund", keyOf(t)).wantToolError(t, "is pending")
	decide(t, c.Client(1), adminapi.DecisionAllow)
	connect(t, c.url(2, "modern"), c.agent)("refund", keyOf(t)).wantResult(t, "done")
	c.wantRuns(t, 1)
}

// checkHeldCalls checks approvals that end while the node holds the call.
func (c *guardedCluster) checkHeldCalls(t *testing.T, connect connector) {
	admin := c.Client()
	for alias := range guardedUpstreams {
		call := connect(t, c.url(0, alias), c.agent)
		t.Run(alias+"/approved", func(t *testing.T) {
			wait := call.start(t, "refund", keyOf(t))
			awaitApproval(t, admin, "pending")
			c.wantRuns(t, 0)
			decide(t, admin, adminapi.DecisionAllow)
			wait().wantResult(t, "done")
			c.wantRuns(t, 1)
		})
		t.Run(alias+"/denied", func(t *testing.T) {
			wait := call.start(t, "refund", keyOf(t))
			denial := decide(t, admin, adminapi.DecisionDeny) + " was denied: " + decisionReason
			wait().wantToolError(t, denial)
			call("refund", keyOf(t)).wantToolError(t, denial)
			c.wantRuns(t, 0)
		})
		t.Run(alias+"/expired", func(t *testing.T) {
			call("urgent", keyOf(t)).wantToolError(t, "Not executed", "has expired")
			c.wantRuns(t, 0)
		})
	}
}

// checkConfirmations checks "by: self". The client decides by the arguments in the elicitation's
// message, which contain the name of the test.
func (c *guardedCluster) checkConfirmations(t *testing.T, connect connector) {
	for alias := range guardedUpstreams {
		call := connect(t, c.url(0, alias), c.agent)
		t.Run(alias+"/accepted", func(t *testing.T) {
			call("delete", keyOf(t)).wantResult(t, "done")
			c.wantRuns(t, 1)
			if a := awaitApproval(t, c.Client(), "used"); len(a.Decisions) != 1 || a.Decisions[0].By != a.User {
				t.Errorf("the approval is %+v, want one decision by the requester", a)
			}
		})
		t.Run(alias+"/declined", func(t *testing.T) {
			call("delete", keyOf(t)).wantToolError(t, "was denied: the user declined")
			c.wantRuns(t, 0)
		})
	}
}

// checkLateApproval checks an approval that is given after the hold. c must have shortHold.
func (c *guardedCluster) checkLateApproval(t *testing.T, connect connector) {
	for alias := range guardedUpstreams {
		t.Run(alias+"/late", func(t *testing.T) {
			call := connect(t, c.url(0, alias), c.agent)
			first := call("refund", keyOf(t))
			first.wantToolError(t, "Not executed", decide(t, c.Client(), adminapi.DecisionAllow)+" is pending")
			c.wantRuns(t, 0)
			call("refund", keyOf(t)).wantResult(t, "done")
			call("refund", keyOf(t)).wantToolError(t, "is pending") // needs a new approval
			c.wantRuns(t, 1)
		})
	}
}

func TestApprovalsApplyToCallTool(t *testing.T) {
	t.Parallel()
	c := startGuarded(t, 1, longHold)
	c.must("upstreams", "rm", "legacy") // or /mcp/find would offer only the legacy era
	c.Listed(1)
	for _, era := range []string{legacyEra, modernEra} {
		t.Run(era, func(t *testing.T) {
			call := goConnector(era)(t, "http://"+c.nodes[0].mcp+"/mcp/find", c.agent)
			wait := call.start(t, "call_tool", map[string]any{"tool_name": "modern__refund", "tool_arguments": keyOf(t)})
			awaitApproval(t, c.Client(), "pending")
			c.wantRuns(t, 0)
			decide(t, c.Client(), adminapi.DecisionAllow)
			wait().wantResult(t, "done")
			call("call_tool", map[string]any{"tool_name": "modern__delete", "tool_arguments": keyOf(t)}).wantResult(t, "done")
			c.wantRuns(t, 2)
		})
	}
}

func TestOfficialFilesystemServerWritesAfterApproval(t *testing.T) {
	t.Parallel()
	c, files := NewCluster(t, "e2e", 1), t.TempDir()
	c.programs(files)
	c.settings = append(c.settings, longHold)
	c.StartAll()
	c.addCommand("files")
	c.putGuardrails(map[string]record.Guardrail{"writes": {On: []string{"*"}, When: "tool.destructive", Action: record.ActionApprove}})
	c.Listed(1)
	call := goConnector(legacyEra)(t, "http://"+c.nodes[0].mcp+"/mcp", c.must("token", "create", "agent"))
	path := filepath.Join(files, "note.txt")
	if err := os.WriteFile(path, []byte("unchanged"), 0o600); err != nil {
		t.Fatal(err)
	}

	wait := call.start(t, "files__write_file", map[string]any{"path": path, "content": t.Name()})
	awaitApproval(t, c.Client(), "pending")
	call("files__read_text_file", map[string]any{"path": path}).wantResult(t, "unchanged")
	decide(t, c.Client(), adminapi.DecisionAllow)
	wait().wantResult(t, "Successfully wrote")
	call("files__read_text_file", map[string]any{"path": path}).wantResult(t, t.Name())
}

// TestApprovalSurvivesNodeFailure kills the leader while it holds a call. The second node records the
// decision, and the third node sends the call.
func TestApprovalSurvivesNodeFailure(t *testing.T) {
	t.Parallel()
	c := startGuarded(t, 3, longHold)
	first, connect := c.Leader(), goConnector(modernEra)
	second, third := (first+1)%3, (first+2)%3
	// The test does not wait for this call, because the client can spend 20 s on reconnecting.
	connect(t, c.url(first, "modern"), c.agent).start(t, "refund", keyOf(t))
	held := awaitApproval(t, c.Client(first), "pending")
	c.nodes[first].Kill()
	decide(t, c.Client(second), adminapi.DecisionAllow)
	c.wantRuns(t, 0)
	connect(t, c.url(third, "modern"), c.agent)("refund", keyOf(t)).wantResult(t, "done")
	c.wantRuns(t, 1)
	if used := awaitApproval(t, c.Client(second), "used"); used.ID != held.ID {
		t.Errorf("the call used %s, want %s", used.ID, held.ID)
	}
}

// TestRestoreCancelsApprovals uses an approval after a backup. Restoring that backup must not allow
// the call again.
func TestRestoreCancelsApprovals(t *testing.T) {
	t.Parallel()
	c := startGuarded(t, 1, shortHold)
	refund := func() toolOutcome { return goConnector(modernEra)(t, c.url(0, "modern"), c.agent)("refund", keyOf(t)) }
	refund().wantToolError(t, "is pending")
	id := decide(t, c.Client(), adminapi.DecisionAllow)
	backup := filepath.Join(c.dir, "state.snapshot")
	c.must("snapshot", "save", backup)
	refund().wantResult(t, "done")

	c.loseAll()
	c.must("snapshot", "restore", backup, "--config", c.nodes[0].config(), "--yes")
	c.StartAll()
	c.Listed(len(guardedUpstreams))
	refund().wantToolError(t, "is pending")
	c.wantRuns(t, 1)
	if a, _, err := c.Client().Approval(t.Context(), &adminapi.ApprovalRequest{ID: id}); err != nil || a.State != "canceled" {
		t.Errorf("the approval from the backup is %+v, %v; want it canceled", a, err)
	}
}
