package mcp

import "testing"

func TestProxiedLoopback(t *testing.T) {
	type env = map[string]string
	const proxy = "http://proxy.example:3128"
	for _, test := range []struct {
		base string
		env  env
		want string
	}{
		{"http://127.0.0.1:7440", env{}, ""},
		{"http://127.0.0.1:7440", env{"HTTPS_PROXY": proxy}, "HTTPS_PROXY"},
		{"http://[::1]:7440", env{"all_proxy": proxy, "NO_PROXY": "127.0.0.1"}, "all_proxy"},
		{"http://127.0.0.1:7440", env{"HTTP_PROXY": proxy, "NO_PROXY": "localhost"}, "HTTP_PROXY"},
		{"http://127.0.0.1:7440", env{"HTTP_PROXY": proxy, "NO_PROXY": "127.0.0.1", "no_proxy": "a.example"}, "HTTP_PROXY"},
		{"http://localhost:7440", env{"HTTP_PROXY": proxy, "no_proxy": "a.example, localhost"}, ""},
		{"http://localhost:7440", env{"HTTP_PROXY": proxy, "NO_PROXY": "*"}, ""},
		{"https://mcp.example", env{"HTTPS_PROXY": proxy}, ""},
	} {
		if _, got := proxiedLoopback(test.base, func(name string) string { return test.env[name] }); got != test.want {
			t.Errorf("%s with %v: got %q, want %q", test.base, test.env, got, test.want)
		}
	}
}
