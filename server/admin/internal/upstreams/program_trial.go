package upstreams

import (
	"cmp"
	"context"
	"crypto/sha256"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/packages"
)

// Trials tries stdio servers before they are stored. *packages.Trials implements it.
type Trials interface {
	Await(ctx context.Context, until time.Time, trials []packages.Trial) (results []packages.Result, began bool, err error)
}

// commitTime is the part of a request's timeout that remains after it has waited for trials.
const commitTime = 4 * time.Second

var preferredWait = regexp.MustCompile(`(?i)\bwait=(\d{1,4})\b`)

// AwaitTrials returns the lock files of trials once they have passed. If the request cannot wait that long, its
// client repeats it. It adds their warnings to c.
func (h *Handlers) AwaitTrials(ctx context.Context, c *operation.Call, trials []packages.Trial) ([][]byte, error) {
	timeout := operation.Timeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = time.Until(deadline) - commitTime
	}
	if c.Args != nil {
		if match := preferredWait.FindStringSubmatch(c.Args.R.Header.Get(adminapi.HeaderPrefer)); match != nil {
			seconds, _ := strconv.Atoi(match[1]) // it has only digits
			timeout = min(timeout, time.Duration(seconds)*time.Second)
		}
	}
	c.ReleaseView() // it would be outdated after the wait
	results, began, err := h.Trials.Await(ctx, time.Now().Add(timeout), trials)
	if err != nil && !began && fault.As(err).Details[adminapi.DetailTrial] != "" {
		c.Audited = true // the audit log has the request that started the trial, and gets the one that ends it
	}
	var locks [][]byte
	for i, result := range results {
		locks = append(locks, result.Lock)
		for _, warning := range result.Warnings {
			c.Warn("upstream " + trials[i].Upstream.Alias + ": " + warning)
		}
	}
	return locks, err
}

// trialReport returns the warnings of the trials that c has awaited, or nil if there are none.
func trialReport(c *operation.Call) *adminapi.TrialReport {
	if len(c.Warnings) == 0 {
		return nil
	}
	return &adminapi.TrialReport{Warnings: c.Warnings}
}

// tryProgram completes put with the locks of its package, after a trial if it changes what the upstream runs.
// In a plan, it only requests the trial, and the apply plans again with the result.
func (h *Handlers) tryProgram(ctx context.Context, c *operation.Call, put *fsm.PutUpstream) error {
	trial, err := h.trialFor(ctx, c, put)
	if trial == nil {
		return err
	}
	var lock []byte
	if plan := objects.PlanOf(c); plan == nil {
		locks, err := h.AwaitTrials(ctx, c, []packages.Trial{*trial})
		if err != nil {
			return err
		}
		lock = locks[0]
	} else if tried, ok := plan.Tried[trial.Key()]; ok {
		lock = tried
	} else {
		requestTrial(plan, trial)
		return nil
	}
	return adoptLock(put, lock)
}

// requestTrial makes the plan wait for a trial, unless the trial has passed or was requested before.
func requestTrial(p *objects.Planner, trial *packages.Trial) {
	key := trial.Key()
	_, passed := p.Tried[key]
	requested := slices.ContainsFunc(p.Untried, func(other packages.Trial) bool { return other.Key() == key })
	if !passed && !requested {
		p.Untried = append(p.Untried, *trial)
	}
}

// adoptLock makes an encoded lock file the current lock of put, and retains the lock before it.
func adoptLock(put *fsm.PutUpstream, encoded []byte) error {
	u := &put.Upstream
	if u.Package == nil {
		return nil
	}
	var file record.LockFile
	if err := record.Unmarshal(encoded, &file); err != nil {
		return err
	}
	u.Package = new(*u.Package)
	u.Package.Source.Name = file.Package
	lock, id := u.Lock(), record.OperationSetOf(encoded)
	if lock == nil || lock.Digest != id.Digest { // a tag can resolve to a stored version with newer dependencies
		lock, put.Lock = &record.PackageLock{Source: u.Package.Source, Python: file.Python, Digest: id.Digest, Bytes: id.Bytes}, encoded
	}
	others := slices.DeleteFunc(slices.Clone(u.Locks), func(l record.PackageLock) bool { return l.Source.Equal(&lock.Source) })
	u.Locks = append([]record.PackageLock{*lock}, others[:min(len(others), record.MaxLocks-1)]...)
	return nil
}

