package upstreams

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/homes"
)

// A homeChange is a write that can give a stdio server another home, or move it away from its files. The state
// machine protects the private homes. Only the nodes know the other homes, which depend on their commands.
type homeChange struct {
	h    *Handlers
	call *operation.Call
	view *fsm.View

	old, next *record.Upstream
	shared    record.Files // the binding of the whole upstream

	locations []operation.NodeResponse[homes.Location] // see locate
}

// checkHome rejects put if the server would lose sight of its data, unless r decides that. If the upstream begins to
// keep files that it already has, checkHome binds it to their node.
func (h *Handlers) checkHome(ctx context.Context, c *operation.Call, r *adminapi.PutUpstreamRequest, put *fsm.PutUpstream) error {
	next := &put.Upstream
	if next.Transport != record.TransportStdio && r.IfMatch == 0 && r.FilesNode == "" {
		return nil
	}
	change, err := h.newHomeChange(ctx, c, next.Alias)
	if err != nil {
		return err
	}
	defer change.view.Close()
	if change.old.Revision != put.IfRevision { // the state machine reports a conflict, or an earlier result
		return nil
	}
	if next.Package != nil { // the trial has yet to select them
		next = new(*next)
		next.Locks = change.old.Locks
	}
	change.next = next

	if err := change.checkFailover(r); err != nil {
		return err
	}
	if r.Home != adminapi.HomePrivate {
		if err := change.checkSameHome(ctx); err != nil {
			return err
		}
	}
	put.Bind, err = change.nodeToBind(ctx, r.FilesNode)
	if put.Bind != "" {
		r.NewRevision = true // the settings can be unchanged
	}
	return err
}

// newHomeChange reads the stored upstream. The caller must close the view.
func (h *Handlers) newHomeChange(ctx context.Context, c *operation.Call, alias string) (*homeChange, error) {
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return nil, err
	}
	old, err := operation.Optional(view.Upstream(0, alias))
	if err != nil {
		view.Close()
		return nil, err
	}
	shared, err := view.Files(0, alias, record.SharedFiles)
	if err != nil {
		view.Close()
		return nil, err
	}
	return &homeChange{h: h, call: c, view: view, old: &old, shared: shared}, nil
}

// checkFailover rejects a write that lets a server start on a node without its files, unless r asks for that.
func (c *homeChange) checkFailover(r *adminapi.PutUpstreamRequest) error {
	old, next := c.old, c.next
	plan := objects.PlanOf(c.call)
	isRevert := plan != nil && plan.Reverts != ""
	if r.Files == record.FilesDiscard && !isRevert {
		return nil
	}
	unbinds := old.Files == record.FilesKeep && next.Files == record.FilesDiscard && c.shared.Node != "" && !c.shared.Home
	beginsToMove := old.HasUntrackedFiles() && next.MovesOnFailure() && !old.MovesOnFailure() && r.Home != adminapi.HomePrivate
	if !unbinds && !beginsToMove {
		return nil
	}
	return fault.New(fault.Conflict, "cannot change upstream %s: it could then start on a node that lacks its files", next.Alias).
		WithHint("if its paths are on network storage or hold nothing to keep, make the change with mcpraft upstreams set %s --local-files discard "+
			"(files: discard in a document)", next.Alias).
		AtField("files")
}

// checkSameHome rejects a write after which the server has another home on any node, or after which separate users
// would still share a home.
func (c *homeChange) checkSameHome(ctx context.Context) error {
	old, next := c.old, c.next
	keepsNothing := old.Files == record.FilesDiscard && !old.NodeHome
	returnsToClient := c.h.Laptop && next.Transport == record.TransportClient // which has the same home as the node
	if old.Transport != record.TransportStdio || keepsNothing || returnsToClient {
		return nil
	}
	sameProgram := next.Transport == old.Transport && next.Program() == old.Program()
	sameKind := next.UsesNodeHome() == old.UsesNodeHome()
	separatesUsers := old.UsesNodeHome() && next.UsesNodeHome() && old.SharesProcess() && !next.SharesProcess()
	if sameProgram && sameKind && !separatesUsers {
		return nil
	}
	if err := c.locate(ctx); err != nil {
		return err
	}
	if separatesUsers {
		where := c.describeHomes(func(l homes.Location) bool { return l.OldHome != "" })
		return fault.New(fault.Conflict, "cannot give each user of %s a process: all users have their files in %s", next.Alias, cmp.Or(where, "one home")).
			WithHint("to give each user an empty, private home, add --home private (home: private in a document); "+
				"to continue sharing the process and its files, run: %s", c.stayCommand()).
			AtField("home")
	}
	lost := c.lostHomes()
	if len(c.locations) == 0 && old.HasUntrackedFiles() { // the command can return
		lost = "the node's home"
	}
	if lost == "" {
		return nil
	}
	stay := "to continue using the files, add --home node (home: node)"
	if !sameProgram {
		stay = "to continue using the files, change the program of upstreams.commands." + old.Command + " instead, or set the same HOME in the new command"
	}
	return fault.New(fault.Conflict, "cannot change the home of %s: it would no longer find its files in %s", next.Alias, lost).
		WithHint("to start without them, add --home private (home: private in a document); %s", stay).
		AtField("home")
}

// locate asks each member that has the old command where it runs the upstream. It asks only once.
func (c *homeChange) locate(ctx context.Context) error {
	if c.locations != nil {
		return nil
	}
	var nodes []string
	for m, err := range c.view.Members() {
		if err != nil {
			return err
		}
		if m.Offers(c.old.Command) {
			nodes = append(nodes, m.Node)
		}
	}
	change := homes.Change{Old: *c.old, Next: *c.next}
	c.locations = operation.QueryNodes(ctx, nodes, func(ctx context.Context, node string) (homes.Location, error) {
		return c.h.Upstreams.LocateHome(ctx, node, change)
	})
	return nil
}

