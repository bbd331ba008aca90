package upstreams

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/homes"
)

const (
	// filesWorkers is the number of homes that one request changes at a time. Two requests can share a node.
	filesWorkers = homes.MaxTransfers / 2

	// diskQueryTimeout is the time for a node that has just responded to examine its directories.
	diskQueryTimeout = 2 * time.Minute

	maxFilesNotes = 20
)

// A filesJob changes the files that one request selects. A home that fails does not stop the others.
type filesJob struct {
	*Handlers
	call   *operation.Call // its changes count as upstreams.move_files
	filter fileFilter

	vacating string // a node that must receive no home

	// load sets these fields.
	transfers bool // the cluster version allows transfers
	members   []record.Member
	reports   fileReports
	upstreams map[string]record.Upstream
	bound     []record.Files // the selected bindings
	retained  []record.Files // the bindings with a selected copy that a restore has replaced

	mu          sync.Mutex
	sharedNodes map[string]string // by alias
	homeCounts  map[string]int    // by node, including the homes that this job is sending there
	result      adminapi.FilesChange
	firstError  error
	info        adminapi.Info // of the latest entry that the job has read or written
	audited     bool
}

func (h *Handlers) newFilesJob(c *operation.Call, filter fileFilter) *filesJob {
	return &filesJob{Handlers: h, call: c.As(adminapi.OpMoveFiles), filter: filter}
}

// load reads the current bindings, and asks the members about their files.
func (j *filesJob) load(ctx context.Context) error {
	if err := j.loadState(ctx); err != nil {
		return err
	}
	query := homes.Query{Alias: j.filter.alias, MinIndex: j.info.Index}
	j.reports = j.queryFiles(ctx, j.memberNames(), func(string) homes.Query { return query })
	return ctx.Err()
}

func (j *filesJob) loadState(ctx context.Context) error {
	view, err := j.view(ctx)
	if err != nil {
		return err
	}
	defer view.Close()
	j.transfers = view.Meta().ClusterVersion >= fsm.HomeArchivesSince
	j.members = nil
	for m, err := range view.Members() {
		if err != nil {
			return err
		}
		j.members = append(j.members, m)
	}
	j.upstreams = make(map[string]record.Upstream)
	for u, err := range view.Upstreams(0, "") {
		if err != nil {
			return err
		}
		if u.Transport == record.TransportStdio {
			j.upstreams[u.Alias] = u
		}
	}
	j.bound = nil
	j.retained = nil
	j.sharedNodes = make(map[string]string)
	j.homeCounts = make(map[string]int)
	for f, err := range view.AllFiles(0, "", "") {
		if err != nil {
			return err
		}
		j.addBinding(f)
	}
	return nil
}

func (j *filesJob) addBinding(f record.Files) {
	j.homeCounts[f.Node]++
	if f.ID.Shared() {
		j.sharedNodes[f.ID.Alias] = f.Node
	}
	if j.filter.alias != "" && j.filter.alias != f.ID.Alias {
		return
	}
	if j.filter.matches(f.ID, f.Node) {
		j.bound = append(j.bound, f)
	}
	if slices.ContainsFunc(retainingNodes(&f), func(node string) bool { return j.filter.matches(f.ID, node) }) {
		j.retained = append(j.retained, f)
	}
}

// view opens a linearizable view. The request itself can have no timeout.
func (j *filesJob) view(ctx context.Context) (*fsm.View, error) {
	ctx, cancel := context.WithTimeout(ctx, operation.Timeout)
	defer cancel()
	view, info, err := j.call.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	j.observe(info)
	return view, err
}

func (j *filesJob) observe(info adminapi.Info) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if info.Index > j.info.Index {
		j.info = adminapi.Info{Index: info.Index, Timeline: cmp.Or(info.Timeline, j.info.Timeline)}
	}
}

// binding returns the current record of the files id.
func (j *filesJob) binding(ctx context.Context, id record.FilesID) (record.Files, error) {
	view, err := j.view(ctx)
	if err != nil {
		return record.Files{}, err
	}
	defer view.Close()
	return view.Files(0, id.Alias, id.Owner())
}

func (j *filesJob) memberNames() (names []string) {
	for _, m := range j.members {
		names = append(names, m.Node)
	}
	return names
}

