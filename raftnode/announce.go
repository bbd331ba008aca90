package raftnode

import (
	"context"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
)

const (
	announceRetry    = 200 * time.Millisecond
	announceInterval = 5 * time.Second
)

// announce keeps this process registered in the replicated state: its producer stays open and its
// member record stays current. It proposes a command only if something is out of date.
func (n *Node) announce(ctx context.Context) {
	for {
		moved := n.moved.wait()
		pause := announceInterval
		if n.cfg.Sandboxes != nil && n.ClusterVersion() < fsm.MinVersion && len(n.cfg.Sandboxes()) > 0 {
			pause = announceRetry // report them soon after the version rises
		}
		if !n.isMember() {
			pause = announceRetry
		} else if err := n.announceOnce(ctx); err != nil {
			pause = announceRetry
			if ctx.Err() == nil && fault.Of(err) != fault.NoLeader && fault.Of(err) != fault.Timeout {
				n.log.Warn("cannot announce this node to the cluster", "error", err)
			}
		}
		if wait.SleepOr(ctx, pause, moved) != nil {
			return
		}
	}
}

// announceOnce updates the member record and then opens the producer. The order matters: removing
// the record of a previous disk supersedes the producer registered under this node's name,
// regardless of which process opened it.
func (n *Node) announceOnce(ctx context.Context) error {
	if n.serving() != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, announceInterval)
	defer cancel()
	if err := n.holdAfterUpgrade(ctx); err != nil {
		return err
	}
	if err := n.putMember(ctx); err != nil {
		return err
	}
	id, open := n.producer.current()
	if open {
		return nil
	}
	if err := n.proposeInternal(ctx, 0, &fsm.OpenProducer{ID: id, Node: n.cfg.Node}); err != nil {
		return err
	}
	n.producer.opened(id)
	return nil
}

// putMember updates this node's member record if it differs from memberRecord.
func (n *Node) putMember(ctx context.Context) error {
	own := n.memberRecord()
	rec, ok := n.member(own.Node)
	if ok && same(rec, own) {
		return nil
	}
	if ok && rec.Disk != own.Disk {
		// This disk is in the Raft configuration, so the recorded disk is obsolete.
		if err := n.removeMemberRecord(ctx, rec.Node, rec.Disk); err != nil {
			return err
		}
	}
	return n.proposeInternal(ctx, 0, &fsm.PutMember{Member: own})
}

// removeMemberRecord removes the node's member record if the record belongs to the given disk.
func (n *Node) removeMemberRecord(ctx context.Context, node string, disk record.ID) error {
	err := n.proposeInternal(ctx, 0, &fsm.RemoveMember{Node: node, Disk: disk})
	if k := fault.Of(err); k == fault.NotFound || k == fault.Conflict {
		return nil // there is no record, or it belongs to another disk
	}
	return err
}

// handleProducerRejection switches to a new producer if the state machine no longer has id open.
// That happens when the producer was closed after a very long pause.
func (n *Node) handleProducerRejection(id record.ID) {
	if view, err := n.fsm.View(); err == nil {
		defer view.Close()
		for p, err := range view.Producers() {
			if err == nil && p.ID == id && p.Superseded == 0 {
				return // the producer is open; only that sequence number was rejected
			}
		}
	}
	if n.producer.replace(id) {
		n.moved.fire()
	}
}

// memberRecord returns the member record that describes this process.
func (n *Node) memberRecord() record.Member {
	id := n.ident.get()
	m := record.Member{
		Node: id.Node, Disk: id.Disk, Process: n.ident.process,
		PeerAddr: n.cfg.PeerAddr, AdminAddr: n.cfg.AdminAddr, MCPAddr: n.cfg.MCPAddr,
		Binary: n.cfg.Binary, Supports: n.cfg.supports, Commands: n.cfg.Commands(),
	}
	if n.ClusterVersion() < fsm.MinVersion { // not every earlier release can decode the other fields
		return m
	}
	if n.cfg.Sandboxes != nil {
		m.Sandboxes = n.cfg.Sandboxes()
	}
	if n.cfg.Packages != nil {
		m.Runners, m.Installations = n.cfg.Packages()
	}
	return m
}

// Announce schedules a refresh of this node's member record. Call it when the result of
// Config.Commands, Config.Sandboxes or Config.Packages changes. It does not block.
func (n *Node) Announce() { n.moved.fire() }

// same reports whether a and b are equal, ignoring the fields that the state machine sets.
func same(a, b record.Member) bool {
	return a.Node == b.Node && a.Disk == b.Disk && a.Process == b.Process &&
		a.PeerAddr == b.PeerAddr && a.AdminAddr == b.AdminAddr && a.MCPAddr == b.MCPAddr &&
		a.Binary == b.Binary && a.Supports == b.Supports && slices.Equal(a.Commands, b.Commands) &&
		slices.Equal(a.Sandboxes, b.Sandboxes) && slices.Equal(a.Installations, b.Installations) &&
		slices.EqualFunc(a.Runners, b.Runners, func(a, b record.Runner) bool {
			return a.Command == b.Command && a.ScopesSignals == b.ScopesSignals && slices.Equal(a.Packages, b.Packages)
		})
}

// member returns the node's member record from the local state.
func (n *Node) member(node string) (record.Member, bool) {
	view, err := n.fsm.View()
	if err != nil {
		return record.Member{}, false
	}
	defer view.Close()
	m, err := view.Member(node)
	return m, err == nil
}