// lostHomes describes the homes that the server would leave, or returns "". A node that has not responded counts if
// the upstream uses that node's home, or is bound to that node.
func (c *homeChange) lostHomes() string {
	lost := c.describeHomes(func(l homes.Location) bool { return l.OldHome != "" && l.OldHome != l.NextHome })
	if lost != "" {
		return lost
	}
	for _, response := range c.locations {
		holdsPaths := response.Node == c.shared.Node && len(c.shared.Paths) > 0
		if response.Err != nil && (c.old.UsesNodeHome() || holdsPaths) {
			return "its home on node " + response.Node + ", which did not respond"
		}
	}
	return ""
}

// describeHomes lists the selected old homes with their nodes, or returns "".
func (c *homeChange) describeHomes(selected func(homes.Location) bool) string {
	seesPaths := c.call.AllowedAny(operation.UpstreamNamed(c.old.Alias), adminapi.OpFiles)
	var dirs []string
	nodes := make(map[string][]string)
	for _, response := range c.locations {
		if response.Err != nil || !selected(response.Value) {
			continue
		}
		dir := "its home"
		if seesPaths {
			dir = response.Value.OldHome
		}
		if !slices.Contains(dirs, dir) {
			dirs = append(dirs, dir)
		}
		nodes[dir] = append(nodes[dir], response.Node)
	}
	var list []string
	for _, dir := range dirs {
		list = append(list, dir+" on "+strings.Join(nodes[dir], ", "))
	}
	return strings.Join(list, " or ")
}

// nodeToBind returns the node that has the files which the upstream begins to keep, or "" if it needs no new binding.
// chosen is the node that the request names, or "".
func (c *homeChange) nodeToBind(ctx context.Context, chosen string) (string, error) {
	if chosen != "" {
		return c.checkChosenNode(chosen)
	}
	old, next := c.old, c.next
	beginsToKeep := old.UsesNodeHome() && old.Files != record.FilesKeep
	returnsToNodeHome := old.Transport == record.TransportStdio && !old.UsesNodeHome() && next.NodeHome
	canBind := next.Files == record.FilesKeep && c.shared.Node == "" && c.view.Meta().ClusterVersion >= fsm.NodeHomesSince
	if !canBind || !beginsToKeep && !returnsToNodeHome {
		return "", nil
	}
	if err := c.locate(ctx); err != nil {
		return "", err
	}
	var candidates []string
	for _, response := range c.locations {
		if response.Value.Binds || response.Err != nil && next.NodeHome {
			candidates = append(candidates, response.Node)
		}
	}
	if len(candidates) == 0 {
		return "", nil
	}
	if len(c.locations) == 1 {
		return candidates[0], nil
	}
	if beginsToKeep && old.SharesProcess() {
		node, err := c.latestNode()
		if err != nil || slices.Contains(candidates, node) {
			return node, err
		}
	}
	return "", fault.New(fault.Conflict, "cannot keep the files of %s: they can be on any of the nodes %s", next.Alias, strings.Join(candidates, ", ")).
		WithHint("collect them on one node, and name it with --files-node NODE (files_node in a document)").
		AtField("files_node")
}

func (c *homeChange) checkChosenNode(node string) (string, error) {
	alias := c.next.Alias
	if c.next.Files != record.FilesKeep {
		return "", fault.InvalidField("files_node", "needs files: keep").WithHint("add --local-files keep")
	}
	if c.shared.Node == node {
		return "", nil
	}
	if c.shared.Node != "" {
		return "", fault.New(fault.Conflict, "cannot bind %s to node %.64s: its files are on node %s", alias, node, c.shared.Node).
			WithHint("omit --files-node (files_node in a document); to move or unbind the files, see: mcpraft upstreams files --help").
			AtField("files_node")
	}
	nodes, err := operation.NodeNames(c.view)
	if err != nil {
		return "", err
	}
	if !slices.Contains(nodes, node) {
		return "", fault.InvalidValue("files_node", "%.64q: must be a member", node).WithHint("to list the members, run: mcpraft cluster members")
	}
	return node, nil
}

// latestNode returns the node on which the shared processes run, or last ran. It returns "" unless that is one node.
func (c *homeChange) latestNode() (string, error) {
	var nodes []string
	for claim, err := range c.view.Claims(record.ChildClaim(c.old.Alias, "")) {
		if err != nil {
			return "", err
		}
		if _, slot, ok := record.ParseChildClaim(claim.Name); ok && record.SharedSlot(slot) {
			nodes = append(nodes, claim.Node)
		}
	}
	if len(nodes) == 0 {
		moves, err := c.view.Moves(0, c.old.Alias)
		if err != nil {
			return "", err
		}
		for _, vacated := range moves.Vacated {
			nodes = append(nodes, vacated.Node)
		}
	}
	if len(slices.Compact(nodes)) != 1 {
		return "", nil
	}
	return nodes[0], nil
}

func (c *homeChange) stayCommand() string { return stayCommand(c.old) + c.forceFlag() }

// forceFlag returns the flag that a command needs if files declare the upstream.
func (c *homeChange) forceFlag() string {
	owned, _ := c.view.Ownership(0, record.ObjectID{Kind: record.KindUpstream, Name: c.old.Alias}) // on error, the command asks for the flag
	if owned.Owner == "" {
		return ""
	}
	return " --force"
}
