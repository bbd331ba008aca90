// Package check looks for contradictions between what clients were told and what
// was promised. It works on the files of a run alone. Every finding cites the claim
// that it contradicts; every checker is tested against histories that were broken
// on purpose.
package check

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/jepsen/history"
)

// A Claim is something that the product promises, with the id that findings cite.
type Claim struct{ ID, Text string }

// Claims are what the checkers hold the product to.
func Claims() []Claim {
	return []Claim{
		{"linearizable", "Registry entries are linearizable per key: creations, compare-and-set, removals, linearizable reads and lists, through any node."},
		{"replay", "What an index says is what any node shows at that index: lists and reads in every mode agree with the writes in the order of the log; no revision is given twice; what was refused was not applied; log time does not go back."},
		{"fresh", "A read is as fresh as it says: a bounded one at most as old as reported, never older than allowed, never before the index that was asked for."},
		{"once", "A request with an Idempotency-Key is applied at most once, whoever is asked again; every answer is the same; another body under the same key is refused."},
		{"claim", "Of two owners of a name, one has given it up before the other gets it; tokens grow."},
		{"session-kept", "A session that was opened and not ended is never unknown to any node (404 only when proven)."},
		{"session-ended", "A session that was ended does not come back: not on the node that ended it, and on no node once the cluster has been whole for a second, whatever was done to it since."},
		{"session-own", "A principal never gets anything out of another's session."},
		{"token-kept", "A token that was issued and not revoked is never unknown to any node."},
		{"token-revoked", "A token that was revoked is refused: at once by the node that revoked it, and by every node once the cluster has been whole for a second, whatever was done to it since."},
		{"expiry", "Unless most clocks are wrong, no node accepts a token that expired more than 22 seconds ago, or rejects one that lasts for more than 22 seconds yet."},
		{"child", "One process of a stdio server at a time is given calls: when another has been given one, those before it never are again."},
		{"files-kept", "A call to a stdio server that succeeds sees everything that the user's earlier calls have written."},
		{"files-own", "A call to a stdio server never sees what another user has written."},
		{"bystander", "A stdio server that fills its home or leaks threads fails no call of another user: to an HTTP server, to that user's own process, or a first call."},
		{"call-once", "A tool call reaches the upstream at most once; one that was refused never does."},
		{"call-answer", "An answer belongs to the call; a call that is not answered has a stated reason, which without faults there is none."},
		{"grant", "Without faults the access token for an upstream is asked for by one node, for all."},
		{"refresh-once", "A provider receives a user's refresh token twice only if a fault other than a rolling restart interrupted the first refresh."},
		{"login-kept", "A user has to log in again only if the provider received one of that user's refresh tokens twice."},
		{"login-own", "An upstream receives only the token of the user who calls it."},
		{"stream", "A call's messages arrive in order, none twice, over any number of resumptions through other nodes, and no two events have one id. Progress is missed only while its client is away: a node keeps the answer, not that."},
		{"news", "What a server says outside calls arrives in order and none of it twice, through whichever nodes its client listens."},
		{"subscription", "Who has subscribed to a resource hears that it changes, through whichever nodes he listens: without faults within six seconds."},
		{"apply", "An apply is atomic: while two configurations alternate, no call passes that both forbid, some calls pass that only one allows, and every export at any node shows exactly one of the two."},
		{"approval", "Every call that needs an approval and reaches the upstream has a separate approval with equal arguments, which an approver allowed earlier. An acknowledged request or decision is not lost."},
		{"taint", "After a caller has received content from a tool that taints it, no forbidden call that the caller starts later reaches the upstream through any node."},
		{"repeat", "Under the guardrail action once, identical calls reach the upstream at most once, although clients retry every failure at any node. Every result is that of the call that arrived."},
		{"task", "A returned task ID can be found on every node until it expires. The task's final status and its result never change, and no tool starts twice."},
		{"recovery", "Every point in time that was archived is restored, from a backup and the archived log, with the digest that the nodes had then; nodes at one index have one digest."},
		{"errors", "No node answers a well-formed request with an internal error, or an error that does not belong to it."},
		{"isolated", "A leader that reaches no other node acknowledges no write and serves no linearizable read later than twice its lease."},
		{"alive", "Without faults the cluster becomes whole again by itself; no node ends without a reason; all replicas have one digest."},
	}
}

// A Finding is a contradiction.
type Finding struct {
	Claim string `json:"claim"`
	Text  string `json:"text"`
}

// Limit bounds the search for an explanation of one key's history.
const Limit = 2 * time.Minute

// maxFindings bounds what is reported for one claim.
const maxFindings = 20

// A checker looks at the history of a run.
type checker struct {
	run      *history.Run
	ops      []history.Operation
	faults   []history.Fault
	findings []Finding
	count    map[string]int
}

// All runs every checker.
func All(run *history.Run, ops []history.Operation, faults []history.Fault) []Finding {
	c := &checker{run: run, ops: ops, faults: faults, count: make(map[string]int)}
	c.registry()
	c.once()
	c.claims()
	c.sessions()
	c.tokens()
	c.expiry()
	c.calls()
	c.children()
	c.files()
	c.bystanders()
	c.grants()
	c.logins()
	c.streams()
	c.news()
	c.applies()
	c.approvals()
	c.storedApprovals()
	c.retries()
	c.taints()
	c.tasks()
	c.recovery()
	c.isolated()
	c.errors()
	for _, p := range run.Problems {
		c.find("alive", "%s", p)
	}
	for claim, n := range c.count {
		if n > maxFindings {
			c.findings = append(c.findings, Finding{claim, fmt.Sprintf("and %d more", n-maxFindings)})
		}
	}
	slices.SortStableFunc(c.findings, func(a, b Finding) int { return strings.Compare(a.Claim, b.Claim) })
	return c.findings
}

func (c *checker) find(claim, format string, args ...any) {
	if c.count[claim]++; c.count[claim] <= maxFindings {
		c.findings = append(c.findings, Finding{claim, fmt.Sprintf(format, args...)})
	}
}

// calm reports whether no fault was at work from one moment to another, nor any
// that the cluster had not got over.
func (c *checker) calm(from, to int64) bool {
	return !slices.ContainsFunc(c.faults, func(f history.Fault) bool {
		return f.Began < to && (f.Whole == 0 || f.Whole > from)
	})
}

// at is a moment for people.
func at(t int64) time.Duration { return time.Duration(t).Round(time.Millisecond) }

// brief is an operation for people.
func brief(o *history.Operation) string {
	end := o.End
	if o.Error != "" {
		end += " (" + o.Error + ": " + o.Text + ")"
	}
	return fmt.Sprintf("%s of %s by %s on %s, %v to %v: %s", o.Do, o.Key, o.Client, o.Node, at(o.Call), at(o.Ended), end)
}

// errors: an answer that no well-behaved node gives.
func (c *checker) errors() {
	for i := range c.ops {
		if o := &c.ops[i]; o.End == history.Wrong && !c.expiredBeforeCommit(o) {
			c.find("errors", "%s", brief(o))
		}
	}
}
