//go:build amd64 || arm64

package confine

import (
	"slices"
	"strconv"
	"strings"
)

const loopbackHosts = "localhost,127.0.0.1,::1"

// withProxy returns env with the variables that send all HTTP clients to the proxy.
func withProxy(env []string, port int, p *Policy, plan *Plan) []string {
	env = slices.DeleteFunc(env, func(variable string) bool {
		name, _, _ := strings.Cut(strings.ToLower(variable), "=")
		return slices.Contains([]string{"no_proxy", "all_proxy", "npm_config_noproxy"}, name)
	})
	for _, name := range []string{"HTTPS_PROXY", "HTTP_PROXY", "https_proxy", "http_proxy", "npm_config_proxy", "npm_config_https_proxy"} {
		env = append(env, name+"=http://127.0.0.1:"+strconv.Itoa(port))
	}
	for _, scheme := range []string{"http", "https"} {
		env = withJavaProperty(env, scheme+".proxyHost", "127.0.0.1")
		env = withJavaProperty(env, scheme+".proxyPort", strconv.Itoa(port))
	}
	if p.Installation.Support != "" {
		env = append(env, "MCPRAFT_PROXY_PORT="+strconv.Itoa(port))
	}
	if p.Untrusted && plan.namespace && !p.LoopbackHosts { // a server can call the ports that it listens on
		env = append(env, "NO_PROXY="+loopbackHosts, "no_proxy="+loopbackHosts)
	}
	return slices.Insert(env, 0, "NODE_USE_ENV_PROXY=1") // a later entry takes precedence
}
