package cluster

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/operations/certexpiry"

	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func (h *Handlers) status(ctx context.Context, c *operation.Call, r *adminapi.StatusRequest) (adminapi.Status, adminapi.Info, error) {
	status, info, err := h.localStatus(ctx, c, r.ReadOptions)
	if err == nil && !r.Alone {
		status.Members, err = h.Membership.Members(ctx)
	}
	return status, info, err
}

// localStatus returns this node's status without the members.
func (h *Handlers) localStatus(ctx context.Context, c *operation.Call, o adminapi.ReadOptions) (adminapi.Status, adminapi.Info, error) {
	view, info, err := c.View(ctx, o, adminapi.Any)
	if err != nil {
		return adminapi.Status{}, info, err
	}
	defer view.Close()
	status := h.Observer.Status()
	meta := view.Meta()
	status.ClusterID = meta.ClusterID.String()
	status.ClusterName = meta.ClusterName
	status.ClusterVersion = meta.ClusterVersion
	status.Applied = meta.Index
	status.Revision = meta.Revision
	status.LogTime = adminapi.TimeOf(meta.LogTime.Time())
	status.Digest = meta.Digest.String()
	status.Staleness = info.Staleness
	status.Checks = h.Observer.Checks(ProbeSynced)
	status.Ready = passed(status.Checks)
	status.Sessions, err = view.SessionCount(0)
	return status, info, err
}

func (h *Handlers) digest(ctx context.Context, c *operation.Call, r *adminapi.DigestRequest) (adminapi.Digest, adminapi.Info, error) {
	view, info, err := c.View(ctx, r.ReadOptions, adminapi.Any)
	if err != nil {
		return adminapi.Digest{}, info, err
	}
	defer view.Close()
	meta := view.Meta()
	return adminapi.Digest{
		Node:    h.Node,
		Index:   meta.Index,
		Digest:  meta.Digest.String(),
		Checked: meta.CheckedIndex,
		Since:   meta.SinceCheck,
		Checks:  h.Observer.DigestChecks(),
	}, info, nil
}

func (h *Handlers) workers(ctx context.Context, c *operation.Call, r *adminapi.WorkersRequest) (adminapi.Worker, adminapi.Info, error) {
	view, info, err := c.View(ctx, r.ReadOptions, adminapi.Any)
	if err != nil {
		return adminapi.Worker{}, info, err
	}
	view.Close()
	return h.Observer.Workers(), info, nil
}

func passed(checks []adminapi.Check) bool {
	for _, c := range checks {
		if !c.OK {
			return false
		}
	}
	return true
}

// An Observer reports what this node knows without querying other nodes.
type Observer interface {
	// Status returns the status, except for the members and the fields that come from a state view
	// or from Checks.
	Status() adminapi.Status
	// Checks returns the checks of a health probe: adminapi.Livez, Readyz or Startupz, or
	// ProbeSynced.
	Checks(probe string) []adminapi.Check
	// DigestChecks returns the latest digest checks in the log, oldest first.
	DigestChecks() []adminapi.DigestCheck
	// Workers returns the supervision tree.
	Workers() adminapi.Worker
	// SettingsText returns the configuration with the source of each value, without secrets.
	SettingsText() string
	// Directories describes the SCIM directories.
	Directories(view *fsm.View, withUsers bool) ([]adminapi.DirectoryStatus, error)
	// UpstreamCertificates returns the stored certificates of the enabled upstreams, by alias.
	UpstreamCertificates(ctx context.Context) (map[string][]certexpiry.Certificate, error)
}