// query sends q to a node, which first applies the entries that the job knows.
func (j *filesJob) query(ctx context.Context, node string, q homes.Query) (homes.Report, error) {
	ctx, cancel := context.WithTimeout(ctx, diskQueryTimeout)
	defer cancel()
	j.mu.Lock()
	q.MinIndex = j.info.Index
	j.mu.Unlock()
	return j.Upstreams.Files(ctx, node, q)
}

// settle waits until the responding nodes have acted on the job's changes. Any other node acts when it is back.
func (j *filesJob) settle(ctx context.Context) {
	supervise.Map(j.memberNames(), func(node string) error {
		if j.reports[node] == nil {
			return nil
		}
		_, err := j.query(ctx, node, homes.Query{Alias: j.filter.alias, Scan: true})
		return err
	})
}

// propose commits a command for the caller.
func (j *filesJob) propose(ctx context.Context, command fsm.Command) error {
	ctx, cancel := context.WithTimeout(ctx, operation.Timeout)
	defer cancel()
	call := *j.call // Propose changes it
	_, info, err := call.Propose(ctx, adminapi.WriteOptions{}, nil, command)
	if err != nil {
		return err
	}
	j.observe(info)
	j.mu.Lock()
	defer j.mu.Unlock()
	j.audited = true
	return nil
}

// each calls change for several files at a time, and records its errors. The shared files come first, because they
// determine where the homes can go. action describes the work, as in "moving homes".
func (j *filesJob) each(ctx context.Context, action string, list []record.Files, change func(*record.Files) error) {
	finished := 0
	report := func(step int) {
		j.mu.Lock()
		defer j.mu.Unlock()
		finished += step
		j.call.ReportStep("%s: %d of %d done", action, finished, len(list))
	}
	report(0)
	for _, shared := range []bool{true, false} {
		queue := make(chan *record.Files, len(list))
		for i := range list {
			if list[i].ID.Shared() == shared {
				queue <- &list[i]
			}
		}
		close(queue)
		var crew supervise.Crew
		for range min(filesWorkers, len(queue)) {
			crew.Go(func() {
				for f := range queue {
					if ctx.Err() != nil {
						return
					}
					if err := change(f); err != nil {
						j.fail(f, err)
					}
					report(1)
				}
			})
		}
		crew.Wait()
	}
}

// describeFiles converts f for a caller who may not be allowed to read the names of its users.
func describeFiles(c *operation.Call, f *record.Files) adminapi.Files {
	shown := adminapi.FilesOf(f)
	if !c.AllowedAny(operation.UpstreamNamed(f.ID.Alias), adminapi.OpFiles) {
		shown.User = ""
		shown.Paths = nil
	}
	return shown
}

// succeed records that the files f are now on the node to, or that they are discarded if to is "".
func (j *filesJob) succeed(f *record.Files, to string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if f.ID.Shared() {
		j.sharedNodes[f.ID.Alias] = to
	}
	shown := describeFiles(j.call, f)
	shown.To = to
	j.result.Count++
	if shown.Archived != 0 {
		j.result.Archived++
		j.result.OldestArchive = min(cmp.Or(j.result.OldestArchive, shown.Archived), shown.Archived)
	}
	if len(j.result.Items) < adminapi.MaxChangedFiles {
		j.result.Items = append(j.result.Items, shown)
	}
}

func (j *filesJob) fail(f *record.Files, err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.result.Failed++
	if j.firstError == nil {
		j.firstError = err
	}
	if len(j.result.Failures) < adminapi.MaxFailedFiles {
		failure := adminapi.FilesFailure{Files: describeFiles(j.call, f), Error: adminapi.ErrorOf(fault.As(err), "")}
		j.result.Failures = append(j.result.Failures, failure)
	}
}

// note adds a note to the result, unless the result has it.
func (j *filesJob) note(format string, args ...any) {
	j.mu.Lock()
	defer j.mu.Unlock()
	text := fmt.Sprintf(format, args...)
	if len(j.result.Notes) < maxFilesNotes && !slices.Contains(j.result.Notes, text) {
		j.result.Notes = append(j.result.Notes, text)
	}
}

// filesCommand returns the command that selects the files f, without an action.
func filesCommand(f *record.Files) string {
	return "mcpraft upstreams files " + f.ID.Alias + " --id " + f.ID.Owner()
}
