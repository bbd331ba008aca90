package upstream

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/internal/rest"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/httpclient"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/membudget"
)

// A restCall is the part of a call that only a REST upstream has.
type restCall struct {
	*rest.Request
	keys *restKeys
}

// newRESTCall returns the call that sends d, or else the response if its request is invalid.
func (up *upstream) newRESTCall(ctx context.Context, tools *restTools, d *delivery) (out *call, invalid *mcp.Message, err error) {
	c, m := &d.caller, d.message
	name, _ := mcp.Text(mcp.Field(m.Params(), "name"))
	tool, ok := tools.byName[name]
	if !ok {
		return nil, mcp.Failed(m.ID(), mcp.InvalidParams("tool %.80q not found", name)), nil
	}
	if !tool.matches(c.Tool) {
		return nil, nil, fault.New(fault.Unavailable, "the call was not sent, because operation %q of upstream %q has just changed", name, up.rec.Alias).
			WithHint("try again").WithDetail("upstream", up.rec.Alias).After(time.Second)
	}
	cred, err := up.credentialFor(ctx, c)
	if err != nil {
		return nil, nil, err
	}
	at, err := up.siteFor(ctx, c) // first, so that keys covers its URL
	if err != nil {
		return nil, nil, err
	}
	keys := up.restKeysOf(cred)
	request, err := tool.Request(mcp.Field(m.Params(), "arguments"), keys.reserved)
	if err != nil {
		return nil, mcp.RejectArguments(m.ID(), rest.ErrorResult(err)), nil //nolint:nilerr // the model reads the error
	}
	maps.Copy(request.Header, keys.header)
	out = &call{
		up: up, path: &path{up: up, directSite: at, sentCredential: cred}, caller: c, method: m.Method(), id: m.ID(), timeout: up.settings().timeout,
		delivery: d, site: at, url: request.URL(at.url), header: request.Header, rest: restCall{request, keys},
	}
	out.startSpan(ctx, m.Params())
	return out, nil, nil
}

// restRequest returns the request of c for a URL. No other value holds a URL with the query keys.
func (c *call) restRequest(to *url.URL) *httpclient.Request {
	return &httpclient.Request{
		Method: c.rest.Method, URL: c.rest.keys.addTo(to), Header: c.header, Body: c.rest.Body,
		Once: true, Conn: c.conn, Gate: c.gate,
	}
}

func (restTransport) tryFast(ctx context.Context, up *upstream, d *delivery) *mcp.Message {
	tools := up.rest.tools.Load()
	if tools == nil || d.message.Method() != mcp.ToolsCall || !up.limiter.tryAcquire(&d.slot) {
		return nil
	}
	out, _, _ := up.newRESTCall(trace.Of(ctx).In(canceledContext), tools, d) // callOperation reports errors
	if out == nil || !out.startREST() {
		d.slot.release()
		return nil
	}
	return out.tryFinish(ctx)
}

func (c *call) isREST() bool { return c.rest.Request != nil }

// consumeREST implements consume for a REST upstream.
func (c *call) consumeREST(res httpclient.PeekedResponse) *mcp.Message {
	result := c.restAnswer(rest.Response{Status: http.StatusOK, Header: res.Header(), Body: res.Body})
	c.conn.Consume(res, nil, nil)
	c.up.secretRejections.reset()
	c.site.recordSuccess()
	return result
}

// startREST reports whether it has sent c on an idle connection.
func (c *call) startREST() bool {
	if client, ok := c.site.client.(*httpclient.Client); ok && c.rest.Method != http.MethodHead { // Peek expects a body
		c.sentAt = time.Now()
		c.start(client, c.restRequest(c.url))
	}
	return c.conn != nil
}

