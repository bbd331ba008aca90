package upstream

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// maxTrialPages limits the pages of tools that a trial requests.
const maxTrialPages = 1000

// A Trial describes a connection test for an upstream that need not be stored.
type Trial struct {
	Upstream       record.Upstream // must not be a stdio server, or need a connected account
	Header, Secret string          // if Secret is set, they replace the record's credential; see Credentials
	Operations     []byte          // of a REST upstream; see record.EncodeOperations
}

// A TrialResult holds what a trial learned before it finished or failed.
type TrialResult struct {
	Protocol      mcp.Version
	Name, Version string // as reported by the server
	Tools         int
	Status        int    // the HTTP status with which the server rejected a request; otherwise 0
	Redirect      string // the URL to which the server redirects
	NeedsLogin    bool   // the server responded with 401 and named its OAuth metadata
}

// Try connects to an upstream from this node, counts its tools and ends the sessions that it opened.
// It uses a separate client with the same address policy, so it does not affect the sessions or metrics of
// a stored upstream. Ending the sessions can take cleanupTimeout after ctx has ended.
func (u *Upstreams) Try(ctx context.Context, t Trial) (TrialResult, error) {
	rec, config := t.Upstream, u.config
	rec.Disabled, rec.HealthCheck = false, record.HealthCheck{}
	config.trial, config.Metrics, config.Logger = true, nil, nil
	credentials := u.credentials
	if t.Secret != "" {
		rec.Credential, credentials = unsavedCredential, trialCredentials{credentials, &t}
	}
	var opened sync.Map // *upstream by *sessionState, including those of handshakes that failed later
	config.initialized = func(up *upstream, st *sessionState) { opened.Store(st, up) }
	client := New(trialRecords{rec, t.Operations}, NoSessions{}, trialCatalog{u.catalog}, credentials, NoAccounts{}, u.keys, NoHosting(), config)
	client.config.dialProxy, client.extra = u.config.dialProxy, u.extra
	defer client.close()

	result, err := client.countTools(ctx, rec.Alias)
	if tried := client.watched(rec.Alias); tried != nil {
		u.adoptHealth(tried, err != nil, errors.Is(ctx.Err(), context.DeadlineExceeded))
	}
	if err != nil {
		err = result.explain(fault.As(err), ctx.Err() != nil, config.Secrets.signer(rec.SecretRef) != nil)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	for st, up := range opened.Range {
		up.(*upstream).deleteSession(ctx, st.(*sessionState))
	}
	return result, err
}

// adoptHealth records what a trial has learned about the URLs of the stored upstream, if the trial reached
// them in the same way. Otherwise the state of an idle upstream would contradict its test.
func (u *Upstreams) adoptHealth(tried *upstream, failed, timedOut bool) {
	stored, err := u.find(tried.rec.Alias)
	if err != nil || stored.balancer != nil {
		return
	}
	rec := stored.settings().Upstream
	rec.SealedURLs = tried.rec.SealedURLs
	if rec.Compare(&tried.rec).Has(record.ClassAddress | record.ClassRoute | record.ClassIdentity) {
		return
	}
	for i, s := range stored.sites.all {
		switch seen := tried.sites.all[i].health.Status(); {
		case failed && seen.Failures > 0:
			s.afterFailure(s.health.RecordOutage(seen.Reason), seen.Reason)
		case seen.LastResponse != 0:
			s.recordSuccess()
		case timedOut && tried.sites.all[i] == tried.sites.active():
			s.afterFailure(s.health.RecordOutage(reasonHandshakeTimeout), reasonHandshakeTimeout)
		}
	}
}

// unsavedCredential stands for the secret of a Trial. No stored credential has this name.
const unsavedCredential = "(unsaved)"

// setCommand returns the end of a hint: the command that changes up with the given flags. It returns
// "" in a trial, whose upstream is not stored.
func (up *upstream) setCommand(flags string) string {
	if up.ups.config.trial {
		return ""
	}
	return ": mcpraft upstreams set " + up.rec.Alias + " " + flags
}

// trialCredentials provides the secret of a Trial, and the stored fixed headers that accompany it.
type trialCredentials struct {
	Credentials
	trial *Trial
}

func (c trialCredentials) Get(ctx context.Context, name string) (header, value string, err error) {
	if name == unsavedCredential {
		return strings.Join(record.HeaderNames(c.trial.Header), ","), c.trial.Secret, nil
	}
	return c.Credentials.Get(ctx, name)
}

// Confirm accepts every value, because the request for the trial has confirmed its destination.
func (trialCredentials) Confirm(_ context.Context, _ *record.Upstream, _, header, value string) (string, string, error) {
	return header, value, nil
}

func (trialCredentials) Refused(_, _, _ string) bool { return false }

// trialRecords provides the upstream of a Trial.
type trialRecords struct {
	upstream   record.Upstream
	operations []byte
}

func (r trialRecords) Get(string) (record.Upstream, error) { return r.upstream, nil }

func (r trialRecords) Operations(context.Context, *record.Upstream) ([]record.Operation, error) {
	return record.DecodeOperations(r.operations)
}

// A trialCatalog ignores list changes, because a stored upstream can have the same alias.
type trialCatalog struct{ Catalog }

func (trialCatalog) ListChanged(_, _ string) {}

func (u *Upstreams) countTools(ctx context.Context, alias string) (r TrialResult, err error) {
	caller := Caller{Principal: record.Catalog, Modern: true}
	opened, err := u.Open(ctx, alias, caller)
	if err != nil {
		return r, err
	}
	info := func(name string) string {
		text, _ := mcp.Text(mcp.Field(opened.Initialize, "serverInfo", name))
		return sanitize(text)
	}
	r.Protocol, r.Name, r.Version = opened.Version, info("name"), info("version")
	if mcp.Field(opened.Initialize, "capabilities", "tools") == nil {
		return r, nil
	}
	var params []byte
	for range maxTrialPages {
		reply, err := u.Call(ctx, alias, caller, mcp.Request(mcp.NumberID(0), mcp.ToolsList, params), nil)
		if err != nil {
			return r, err
		}
		if reply.Kind() == mcp.KindFailure {
			return r, fault.New(fault.Unreachable, "cannot list the tools of upstream %q: %s", alias, sanitize(reply.Err().Message))
		}
		var tools []struct{}
		if mcp.Unmarshal(mcp.Field(reply.Result(), "tools"), &tools) != nil {
			return r, fault.New(fault.Unreachable, "cannot list the tools of upstream %q: the response has no valid list", alias)
		}
		r.Tools += len(tools)
		cursor, _ := mcp.Text(mcp.Field(reply.Result(), "nextCursor"))
		if cursor == "" {
			return r, nil
		}
		params = mcp.WithField(nil, mcp.Quote(cursor), "cursor")
	}
	return r, fault.New(fault.Unreachable, "cannot list the tools of upstream %q: the list has more than %d pages", alias, maxTrialPages)
}

// explain records a rejection in r. It returns a copy of e with a hint that does not assume that
// the upstream is stored.
func (r *TrialResult) explain(e *fault.Error, timedOut, signed bool) error {
	if rejected, ok := errors.AsType[*rejection](e); ok {
		r.Redirect = rejected.target
		r.Status, r.NeedsLogin = rejected.status, rejected.status == http.StatusUnauthorized && rejected.challenge.Metadata != ""
	}
	hint := e.Hint
	switch {
	case timedOut:
		return fault.New(fault.Timeout, "the server did not respond in time").WithHint("check the URL, and that this node can reach it")
	case r.Redirect != "":
		hint = "if you trust the new address, use --url " + shell.Quote(r.Redirect)
	case !signed && (r.Status == http.StatusUnauthorized || r.Status == http.StatusForbidden && e.RetryAfter == 0):
		hint = "provide a credential that the server accepts"
	case hint == "", e.Kind == fault.OutcomeUnknown:
		hint = "check that the URL is the server's MCP endpoint, and see the server's log"
	}
	explained := fault.New(e.Kind, "%s", e.Message).WithHint("%s", hint)
	if step := fault.StepOf(e); step != "" {
		explained.WithStep(step)
	}
	return explained
}
