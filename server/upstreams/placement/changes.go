package placement

import (
	"context"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
)

// watch handles changes to the local replica.
func (p *Placement) watch(changes []fsm.Change) {
	for _, c := range changes {
		switch c.Kind {
		case fsm.ChangedAll:
			p.stateReplaced()
		case fsm.ChangedClaim:
			if isChild(c.Key) {
				p.claimChanged(c.Key)
			}
		case fsm.ChangedUpstream:
			if t := p.terms.now.Load(); t != nil {
				t.upstreamsChanged.Store(true)
			}
			p.allChanged()
		case fsm.ChangedFiles:
			p.filesChanged(c.Key)
		}
	}
}

// isChild reports whether name is the claim for a child or a standby.
func isChild(name string) bool {
	_, _, child := record.ParseChildClaim(name)
	_, _, standby := record.ParseStandbyClaim(name)
	return child || standby
}

func (p *Placement) stateReplaced() {
	p.mu.Lock()
	clear(p.known)
	p.generation++
	p.mu.Unlock()
	if t := p.terms.now.Load(); t != nil {
		t.changed.AddAll()
	}
	p.allChanged()
}

func (p *Placement) claimChanged(name string) {
	p.mu.Lock()
	delete(p.known, name)
	p.generation++
	p.mu.Unlock()
	if t := p.terms.now.Load(); t != nil {
		t.changed.Add(name)
	}
	p.moved.Notify(name)
	p.changedClaims.Add(name)
	wait.Wake(p.changes)
}

// filesChanged handles a change to the binding with a key from fsm.FilesKey.
func (p *Placement) filesChanged(key string) {
	if _, owner, _ := strings.Cut(key, "/"); owner == record.SharedFiles {
		p.allChanged()
		return
	}
	p.changedHomes.Add(key)
	wait.Wake(p.changes)
}

// allChanged reports a change that can affect any claim.
func (p *Placement) allChanged() {
	p.moved.NotifyAll()
	p.changedClaims.AddAll()
	wait.Wake(p.changes)
}

// Changes returns a channel that is signaled when TakeChanges has something to report. It supports only one reader.
func (p *Placement) Changes() <-chan struct{} { return p.changes }

// TakeChanges returns the names of the claims that have changed since its last call, or whose homes were bound to
// another node. It reports all instead if an upstream has changed, or if this node has gained or lost its lease.
func (p *Placement) TakeChanges() (claims []string, all bool) {
	claims, allClaims := p.changedClaims.Take()
	homes, allHomes := p.changedHomes.Take()
	if allClaims || allHomes {
		return nil, true
	}
	for _, key := range homes {
		misplaced, err := p.claimsBoundElsewhere(key)
		if err != nil {
			return nil, true
		}
		claims = append(claims, misplaced...)
	}
	return claims, false
}

// claimsBoundElsewhere returns the names of the claims whose children use a home, if another node has that home.
func (p *Placement) claimsBoundElsewhere(key string) ([]string, error) {
	view, _, err := p.node.Read(context.Background(), raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	alias, owner, _ := strings.Cut(key, "/")
	home, err := view.Files(0, alias, owner)
	if err != nil {
		return nil, err
	}
	if home.Node == "" || home.Node == p.c.Self {
		return nil, nil
	}
	slotPrefix, _, _ := strings.Cut(record.HomeSlot(home.ID, ""), "-")
	var names []string
	for claim, err := range view.Claims(record.ChildClaim(alias, slotPrefix)) {
		if err != nil {
			return nil, err
		}
		names = append(names, claim.Name)
	}
	return names, nil
}
