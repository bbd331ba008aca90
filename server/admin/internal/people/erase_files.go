package people

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/homes"
)

// FileReports queries any member about the files of stdio servers.
type FileReports interface {
	Files(ctx context.Context, node string, q homes.Query) (homes.Report, error)
}

// checkNoFiles rejects the erasure of a person who has files. The error names one command for each of the person's IDs.
func (held *holdings) checkNoFiles() error {
	copies, err := held.findUnusedCopies()
	if err != nil {
		return err
	}
	all := slices.Concat(held.report.Homes, copies)
	if len(all) == 0 {
		return nil
	}
	var servers, commands []string
	for _, home := range all {
		server := home.Upstream
		if !held.Call.CanSeeServer(server) {
			server = "another server"
		}
		if !slices.Contains(servers, server) {
			servers = append(servers, server)
		}
		if !slices.Contains(commands, home.Discard) {
			commands = append(commands, home.Discard)
		}
	}
	return fault.New(fault.Conflict, "cannot erase the user: the user has files at %s", operation.AbbreviateList(servers)).
		WithDetail(adminapi.DetailHomes, strconv.Itoa(len(all))).
		WithHint("nothing was erased; to delete the files permanently, first run: %s", strings.Join(commands, " && "))
}

// findUnusedCopies returns the person's homes that no binding names. A node that does not respond delays no erasure,
// and reports its copies when it returns.
func (held *holdings) findUnusedCopies() ([]adminapi.UserHome, error) {
	view, _, err := held.Call.View(held.Ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return nil, err
	}
	defer view.Close()
	if view.Meta().ClusterVersion < fsm.HomeArchivesSince { // no command could discard them
		return nil, nil
	}
	nodes, err := operation.NodeNames(view)
	if err != nil {
		return nil, err
	}
	var copies []adminapi.UserHome
	for u, err := range view.Upstreams(0, "") {
		if err != nil {
			return nil, err
		}
		if u.Files == "" {
			continue
		}
		query := homes.Query{Alias: u.Alias, Unused: true}
		reports := operation.QueryNodes(held.Ctx, nodes, func(ctx context.Context, node string) (homes.Report, error) {
			return held.handlers.Files.Files(ctx, node, query)
		})
		nodes = nil // only those that have responded, so that each other node costs one timeout
		for _, report := range reports {
			if report.Err != nil {
				continue
			}
			nodes = append(nodes, report.Node)
			for _, files := range report.Value.Unused {
				if held.hasID(files.ID.User) {
					copies = append(copies, adminapi.UserHome{Upstream: u.Alias, Node: report.Node, Discard: held.discardCommand(files.ID.User)})
				}
			}
		}
	}
	return copies, nil
}

// hasID reports whether id is one of the person's IDs.
func (held *holdings) hasID(id record.Principal) bool {
	return id == held.user.Principal || slices.ContainsFunc(held.former, func(u record.User) bool { return u.Principal == id })
}
