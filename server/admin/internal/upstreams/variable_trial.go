package upstreams

import (
	"bytes"
	"maps"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
)

// TryChangedVariables requests a trial of each package whose credential the plan changes without changing its
// upstream. It runs after all steps, so that a new key goes only to the package that will use it.
func (h *Handlers) TryChangedVariables(p *objects.Planner) error {
	steps, _ := p.Draft.Steps()
	var aliases []string
	for i := range steps {
		command, err := steps[i].Command()
		if err != nil {
			return err
		}
		put, ok := command.(*fsm.PutCredential)
		if !ok {
			continue
		}
		users, err := p.View.Referrers(record.ObjectID{Kind: record.KindCredential, Name: put.Credential.Name})
		if err != nil {
			return err
		}
		for _, user := range users {
			if user.Kind == record.KindUpstream && !slices.Contains(aliases, user.Name) {
				aliases = append(aliases, user.Name)
			}
		}
	}
	for _, alias := range aliases {
		if err := h.tryUnchanged(p, alias); err != nil {
			return objects.Prefixed("upstream "+alias, err)
		}
	}
	return nil
}

// tryUnchanged requests the trial that the plan's credentials require of an upstream, unless a step has written it.
func (h *Handlers) tryUnchanged(p *objects.Planner, alias string) error {
	u, err := p.View.Upstream(0, alias)
	if err != nil {
		return err
	}
	isWritten := u.Revision > p.Base.Meta().Revision
	if u.Package == nil || isWritten {
		return nil
	}
	trial, err := h.trialFor(p.Ctx, p.NewCall(), &fsm.PutUpstream{Upstream: u, IfRevision: u.Revision})
	if trial != nil {
		requestTrial(p, trial)
	}
	return err
}

// changesVariables reports whether the plan, which can be nil, has given one of the credentials other values.
func (h *Handlers) changesVariables(p *objects.Planner, credentials []record.Credential) (bool, error) {
	if p == nil {
		return false, nil
	}
	for i := range credentials {
		now := &credentials[i]
		old, err := operation.Optional(p.Base.Credential(0, now.Name))
		if err != nil {
			return false, err
		}
		if bytes.Equal(old.Secret, now.Secret) {
			continue
		}
		after, err := h.Sealer.OpenVariables(now)
		if err != nil {
			return false, err
		}
		before, _ := h.Sealer.OpenVariables(&old) // values that cannot be opened differ from all others
		if !maps.Equal(before, after) {
			return true, nil
		}
	}
	return false, nil
}
