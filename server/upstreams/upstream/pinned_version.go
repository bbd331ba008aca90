package upstream

import (
	"context"
	"errors"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// pinned returns the protocol version that the operator has set, or "" if it is detected.
func (up *upstream) pinned() mcp.Version { return mcp.Version(up.rec.ProtocolVersion) }

// pinnedEra returns the era of an upstream with a pinned version. A legacy version needs no probe,
// so the server never receives server/discover. A modern version needs the result of that method,
// which has the server's capabilities.
func (up *upstream) pinnedEra(discover func(mcp.Version) ([]byte, error)) (*era, error) {
	version := up.pinned()
	if !version.Modern() {
		return &era{detectedAt: time.Now()}, nil
	}
	result, err := discover(version)
	r, rejected := errors.AsType[*rejection](err)
	switch {
	case err == nil && newestModern(versionsIn(mcp.Field(result, "supportedVersions"))) != "":
		return &era{modern: true, version: version, discover: result, detectedAt: time.Now()}, nil
	case err == nil:
		return nil, up.errPinned("it lists only older versions")
	case rejected && !r.inconclusive(), fatalProbeError(err) == nil:
		return nil, up.errPinned("it does not accept server/discover: " + sanitize(err.Error()))
	default:
		return nil, err
	}
}

// initializePinned opens a session in the pinned version and in no other.
func (up *upstream) initializePinned(ctx context.Context, c *Caller, at *site, ch *channel) (*sessionState, error) {
	st, err := up.initializeAs(ctx, c, at, ch, up.pinned())
	if r, ok := errors.AsType[*rejection](err); ok && (r.code() == mcp.CodeUnsupportedVersion || r.code() == mcp.CodeMethodNotFound) {
		return nil, up.errPinned("it does not accept initialize: " + sanitize(r.Error()))
	}
	if err == nil && st.version != up.pinned() {
		up.deleteSession(ctx, st)
		return nil, up.errPinned("it responded with " + string(st.version))
	}
	return st, err
}

func (up *upstream) errPinned(reason string) error {
	return fault.New(fault.Unsupported, "cannot use the pinned protocol version %s with upstream %q: %s", up.pinned(), up.rec.Alias, reason).
		WithHint("to detect the version, run: mcpraft upstreams set %s --protocol-version auto", up.rec.Alias).
		WithDetail(callcause.Detail, callcause.UnsupportedVersion).WithDetail("upstream", up.rec.Alias)
}
