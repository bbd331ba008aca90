package homes

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"io/fs"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
)

// A restore of the cluster marks every home as record.Files.Recovered. The mark ends in one of these ways:
//
//   - The home's node has it, and confirms that.
//   - Another node has a later copy, to which the home is then bound.
//   - The home's node restores the archive.
//   - The restore ran on a new machine, the home's node stays away, and another node adopts the home: it restores the
//     archive.
//
// A home without the mark is never restored automatically.

const (
	// AdoptionDelay is the time that the former nodes have to join a cluster that was restored on a new machine.
	AdoptionDelay = 20 * time.Second

	// returnWorkers is the number of homes that a node restores at a time for calls, and again in the background.
	returnWorkers = 4

	maxReturnPause = time.Minute      // between two attempts to restore the homes that have failed
	findTimeout    = 10 * time.Second // for all nodes to report a later copy
	returnPoll     = 100 * time.Millisecond
)

// opFind asks whether a node has a copy of a home that is later than the binding.
var opFind = peer.Op[record.Files, bool](peerop.HomeFind)

// HasAny reports whether a node with the sandbox directory dir has files of stdio servers.
func HasAny(dir string) bool {
	markers, _ := fs.Glob(os.DirFS(dir), "files/*/*"+markerSuffix) // the pattern is valid
	return len(markers) > 0
}

// Has reports whether a node with the sandbox directory dir has the home of f, and would serve it.
func Has(dir string, f *record.Files) bool {
	s := Store{c: Config{Dir: dir}}
	return s.holds(f.ID) && !HasOlder(dir, f)
}

// HasOlder reports whether a node with the sandbox directory dir would set its home aside for the archive of f.
func HasOlder(dir string, f *record.Files) bool {
	s := Store{c: Config{Dir: dir}}
	m, _ := readMarker(s.path(f.ID)) // the start of a process reports the error
	return m.predatesArchive(f)
}

// RunReturns brings back the homes after a restore of the cluster, until ctx is done.
func (s *Store) RunReturns(ctx context.Context) error {
	crew, ctx := supervise.NewCrew(ctx)
	defer crew.Stop()
	for range returnWorkers {
		crew.Go(func() { s.returnCalledHomes(ctx) })
	}
	retry := wait.Backoff{Min: scanPause, Max: maxReturnPause}
	for {
		pause := scanPause
		survey, err := s.surveyReturns(ctx)
		if err == nil && !survey.pending {
			<-ctx.Done() // only a restore marks homes, and it stops the nodes
			return ctx.Err()
		}
		if err == nil {
			s.returnAll(ctx, survey.missing)
		}
		if len(survey.missing) > 0 && s.returns.delayHasPassed() {
			pause = retry.Next()
		}
		if err := wait.Sleep(ctx, pause); err != nil {
			return err
		}
	}
}

func (s *Store) returnCalledHomes(ctx context.Context) {
	for {
		select {
		case k := <-s.returns.called:
			s.returns.run(k, true, func() error { return s.returnHome(ctx, k, true) })
		case <-ctx.Done():
			return
		}
	}
}

// A returnSurvey lists the work of this node.
type returnSurvey struct {
	pending bool  // this node has work now, or may get some
	missing []key // the homes that this node must try to bring back
}

// surveyReturns confirms the marked homes that this node has, and finds those that it must bring back.
func (s *Store) surveyReturns(ctx context.Context) (survey returnSurvey, err error) {
	view, _, err := s.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Linearizable})
	if err != nil {
		return survey, err
	}
	defer view.Close()
	started := make(map[string]record.LogTime)
	for m, err := range view.Members() {
		if err != nil {
			return survey, err
		}
		started[m.Node] = m.Started
	}
	var present []string
	var foreign []key
	awaited := make(map[key]string)
	var restoredAt record.LogTime
	oldestConfirmed := view.Meta().LogTime
	for f, err := range view.AllFiles(0, "", "") {
		if err != nil {
			return survey, err
		}
		restoredAt = max(restoredAt, f.Recovered.At)
		switch {
		case !f.Home:
		case f.Recovered.IsZero():
			oldestConfirmed = min(oldestConfirmed, f.Since)
		case f.Node == s.c.Self && s.hasSurvived(&f):
			oldestConfirmed = min(oldestConfirmed, f.Since)
			present = append(present, fsm.FilesKey(f.ID.Alias, f.ID.Owner()))
		case f.Node == s.c.Self:
			survey.missing = append(survey.missing, keyOf(f.ID))
			awaited[keyOf(f.ID)] = f.Node
		case f.Recovered.NewMachine && started[f.Node] < f.Recovered.At:
			foreign = append(foreign, keyOf(f.ID))
			awaited[keyOf(f.ID)] = f.Node
		}
	}

	// A home that was bound before the restore and is confirmed shows that the former machines still exist.
	formerNodesExist := oldestConfirmed < restoredAt
	if formerNodesExist {
		maps.DeleteFunc(awaited, func(_ key, node string) bool { return node != s.c.Self })
	}
	s.returns.recordSurvey(awaited, formerNodesExist)
	mayAdopt := !formerNodesExist && len(foreign) > 0
	survey.pending = mayAdopt || len(survey.missing) > 0
	if mayAdopt && s.returns.delayHasPassed() {
		survey.missing = append(survey.missing, foreign...)
	}
	for batch := range slices.Chunk(present, fsm.MaxBatchItems) {
		if _, err := s.propose(ctx, record.FilesID{}, &fsm.RecoverHomes{Node: s.c.Self, Present: batch}); err != nil {
			return survey, err
		}
	}
	return survey, nil
}

