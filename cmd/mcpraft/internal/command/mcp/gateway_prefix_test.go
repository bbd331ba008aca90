package mcp

import "testing"

func TestViaAcceptsAPathPrefixOnlyForWebSocket(t *testing.T) {
	for via, valid := range map[string]bool{"wss://tools.example/gateway/": true, "ws://tools.example": true, "tcp://node-1:7443/gateway": false} {
		if _, err := transportTo(via); (err == nil) != valid {
			t.Errorf("--via %s: %v", via, err)
		}
	}
}
