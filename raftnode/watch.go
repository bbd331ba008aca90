package raftnode

import (
	"sync"
	"sync/atomic"

	"github.com/mcpraft/mcpraft/fsm"
)

// watchers holds the callbacks that are notified of state changes.
type watchers struct {
	mu   sync.Mutex // serializes add
	list atomic.Pointer[[]func([]fsm.Change)]
}

func (w *watchers) add(watch func([]fsm.Change)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	var list []func([]fsm.Change)
	if old := w.list.Load(); old != nil {
		list = append(list, *old...)
	}
	list = append(list, watch)
	w.list.Store(&list)
}

func (w *watchers) notify(changes []fsm.Change) {
	list := w.list.Load()
	if list == nil {
		return
	}
	for _, watch := range *list {
		watch(changes)
	}
}

// Watch registers a callback for every change to a watched record on this replica. See
// fsm.Options.Changed for when and where it is called. watch must not block, and must not retain or
// modify changes. It stays registered until the node is closed.
//
// A cache that receives a change while it is loading from a View must discard what it loaded,
// because the change may be newer than the view.
func (n *Node) Watch(watch func(changes []fsm.Change)) { n.watchers.add(watch) }

// Switches returns fsm.Machine.Switches for this replica.
func (n *Node) Switches() uint64 { return n.fsm.Switches() }

// AppliedSwitches is like Switches, but counts a switch only after its state is visible and its
// Watch callbacks have returned. The channel receives a value after the count rises, and supports
// one receiver.
func (n *Node) AppliedSwitches() (uint64, <-chan struct{}) {
	return n.machine.switches.Load(), n.machine.switched
}
