package upstream

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/stdio"
)

// packageStartTimeout is the time for an installed package to start and list its tools in a trial.
const packageStartTimeout = time.Minute

// TryProcess starts command for an upstream that need not be stored, lists its tools, and stops it. The process
// is like the one that lists a stored upstream, but needs no claim. watch receives its log. If exclusive is set,
// the stored upstream's processes on this node drain first, and its calls wait.
//
// A server that takes personal keys is started only if the catalog has a key, or has listed it without one.
func (u *Upstreams) TryProcess(ctx context.Context, rec record.Upstream, command process.Command, variables map[string]string, exclusive bool, watch func(*process.Log)) error {
	if command.PersonalEnv != "" && rec.Credential != "" {
		if key, err := u.catalogKey(ctx, &rec); err == nil {
			command.Env = append(slices.Clone(command.Env), command.PersonalEnv+"="+key)
		} else if u.catalog.Listed(rec.Alias, mcp.ToolsList) == nil {
			return nil // many of these servers exit without a key, which would prove nothing
		}
	}
	if exclusive {
		defer u.children.suspend(ctx, rec.Alias)()
	}
	limit := firstStartTimeout
	if rec.Package != nil {
		limit = packageStartTimeout
	}
	limit = max(limit, milliseconds(rec.RequestTimeout))
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()

	rec.Credential, rec.Disabled, rec.HealthCheck, rec.Recovery, rec.SessionMode = "", false, record.HealthCheck{}, "", modePerPrincipal
	rec.RequestTimeout = uint64(2 * limit.Milliseconds()) // so that ctx ends first
	if rec.Files != "" {
		rec.Files = record.FilesDiscard
	}
	config, hosting := u.config, u.hosting
	config.trial, config.Metrics, config.Logger = true, nil, nil
	hosting.claims, hosting.changes, hosting.peers, hosting.programs = trialClaims{self: hosting.self}, nil, nil, trialPrograms{command, variables}
	client := New(trialRecords{upstream: rec}, NoSessions{}, trialCatalog{u.catalog}, u.credentials, NoAccounts{}, u.keys, hosting, config)
	defer client.close()
	client.children.neighbors = u.children
	up, err := client.find(rec.Alias)
	if err != nil {
		return err
	}
	if err := u.hosting.checkCommand(&rec, &command); err != nil {
		return err
	}
	watch(&client.children.table.Slot(up.claimName(up.childKey(&Caller{Principal: record.Catalog, Modern: true}))).Log)

	_, err = client.countTools(ctx, rec.Alias)
	switch {
	case err == nil:
		return nil
	case fault.Of(err) == fault.Overloaded:
		return err
	case ctx.Err() != nil:
		return fault.New(fault.Invalid, "the server did not list its tools within %v", limit).
			WithHint("check that its arguments select the stdio transport; to allow more time, pass --request-timeout %v to upstreams add or upstreams set", 5*limit)
	}
	return fault.New(fault.Invalid, "%s", fault.As(err).Message).WithHint("%s", trialHint(&rec))
}

// suspend drains and stops the processes of an upstream, which do not start again until resume is called.
func (cs *childManager) suspend(ctx context.Context, alias string) (resume func()) {
	ctx, cancel := context.WithTimeout(ctx, defaultDrainTimeout)
	defer cancel()
	slots := supervise.Map(cs.slotsOf(alias), func(sl *stdio.Slot) *stdio.Slot {
		_ = wait.For(ctx, sl.Drain()) // at the timeout, the remaining calls fail
		sl.BlockAndStop()
		return sl
	})
	return func() {
		for _, sl := range slots {
			sl.Unblock()
		}
	}
}

func trialHint(rec *record.Upstream) string {
	if rec.Package != nil {
		return "see the server's output, and check its version, arguments and variables"
	}
	return fmt.Sprintf("see the server's output; if it cannot run next to its old process, first run: mcpraft upstreams disable %s", rec.Alias)
}

func (u *Upstreams) catalogKey(ctx context.Context, rec *record.Upstream) (string, error) {
	account, err := u.accounts.Account(rec, record.Catalog, false)
	if err != nil {
		return "", err
	}
	_, key, err := account.Header(ctx, rec.Alias)
	return key, err
}

type trialPrograms struct {
	command   process.Command
	variables map[string]string
}

func (p trialPrograms) Command(*record.Upstream) (process.Command, bool) { return p.command, true }

func (p trialPrograms) Variables(context.Context, *record.Upstream) (map[string]string, error) {
	return p.variables, nil
}

// trialClaims assigns every process to this node.
type trialClaims struct{ self string }

func (c trialClaims) Find(_ context.Context, name, _ string, _ int, _ ...string) (record.Claim, error) {
	return c.Known(name)
}

func (c trialClaims) Known(name string) (record.Claim, error) {
	return record.Claim{Name: name, Node: c.self, Token: 1}, nil
}

func (trialClaims) Held(string) (token uint64, ok bool)                { return 1, true }
func (trialClaims) Own() ([]record.Claim, error)                       { return nil, nil }
func (trialClaims) Release(context.Context, string, uint64) error      { return nil }
func (trialClaims) Move(context.Context, string, uint64, string) error { return nil }
