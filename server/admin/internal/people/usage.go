package people

import (
	"context"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/observability/usage"
)

const (
	maxUsageReports = 2                // computed concurrently on a node; others wait
	ImpactTimeout   = 10 * time.Second // after which the result is partial
)

func (h *Handlers) usageReport(ctx context.Context, c *operation.Call, r *adminapi.UsageRequest) (report adminapi.UsageReport, info adminapi.Info, err error) {
	q, err := usage.ParseQuery(r, c.Now())
	if err == nil && q.NamesUsers() {
		err = c.CheckReadsUsers()
	}
	if err == nil && r.Server != "" {
		err = c.CheckAllowed(record.MayReadUsage, operation.UpstreamNamed(r.Server))
	}
	if err != nil {
		return report, info, err
	}
	info, err = h.withUsage(ctx, c, r.ReadOptions, func(history *usage.History) (err error) {
		if q.Group, err = h.usageGroup(ctx, c, r.Group); err != nil {
			return err
		}
		if q.User, err = h.usageUser(ctx, c, r.User); err == nil {
			report, err = history.Report(ctx, q)
		}
		return err
	})
	return report, info, err
}

// usageGroup resolves the group of a report: NAME, ISSUER#NAME or group:ISSUER#NAME.
func (h *Handlers) usageGroup(ctx context.Context, c *operation.Call, text string) (group record.Subject, err error) {
	const prefix = string(record.SubjectGroup) + ":"
	if text = strings.TrimPrefix(text, prefix); !strings.Contains(text, "#") {
		return record.Subject{Kind: record.SubjectGroup, Name: text}, nil
	}
	n, err := h.Names.NewResolver(ctx, c)
	if err != nil {
		return group, err
	}
	if text, err = n.Subject("group", prefix+text); err != nil {
		return group, err
	}
	return record.ParseSubject(text)
}

// usageUser resolves the user of a report. It returns the zero Principal for "".
func (h *Handlers) usageUser(ctx context.Context, c *operation.Call, text string) (user record.Principal, err error) {
	if text == "" {
		return user, nil
	}
	n, err := h.Names.NewResolver(ctx, c)
	if err != nil {
		return user, err
	}
	if n.FindsUser(text) {
		return n.FindUser(text)
	}
	if text, err = n.AuditSubject("user", text); err != nil {
		return user, err
	}
	subject, _ := record.ParseSubject(text)
	if subject.Kind != record.SubjectUser {
		return user, fault.InvalidValue("user", "%.80q: must be a single user", text).WithHint("to find a user, run: mcpraft users ls")
	}
	return subject.Principal(), nil
}

func (h *Handlers) unused(ctx context.Context, c *operation.Call, r *adminapi.UnusedRequest) (report adminapi.UnusedReport, info adminapi.Info, err error) {
	if err := usage.CheckWindow(r.Window.Duration()); err != nil {
		return report, info, err
	}
	info, err = h.withUsage(ctx, c, r.ReadOptions, func(history *usage.History) (err error) {
		report, err = history.Unused(ctx, r.Window.Duration())
		return err
	})
	return report, info, err
}

// withUsage calls use with a history that includes the calls that have ended by now.
func (h *Handlers) withUsage(ctx context.Context, c *operation.Call, o adminapi.ReadOptions, use func(*usage.History) error) (info adminapi.Info, err error) {
	missing, err := h.FlushUsage(ctx, c)
	if err != nil {
		return info, err
	}
	if !h.usageReports.Take(ctx, maxUsageReports) {
		return info, fault.New(fault.Overloaded, "this node is busy with other usage reports").After(time.Second)
	}
	defer h.usageReports.Release()
	if len(missing) == 0 { // a weaker read could lack what the nodes have just committed
		o.Consistency, o.MaxStaleness = adminapi.Linearizable, 0
	}
	view, info, err := c.View(ctx, o, adminapi.Linearizable)
	if err != nil {
		return info, err
	}
	defer view.Close()
	return info, use(h.UsageHistory(ctx, c, view, missing))
}

// FlushUsage makes all nodes commit their counts, and returns the nodes that did not.
func (h *Handlers) FlushUsage(ctx context.Context, c *operation.Call) (missing []string, err error) {
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Any)
	if err != nil {
		return nil, err
	}
	defer view.Close()
	nodes, err := operation.NodeNames(view)
	if err != nil {
		return nil, err
	}
	for _, flushed := range operation.QueryNodes(ctx, nodes, h.Nodes.FlushUsage) {
		if !flushed.Value {
			missing = append(missing, flushed.Node)
		}
	}
	return missing, nil
}

// UsageHistory returns the usage in view that the caller is allowed to read. missing is from FlushUsage.
func (h *Handlers) UsageHistory(ctx context.Context, c *operation.Call, view *fsm.View, missing []string) *usage.History {
	listings, _ := h.Names.Catalog.Current(ctx) // a stale catalog is sufficient
	return &usage.History{
		View: view, Now: c.Now(), Missing: missing, Catalog: listings, Issuers: h.Names.Issuers, OpenIssuers: h.Names.OpenIssuers, Binder: h.Names.Binder,
		Sees: func(kind record.PatternKind, name string) bool { return seesUsage(c, kind, name) }, SeesUsers: c.CheckReadsUsers() == nil,
	}
}

// seesUsage implements usage.History.Sees.
func seesUsage(c *operation.Call, kind record.PatternKind, name string) bool {
	switch kind {
	case record.PatternToken:
		return c.CanSeeToken(name)
	case record.PatternRole:
		return c.CanSeeRule(operation.RoleNamed(name))
	}
	return c.AllowedAny(record.Pattern{What: kind, Name: name}, adminapi.OpUsageReport)
}
