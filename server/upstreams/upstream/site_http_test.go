package upstream

import (
	"net/http"
	"net/url"
	"testing"
)

type resourceAccount struct {
	Account
	resource string
}

func (a resourceAccount) Resource() string { return a.resource }

func TestAnAccountsTokenStaysWithinItsResource(t *testing.T) {
	const origin = "https://host.example"
	for _, c := range []struct {
		resource, from, to string
		redirect, endpoint bool
	}{
		{"/crm/mcp", "/crm/mcp", "/crm/mcp/", true, true},
		{"/crm/mcp/", "/crm/mcp/", "/crm/mcp", true, true},
		{"", "/crm/mcp", "/hr/mcp", true, true},
		{"/crm/mcp", "/crm/mcp", "/hr/mcp", false, false},
		{"/crm", "/crm", "/hr", false, false},
		{"/crm", "/crm", "/crm/%2e%2e/hr", false, false},
		{"/sse", "/sse", "/messages/?session=1", false, true},
		{"/sse", "/sse", "/mcp/message", false, true},
		{"/sse", "/sse", "/hr/messages", false, false},
		{"/crm/sse", "/crm/sse", "/crm/rpc", false, true},
		{"/crm/sse", "/crm/sse", "/hr/messages", false, false},
	} {
		from, _ := url.Parse(origin + c.from)
		s := &site{siteState: &siteState{url: from}, up: &upstream{common: new(common)}}
		s.up.account = resourceAccount{resource: origin + c.resource}
		res := &response{site: s}
		res.Header = http.Header{"Location": {c.to}}
		_, redirectErr := redirectTarget(from, res)
		if _, err := s.endpoint(c.to); (redirectErr == nil) != c.redirect || (err == nil) != c.endpoint {
			t.Errorf("%+v: the redirect returns %v, and the endpoint returns %v", c, redirectErr, err)
		}
	}
}
