package apply

import (
	"context"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

const (
	listTimeout  = 2 * time.Minute
	listInterval = 200 * time.Millisecond

	// relistTime is how long an error can be from before the apply. A new credential causes a new
	// listing, but not a new revision of the upstream.
	relistTime = 5 * time.Second
)

// awaitUpstreams waits until the declared and the changed upstreams are listed. It returns an error
// if one is not.
func awaitUpstreams(ctx context.Context, a *cli.App, c *adminapi.Client, p *planFlags, plan *adminapi.Plan) error {
	var aliases, failed []string
	for _, d := range p.Documents {
		if d.Kind == record.KindUpstream {
			aliases = append(aliases, d.Name)
		}
	}
	for _, change := range plan.Changes {
		if p.Resume && change.Kind == record.KindUpstream && change.After != nil {
			aliases = append(aliases, change.Name)
		}
	}
	applied := time.Now()
	for _, alias := range aliases {
		problem, err := awaitListing(ctx, c, alias, applied)
		if err != nil {
			return err
		}
		if problem != "" {
			failed = append(failed, alias)
			a.Note("upstream %s: %s", alias, problem)
		}
	}
	if len(failed) > 0 {
		return fault.New(fault.Unavailable, "the configuration is applied, but the cluster cannot list all tools of %s", strings.Join(failed, ", ")).
			WithHint("for details, run: mcpraft upstreams show %s", failed[0])
	}
	return nil
}

// awaitListing returns "" once an upstream is listed or cannot be listed yet by design, and otherwise
// the reason.
func awaitListing(ctx context.Context, c *adminapi.Client, alias string, applied time.Time) (problem string, err error) {
	for {
		u, _, err := c.Upstream(ctx, &adminapi.UpstreamRequest{Alias: alias})
		switch {
		case err != nil, u.Disabled, u.Transport == record.TransportClient, u.Login != nil && !u.Login.Connected:
			return "", err
		case u.Catalogue != nil && u.Catalogue.Upstream == u.Revision && (u.Catalogue.Error == "" || time.Since(applied) > relistTime):
			if t := u.Catalogue.FirstWithheld; t != nil && u.Catalogue.Error == "" {
				return "an override withholds " + t.Name + ": " + t.Reason, nil
			}
			return u.Catalogue.Error, nil
		case time.Since(applied) > listTimeout:
			return "it was not listed in time", nil
		}
		if wait.Sleep(ctx, listInterval) != nil {
			return "", ctx.Err()
		}
	}
}