// hasSurvived reports whether this node has had the home of f since before the restore.
func (s *Store) hasSurvived(f *record.Files) bool {
	if !s.holds(f.ID) {
		return false
	}
	m, _ := readMarker(s.path(f.ID)) // the start of a process reports the error
	return m.Received < f.Recovered.At && !m.predatesArchive(f)
}

// returnAll tries to bring back each of the given homes.
func (s *Store) returnAll(ctx context.Context, missing []key) {
	queue := make(chan key)
	var crew supervise.Crew
	for range returnWorkers {
		crew.Go(func() {
			for k := range queue {
				s.returns.run(k, false, func() error { return s.returnHome(ctx, k, false) })
			}
		})
	}
	for _, k := range missing {
		select {
		case queue <- k:
		case <-ctx.Done():
		}
	}
	close(queue)
	crew.Wait()
	count, example := s.returns.failuresAmong(missing)
	if count > 0 && ctx.Err() == nil {
		s.c.Logger.Warn("cannot bring back homes after the restore of the cluster", "homes", count, "error", example)
	}
}

// returnHome brings back the home k, if that is the task of this node. A node adopts a called home itself.
func (s *Store) returnHome(ctx context.Context, k key, called bool) error {
	view, _, err := s.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return err
	}
	f, err := view.Files(0, k.alias, k.owner)
	var place homePlace
	if err == nil {
		place, err = s.placeOf(view, &f)
	}
	view.Close()
	if err != nil || f.Recovered.IsZero() || !f.Transfer.ID.IsZero() {
		return err
	}
	t := Transfer{ID: f.ID, From: f.Node, To: s.c.Self}
	switch {
	case f.Node == s.c.Self:
	case !place.nodeIsLost || !s.returns.delayHasPassed():
		return nil
	case len(place.adopters) == 0:
		return transferError("restore", t, fault.New(fault.Precondition, "no node has both its command and the paths that all users share").
			WithHint("add the command to upstreams.commands, or put the paths on a node and run: mcpraft upstreams files %s --id shared --to NODE", k.alias))
	case called && slices.Contains(place.adopters, s.c.Self):
	case preferredNode(k, place.adopters) != s.c.Self:
		return nil
	}
	return transferError("restore", t, s.findOrRestore(ctx, t, &f, place.joined))
}

// findOrRestore binds the home of f to the node that has it, or restores its archive on this node.
func (s *Store) findOrRestore(ctx context.Context, t Transfer, f *record.Files, joined []string) error {
	if f.Node == s.c.Self && s.hasSurvived(f) {
		return nil // the next survey confirms it
	}
	s.disk.acquire()
	err := s.settle(ctx, f.ID) // sets aside a home that predates the archive
	s.disk.release()
	if err != nil {
		return err
	}
	holder, err := s.findLaterCopy(ctx, f, joined)
	if err != nil {
		return err
	}
	if holder != "" {
		_, err := s.propose(ctx, f.ID, &fsm.MoveFiles{ID: f.ID, From: f.Node, To: holder})
		return err
	}
	switch {
	case f.Archive.ID.IsZero():
	case len(f.Paths) > 0:
		return fault.New(fault.Precondition, "only the home has an archive, and not the paths outside it").
			WithHint("put your own copy of those paths on a node, and run: mcpraft upstreams files %s --id shared --restore --to NODE", f.ID.Alias)
	case f.Recovered.Uncertain:
		return fault.New(fault.Precondition, "it may have been moved or discarded after the restored point").
			WithHint("start all former nodes; if none has it, run: mcpraft upstreams files --node %s --restore", f.Node)
	}
	_, err = s.restore(ctx, t)
	return err
}

