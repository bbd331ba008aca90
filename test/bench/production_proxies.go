package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

// proxy describes a system under test in `bench production`.
type proxy struct {
	name    string
	start   func(r productionRun, ctx context.Context, upstream string) (*way, error)
	binary  string // of mcpraft; empty for a peer
	gateway bool   // it verifies tokens and applies a rule
}

// productionProxies returns the peers that are selected and installed, and the binaries to measure.
func productionProxies(o options) ([]proxy, error) {
	peers := []proxy{
		{name: "nginx", start: productionRun.startNginx},
		{name: "haproxy", start: productionRun.startHAProxy},
		{name: agentgateway, start: productionRun.startAgentgateway, gateway: true},
	}
	var proxies []proxy
	for _, name := range strings.FieldsFunc(o.peers, func(r rune) bool { return r == ',' }) {
		i := slices.IndexFunc(peers, func(p proxy) bool { return p.name == name })
		if i < 0 {
			return nil, fmt.Errorf("invalid peer %q: must be nginx, haproxy or agentgateway", name)
		}
		if _, err := exec.LookPath(name); err != nil {
			progress("production: %s skipped: it is not on PATH", name)
			continue
		}
		proxies = append(proxies, peers[i])
	}
	proxies = append(proxies, proxy{"mcpraft", productionRun.startNode, o.binary, true})
	if o.before != "" {
		proxies = append(proxies, proxy{"before", productionRun.startNode, o.before, true})
	}
	return proxies, nil
}

// setEnvironment sets variables for the processes that start before unset is called.
func setEnvironment(variables map[string]string) (unset func()) {
	for key, value := range variables {
		_ = os.Setenv(key, value) // fails only for invalid names
	}
	return func() {
		for key := range variables {
			_ = os.Unsetenv(key)
		}
	}
}

// startNode starts one node, or r.members, and grants each caller a role that allows the tool.
func (r productionRun) startNode(ctx context.Context, upstream string) (*way, error) {
	environment := map[string]string{"MCPRAFT_ACCESS__MODE": "enforce", "MCPRAFT_AUDIT__CALLS": "true"}
	if !r.plain {
		maps.Copy(environment, r.certs.environment())
	}
	defer setEnvironment(environment)()
	r.o.keySet = r.issuer.keySet
	w, err := startFront(ctx, r.o, r.url(upstream), max(r.members, 1))
	if err != nil {
		return nil, err
	}
	if err := r.grantCallers(ctx, w); err != nil {
		w.close()
		return nil, err
	}
	return &way{w.cluster, "/mcp", "native__echo"}, nil
}

func (r productionRun) grantCallers(ctx context.Context, w *way) error {
	admin, err := w.administrator()
	if err != nil {
		return err
	}
	defer admin.Close()
	change := adminapi.AccessChange{
		Roles: []adminapi.RoleSpec{{Name: "caller", Permissions: []string{"tools.call"}, Resources: []string{"tool/native/*", "!tool/native/secret"}}},
	}
	for i := range r.callers {
		change.Grants = append(change.Grants, grantOf(benchUser(i), "caller"))
		if len(change.Grants) == grantsAtOnce || i == r.callers-1 {
			if _, _, err := admin.ChangeAccess(ctx, &adminapi.ChangeAccessRequest{AccessChange: change}); err != nil {
				return err
			}
			change = adminapi.AccessChange{}
		}
	}
	return allListed(ctx, admin, 1, 1)
}

