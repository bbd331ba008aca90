package backup

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/upstreams/homes"
	"github.com/mcpraft/mcpraft/snapshot/recovery"
)

// maxNamedHomes limits the homes that a line of the plan names.
const maxNamedHomes = 20

// A homesPlan states what a recovery does with the homes of stdio servers.
type homesPlan struct {
	Staying    int       `json:"staying"`               // on the recovered node's disk
	SetAside   int       `json:"set_aside,omitempty"`   // on that disk, but from an older archive than the restored one
	Returning  homeGroup `json:"returning"`             // from their archives, once the cluster runs
	Elsewhere  homeGroup `json:"on_other_nodes"`        // they stay if their nodes still have them
	Undecided  homeGroup `json:"undecided"`             // missing on the recovered node, and restored only on request
	NoArchive  []string  `json:"no_archive,omitempty"`  // not on the recovered node's disk, and without an archive
	OtherNodes []string  `json:"other_nodes,omitempty"` // the nodes of Elsewhere

	node      string
	automatic bool // a node that joins without its homes restores them
}

// A homeGroup counts homes, and dates the archives of those that have one.
type homeGroup struct {
	Count  int    `json:"count"`
	Oldest string `json:"oldest_archive,omitempty"` // RFC 3339
	Newest string `json:"newest_archive,omitempty"`
}

func (g *homeGroup) add(view *fsm.View, f *record.Files) {
	g.Count++
	if f.Archive.ID.IsZero() {
		return
	}
	at := logTime(view.Date(f.Archive.At))
	if g.Oldest == "" || at < g.Oldest {
		g.Oldest = at
	}
	g.Newest = max(g.Newest, at)
}

func (g *homeGroup) archives() string {
	if g.Oldest == g.Newest {
		return "archives of " + g.Oldest
	}
	return "archives of " + g.Oldest + " to " + g.Newest
}

// recordCertainty records whether the recovery knows where the homes are now. hasLocalState is set if it has read the
// data that was moved aside.
func (r *RecoveryReport) recordCertainty(hasLocalState bool) {
	if r.homes == nil {
		return
	}
	hasLog := r.history != nil && len(r.history.Chains) > 0 && len(r.Unknown) == 0
	r.homes.Uncertain = !r.homes.NewMachine && !hasLocalState && !hasLog
}

// planHomes sets r.Homes from the recovered state in dir. If sandboxDir is "", node is assumed to have its homes.
func (r *RecoveryReport) planHomes(fs vfs.FS, dir, node, sandboxDir string) error {
	return recovery.InspectDir(fs, dir, func(view *fsm.View) error {
		plan := &homesPlan{node: node, automatic: r.homes != nil && !r.homes.Uncertain}
		others := make(map[string]bool)
		for f, err := range view.AllFiles(0, "", "") {
			if err != nil {
				return err
			}
			if !f.Home {
				continue
			}
			r.Homes = plan
			if f.Node == node && (sandboxDir == "" || homes.Has(sandboxDir, &f)) {
				plan.Staying++
				continue
			}
			if f.Node == node && homes.HasOlder(sandboxDir, &f) {
				plan.SetAside++
			}
			hasArchive := !f.Archive.ID.IsZero()
			if !hasArchive {
				plan.NoArchive = append(plan.NoArchive, describeHome(&f))
			}
			onNewMachine := r.homes != nil && r.homes.NewMachine
			switch {
			case f.Node != node && !onNewMachine:
				plan.Elsewhere.add(view, &f)
				others[f.Node] = true
			case !hasArchive:
			case plan.automatic && len(f.Paths) == 0:
				plan.Returning.add(view, &f)
			default:
				plan.Undecided.add(view, &f)
			}
		}
		plan.OtherNodes = slices.Sorted(maps.Keys(others))
		return nil
	})
}

func describeHome(f *record.Files) string {
	owner := record.SharedFiles
	if !f.ID.Shared() {
		owner = record.UserOf(f.ID.User).String()
	}
	return fmt.Sprintf("%s (%s, on %s)", f.ID.Alias, owner, f.Node)
}

// abridge joins the first maxNamedHomes names.
func abridge(names []string) string {
	if len(names) <= maxNamedHomes {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more, which -o json lists", strings.Join(names[:maxNamedHomes], ", "), len(names)-maxNamedHomes)
}

func (h *homesPlan) draw(p *cli.Page) {
	if h == nil {
		return
	}
	p.Line("")
	p.Line("Homes of stdio servers:")
	if h.Staying > 0 {
		p.Line("  staying on %s: %d", h.node, h.Staying)
	}
	if h.Returning.Count > 0 {
		p.Line("  returning once the cluster runs: %d, from %s", h.Returning.Count, h.Returning.archives())
		p.Line("    the nodes need this cluster's backup.destination; a former node that still has a home keeps it")
	}
	if h.SetAside > 0 {
		p.Line("  replaced on %s: %d, which an earlier restore took from older archives", h.node, h.SetAside)
		p.Line("    they are set aside with their later writes, and so are such homes on the other nodes")
	}
	if h.Elsewhere.Count > 0 {
		p.Line("  staying on %s: %d", strings.Join(h.OtherNodes, ", "), h.Elsewhere.Count)
	}
	if h.Elsewhere.Oldest != "" {
		if h.automatic {
			p.Line("    a node that joins without its homes restores them, as does a node whose homes came from older archives")
		}
		p.Line("    if a node is lost, restore its %s: mcpraft upstreams files --node NODE --restore", h.Elsewhere.archives())
	}
	if h.Undecided.Count > 0 {
		p.Line("  waiting for a decision: %d, which may have been moved or discarded since, or need paths outside the home", h.Undecided.Count)
		p.Line("    to restore their %s, run: mcpraft upstreams files --node %s --restore", h.Undecided.archives(), h.node)
	}
	if len(h.NoArchive) > 0 {
		p.Line("  without an archive, so lost unless a node has them: %d: %s", len(h.NoArchive), abridge(h.NoArchive))
	}
}
