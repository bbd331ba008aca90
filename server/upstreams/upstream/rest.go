package upstream

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/rest"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/httpclient"
)

// restTransport presents a REST API as a stateless server of the modern era. Only tool calls and probes
// reach the API; the node responds to every other request itself.
type restTransport struct{}

// restState holds what a REST upstream derives from its record when it is first needed.
type restState struct {
	tools   atomic.Pointer[restTools]
	loading singleFlight[*restTools]
}

// restTools holds the compiled operations of an upstream. It is immutable.
type restTools struct {
	byName  map[string]restTool
	listing []byte // the result of tools/list
}

type restTool struct {
	*rest.Tool
	definition []byte
}

func (restTransport) newLimiter(u *Upstreams, pool record.Pool) *callLimiter {
	return newHTTPCallLimiter(pool, u.extra)
}

func (restTransport) detectEra(ctx context.Context, up *upstream, _ *era) (*era, error) {
	if up.ups.config.trial { // listing the tools would prove nothing
		at, err := up.siteFor(ctx, nil)
		if err == nil {
			err = at.head(ctx)
		}
		if err != nil {
			return nil, err
		}
	}
	return &era{modern: true, version: mcp.ModernVersions()[0], discover: restDiscover(up.rec.Alias), detectedAt: time.Now()}, nil
}

func restDiscover(alias string) []byte {
	const format = `{"resultType":"complete","supportedVersions":[%q],"capabilities":{"tools":{"listChanged":true}},"_meta":{%q:{"name":%q,"version":"0"}}}`
	return fmt.Appendf(nil, format, mcp.ModernVersions()[0], mcp.MetaServerInfo, alias)
}

func (restTransport) attempt(ctx context.Context, up *upstream, d *delivery, _ Sink) (_ *mcp.Message, repaired bool, _ error) {
	tools, err := up.restTools(ctx)
	if err != nil {
		return nil, false, err
	}
	m := d.message
	switch m.Method() {
	case mcp.ToolsCall:
		return up.callOperation(ctx, tools, d)
	case mcp.ToolsList:
		return mcp.Answer(m.ID(), tools.listing), false, nil
	case mcp.Discover:
		return mcp.Answer(m.ID(), restDiscover(up.rec.Alias)), false, nil
	}
	return mcp.Failed(m.ID(), mcp.NoMethod(m.Method())), false, nil
}

// listen opens no connection. New operations replace the upstream, which moves its listeners and reports
// that they have missed a change.
func (restTransport) listen(ctx context.Context, _ *upstream, l *listener) error {
	l.rejectedURIs = l.watch.URIs
	l.streamOpened(true)
	<-ctx.Done()
	return context.Cause(ctx)
}

func (restTransport) checkHealth(ctx context.Context, s *site) { _ = s.head(ctx) }

// head sends a HEAD request for the base URL, without credentials, and records the outcome. Most APIs
// serve nothing at that URL, so only a proxy's report of a missing backend counts as a failure.
func (s *site) head(ctx context.Context) error {
	base := *s.url
	base.RawQuery = ""
	res, err := s.roundTrip(ctx, &httpclient.Request{Method: http.MethodHead, URL: &base, Header: s.up.identityHeaders(nil), Idempotent: true})
	if err == nil {
		res.Body.Close()
		if !isBackendDown(res.Status) {
			s.recordSuccess()
			return nil
		}
	}
	if s.recordOutcome(ctx, res, err); err == nil {
		err = &rejection{status: res.Status}
	}
	return err
}

// restTools returns the operations of the record from which up was created.
func (up *upstream) restTools(ctx context.Context) (*restTools, error) {
	if tools := up.rest.tools.Load(); tools != nil {
		return tools, nil
	}
	return up.rest.loading.do(ctx, func() (*restTools, error) {
		stored, err := up.ups.records.Operations(ctx, &up.rec)
		if err != nil {
			return nil, err
		}
		tools := up.compileOperations(stored)
		up.rest.tools.Store(tools)
		return tools, nil
	})
}

// compileOperations omits the operations that another release has accepted and this release rejects.
func (up *upstream) compileOperations(stored []record.Operation) *restTools {
	tools := &restTools{byName: make(map[string]restTool, len(stored))}
	var definitions [][]byte
	var compiled []*rest.Tool
	for _, o := range stored {
		var operation rest.Operation
		malformed := strictjson.DecodeBytes(o.Spec, &operation)
		tool, invalid := rest.Compile(operation)
		if err := errors.Join(malformed, invalid); err != nil {
			up.metrics.toolDropped()
			up.warnLimited("tool dropped from the list", "tool", o.Name, "reason", sanitize(err.Error()))
			continue
		}
		tools.byName[o.Name] = restTool{tool, tool.Definition()}
		definitions, compiled = append(definitions, tools.byName[o.Name].definition), append(compiled, tool)
	}
	rest.Separate(compiled)
	tools.listing = mcp.WithField([]byte(`{"resultType":"complete"}`), mcp.Array(definitions), "tools")
	return tools
}

// matches reports whether t sends the request of the definition under which a call was authorized. The
// catalog follows a change of operations with a delay, during which its annotations and approved
// definitions still describe the former request.
func (t restTool) matches(authorized []byte) bool {
	same := func(path ...string) bool {
		return bytes.Equal(strictjson.Canonical(mcp.Field(authorized, path...)), strictjson.Canonical(mcp.Field(t.definition, path...)))
	}
	return authorized == nil || bytes.Equal(authorized, t.definition) || same("_meta", rest.MetaRequest) && same("annotations")
}
