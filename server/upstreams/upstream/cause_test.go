package upstream

import (
	"io"
	"net"
	"testing"

	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/httpclient"
)

func TestConnectCauseNamesTheFix(t *testing.T) {
	asked := &site{siteState: new(siteState), up: &upstream{common: &common{ups: new(Upstreams)}}}
	asked.certificateRequested.Store(true)
	for want, err := range map[string]error{
		callcause.ProxyFailed:       &httpclient.ProxyError{Err: new(net.DNSError)},
		callcause.ClientCertificate: asked.certificateRejection(io.EOF, true),
		callcause.Connect:           errReplicaRemoved,
	} {
		if got := connectCause(&httpclient.NotSentError{Err: err}); got != want {
			t.Errorf("the cause of %v is %s, want %s", err, got, want)
		}
	}
}
