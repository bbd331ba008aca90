package frontend

import (
	"net/http"
	"net/netip"
	"regexp"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/pipe"
)

// processID matches the version and the random part of a process ID; see docs/format/client-process.md.
var processID = regexp.MustCompile(`^1\.[A-Za-z0-9]{26,64}$`)

// admitProcess sets the process of the request, if it names one and this node accepts it.
func (v *requestState) admitProcess() error {
	id, named := field(v.r.Header, mcp.HeaderProcess)
	switch {
	case !named:
		return nil
	case v.f.c.Attach == nil:
		return fault.New(fault.Forbidden, "this node does not accept a server that runs in its client").
			WithStep(fault.StepConfigure).
			WithHint("use the node of mcpraft setup, or set node.laptop in this node's configuration")
	case !v.fromThisMachine():
		return fault.New(fault.Forbidden, "a server can run in its client only on the node's own machine").
			WithHint("connect to the node's loopback address, without a proxy")
	case !processID.MatchString(id):
		return fault.New(fault.Invalid, "invalid header %s: this node supports only version 1", mcp.HeaderProcess).
			WithHint("to restart the node after an upgrade, run: mcpraft setup")
	}
	v.request.Process = id
	return nil
}

// fromThisMachine reports whether the request came over loopback, and no proxy is known to have forwarded it.
func (v *requestState) fromThisMachine() bool {
	for _, name := range []string{"Forwarded", "X-Forwarded-For", "X-Real-Ip", "Via"} {
		if v.r.Header[name] != nil {
			return false
		}
	}
	peer, err := netip.ParseAddrPort(v.request.Peer)
	return err == nil && peer.Addr().Unmap().IsLoopback()
}

// detachDelay is the time in which the router cancels the calls and tasks of a revoked user. The process outlives
// its connection, and would otherwise finish them.
const detachDelay = 2 * time.Second

// detachLater ends the connection to a process after detachDelay.
func (v *requestState) detachLater(why error) {
	cancel := v.cancel
	time.AfterFunc(detachDelay, func() { cancel(why) })
}

// attach turns the request into the connection to its process, and serves it. The connection counts as a
// stream, so a revocation ends it, and it outlasts the calls that a stopping node drains.
func (v *requestState) attach() error {
	ctx, cancel := v.context()
	defer cancel(nil)
	if err := v.f.guard.Refuses(); err != nil {
		return err
	}
	if err := v.f.streams.enter(&v.ticket); err != nil {
		return err
	}
	defer v.f.streams.releaseSlot(&v.ticket)
	v.f.streams.opened(v)
	defer v.f.streams.closed(v)
	v.f.wakeIfChanged(v.epoch)
	upgraded := false
	err := v.f.c.Attach(ctx, &v.request, func(limits pipe.Limits) (pipe.Wire, error) {
		upgraded = true
		return pipe.Upgrade(v.w, v.r, limits)
	})
	switch {
	case !upgraded:
		return err
	case err != nil: // Upgrade has responded
		v.status, v.err = http.StatusBadRequest, fault.New(fault.Invalid, "%v", err)
	default:
		v.status = http.StatusOK
	}
	return nil
}
