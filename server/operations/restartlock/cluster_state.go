package restartlock

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A Cluster is the subset of [adminapi.Client] that the restart lock needs.
type Cluster interface {
	Status(context.Context, *adminapi.StatusRequest) (adminapi.Status, adminapi.Info, error)
	ClusterStatus(context.Context, *adminapi.ClusterStatusRequest) (adminapi.ClusterStatus, adminapi.Info, error)
	Entries(context.Context, *adminapi.EntriesRequest) (adminapi.Page[adminapi.Entry], adminapi.Info, error)
	Register(context.Context, *adminapi.RegisterRequest) (adminapi.Receipt, adminapi.Info, error)
	Unregister(context.Context, *adminapi.UnregisterRequest) (adminapi.Receipt, adminapi.Info, error)
}

// A clusterState is a snapshot of the locks and the members.
type clusterState struct {
	entries map[string]lockEntry // by key
	index   uint64               // log index that covers everything committed before the snapshot
	members []adminapi.Member    // Serving is true only for members that are also ready
}

// readClusterState takes a snapshot of the cluster. It reads the locks before the members, so that
// any node whose lock is absent was already back when the members were read. It fails if there is
// no leader.
func readClusterState(ctx context.Context, c Cluster) (clusterState, error) {
	turns, index, err := readEntries(ctx, c, adminapi.Linearizable)
	if err != nil {
		return clusterState{}, err
	}
	status, _, err := c.Status(ctx, &adminapi.StatusRequest{Consistency: adminapi.Linearizable})
	if err != nil {
		return clusterState{}, err
	}
	if err := checkVersion(ctx, c, &status); err != nil {
		return clusterState{}, err
	}
	all, _, err := c.ClusterStatus(ctx, &adminapi.ClusterStatusRequest{})
	for _, told := range all.Members {
		for i := range status.Members {
			if m := &status.Members[i]; m.Node == told.Node && m.Reachable && (told.State == adminapi.MemberNotReady || told.State == adminapi.MemberUnreachable) {
				m.Serving, m.Problem = false, told.Detail
			}
		}
	}
	return clusterState{turns, index, status.Members}, err
}

// checkVersion returns an error if a node would not serve after it restarts with this binary.
func checkVersion(ctx context.Context, c Cluster, s *adminapi.Status) error {
	if s.ClusterVersion >= fsm.MinVersion {
		return nil
	}
	holds, _, err := c.Entries(ctx, &adminapi.EntriesRequest{Type: record.TypeResource.String(), Prefix: record.VersionHoldKey, Limit: 1})
	if err != nil {
		return err
	}
	b := fsm.VersionBlock{Version: s.ClusterVersion, Held: len(holds.Items) > 0 && holds.Items[0].Key == record.VersionHoldKey}
	for _, m := range s.Members {
		switch {
		case m.Former:
		case m.Supports == 0:
			b.Absent = append(b.Absent, m.Node)
		case m.Supports < fsm.MinVersion:
			b.Older = append(b.Older, m.Node)
		}
	}
	if why := b.BelowMinVersion(); why != "" {
		return fault.New(fault.Unsupported, "cannot restart a node with this release: %s", why)
	}
	return fault.New(fault.Unavailable, "the cluster has not reached version %d yet", fsm.MinVersion)
}

func readEntries(ctx context.Context, c Cluster, consistency adminapi.Consistency) (map[string]lockEntry, uint64, error) {
	page, info, err := c.Entries(ctx, &adminapi.EntriesRequest{
		Consistency: consistency, Type: entryType.String(), Prefix: key, Limit: maxEntries,
	})
	turns := make(map[string]lockEntry)
	for _, e := range page.Items {
		if isLockKey(e.Key) {
			turns[e.Key] = parseEntry(e)
		}
	}
	return turns, info.Index, err
}

func isLockKey(k string) bool { return k == key || strings.HasPrefix(k, missedKeyPrefix) }

// notReadyReason returns why m is not ready for another node to restart, or "" if it is. m must
// have applied the log up to index.
func notReadyReason(m adminapi.Member, index uint64) string {
	switch {
	case unavailableReason(m) != "":
		return unavailableReason(m)
	case m.Applied < index:
		return m.Node + " has not caught up"
	case !m.Voter && !m.Replica:
		return m.Node + " is not a voter yet"
	}
	return ""
}

// alarmMessages returns the alarm messages for all entries, sorted.
func alarmMessages(turns map[string]lockEntry, members []adminapi.Member, now time.Time) (all []string) {
	for _, t := range turns {
		if trouble := t.alarmMessage(members, now); trouble != "" {
			all = append(all, trouble)
		}
	}
	slices.Sort(all)
	return all
}