// callOperation implements transport.attempt for a tool call.
func (up *upstream) callOperation(ctx context.Context, tools *restTools, d *delivery) (reply *mcp.Message, repaired bool, err error) {
	out := d.pending
	if out == nil {
		if out, reply, err = up.newRESTCall(ctx, tools, d); out == nil {
			return reply, false, err
		}
		out.gate = (*callerGate)(&d.caller)
	}
	// The base URL can reject every token, so a failed probe only causes one refresh.
	if d.caller.AtMostOnce && !d.renewed && up.transport.probeToken(ctx, out, nil, nil).status == http.StatusUnauthorized && up.invalidateCredential(out.path.sentCredential) {
		d.renewed, err = true, &rejection{status: http.StatusUnauthorized}
		out.endSpan(nil, err)
		return nil, true, err
	}
	reply, err = out.do(ctx)
	r, unauthorized := errors.AsType[*rejection](err)
	if !unauthorized {
		return reply, false, up.budgetFault(err)
	}
	safe := out.rest.Method == http.MethodGet || out.rest.Method == http.MethodHead
	declined, replaced := out.replaceToken(ctx, r, safe)
	if declined && !safe { // the base URL proves nothing if it rejects the next token too
		next, ended := up.credentialFor(ctx, &d.caller)
		declined = ended != nil || up.transport.probeToken(ctx, out, up.identityHeaders(next), nil).status != http.StatusUnauthorized
	}
	repaired, d.renewed = replaced && !d.renewed, true
	if up.account != nil && !repaired {
		r.result = nil // the user has to connect the account again
	}
	if declined && (repaired || r.result == nil) {
		d.recordDeclined()
	}
	r.challenge = oauth.Challenge{} // an API's challenge selects no login
	return nil, repaired, err
}

// probeToken requests the base URL, if c has a bearer token. Other keys do not expire. It uses HEAD, and repeats
// a rejected request with GET if the body is needed for the comparison with like.
func (restTransport) probeToken(ctx context.Context, c *call, instead http.Header, like *rejection) *rejection {
	header := maps.Clone(c.rest.keys.header)
	if !strings.HasPrefix(header.Get("Authorization"), "Bearer ") {
		return new(rejection)
	}
	if maps.Copy(header, instead); like != nil && c.header["Accept"] != nil { // it can select the format of the rejection
		header["Accept"] = c.header["Accept"]
	}
	ctx, cancel := context.WithTimeout(ctx, sessionCheckTimeout)
	defer cancel()
	request := func(method string) *rejection {
		res, err := c.site.roundTrip(ctx, &httpclient.Request{Method: method, URL: c.site.url, Header: header, Idempotent: true})
		if err != nil {
			return new(rejection)
		}
		defer res.Body.Close()
		body, _ := io.ReadAll(io.LimitReader(res.Body, comparedBytes))
		return &rejection{status: res.Status, compared: string(body)}
	}
	probe := request(http.MethodHead)
	if probe.status == http.StatusUnauthorized && like != nil && like.compared != "" {
		return request(http.MethodGet)
	}
	return probe
}

// comparedBytes is how much of an API's rejection is compared with that of a probe.
const comparedBytes = 4 << 10

func (restTransport) exchange(ctx context.Context, c *call) (*mcp.Message, error) {
	reading, stopReading := context.WithCancelCause(ctx)
	defer stopReading(nil)
	res, err := c.sendREST(reading, c.url)
	if c.recordWrite(err); err != nil {
		return nil, err
	}
	unauthorized := res.Status == http.StatusUnauthorized // after a redirect, the API has processed the request
	res, amended, err := c.followRedirects(reading, res)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	meter := c.newMeter()
	meter.Declared = res.Length
	defer meter.Release()
	got := rest.Response{Status: res.Status, Header: res.Header, Amended: amended}
	if c.rest.Method != http.MethodHead && res.Status != http.StatusNotModified { // their length describes another response
		if limit := c.rest.ReadLimit(res.Header.Get("Content-Type"), c.up.settings().RequestTimeout != 0); res.Length < 0 && limit > 0 {
			defer time.AfterFunc(limit, func() { stopReading(errStillOpen) }).Stop()
		}
		got.Body, err = membudget.ReadAll(ctx, &meter, nil, res.Body, res.Length, rest.MaxResponse)
		if got.Cut = err != nil && errors.Is(context.Cause(reading), errStillOpen); err != nil && !got.Cut {
			return nil, err
		}
	}
	reply := c.restAnswer(got)
	meter.Retain(len(reply.Bytes()))
	if unauthorized {
		return nil, &rejection{status: res.Status, challenge: oauth.ChallengeOf(res.Header), result: reply, compared: string(got.Body[:min(len(got.Body), comparedBytes)])}
	}
	return reply, nil
}