// trialFor returns the trial that put needs, or nil. It gives put the stored locks.
func (h *Handlers) trialFor(ctx context.Context, c *operation.Call, put *fsm.PutUpstream) (*packages.Trial, error) {
	u := &put.Upstream
	if u.Transport != record.TransportStdio {
		return nil, nil
	}
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return nil, err
	}
	defer view.Close()
	old, err := operation.Optional(view.Upstream(0, u.Alias))
	if u.Package != nil {
		u.Locks = old.Locks
	}
	if err != nil || u.Disabled || old.Revision != put.IfRevision { // the state machine reports a conflict, or an earlier result
		return nil, err
	}
	if err := u.Validate(); err != nil {
		return nil, err
	}
	credentials, err := variableCredentials(view, u)
	if err != nil {
		return nil, err
	}
	plan := objects.PlanOf(c)
	isDryRun := plan != nil && plan.Spec.DryRun
	if isDryRun {
		return nil, nil
	}
	rotated, err := h.changesVariables(plan, credentials)
	if err != nil || !rotated && !needsTrial(&old, u) {
		return nil, err
	}
	trial := &packages.Trial{Upstream: *u, Variables: make(map[string]string)}
	trial.Upstream.Revision = old.Revision
	trial.Rotates = rotated && old.Package != nil && !old.Disabled
	for _, credential := range credentials {
		values, err := h.Sealer.OpenVariables(&credential)
		if err != nil {
			return nil, err
		}
		maps.Copy(trial.Variables, values)
	}
	if lock := u.Lock(); lock != nil {
		if trial.Lock, err = view.LockFile(0, u.Alias, lock); err != nil {
			return nil, err
		}
	}
	if err := placeTrial(view, trial, &old); err != nil && (u.Package != nil || fault.Of(err) != fault.Unsupported) {
		return nil, err
	} else if err != nil {
		return nil, nil // a plan has warned that no node has the command
	}
	return trial, nil
}

// needsTrial reports whether the enabled stdio upstream u would run something that old does not. A fixed command
// is the operator's choice, so its trial only protects a server that is running.
func needsTrial(old, u *record.Upstream) bool {
	if u.Package == nil {
		return old.Alias != "" && !old.Disabled && old.Program() != u.Program()
	}
	return old.Disabled || old.Lock() == nil || old.Command != u.Command || !reflect.DeepEqual(old.Package, u.Package) || !slices.Equal(old.References(), u.References())
}

// placeTrial selects the nodes for a trial. It prefers those that have the package, so that a rollback needs no
// registry, and otherwise spreads the trials of different upstreams.
func placeTrial(view *fsm.View, trial *packages.Trial, old *record.Upstream) error {
	u := &trial.Upstream
	need := record.Requirement{Command: u.Command, Sandbox: u.RequireSandbox}
	var able, unfit []record.Member
	for m, err := range view.Members() {
		if err != nil {
			return err
		} else if need.MetBy(&m) {
			able = append(able, m)
		} else {
			unfit = append(unfit, m)
		}
	}
	if len(able) == 0 {
		return cmp.Or(need.SandboxError(unfit, false), fault.New(fault.Unsupported, "no node has the command %q", u.Command).WithReason(fault.ReasonNoCommand))
	}
	rank := func(m *record.Member) string {
		sum := sha256.Sum256([]byte(u.Alias + " " + m.Node))
		return strconv.FormatBool(!u.Requirement().MetBy(m)) + string(sum[:])
	}
	slices.SortFunc(able, func(a, b record.Member) int { return cmp.Compare(rank(&a), rank(&b)) })
	for _, m := range able {
		trial.Nodes = append(trial.Nodes, m.Node)
	}
	if u.Package != nil && old.Alias != "" {
		trial.Others = trial.Nodes
	}
	files, err := operation.Optional(view.Files(0, u.Alias, record.SharedFiles))
	if trial.Exclusive = len(files.Paths) > 0 && slices.Contains(trial.Nodes, files.Node); trial.Exclusive {
		trial.Nodes = []string{files.Node}
	}
	return err
}
