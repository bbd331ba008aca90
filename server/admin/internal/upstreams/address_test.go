package upstreams

import "testing"

func TestSpellingsOfAnAddressOverlap(t *testing.T) {
	for _, c := range []struct {
		a, b string
		want bool
	}{
		{"https://hr.example/mcp", "HTTP://HR.Example.:080/mcp/?key=1", true},
		{"https://hr.example/mcp", "https://hr.example/other", true},
		{"https://hr.example/mcp", "tls://hr.example:443", true},
		{"https://hr.example/mcp", "https://ｈｒ.example/mcp", true},
		{"https://bücher.example/mcp", "https://xn--bcher-kva.example/mcp", true},
		{"http://hr.prod.svc:8080/mcp", "http://hr:8080/mcp", true},
		{"https://mcp.example/hr/mcp", "wss://mcp.example//%48r;x/./sse", true},
		{"https://mcp.example/hr/mcp", "https://mcp.example/crm/%252e%252e/hr/mcp", true},
		{"https://mcp.example:7/hr/mcp", "tls://mcp.example:7/crm", true},
		{"http://127.0.0.1:9/mcp", "http://localhost:9/mcp", true},
		{"http://127.0.0.1:9/mcp", "http://[::1]:9/mcp", true},
		{"http://127.0.0.1:9/mcp", "http://0:9/mcp", true},
		{"http://127.0.0.1:9/mcp", "http://:9/mcp", true},
		{"http://192.0.2.1/mcp", "http://[::ffff:c000:201]/mcp", true},
		{"http://192.0.2.1/mcp", "http://0xc0.0.513/mcp", true},
		{"http://192.0.2.1/mcp", "http://3221225985/mcp", true},
		{"http://[2001:db8::1]/mcp", "http://[2001:DB8:0::1%25eth0]/mcp", true},

		{"https://hr.example/mcp", "https://hr2.example/mcp", false},
		{"https://hr.example/mcp", "https://hr.example:8443/mcp", false},
		{"https://mcp.example/hr/mcp", "https://mcp.example/hr2/mcp", false},
		{"https://mcp.example/mcp/hr", "https://mcp.example/mcp/crm", false},
		{"http://192.0.2.1/mcp", "http://192.0.2.10/mcp", false},
	} {
		a, b := addressesOf([]string{c.a}), addressesOf([]string{c.b})
		if overlap(a, b) != c.want || overlap(b, a) != c.want {
			t.Errorf("%s (%v) and %s (%v): want overlap %t", c.a, a, c.b, b, c.want)
		}
	}
}