var errStillOpen = errors.New("the response is still open")

// restAnswer maps the API's response to the response to the tool call.
func (c *call) restAnswer(res rest.Response) *mcp.Message {
	keys := c.rest.keys
	if c.up.signer != nil { // the request can have been signed with newer keys
		keys = c.up.restKeysOf(keys.of)
	}
	result, embeds := c.rest.Result(res, keys.mask)
	switch {
	case embeds: // a summary would hide the resource from the translation of URIs
		return mcp.Answer(c.id, result)
	case res.Status < http.StatusMultipleChoices && isPage(res) && c.rest.ExpectsJSON():
		return mcp.ContentAnswer(c.id, result).WithUpstreamStatus(res.Status) // see exchange.OutcomeOf
	case c.rest.Succeeded(res.Status):
		return mcp.ContentAnswer(c.id, result)
	}
	result = mcp.WithField(result, strconv.AppendInt(nil, int64(res.Status), 10), "_meta", mcp.MetaUpstreamStatus)
	return mcp.ContentAnswer(c.id, result).WithUpstreamStatus(res.Status)
}

// isPage reports whether res is a page for a browser. Some APIs label JSON as HTML, or serve HTML files.
func isPage(res rest.Response) bool {
	return bytes.HasPrefix(bytes.TrimLeft(res.Body, "\ufeff \t\r\n"), []byte("<")) &&
		isMedia(res.Header.Get("Content-Type"), "text/html") && res.Header.Get("Content-Disposition") == ""
}

// sendREST sends one request, and records its outcome in the health of the site.
func (c *call) sendREST(ctx context.Context, to *url.URL) (*response, error) {
	res, err := c.site.roundTrip(ctx, c.restRequest(to))
	c.conn, c.gate = nil, nil
	if c.site.recordOutcome(ctx, res, err); err == nil && isAmbiguousStatus(res.Status) {
		c.site.recordSuccess() // an ordinary response for a REST API
	}
	return res, err
}

// followRedirects returns the first response that is not a redirect to follow. It reports whether
// the gateway added parameters to the URL of that response.
func (c *call) followRedirects(ctx context.Context, res *response) (_ *response, amended bool, err error) {
	for visited := []*url.URL{c.url}; len(visited) <= maxRedirects; {
		to, added := c.redirectOf(visited[len(visited)-1], res)
		if to == nil || slices.ContainsFunc(visited, func(u *url.URL) bool { return u.RequestURI() == to.RequestURI() }) {
			break
		}
		res.Body.Close()
		if res, err = c.sendREST(ctx, to); err != nil {
			return nil, false, fmt.Errorf("cannot follow a redirect: %v", err) //nolint:errorlint // a NotSentError would be reported as an unreachable server
		}
		visited, amended = append(visited, to), added
	}
	return res, amended, nil
}

var redirectStatuses = []int{http.StatusMovedPermanently, http.StatusFound, http.StatusSeeOther, http.StatusTemporaryRedirect, http.StatusPermanentRedirect}

// redirectOf returns the URL below the base URL to which res redirects a GET request, or nil.
func (c *call) redirectOf(from *url.URL, res *response) (_ *url.URL, amended bool) {
	if c.rest.Method != http.MethodGet || !slices.Contains(redirectStatuses, res.Status) {
		return nil, false
	}
	location, base := res.Header.Get("Location"), c.site.url
	to, err := from.Parse(location)
	if err != nil || location == "" || len(location) > rest.MaxURL || to.User != nil || strings.Contains(to.RawQuery, " ") {
		return nil, false
	}
	c.site.replaceHostOverride(to)
	if !httpclient.SameOrigin(base, to) || record.Climbs(to.Path) || rest.IsOpenRedirect(from, location) {
		return nil, false
	}
	c.rest.keys.removeFrom(to)
	return c.rest.Redirect(base, from, to)
}
