package admin

import (
	"context"
	"net/url"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/observability/problems"
	"github.com/mcpraft/mcpraft/server/operations/certexpiry"
	"github.com/mcpraft/mcpraft/server/operations/configdiff"
	"github.com/mcpraft/mcpraft/server/upstreams/homes"
	"github.com/mcpraft/mcpraft/server/upstreams/serverentry"
	"github.com/mcpraft/mcpraft/server/upstreams/sources"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

// This file has the parts of newFixture that allow everything and report nothing.

var errNotFaked = fault.New(fault.Unsupported, "the fixture lacks this component")

type localNode struct{ raftnode.Replica }

func (localNode) CheckClock() error    { return nil }
func (localNode) Now() time.Time       { return time.Now() }
func (localNode) AwaitsRestore() error { return nil }
func (localNode) Meta() fsm.Meta       { return fsm.Meta{} }

func (n localNode) AwaitVersion(ctx context.Context) error {
	if r, ok := n.Replica.(*solo.Replica); ok {
		return r.AwaitVersion(ctx)
	}
	return nil
}

type noBrowsers struct{}

func (noBrowsers) Logins() []string                                             { return nil }
func (noBrowsers) SessionStart(context.Context) (string, error)                 { return "", nil }
func (noBrowsers) EndSession(context.Context, string, string) error             { return nil }
func (noBrowsers) CheckSession(context.Context, *exchange.Caller, string) error { return nil }

func (noBrowsers) BeginLogin(context.Context, string, string) (string, auth.Begun, error) {
	return "", auth.Begun{}, errNotFaked
}

func (noBrowsers) CodeOf(url.Values, auth.Begun) (string, error) { return "", nil }

func (noBrowsers) FinishLogin(context.Context, auth.Begun, string, *exchange.Request) (string, error) {
	return "", errNotFaked
}

func (noBrowsers) RetrySignIn(_ context.Context, b auth.Begun, failure error) (string, auth.Begun, error) {
	return "", b, failure
}

type noKeyManager struct{}

func (noKeyManager) Keys(context.Context, bool) (adminapi.Keys, error) {
	return adminapi.Keys{}, errNotFaked
}

func (noKeyManager) Sealed(context.Context) ([]adminapi.Sealed, error) { return nil, errNotFaked }

func (noKeyManager) NoteKit(context.Context, record.Principal, seal.KeyID) error { return errNotFaked }

type noSources struct{}

func (noSources) Check(context.Context, func(*sources.Tracked) bool) (int, error) { return 0, nil }

func (noSources) Search(context.Context, []sources.Source, string) (adminapi.SearchResults, error) {
	return adminapi.SearchResults{}, nil
}

func (noSources) Entry(context.Context, sources.Source, string, string) (*serverentry.Entry, []byte, error) {
	return nil, nil, errNotFaked
}

type quietNodes struct{}

func (quietNodes) Refresh(context.Context, string) (string, error)  { return "", nil }
func (quietNodes) FlushUsage(context.Context, string) (bool, error) { return true, nil }

func (quietNodes) Failing(context.Context, string) (map[string]string, error) {
	return map[string]string{}, nil
}

func (quietNodes) Reload(_ context.Context, node string) (adminapi.NodeReload, error) {
	return adminapi.NodeReload{Node: node}, nil
}

func (quietNodes) Settings(context.Context, string) (configdiff.Report, error) {
	return configdiff.Report{}, nil
}

func (quietNodes) Certificates(context.Context, string) (certexpiry.Report, error) {
	return certexpiry.Report{}, nil
}

func (quietNodes) GuardrailCounts(context.Context, string) ([]adminapi.GuardrailCounts, error) {
	return nil, nil
}

func (quietNodes) Outcomes(context.Context, string, []string) (problems.Report, error) {
	return problems.Report{}, nil
}

func (quietNodes) LastResponses(context.Context, string) (upstream.Responses, error) {
	return upstream.Responses{}, nil
}

func (*observer) SettingsText() string { return "log.level  info" }

func (*observer) Directories(*fsm.View, bool) ([]adminapi.DirectoryStatus, error) { return nil, nil }

func (*observer) UpstreamCertificates(context.Context) (map[string][]certexpiry.Certificate, error) {
	return map[string][]certexpiry.Certificate{}, nil
}

func (twoNodes) CheckSecret(*record.Upstream) error { return nil }
func (twoNodes) IgnoredAddresses(string) int        { return 0 }

// Files reports an unused copy of a home at the upstream named former.
func (twoNodes) Files(_ context.Context, node string, q homes.Query) (homes.Report, error) {
	if q.Alias == "former" && q.Unused {
		id := record.FilesID{Alias: q.Alias, User: record.Principal{Issuer: "https://id.example.com", Subject: "u3"}}
		return homes.Report{Unused: []record.Files{{ID: id, Node: node, Home: true}}}, nil
	}
	return homes.Report{}, nil
}

func (twoNodes) MoveHome(context.Context, homes.Transfer) (homes.Transferred, error) {
	return homes.Transferred{}, nil
}

func (twoNodes) RestoreHome(context.Context, homes.Transfer) (homes.Transferred, error) {
	return homes.Transferred{}, nil
}

func (twoNodes) Try(context.Context, upstream.Trial) (upstream.TrialResult, error) {
	return upstream.TrialResult{}, nil
}

func (replicatedSessions) Streams(context.Context, []string) map[string]uint64 { return nil }
