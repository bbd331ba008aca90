package upstreams

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

const (
	trialTimeout = 12 * time.Second // ending the upstream session can take 3 s more
	maxTrials    = 8                // concurrent connection tests per node
)

// asPut returns the request that would save the upstream that r tests.
func asPut(r *adminapi.TestUpstreamRequest) *adminapi.PutUpstreamRequest {
	return &adminapi.PutUpstreamRequest{WriteOptions: r.WriteOptions, Alias: r.Alias, UpstreamSpec: r.UpstreamSpec}
}

func (h *Handlers) guardTestUpstream(d *objects.Delegate, r *adminapi.TestUpstreamRequest) error {
	put := asPut(r)
	err := h.guardPutUpstream(d, put)
	r.UpstreamSpec = put.UpstreamSpec // the test must use the URLs that were checked
	if err == nil && r.Secret != "" { // it could override a fixed header
		err = checkLiftHeaders(d, new(r.Record(r.Alias)))
	}
	return err
}

func (h *Handlers) testUpstream(ctx context.Context, c *operation.Call, r *adminapi.TestUpstreamRequest) (result adminapi.UpstreamTestResult, info adminapi.Info, err error) {
	trial, err := h.trialOf(ctx, c, r)
	if err != nil {
		return result, info, err
	}
	if !h.trials.TryTake(maxTrials) {
		return result, info, fault.New(fault.Overloaded, "this node is already running the maximum of %d connection tests", maxTrials).After(time.Second)
	}
	defer h.trials.Release()
	began := time.Now()
	found, failure := h.Upstreams.Try(ctx, trial)
	result = adminapi.UpstreamTestResult{
		OK: failure == nil, NeedsLogin: found.NeedsLogin, Redirect: found.Redirect, ProtocolVersion: string(found.Protocol),
		ServerName: found.Name, ServerVersion: found.Version, Tools: found.Tools, Took: adminapi.DurationOf(time.Since(began)),
	}
	if e := fault.As(failure); e != nil {
		result.Error, result.Hint = e.Message, e.Hint
	}
	if found.Status == http.StatusUnauthorized && !found.NeedsLogin { // the metadata can be at a well-known URL
		ctx, err := h.withFixedHeaders(ctx, c, trial.Upstream.URL, trial.Upstream.HeaderCredential)
		result.NeedsLogin = err == nil && h.Connections.HasProvider(ctx, trial.Upstream.URL)
	}
	if result.NeedsLogin {
		result.Hint = "set up an OAuth login, or provide a token that the server accepts"
	}
	return result, info, nil
}

// trialOf validates r as a put would, and rejects the upstreams that a trial does not support.
func (h *Handlers) trialOf(ctx context.Context, c *operation.Call, r *adminapi.TestUpstreamRequest) (t upstream.Trial, err error) {
	unsupported := func(reason string) error {
		return fault.New(fault.Unsupported, "cannot test %s before it is saved: %s", r.Alias, reason).
			WithHint("save it, and then run: mcpraft upstreams test %s", r.Alias)
	}
	if err := cmp.Or(record.ValidAlias(r.Alias), operation.RejectOptions(r.WriteOptions, false, true, "it changes nothing"), checkTrialSecret(r)); err != nil {
		return t, err
	}
	switch {
	case r.Transport == record.TransportStdio, r.Transport == record.TransportClient:
		return t, unsupported("it is a stdio server")
	}
	t.Header, t.Secret = r.Header, r.Secret
	put, err := h.checkedUpstream(ctx, c, asPut(r))
	if err != nil {
		return t, err
	}
	t.Upstream, t.Operations = put.Upstream, put.Operations
	if err := cmp.Or(t.Upstream.Validate(), checkMovedCredentials(ctx, c, r.WriteOptions, &t.Upstream)); err != nil {
		return t, err
	}
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return t, err
	}
	defer view.Close()
	if _, err := view.Virtual(0, r.Alias); err == nil {
		return t, fault.New(fault.Conflict, "a virtual server named %s already exists", r.Alias)
	}
	credential, err := operation.Optional(view.Credential(0, r.Credential))
	if err == nil && credential.HasConnections() && r.Transport != record.TransportREST { // its test sends no credential
		err = unsupported("its credential needs a connected account")
	}
	return t, err
}

// checkTrialSecret validates the unsaved header and secret in r, if they are set.
func checkTrialSecret(r *adminapi.TestUpstreamRequest) error {
	sent := func(name string) bool { return hasHeader(record.HeaderNames(r.Header), name) }
	switch {
	case r.Header+r.Secret == "":
		return nil
	case r.Credential+r.SecretRef != "":
		return fault.InvalidField("secret", "must not be combined with credential or secret_ref")
	case sent(r.IdentityHeader), slices.ContainsFunc(r.ForwardHeaders, sent):
		return fault.InvalidField("header", "must differ from identity_header and forward_headers")
	}
	return validSecret(&adminapi.PutCredentialRequest{Header: r.Header, Secret: r.Secret})
}
