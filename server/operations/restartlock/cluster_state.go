package restartlock

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A Cluster is the subset of [adminapi.Client] that the restart lock needs. Release 0.1
// supports every method except ClusterStatus.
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
	status, _, err := c.Status(ctx, &adminapi.StatusRequest{})
	if err != nil {
		return clusterState{}, err
	}
	all, _, err := c.ClusterStatus(ctx, &adminapi.ClusterStatusRequest{})
	if fault.Of(err) == fault.NotFound { // a node of release 0.1 knows only its own readiness
		own := make([]*adminapi.Status, len(status.Members))
		if i := slices.IndexFunc(status.Members, func(m adminapi.Member) bool { return m.Node == status.Node && !m.Former }); i >= 0 {
			own[i] = &status
		}
		all, err = adminapi.ClusterStatusOf(status, "", own, 0), nil
	}
	for _, told := range all.Members {
		for i := range status.Members {
			if m := &status.Members[i]; m.Node == told.Node && m.Reachable && (told.State == adminapi.MemberNotReady || told.State == adminapi.MemberUnreachable) {
				m.Serving, m.Problem = false, told.Detail
			}
		}
	}
	return clusterState{turns, index, status.Members}, err
}

func readEntries(ctx context.Context, c Cluster, consistency adminapi.Consistency) (map[string]lockEntry, uint64, error) {
	page, info, err := c.Entries(ctx, &adminapi.EntriesRequest{
		ReadOptions: adminapi.ReadOptions{Consistency: consistency}, Type: entryType.String(), Prefix: key, Limit: maxEntries,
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

// Trouble returns the messages that the restart alarm would contain, for a cluster whose nodes are
// too old to raise it. It returns nothing if the locks cannot be read.
func Trouble(ctx context.Context, c Cluster, members []adminapi.Member) []string {
	turns, _, _ := readEntries(ctx, c, adminapi.Any)
	return alarmMessages(turns, members, time.Now())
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
