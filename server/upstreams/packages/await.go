package packages

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

const (
	pollInterval = 200 * time.Millisecond
	pollTimeout  = 3 * time.Second // for another node
)

// A Trial is a change of a stdio upstream that must work before it is stored.
type Trial struct {
	Upstream  record.Upstream   // at the revision that it replaces
	Variables map[string]string // of its credential
	Lock      []byte            // the stored lock file of its package; nil to resolve the package
	Exclusive bool              // the server has files outside its home, so its running processes drain first
	Rotates   bool              // the change gives the variables of an enabled package other values

	Nodes  []string // the first of these that is able to runs the trial; each request must list them in the same order
	Others []string // these install the package afterward, so that no call waits for them after the commit
}

func (t *Trial) request() trialRequest {
	return trialRequest{Upstream: t.Upstream, Variables: t.Variables, Lock: t.Lock, Exclusive: t.Exclusive}
}

// Key identifies the content of t.
func (t *Trial) Key() string { return t.request().key() }

// A Result describes a trial that has passed.
type Result struct {
	Lock     []byte
	Warnings []string // such as a path that the server will not be able to use
}

// A status is the result of one poll of a trial.
type status struct {
	Result
	began  bool
	err    error                   // why it has not passed
	passed map[string]trialRequest // by node
}

// Await starts trials or joins them, and returns their results when all have passed. If that takes until the
// given time, the error has adminapi.DetailTrial, and the trials continue. began reports whether any was started.
func (t *Trials) Await(ctx context.Context, until time.Time, trials []Trial) (results []Result, began bool, err error) {
	for {
		var running error
		all := supervise.Map(trials, func(trial Trial) status { return t.poll(ctx, &trial) })
		for i, s := range all {
			began = began || s.began
			if s.err != nil && !isRunning(s.err) {
				return nil, began, withRotationHint(&trials[i], s.err)
			}
			running = cmp.Or(running, s.err)
		}
		if running == nil {
			return supervise.Map(all, func(s status) Result { return t.forget(ctx, s) }), began, nil
		}
		if time.Until(until) <= 0 || wait.Sleep(ctx, pollInterval) != nil {
			return nil, began, running
		}
	}
}

// forget discards the results of a trial, so that a later request for a tag resolves it again.
func (t *Trials) forget(ctx context.Context, s status) Result {
	for node, q := range s.passed {
		q.Forget = true
		_, _ = t.ask(ctx, node, q) // on error, the result expires
	}
	return s.Result
}

func (t *Trials) ask(ctx context.Context, node string, q trialRequest) (trialResponse, error) {
	if node == t.self {
		return t.serve(ctx, q)
	}
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	return opTrial.Call(ctx, t.node, node, q)
}

func (t *Trials) poll(ctx context.Context, trial *Trial) status {
	alias, kind := trial.Upstream.Alias, fault.Unsupported
	var reasons []string
	for _, node := range trial.Nodes {
		response, err := t.ask(ctx, node, trial.request())
		switch f := response.Failure; {
		case err != nil:
			if reasons = append(reasons, "on "+node+", "+fault.As(err).Message); fault.Of(err) != fault.Unsupported {
				kind = fault.Unavailable
			}
		case f != nil:
			return status{err: errFailed(alias, node, f)}
		case !response.Passed:
			return status{began: response.Began, err: errRunning(alias, node, response.Progress)}
		default:
			return t.installOnOthers(ctx, trial, node, Result{Lock: response.Lock, Warnings: response.Warnings})
		}
	}
	return status{err: fault.New(kind, "no node can run the trial of %s: %s", alias, strings.Join(reasons, "; ")).
		WithHint("nothing was changed; correct that on a node, and try again")}
}

// An installResult is the response of one node to a request for an installation.
type installResult struct {
	trialResponse
	err     error
	silence time.Duration // for how long the node has not responded
}

// installOnOthers follows a trial that has passed on node. It ignores the failure and the silence of a node without
// files, because the list of problems has those after the commit.
func (t *Trials) installOnOthers(ctx context.Context, trial *Trial, node string, passed Result) status {
	lock := passed.Lock
	s := status{Result: passed, passed: map[string]trialRequest{node: trial.request()}}
	if len(trial.Others) == 0 {
		return s
	}
	q := trialRequest{Upstream: trial.Upstream, Lock: lock, InstallOnly: true}
	others := slices.DeleteFunc(slices.Clone(trial.Others), func(other string) bool { return other == node })
	results := supervise.Map(others, func(other string) installResult {
		response, err := t.ask(ctx, other, q)
		responded := err == nil || fault.Of(err) == fault.Unsupported
		return installResult{trialResponse: response, err: err, silence: t.silences.record(other, responded)}
	})
	for i, result := range results {
		switch {
		case result.err != nil:
		case result.Passed || result.Failure != nil:
			s.passed[others[i]] = q
		default:
			s.err = errRunning(trial.Upstream.Alias, others[i], result.Progress)
		}
	}

	needed, err := t.neededNodes(ctx, &trial.Upstream, lock)
	if err != nil {
		return status{err: err}
	}
	for _, n := range needed {
		if n.name == node {
			continue
		}
		result := installResult{err: fault.New(fault.Unsupported, "it cannot run the command %q", trial.Upstream.Command)}
		if i := slices.Index(others, n.name); i >= 0 {
			result = results[i]
		}
		err := result.check(trial.Upstream.Alias, n)
		if isRunning(err) {
			s.err = err
		} else if err != nil {
			t.forget(ctx, s) // the next request must try again
			return status{err: err}
		}
	}
	return s
}

// check returns an error if the result of a node with files must delay or prevent the change.
func (r *installResult) check(alias string, n neededNode) error {
	switch {
	case r.Failure != nil:
		return errFailed(alias, n.name+", which has files of the upstream", r.Failure)
	case r.err == nil:
		return nil
	case fault.Of(r.err) == fault.Unsupported:
		return errNeeded(alias, n.name, "rejects the package: "+fault.As(r.err).Message, "correct that on the node")
	case n.unaffected:
		return nil
	case r.silence < maxSilence:
		return errRunning(alias, n.name, "waiting for a response, because the node has users' files")
	}
	return errNeeded(alias, n.name, "does not respond", "start that node")
}

// isRunning reports whether err is a result of errRunning.
func isRunning(err error) bool {
	return err != nil && fault.As(err).Details[adminapi.DetailTrial] != ""
}

func errFailed(alias, node string, f *failure) error {
	return fault.New(fault.Invalid, "the trial of %s failed on node %s: %s", alias, node, f.Message).
		WithHint("%s", strings.TrimSuffix("nothing was changed; "+f.Hint, "; ")).WithDetail(adminapi.DetailOutput, f.Output)
}

// withRotationHint adds to the failure of a trial how to replace a key anyway. A package that cannot start must not
// keep a leaked key in use.
func withRotationHint(trial *Trial, err error) error {
	if !trial.Rotates {
		return err
	}
	e := fault.As(err).Clone()
	return e.WithHint("%s; if the package cannot start and the key must be replaced now, disable the upstream first, "+
		"and then repeat this change: mcpraft upstreams disable %s", e.Hint, trial.Upstream.Alias)
}

func errRunning(alias, node, progress string) error {
	progress = "on " + node + ", " + progress
	return fault.New(fault.Unavailable, "the trial of %s is still running: %s", alias, progress).
		WithHint("nothing has changed yet; repeat the request to commit it after the trial").
		WithDetail(adminapi.DetailTrial, alias).WithDetail(adminapi.DetailProgress, progress).After(time.Second)
}