// findLaterCopy returns the node that has received or created the home of f after its binding, or "". Such a copy
// exists if the restore did not know about a move.
func (s *Store) findLaterCopy(ctx context.Context, f *record.Files, nodes []string) (string, error) {
	if s.hasLaterCopy(f) {
		return s.c.Self, nil
	}
	ctx, cancel := context.WithTimeout(ctx, findTimeout)
	defer cancel()
	question := record.Files{ID: f.ID, Since: f.Since}
	var silent error
	for _, node := range nodes {
		if node == s.c.Self {
			continue
		}
		found, err := opFind.Call(ctx, s.node, node, question)
		if found {
			return node, nil
		}
		if err != nil {
			silent = fault.New(fault.Precondition, "node %s may have a later copy, but does not respond", node).
				WithHint("start that node, or run: mcpraft upstreams files --node %s --restore", f.Node)
		}
	}
	return "", silent
}

func (s *Store) serveFind(_ context.Context, _ peer.From, f record.Files) (bool, error) {
	if err := f.ID.Validate(); err != nil {
		return false, err
	}
	return s.hasLaterCopy(&f), nil
}

func (s *Store) hasLaterCopy(f *record.Files) bool {
	if s.c.Dir == "" || !s.holds(f.ID) {
		return false
	}
	m, err := readMarker(s.path(f.ID))
	return err == nil && max(m.Created, m.Received) > f.Since && hasFiles(s.path(f.ID))
}

// A homePlace lists the nodes that matter for a marked home.
type homePlace struct {
	joined     []string // the members that have started since the restore
	adopters   []string // those that can serve the home
	nodeIsLost bool     // the home's node has not joined, and its machine counts as gone
}

func (s *Store) placeOf(view *fsm.View, f *record.Files) (place homePlace, err error) {
	u, err := view.Upstream(0, f.ID.Alias)
	if err != nil {
		return place, err
	}
	shared, err := view.Files(0, f.ID.Alias, record.SharedFiles)
	if err != nil {
		return place, err
	}
	need := u.Requirement()
	need.Installation = "" // every node installs the package in time
	var unable []string
	for m, err := range view.Members() {
		if err != nil {
			return place, err
		}
		if m.Started < f.Recovered.At {
			continue
		}
		place.joined = append(place.joined, m.Node)
		hasSharedPaths := f.ID.Shared() || shared.Node == "" || shared.Node == m.Node
		switch {
		case !hasSharedPaths:
		case need.MetBy(&m):
			place.adopters = append(place.adopters, m.Node)
		default:
			unable = append(unable, m.Node)
		}
	}
	if len(place.adopters) == 0 && u.Disabled { // its command can be gone permanently
		place.adopters = unable
	}
	place.nodeIsLost = f.Recovered.NewMachine && !slices.Contains(place.joined, f.Node) && !s.returns.formerNodesExist()
	return place, nil
}

// preferredNode spreads homes over nodes by rendezvous hashing, so that all nodes choose alike.
func preferredNode(k key, nodes []string) string {
	weight := func(node string) []byte {
		sum := sha256.Sum256([]byte(node + "/" + k.alias + "/" + k.owner))
		return sum[:]
	}
	return slices.MaxFunc(nodes, func(a, b string) int { return bytes.Compare(weight(a), weight(b)) })
}

// checkReturned returns ErrElsewhere while this node brings back the home of f, or the reason why it cannot.
func (s *Store) checkReturned(f *record.Files) error {
	if f.Recovered.IsZero() || f.Node != s.c.Self || s.holds(f.ID) {
		return nil
	}
	if failure := s.returns.request(keyOf(f.ID)); failure != nil {
		return notReturnedError(f, failure)
	}
	return ErrElsewhere
}

// AwaitReturn waits while this node adopts the home of the process in slot. It returns an error if that has failed.
func (s *Store) AwaitReturn(ctx context.Context, alias, slot string) error {
	k := keyOfSlot(alias, slot)
	for {
		f, _ := s.binding(k) // as in Shared
		if !f.Recovered.NewMachine || !s.canAdopt(ctx, &f) {
			return nil
		}
		if failure := s.returns.request(k); failure != nil {
			return notReturnedError(&f, failure)
		}
		if wait.Sleep(ctx, returnPoll) != nil {
			return context.Cause(ctx)
		}
	}
}

func (s *Store) canAdopt(ctx context.Context, f *record.Files) bool {
	view, _, err := s.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return false
	}
	defer view.Close()
	place, err := s.placeOf(view, f)
	return err == nil && f.Node != s.c.Self && place.nodeIsLost && slices.Contains(place.adopters, s.c.Self)
}

// notReturnedError returns the error for a client. It omits the reasons that can name a path or the destination.
func notReturnedError(f *record.Files, failure error) error {
	reason := "its archive cannot be restored"
	cause := fault.As(errors.Unwrap(failure))
	if cause != nil && slices.Contains([]fault.Kind{fault.NotFound, fault.Precondition, fault.Quota}, cause.Kind) && len(f.Paths) == 0 {
		reason = cause.Message
	}
	return fault.New(fault.Unavailable, "upstream %q: the home has not returned since the cluster was restored: %s", f.ID.Alias, reason).
		WithHint("the request did not run; for the next step, an administrator can run: mcpraft status")
}
