package apply

import (
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
)

// checkRevertedUpstreams runs after the plan's steps, because they can remove credentials.
func (p *applier) checkRevertedUpstreams() error {
	for _, v := range p.upstreams {
		if err := p.warnUnusedCredentials(v); err != nil {
			return err
		}
	}
	return nil
}

// warnUnusedCredentials names the credentials that only the undone value of an upstream used. They are not
// removed, because other changes created them, and their secrets could not be restored.
func (p *applier) warnUnusedCredentials(v *inverse) error {
	for _, id := range objects.RecordOf[record.Upstream](v.after).References() {
		if id.Kind != record.KindCredential || p.Owners[id].Owner != "" {
			continue
		}
		users, err := p.View.Referrers(id)
		if err != nil {
			return err
		}
		if _, err := p.View.Credential(0, id.Name); err == nil && len(users) == 0 {
			p.Warn("%s remains, and nothing uses it; to remove it, run: mcpraft credentials rm %s", id, id.Name)
		}
	}
	return nil
}
