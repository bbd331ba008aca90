// Package mutants is bugs that are put into the product on purpose, one at a time,
// to see whether the harness finds them. A harness that reports nothing proves
// nothing before it has found what is certainly there.
//
// A mutant is a piece of a source file and what stands in its place. The source is
// not changed: the compiler is told to take another file (go build -overlay). A
// test holds every mutant to the source as it is.
package mutants

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// A Mutant is one bug.
type Mutant struct {
	Name  string
	About string
	file  string // below the root of the module
	old   string // occurs once in it
	new   string

	// Simulated says that whole clusters in virtual time (test/sim) can find it. The
	// rest is for a run of real processes; without Workloads, for the simulation alone.
	Simulated bool
	Workloads []string // that can see it
	Faults    []string // that make it matter
	Claim     string   // that a finding must cite

	Hold time.Duration // mean length of the faults; 0: 4 s
}

// All are the mutants.
func All() []Mutant {
	return []Mutant{
		{
			Name: "read-without-quorum", Simulated: true, About: "a linearizable read is answered from the replica, without asking a majority",
			file:      "raftnode/read.go",
			old:       "\t\tp, err := n.confirmed(ctx)\n\t\tif err != nil {\n\t\t\treturn nil, ReadInfo{}, noConfirmation(ctx, err)\n\t\t}\n\t\tindex = max(index, p.index)\n",
			new:       "",
			Workloads: []string{"registry"}, Faults: []string{"isolate-leader"}, Claim: "linearizable",
		},
		{
			Name: "no-compare", Simulated: true, About: "compare-and-set does not compare",
			file: "fsm/table.go", old: "\tcase want != 0 && want != revision:\n", new: "\tcase want != 0 && want > revision:\n",
			Workloads: []string{"registry"}, Faults: []string{"kill-leader"}, Claim: "linearizable",
		},
		{
			Name: "two-owners", Simulated: true, About: "an entry that exists is created again",
			file: "fsm/table.go", old: "\tcase want == 0 && exists:\n", new: "\tcase want == 0 && exists && revision%7 != 0:\n",
			Workloads: []string{"claims"}, Faults: []string{"kill-leader"}, Claim: "claim",
		},
		{
			Name: "fresher-than-it-is", Simulated: true, About: "a replica says that it has just heard from the leader",
			file: "raftnode/freshness.go", old: "\treturn time.Since(f.newest.at)\n", new: "\treturn time.Since(f.newest.at) / 1000\n",
			Workloads: []string{"registry"}, Faults: []string{"split", "pause"}, Claim: "fresh",
		},
		{
			Name: "min-index-ignored", Simulated: true, About: "a read does not wait for the index that it was asked for",
			file: "raftnode/read.go", old: "\tindex := o.MinIndex\n", new: "\tindex := uint64(0)\n",
			Workloads: []string{"registry"}, Faults: []string{"slow-links", "split"}, Claim: "fresh",
		},
		{
			Name: "idempotency-forgotten", About: "an Idempotency-Key is not remembered",
			file: "fsm/idempotency.go", old: "\tif old != nil && old.Expires > t.now {\n", new: "\tif old != nil && old.Expires < t.now {\n",
			Workloads: []string{"once"}, Faults: []string{"kill-leader"}, Claim: "once",
		},
		{
			Name: "refresh-without-lock", About: "a node sends a refresh token although another node has begun the refresh",
			file: "server/upstreams/useraccount/refresh.go", old: "k == fault.NotFound {\n\t\treturn false, nil\n", new: "k == fault.NotFound {\n\t\terr = nil\n",
			Workloads: []string{"logins"}, Faults: []string{"rolling-restart"}, Claim: "refresh-once",
		},
		{
			Name: "mixed-configuration", About: "a node decides calls while it has loaded only a part of an apply",
			file: "server/base/configgate/gate.go", old: "\tif t.load != nil && t.load.source.Switches() != t.load.switches {\n", new: "\tif false {\n",
			Workloads: []string{"apply"}, Faults: []string{"kill-follower"}, Claim: "apply",
		},
		{
			Name: "sent-before-commit", About: "a node sends an approved call before the use of its approval is committed",
			file:      "server/policy/approval/grant.go",
			old:       "\t_, err := a.node.Propose(ctx, raftnode.Request{Actor: a.c.Actor, Command: &command})\n",
			new:       "\tvar err error\n\tgo a.node.Propose(context.WithoutCancel(ctx), raftnode.Request{Actor: a.c.Actor, Command: &command})\n",
			Workloads: []string{"approvals"}, Faults: []string{"kill-leader"}, Claim: "approval",
		},
		{
			Name: "released-after-failure", About: "a call that may have run releases its claim under the guardrail action once",
			file: "server/calls/dispatch/once.go", old: "claim.Fail(mcp.CauseOf(err))", new: "claim.Release()",
			Workloads: []string{"retries"}, Faults: []string{"upstream-garbage"}, Claim: "repeat",
		},
		{
			Name: "stale-taints", About: "a node reads a caller's taints from its local replica",
			file: "server/policy/guardrail/taint.go", old: "Mode: raftnode.Linearizable", new: "Mode: raftnode.Any",
			Workloads: []string{"taints"}, Faults: []string{"slow-links", "split"}, Claim: "taint",
		},
		{
			Name: "task-not-known", About: "a node reports a task as unknown without asking the leader",
			file: "server/calls/task/tasks.go", old: "\t\twait = leaderWait\n", new: "\t\treturn nil, err\n",
			Workloads: []string{"tasks"}, Faults: []string{"slow-links", "split"}, Claim: "task",
		},
		{
			Name: "anybodys-session", About: "a session serves whoever names it",
			file: "server/calls/session/live.go", old: "\tif l.Record.Principal != principal || !open(&l.Record) {\n", new: "\tif !open(&l.Record) {\n",
			Workloads: []string{"sessions"}, Faults: []string{"kill-follower"}, Claim: "session-own",
		},
		{
			Name: "end-not-waited-for", About: "the end of a session is acknowledged before it is known here (found by this harness)",
			file:      "server/calls/session/change.go",
			old:       "\treturn s.changedAt(last, receipt, err) // so that this node no longer serves the session\n",
			new:       "\t_ = receipt\n\treturn gone(err)\n",
			Workloads: []string{"sessions"}, Faults: []string{"slow-links"}, Claim: "session-ended",
		},
		{
			Name: "send-it-again", About: "a call that a stopping node gives up is told to be sent again (found by this harness)",
			file: "server/calls/session/drain.go", old: "\t\t\tc.cancel(errAbandoned())\n", new: "\t\t\tc.cancel(errDraining())\n",
			Workloads: []string{"tools"}, Faults: []string{"rolling-restart"}, Claim: "call-once",
		},
		{
			Name: "broken-is-unreachable", About: "a connection that broke in the midst of a call counts as never made",
			file:      "server/upstreams/upstream/errors.go",
			old:       "\t\treturn f(fault.OutcomeUnknown, \"the connection to upstream %q was lost before it responded\", alias).",
			new:       "\t\treturn f(fault.Unreachable, \"the connection to upstream %q was lost before it responded\", alias).",
			Workloads: []string{"tools"}, Faults: []string{"upstream-resets"}, Claim: "call-once",
		},
		{
			Name: "event-id-reused", About: "the last event of a stream has the id of the first",
			file:      "server/calls/session/ring.go",
			old:       "\t\tif last {\n\t\t\tkind = tokenFinal\n\t\t}\n\t\tt := token{kind: kind, node: st.owner, stream: st.id, sequence: e.sequence,",
			new:       "\t\tt := token{kind: kind, node: st.owner, stream: st.id, sequence: 1,",
			Workloads: []string{"tools"}, Faults: []string{"transfer"}, Claim: "stream",
		},
		{
			Name: "token-not-known", About: "a node that is not fresh says that a token is unknown (found by this harness)",
			file:      "server/identity/auth/auth.go",
			old:       "fault.New(fault.Unavailable, \"cannot verify the API token",
			new:       "fault.New(fault.Unauthenticated, \"cannot verify the API token",
			Workloads: []string{"registry", "sessions"}, Faults: []string{"wipe"}, Claim: "errors",
		},
		{
			Name: "absence-not-proven", About: "a replica that is only a moment behind says that a new token is unknown (found by this harness)",
			file: "raftnode/paced.go", old: "ReadOptions{Mode: Linearizable}", new: "ReadOptions{Mode: Bounded}",
			Workloads: []string{"tokens"}, Faults: []string{"split"}, Claim: "token-kept",
		},
		{
			Name: "acknowledged-before-fsync", About: "the log acknowledges a write that it has not synced",
			file: "raftnode/logstore/bolt.go", old: "			Path: path,\n", new: "			Path:   path,\n			NoSync: true,\n",
			Workloads: []string{"registry", "once"}, Faults: []string{"power-loss-all"}, Claim: "alive",
		},
		{
			Name: "truncated-before-archived", About: "the log is cut although the archive does not have it yet",
			file: "raftnode/compact.go", old: "		floor = min(floor, n.cfg.ArchiveFloor())\n", new: "		_ = n.cfg.ArchiveFloor()\n",
			Workloads: []string{"registry"}, Faults: []string{"kill-leader"}, Claim: "recovery",
		},
		{
			Name: "revoked-token-lives", About: "a token that was revoked is known for ever",
			file: "server/identity/auth/auth.go", old: "	if fault.Of(err) == fault.NotFound {\n		return grant{}, errUnknownToken\n	}\n",
			new:       "	if fault.Of(err) == fault.NotFound {\n		return grant{caller: exchange.Caller{Principal: record.Principal{Issuer: TokenIssuer, Subject: name}, Method: MethodToken, Admin: true}}, nil\n	}\n",
			Workloads: []string{"tokens"}, Faults: []string{"kill-follower"}, Claim: "token-revoked",
		},
		{
			Name: "child-without-claim", About: "a node that has lost its lease still gives calls to its processes",
			file: "server/upstreams/placement/lease.go", old: "	if now.Before(until) && (", new: "	if now.Before(until.Add(time.Hour)) || (",
			Workloads: []string{"children"}, Faults: []string{"isolate-leader", "split"}, Hold: 15 * time.Second, Claim: "child",
		},
		{
			Name: "files-without-binding", About: "the first file in a home does not bind its user to the node",
			file: "server/upstreams/homes/home.go", old: "	if isNew {\n", new: "	if false {\n",
			Workloads: []string{"files"}, Faults: []string{"isolate-leader", "split"}, Hold: 15 * time.Second, Claim: "files-kept",
		},
		{
			Name: "move-while-writing", About: "a home moves while its process still receives calls",
			file: "server/upstreams/homes/move.go", old: "s.stopProcesses(ctx, t.ID); err", new: "ctx.Err(); err",
			Workloads: []string{"files"}, Faults: []string{"move-homes"}, Claim: "files-kept",
		},
		{
			Name: "simulated-log-not-synced", Simulated: true, About: "the log of the simulation acknowledges a write that it has not synced",
			file: "test/sim/simstore/store.go",
			old:  "	if err := s.file.Sync(); err != nil {\n		return err\n	}\n	return s.apply(body)\n", new: "	return s.apply(body)\n",
		},
		{
			Name: "leaders-disk-not-awaited", Simulated: true, About: "a leader applies and acknowledges what its own disk does not have yet",
			file: "raftnode/logstore/store.go",
			old:  "{ return s.ahead.await(index) }\n", new: "{ return nil }\n",
		},
		{
			Name: "retry-applied-twice", Simulated: true, About: "a command that was sent again after its leader was lost is applied again",
			file: "fsm/producer.go", old: "	if o, ok := w.outcomes[p.Sequence]; ok {\n", new: "	if o, ok := w.outcomes[p.Sequence]; ok && p.Sequence == 0 {\n",
		},
		{
			Name: "restart-forgets-commands", Simulated: true, About: "a restart forgets which commands were applied",
			file: "fsm/producer.go", old: "		w.load(index, &p, hash.pair(kv.key, kv.value))\n", new: "		w.packs = append(w.packs, storedPack{index, p.last(), hash.pair(kv.key, kv.value)})\n",
		},
		{
			Name: "term-not-compared", Simulated: true, About: "a read is confirmed by voters of any term",
			file: "raftnode/read.go", old: "			answers <- err == nil && a.Term == term && a.Disk == disk\n", new: "			answers <- err == nil && a.Disk == disk\n",
		},
		{
			Name: "confirmation-shared-late", Simulated: true, About: "a read joins a confirmation that began before it",
			file: "raftnode/read.go",
			old:  "		c.next = nil\n		c.mu.Unlock()\n		if r == nil {\n			continue\n		}\n		round, cancel := context.WithTimeout(ctx, confirmTimeout)\n		r.point.at = time.Now()\n		r.point.index, r.err = c.ask(round)\n		cancel()\n",
			new:  "		c.mu.Unlock()\n		if r == nil {\n			continue\n		}\n		round, cancel := context.WithTimeout(ctx, confirmTimeout)\n		r.point.at = time.Now()\n		r.point.index, r.err = c.ask(round)\n		cancel()\n		c.mu.Lock()\n		c.next = nil\n		c.mu.Unlock()\n",
		},
		{
			Name: "logged-and-refused", Simulated: true, About: "a change that a lost leader had logged is called refused",
			file: "raftnode/batcher.go",
			old:  "		return commandResult{err: fault.New(fault.NoLeader, \"leadership was lost: %w\", err).After(retryNoLeader), unknown: true}\n",
			new:  "		return commandResult{err: fault.New(fault.NoLeader, \"leadership was lost: %w\", err).After(retryNoLeader)}\n",
		},
		{
			Name: "answers-swapped", Simulated: true, About: "two changes of one envelope get each other's answer",
			file: "raftnode/batcher.go", old: "o := a.result[i]\n", new: "o := a.result[len(batch)-1-i]\n",
		},
		{
			Name: "expired-early", Simulated: true, About: "a session expires before its time",
			file: "fsm/session.go", old: "	return seen.Add(time.Duration(s.TTL)*time.Millisecond) <= now\n", new: "	return seen.Add(time.Duration(s.TTL)*time.Millisecond/2) <= now\n",
		},
		{
			Name: "used-in-the-future", Simulated: true, About: "the last activity of a session may lie in the future",
			file: "fsm/session.go", old: "		seen := min(touch.LastActive, t.now)\n", new: "		seen := touch.LastActive\n",
		},
		{
			Name: "dead-session-lives", Simulated: true, About: "a session that has ended becomes active again",
			file: "fsm/session.go", old: "	if !s.State.CanMove(c.To) && !again {\n", new: "	if !s.State.CanMove(c.To) && !again && s.State != record.Dead {\n",
		},
		{
			Name: "tombstone-forgotten", Simulated: true, About: "that a session has ended is forgotten at once",
			file: "fsm/session.go", old: "	return s.State == record.Dead && s.Ended.Add(time.Duration(settings.TombstoneTTL)*time.Millisecond) <= now\n", new: "	return s.State == record.Dead && s.Ended <= now\n",
		},
		{
			Name: "end-not-counted", Simulated: true, About: "a session that ends still counts for its principal",
			file: "fsm/session.go", old: "	t.countSession(s.Principal, -1)\n", new: "	if t.revision%3 != 0 {\n		t.countSession(s.Principal, -1)\n	}\n",
		},
		{
			Name: "removed-entry-back", Simulated: true, About: "an entry that was removed is still there",
			file: "fsm/registry.go", old: "	entries.remove(t, old)\n	t.countEntry(c.Type, -1)\n", new: "	if t.revision%5 != 0 {\n		entries.remove(t, old)\n		t.countEntry(c.Type, -1)\n	}\n",
		},
		{
			Name: "time-goes-back", Simulated: true, About: "log time is the newest leader's clock, not later than what was before",
			file: "fsm/machine.go", old: "	t.now = max(t.meta.LogTime+1, e.Time)\n", new: "	t.now = e.Time\n",
		},
	}
}

// Overlay writes into dir what the compiler needs to build the mutant from the
// module in root, and returns the argument of -overlay.
func (m *Mutant) Overlay(root, dir string) (string, error) {
	source := filepath.Join(root, m.file)
	text, err := os.ReadFile(source)
	if err != nil {
		return "", err
	}
	if n := strings.Count(string(text), m.old); n != 1 {
		return "", fmt.Errorf("%s: what mutant %s replaces occurs %d times, want once", m.file, m.Name, n)
	}
	changed := filepath.Join(dir, "mutant.go")
	if err := os.WriteFile(changed, []byte(strings.Replace(string(text), m.old, m.new, 1)), 0o644); err != nil {
		return "", err
	}
	overlay, err := json.Marshal(map[string]any{"Replace": map[string]string{source: changed}})
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "overlay.json")
	return path, os.WriteFile(path, overlay, 0o644)
}
