package access

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

const (
	followInterval = time.Second
	rescanInterval = 10 * time.Second
	lateWindow     = time.Minute     // how late an event can be while all nodes respond
	outageWindow   = time.Hour       // how late an event can be while results are incomplete
	maxFollowedIDs = 200_000         // shortens both windows
	followTimeout  = 5 * time.Minute // of consecutive failed polls
)

// An auditFollower prints audit events as they arrive. Nodes write events independently, so an
// event can appear after events with later timestamps, and a cursor would skip it. The follower
// therefore rescans a window of recent events and prints the events whose IDs are new.
type auditFollower struct {
	app    *cli.App
	query  func(context.Context, *adminapi.AuditRequest) (adminapi.AuditPage, adminapi.Info, error)
	filter adminapi.AuditFilter

	start     time.Time                // existing events up to this time are skipped in the first scan
	oldest    adminapi.Time            // start of the window
	recent    adminapi.Time            // end of the window at the last rescan; other polls start here
	rescanned time.Time                // zero until the first scan succeeds
	seen      map[string]adminapi.Time // IDs of the events in the window, and of the follower's requests
	warnings  []string                 // from the last rescan
}

// followAudit implements --follow for audit ls and calls ls.
func followAudit(a *cli.App, cmd *cobra.Command, filter adminapi.AuditFilter) error {
	for _, name := range []string{"until", "around", "after", "limit", "sort"} {
		if cmd.Flags().Changed(name) {
			return fault.New(fault.Invalid, "--%s cannot be used with --follow", name).WithHint("omit --%s; to include earlier events, use --since", name)
		}
	}
	if a.Flags.Output == cli.FormatYAML {
		return fault.New(fault.Invalid, "--follow does not support -o %s", a.Flags.Output).WithHint("use -o json for one event per line")
	}
	if filter.Calls { // print each call once, when it ends
		filter.Outcome = strings.TrimSuffix(cmp.Or(filter.Outcome, "ok,"+failedOutcomes), ",began")
	}
	a.ContinueTables()
	target, err := a.Target()
	if err != nil {
		return err
	}
	return askRules(a, cmd, func(ctx context.Context, c *adminapi.Client) error {
		status, _, _ := c.Status(ctx, &adminapi.StatusRequest{}) // without it, only the given addresses are used
		var clients []*adminapi.Client
		for _, addr := range target.WithMembers(status.Members) {
			client, err := target.Client(a.Flags.Timeout, addr)
			if err != nil {
				return err
			}
			defer client.Close()
			clients = append(clients, client)
		}
		f := &auditFollower{app: a, filter: filter}
		// A client with several addresses would keep trying a node that times out.
		f.query = func(ctx context.Context, r *adminapi.AuditRequest) (page adminapi.AuditPage, info adminapi.Info, err error) {
			for range clients {
				if page, info, err = clients[0].Audit(ctx, r); err == nil || !isTransient(err) {
					break
				}
				clients = append(clients[1:], clients[0])
			}
			return page, info, err
		}
		return f.run(ctx)
	})
}

func isTransient(err error) bool {
	kind := fault.Of(err)
	return kind.Retryable() || kind == fault.Timeout || kind == fault.Unreachable
}

// run polls until ctx ends.
func (f *auditFollower) run(ctx context.Context) error {
	f.seen = make(map[string]adminapi.Time)
	var failingSince time.Time
	for {
		switch err := f.poll(ctx); {
		case ctx.Err() != nil:
			return nil
		case err == nil:
			failingSince = time.Time{}
		case !isTransient(err) || f.rescanned.IsZero():
			return err
		case failingSince.IsZero():
			failingSince = time.Now()
			f.app.Note("cannot read the audit log; retrying for up to %s: %s", cli.FormatDuration(followTimeout), fault.As(err).Message)
		case time.Since(failingSince) > followTimeout:
			return fault.New(fault.Unavailable, "cannot read the audit log for %s: %s", cli.FormatDuration(followTimeout), fault.As(err).Message).
				WithHint("check the cluster with mcpraft status, then continue with --since %s", f.oldest)
		}
		if wait.Sleep(ctx, followInterval) != nil {
			return nil
		}
	}
}

// poll prints new events. Periodically, it rescans the whole window and then advances the window.
func (f *auditFollower) poll(ctx context.Context) error {
	if time.Since(f.rescanned) < rescanInterval {
		_, err := f.scan(ctx, f.recent)
		return err
	}
	// The latest event supplies the cluster's time, because the local clock can be ahead.
	latest, info, err := f.query(ctx, &adminapi.AuditRequest{Limit: 1})
	if err != nil {
		return err
	}
	now := time.Now()
	if len(latest.Items) > 0 && latest.Items[0].Timestamp.Before(now) {
		now = latest.Items[0].Timestamp
	}
	f.seen[info.RequestID] = adminapi.TimeOf(now)
	if f.rescanned.IsZero() {
		if f.oldest = f.filter.Since; f.oldest == 0 {
			f.start, f.oldest = now, adminapi.TimeOf(now.Add(-lateWindow))
		}
	}
	f.recent = adminapi.TimeOf(now)
	warnings, err := f.scan(ctx, f.oldest)
	if err != nil {
		return err
	}
	f.start, f.rescanned = time.Time{}, time.Now()
	if len(warnings) == 0 {
		f.advance(adminapi.TimeOf(now.Add(-lateWindow)))
	} else {
		f.advance(adminapi.TimeOf(now.Add(-outageWindow)))
	}
	for _, text := range warnings {
		if !slices.Contains(f.warnings, text) {
			f.app.Note("results are incomplete: %s", text)
		}
	}
	f.warnings = warnings
	return nil
}

// advance moves the start of the window forward.
func (f *auditFollower) advance(to adminapi.Time) {
	f.oldest = max(f.oldest, to)
	maps.DeleteFunc(f.seen, func(_ string, at adminapi.Time) bool { return at < f.oldest })
}

// scan prints the unseen events at or after since, and returns the reasons why events may be missing.
func (f *auditFollower) scan(ctx context.Context, since adminapi.Time) (missing []string, err error) {
	r := &adminapi.AuditRequest{AuditFilter: f.filter, Oldest: true, Limit: adminapi.MaxAuditRows}
	r.Since = max(since, f.oldest)
	for {
		page, info, err := f.query(ctx, r)
		if err != nil {
			return nil, err
		}
		f.seen[info.RequestID] = f.recent
		missing = append(missing, page.Missing...)
		var fresh []adminapi.AuditRow
		for _, event := range page.Items {
			_, duplicate := f.seen[event.ID]
			_, ownPoll := f.seen[event.Details.RequestID]
			f.seen[event.ID] = adminapi.TimeOf(event.Timestamp)
			if !duplicate && event.Timestamp.After(f.start) && (!ownPoll || event.Action != adminapi.OpAudit.String()) {
				fresh = append(fresh, event)
			}
		}
		if err := f.print(fresh); err != nil {
			return nil, err
		}
		if n := len(page.Items); n > 0 && len(f.seen) > maxFollowedIDs {
			f.advance(adminapi.TimeOf(page.Items[0].Timestamp))
		}
		if r.Cursor = page.Next; r.Cursor == "" {
			slices.Sort(missing)
			return slices.Compact(missing), nil
		}
	}
}

func (f *auditFollower) print(events []adminapi.AuditRow) error {
	if len(events) == 0 {
		return nil
	}
	return writeEvents(f.app, events, f.filter.Calls, f.app.Flags.Output == cli.FormatJSON)
}
