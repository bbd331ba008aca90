package upstreams

import (
	"bytes"
	"context"
	"maps"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// TryChangedVariables requests a trial of each package whose credential the plan changes without changing its
// upstream. It runs after all steps, so that a new key goes only to the package that will use it.
func (h *Handlers) TryChangedVariables(p *objects.Planner) error {
	steps, _ := p.Draft.Steps()
	var written []string
	for i := range steps {
		command, err := steps[i].Command()
		if err != nil {
			return err
		}
		if put, ok := command.(*fsm.PutCredential); ok {
			written = append(written, put.Credential.Name)
		}
	}
	users, err := packagesUsing(p.View, written...)
	if err != nil {
		return err
	}
	for _, u := range users {
		if err := h.tryUnchanged(p, u); err != nil {
			return objects.Prefixed("upstream "+u.Alias, err)
		}
	}
	return nil
}

// packagesUsing returns the upstreams with a package that refer to any of the credentials.
func packagesUsing(view *fsm.View, credentials ...string) (users []record.Upstream, err error) {
	if len(credentials) == 0 {
		return nil, nil
	}
	isListed := func(id record.ObjectID) bool { return slices.Contains(credentials, id.Name) }
	for u, err := range view.Upstreams(0, "") {
		if err != nil {
			return nil, err
		}
		if u.Package != nil && slices.ContainsFunc(u.References(), isListed) {
			users = append(users, u)
		}
	}
	return users, nil
}

func isUsedByPackage(ctx context.Context, c *operation.Call, credential string) (bool, error) {
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return false, err
	}
	defer view.Close()
	users, err := packagesUsing(view, credential)
	return len(users) > 0, err
}

// tryUnchanged requests the trial that the plan's credentials require of u, unless a step has written u.
func (h *Handlers) tryUnchanged(p *objects.Planner, u record.Upstream) error {
	if u.Revision > p.Base.Meta().Revision {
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
