package upstreams

import (
	"context"
	"fmt"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/ownsecret"
)

// AddSharedKeys adds a problem for each shared key that accompanies the personal accounts of an upstream in status.
// Release 0.8 carried such a key over unless the name of its header suggested a secret. The node still sends the
// header, because a proxy in front of the server can require it.
func (h *Handlers) AddSharedKeys(ctx context.Context, c *operation.Call, status *adminapi.ClusterStatus) error {
	view, _, err := c.Replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return err
	}
	defer view.Close()
	for _, alias := range status.Upstreams {
		u, err := operation.Optional(view.Upstream(0, alias))
		if err != nil {
			return err
		}
		isOwn := ownsecret.FixedHeaders.Is(alias, u.HeaderCredential)
		if !isOwn || !c.AllowedAny(operation.CredentialNamed(u.HeaderCredential), adminapi.OpCredential) {
			continue
		}
		problems, err := h.sharedKeysOf(view, &u)
		if err != nil {
			return err
		}
		status.Attention = append(status.Attention, problems...)
	}
	return nil
}

func (h *Handlers) sharedKeysOf(view *fsm.View, u *record.Upstream) ([]adminapi.Problem, error) {
	if u.Credential == "" {
		return nil, nil
	}
	accounts, err := operation.Optional(view.Credential(0, u.Credential))
	if err != nil {
		return nil, err
	}
	if !accounts.HasConnections() || !accounts.Login.Personal {
		return nil, nil
	}
	fixed, err := h.readHeaders(view, u.HeaderCredential)
	if err != nil {
		return nil, err
	}
	owned, err := view.Ownership(0, record.ObjectID{Kind: record.KindUpstream, Name: u.Alias})
	if err != nil {
		return nil, err
	}
	var problems []adminapi.Problem
	for _, header := range fixed.stored {
		// A header that is named like a key is only there because a command asked for it.
		if redact.IsKeyHeader(header.Name) || !redact.IsKey(header.Name, header.Value) {
			continue
		}
		problems = append(problems, sharedKeyProblem(u, header.Name, owned.Owner))
	}
	return problems, nil
}

func sharedKeyProblem(u *record.Upstream, header, owner string) adminapi.Problem {
	detail := fmt.Sprintf("the fixed header %s looks like a key, and accompanies each user's own account", header)
	p := adminapi.UpstreamProblem(u.Alias, "sends a shared key", detail)
	p.Level = adminapi.ProblemWarn
	p.Kind = adminapi.ProblemSharedKey
	remove := shell.Join("mcpraft", "upstreams", "set", u.Alias, "--unset", "header="+header)
	if owner != "" {
		remove += " --force"
	}
	p.NextStep = "If the server needs it, store the fixed headers under another name with mcpraft credentials add, " +
		"and attach them with --header-credential. Otherwise, run: " + remove
	if owner != "" {
		p.NextStep = fmt.Sprintf("Change the files of owner %s too. %s", owner, p.NextStep)
	}
	return p
}