// startNginx starts nginx with two workers. Each worker can serve all callers and retain an upstream
// connection for each. Without reuseport, one worker accepts most of the connections. The default
// proxy_buffer_size would copy large results in pieces of 4 KB.
func (r productionRun) startNginx(ctx context.Context, upstream string) (*way, error) {
	const workers = 2
	w, err := startPeer(ctx, "nginx", "-c", func(dir, addr string) string {
		var listen, tls string
		if !r.plain {
			listen = "ssl"
			tls = fmt.Sprintf(`ssl_protocols TLSv1.3; ssl_certificate %s; ssl_certificate_key %s;
    proxy_ssl_protocols TLSv1.3; proxy_ssl_verify on; proxy_ssl_name localhost; proxy_ssl_trusted_certificate %s;`,
				r.certs.cert(), r.certs.key(), r.certs.ca())
		}
		if r.http2 {
			listen += " http2"
		}
		return fmt.Sprintf(`daemon off; worker_processes %[1]d; worker_rlimit_nofile %[2]d; pid %[3]s/pid; error_log stderr error;
events { worker_connections %[2]d; }
http {
  access_log off; client_body_temp_path %[3]s/a; proxy_temp_path %[3]s/b; fastcgi_temp_path %[3]s/c; uwsgi_temp_path %[3]s/d; scgi_temp_path %[3]s/e;
  keepalive_requests 100000000;
  upstream native { server %[4]s; keepalive %[5]d; keepalive_requests 100000000; }
  server {
    listen %[6]s reuseport %[7]s;
    %[8]s
    location / {
      proxy_pass %[9]s; proxy_http_version 1.1; proxy_set_header Connection ""; proxy_set_header Host %[4]s;
      proxy_buffering off; proxy_buffer_size 64k; proxy_buffers 4 64k;
    }
  }
}
`, workers, 2*r.callers+2048, dir, upstream, r.callers, addr, listen, tls, r.url("native"))
	})
	if err != nil {
		return nil, err
	}
	// nginx listens before it forks the workers, whose CPU time and memory must be counted.
	if err := waitFor(ctx, 10*time.Second, func() error {
		if w.nodes = familyOf(w.procs[0].Process.Pid); len(w.nodes) <= workers {
			return errors.New("cannot find the workers of nginx")
		}
		return nil
	}); err != nil {
		w.close()
		return nil, err
	}
	return w, nil
}

// startHAProxy starts HAProxy with two threads. By default HAProxy stops retaining idle connections
// when a fifth of its file descriptors are in use.
func (r productionRun) startHAProxy(ctx context.Context, upstream string) (*way, error) {
	return startPeer(ctx, "haproxy", "-f", func(_, addr string) string {
		var bind, server string
		if !r.plain {
			bind = fmt.Sprintf("ssl crt %s ssl-min-ver TLSv1.3 alpn h2,http/1.1", r.certs.bundle())
			server = fmt.Sprintf("ssl verify required verifyhost localhost ca-file %s ssl-min-ver TLSv1.3", r.certs.ca())
		}
		return fmt.Sprintf(`global
  nbthread 2
  maxconn %d
  tune.pool-low-fd-ratio 100
  tune.pool-high-fd-ratio 100
listen mcp
  mode http
  option http-no-delay
  http-reuse always
  timeout connect 30s
  timeout client 2m
  timeout server 2m
  bind %s %s
  server native %s pool-purge-delay 1m %s
`, r.callers+1024, addr, bind, upstream, server)
	})
}

const agentgateway = "agentgateway"

// startAgentgateway starts agentgateway with the work of a node: it verifies tokens, applies a rule with the same
// exception, and logs each call, which is its default.
func (r productionRun) startAgentgateway(ctx context.Context, upstream string) (*way, error) {
	return startPeer(ctx, agentgateway, "-f", func(_, addr string) string {
		_, port, _ := net.SplitHostPort(addr)
		listen, tls := "protocol: HTTP", ""
		if !r.plain {
			listen = fmt.Sprintf("protocol: HTTPS\n    tls: {cert: %s, key: %s}", r.certs.cert(), r.certs.key())
			tls = fmt.Sprintf("backendTLS: {root: %s, hostname: localhost}", r.certs.ca())
		}
		return fmt.Sprintf(`config: {adminAddr: "127.0.0.1:0", statsAddr: "127.0.0.1:0", readinessAddr: "127.0.0.1:0"}
binds:
- port: %s
  listeners:
  - %s
    routes:
    - policies:
        jwtAuth: {mode: strict, issuer: %q, audiences: [%s], jwks: {file: %s}}
        mcpAuthorization: {rules: ['jwt.sub.startsWith("user-") && mcp.tool.name != "secret"']}
        %s
      backends:
      - mcp: {targets: [{name: native, mcp: {host: "http://%s/mcp"}}]}
`, port, listen, benchIssuer, benchAudience, r.issuer.keySet, tls, upstream)
	})
}

// startPeer starts a program with one listener and a configuration file, which follows flag.
func startPeer(ctx context.Context, program, flag string, config func(dir, addr string) string) (*way, error) {
	c, addr, err := oneListener(program)
	if err != nil {
		return nil, err
	}
	file := filepath.Join(c.dir, program+".conf")
	if err = os.WriteFile(file, []byte(config(c.dir, addr)), 0o600); err == nil {
		err = c.start("log", program, flag, file)
	}
	return c.ready1(ctx, err, addr, "/mcp", "echo")
}
