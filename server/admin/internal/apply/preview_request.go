package apply

import (
	"bytes"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// previewable returns the operations that can run on a draft: they write only configuration, and postpone every other
// effect until the commit.
func (h *Handlers) previewable() []adminapi.Op {
	ops := []adminapi.Op{adminapi.OpRotateToken, adminapi.OpPutTokenRoles, adminapi.OpOverrideTools}
	for _, kind := range h.AllKinds {
		ops = append(ops, kind.Ops.Put, kind.Ops.Remove)
	}
	return ops
}

// previewedRequest decodes the request that spec describes, in the same way as its own route.
func (h *Handlers) previewedRequest(c *operation.Call, spec *adminapi.PreviewSpec) (*operation.Route, operation.Request, error) {
	target, err := url.ParseRequestURI(spec.Path)
	if err != nil || target.IsAbs() {
		return nil, nil, fault.InvalidField("path", "must be the path of a request").WithHint("give a path such as /v1/tokens/ci")
	}
	request := &http.Request{
		Method:        spec.Method,
		URL:           target,
		Header:        headersOf(spec),
		Body:          io.NopCloser(bytes.NewReader(spec.Body)),
		ContentLength: int64(len(spec.Body)),
	}
	for _, op := range h.previewable() {
		route := h.Operations[op.String()]
		if route == nil || !matchRoute(route, request) {
			continue
		}
		decoded, err := route.Read(&operation.Call{Args: operation.NewArgs(c.Args.X, request)})
		return route, decoded, err
	}
	return nil, nil, fault.New(fault.Invalid, "cannot preview %.10s %.200s: it is not a request that changes only the configuration", spec.Method, redact.URL(target.EscapedPath())).
		WithHint("check the method and the path; for an apply or a revert, set dry_run")
}

func headersOf(spec *adminapi.PreviewSpec) http.Header {
	header := make(http.Header)
	header.Set("Content-Type", "application/json")
	header.Set(adminapi.HeaderOverride, strconv.FormatBool(spec.Override))
	header.Set(adminapi.HeaderMoveCredentials, strconv.FormatBool(spec.MoveCredentials))
	if spec.IfMatch != 0 {
		header.Set(adminapi.HeaderIfMatch, adminapi.ETag(spec.IfMatch))
	}
	return header
}

// matchRoute reports whether request is for route, and sets its path values.
func matchRoute(route *operation.Route, request *http.Request) bool {
	isPatch := request.Method == http.MethodPatch && route.Op.Op.CanPatch()
	if request.Method != route.Op.Method && !isPatch {
		return false
	}
	patterns := strings.Split(route.Op.Path, "/")
	segments := strings.Split(request.URL.EscapedPath(), "/")
	if len(patterns) != len(segments) {
		return false
	}
	for i, pattern := range patterns {
		segment, _ := url.PathUnescape(segments[i]) // the URL is valid
		isWildcard := strings.HasPrefix(pattern, "{")
		switch {
		case isWildcard && segment != "":
			request.SetPathValue(strings.Trim(pattern, "{}"), segment)
		case segment != pattern:
			return false
		}
	}
	return true
}
