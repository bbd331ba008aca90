package audit

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
)

// replicatedState holds the records that determine which chains and blocks should exist.
type replicatedState struct {
	nodes []string // cluster members
	heads []record.AuditHead
	calls bool // requests are audited

	losses record.AuditLosses // acknowledged losses
}

func (r *Reader) known(view *fsm.View) (k replicatedState, err error) {
	for m, err := range view.Members() {
		if err != nil {
			return k, err
		}
		k.nodes = append(k.nodes, m.Node)
	}
	if !slices.Contains(k.nodes, r.self) { // this node has no member record yet
		k.nodes = append(k.nodes, r.self)
	}
	for h, err := range view.AuditHeads(0) {
		if err != nil {
			return k, err
		}
		k.heads = append(k.heads, h)
	}
	if k.losses, err = view.AuditLosses(0); err != nil {
		return k, err
	}
	settings, err := view.AuditSettings(0)
	k.calls = settings.Calls
	return k, err
}

// lost returns the chains that are relevant to q and have anchored blocks that no node has
// searched.
func (k *replicatedState) lost(all []nodeResponse, q *Query) (chains []string) {
	for i := range k.heads {
		if gaps, _ := gapsOf(&k.heads[i], all, nil); len(gaps) > 0 && q.mayMatchChain(&k.heads[i], 0) {
			chains = append(chains, k.heads[i].Chain)
		}
	}
	return chains
}

// mayMatchChain reports whether a chain could have events in q's time range that are later than
// newest.
func (q *Query) mayMatchChain(h *record.AuditHead, newest int64) bool {
	return h.At.Time().Add(clockSlack).UnixMicro() >= q.Filter.Since && (q.Filter.Until == 0 || q.Filter.Until > newest)
}

// gapsOf returns the blocks of a chain that no node has searched and that are not in except. It
// also returns the time of the latest event in the searched blocks.
func gapsOf(h *record.AuditHead, all []nodeResponse, except []record.Range) (gaps []record.Range, newest int64) {
	for _, t := range all {
		if t.err != nil {
			continue
		}
		for _, kept := range t.Kept {
			if kept.Chain == h.Chain && kept.First > 0 {
				except = append(except, record.Range{First: kept.First, Last: kept.Last})
				newest = max(newest, kept.To)
			}
		}
	}
	return record.Range{First: max(h.Floor, 1), Last: h.Block}.Without(except...), newest
}

func rangesText(ranges []record.Range) string {
	var texts []string
	for _, r := range ranges {
		texts = append(texts, fmt.Sprintf("%d to %d", r.First, r.Last))
	}
	return strings.Join(texts, ", ")
}

// missing returns messages that describe the events that the responding nodes do not have.
func (k *replicatedState) missing(all []nodeResponse, q *Query) (list []string) {
	away := make(map[string]string)
	for _, t := range all {
		if t.err != nil {
			away[t.node] = t.node + " is not responding"
		}
	}
	said := make(map[string]bool)
	for i := range k.heads {
		h := &k.heads[i]
		node := nodeOf(h.Chain)
		gaps, newest := gapsOf(h, all, k.losses.Of(h.Chain))
		gap := rangesText(gaps)
		if !q.mayMatchChain(h, newest) {
			said[node] = true
			continue
		}
		why := away[node]
		switch {
		case why == "" && gap == "":
			continue
		case why == "" && slices.Contains(k.nodes, node):
			why = node + " has lost audit log files"
		case why == "":
			why = node + " is no longer a member"
		}
		said[node] = true
		if gap != "" {
			list = append(list, fmt.Sprintf("%s, and no node has a copy of blocks %s of %s", why, gap, h.Chain))
		} else if away[node] != "" {
			list = append(list, fmt.Sprintf("%s: a copy has its events up to %s", why, time.UnixMicro(newest).UTC().Format(time.RFC3339)))
		}
	}
	for _, node := range k.nodes {
		if why := away[node]; why != "" && !said[node] && k.calls {
			list = append(list, why+", and no node has a copy of its events")
		}
	}
	return list
}
