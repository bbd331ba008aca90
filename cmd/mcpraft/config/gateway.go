package config

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/calls/defaults"
	"github.com/mcpraft/mcpraft/server/calls/frontend"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// MCP configures the MCP listener.
type MCP struct {
	AllowedOrigins      []string `yaml:"allowed_origins" help:"Browser origins that can call the gateway, as scheme://host[:port]; https://*.example.org matches all subdomains. Other clients send no origin and are not affected. A loopback listener always allows pages served from this machine."`
	TrustedProxies      []string `yaml:"trusted_proxies" help:"Proxies in front of this listener and listen.admin, as addresses or ranges such as 10.1.0.0/16. The client address is the last address in X-Forwarded-For that is not a trusted proxy. The console also uses X-Forwarded-Host."`
	SSE                 bool     `yaml:"sse" help:"Serve legacy clients over HTTP+SSE (protocol version 2024-11-05) at /sse and /servers/NAME/sse. Set it on every node, because their messages can arrive at any node."`
	RequestTimeout      Duration `yaml:"request_timeout" min:"100ms" max:"1h" help:"Default time to wait for an upstream's response, unless the upstream sets a timeout. Progress notifications extend it."`
	StreamAfter         Duration `yaml:"stream_after" min:"0s" max:"5s" help:"How long a request may run before its response becomes an event stream, if the client accepts one. Python clients survive a node failure only after the stream has begun. At least 50ms. 0s: 2s for Node.js clients, up to 15s for the Python SDK 2, and 50ms for all others."`
	ApprovalHold        Duration `yaml:"approval_hold" min:"100ms" max:"10m" help:"How long a call waits for its approval before the client is asked to call again. Keep it below the request timeout of your clients, which is 60s in the TypeScript SDK."`
	ApprovalConsole     string   `yaml:"approval_console" help:"URL of the console in links to approvals, such as https://mcpraft.example.org/console/. If empty, links lead to the portal at auth.public_url."`
	RegistryNamespace   string   `yaml:"registry_namespace" help:"Namespace of listings in the Registry API, such as org.example. If empty, it is the reversed host name of auth.public_url, or local.mcpraft for an IP address."`
	InputTimeout        Duration `yaml:"input_timeout" min:"100ms" max:"1h" help:"How long a call waits for the user's input before it is canceled, if the call is a task or its client and server are of different protocol eras."`
	IdleTimeout         Duration `yaml:"idle_timeout" min:"1s" max:"24h" help:"How long an HTTP connection to this listener or listen.admin stays open between requests. Keep it above the time for which your load balancer reuses idle connections, or some requests fail with status 502."`
	MaxRequestSize      Size     `yaml:"max_request_size" min:"64KiB" max:"64MiB" help:"Maximum size of a client's message, on every transport. Set the same value on every node."`
	MaxRequests         int      `yaml:"max_requests" min:"1" max:"1000000" help:"Maximum number of concurrent requests on this node; one caller can use half of them. Further requests are rejected."`
	StreamsPerPrincipal int      `yaml:"streams_per_principal" min:"1" max:"1000000" help:"Maximum number of open streams, subscriptions, and TCP or WebSocket connections per caller on this node."`

	Tasks Tasks `yaml:"tasks" help:"Tool calls that continue after their request, so that clients can poll for the result at any node."`
	Apps  Apps  `yaml:"apps" help:"MCP Apps at /mcp and at virtual servers."`
}

// Tasks configures the tasks that this node creates.
type Tasks struct {
	PromoteAfter Duration `yaml:"promote_after" min:"0s" max:"1h" help:"How long a server can be silent before its call becomes a task, for clients that declare the tasks extension. 0s: only servers and approvals create tasks."`
	TTL          Duration `yaml:"ttl" min:"1s" max:"24h" help:"How long a task and its result are stored after the task has ended, unless the client requests another period."`
	MaxResult    Size     `yaml:"max_result" min:"1KiB" max:"16MiB" help:"Maximum size of a task's result. A task with a larger result fails."`
}

// Apps configures MCP Apps.
type Apps struct {
	Names bool `yaml:"names" help:"List and accept the unprefixed tool names that the views of MCP Apps call, for clients that support apps. Disable it if a host shows app-only tools to the model. Set the same value on every node."`
}

// Upstreams configures how this node reaches upstream MCP servers. The upstreams themselves are
// replicated state, managed with mcpraft upstreams.
type Upstreams struct {
	AllowPrivate bool                      `yaml:"allow_private" help:"Allow upstreams at loopback and private addresses, and at the fake IP addresses of Clash, mihomo and sing-box. Link-local addresses, where cloud metadata services expose credentials, are always blocked."`
	DNSServer    string                    `yaml:"dns_server" help:"DNS server that resolves the replicas of upstreams with --balance dns, as IP:PORT. Empty: the servers of the operating system."`
	Secrets      map[string]UpstreamSecret `yaml:"secrets" help:"Upstream credentials, which mcpraft upstreams add --secret refers to by name. Must be the same on every node. Files are reloaded when they change."`
	Commands     map[string]Command        `yaml:"commands" help:"Commands that this node can run as stdio servers, which mcpraft upstreams add --command refers to by name. The API cannot make the node run any other program."`
	CommandFile  string                    `yaml:"command_file" path:"secret" read:"use" help:"File with additional commands, in the same format as commands. It is reloaded when it changes and does not have to exist. Must not be writable by other users."`
	Sandbox      Sandboxes                 `yaml:"sandbox" help:"Sandbox settings for all commands. The sandbox requires Linux 5.19 or later."`

	ProcessMemory Size `yaml:"process_memory" min:"0B" max:"16TiB" help:"Memory for all stdio servers on this node. At this limit, idle processes stop, and new processes start on other nodes. 0B: half of the machine or container."`

	ClientAssertions map[string]ClientAssertion `yaml:"client_assertions" help:"Token files of the platform, which mcpraft credentials add --client-assertion refers to by name. Must be the same on every node."`
}

// A Command is one program that may run as a stdio upstream.
type Command struct {
	Command     string   `yaml:"command" path:"program" read:"never" help:"Program: an absolute path, or a name that is looked up in PATH. No shell is involved."`
	Packages    []string `yaml:"packages,omitempty" help:"Instead of a program, the packages that administrators can run: npm:NAME or pypi:NAME, which can end in *. Such a command is a runner. Its sandbox is strict, and its variables apply only to downloads."`
	Args        []string `yaml:"args" help:"Arguments of the program, one per item."`
	Dir         string   `yaml:"dir" path:"program" read:"never" help:"Working directory. Empty: the home directory, or the root of the file system if the sandbox is off."`
	Env         []string `yaml:"env" help:"Environment variables, as KEY=VALUE."`
	PassEnv     []string `yaml:"pass_env" help:"Names of environment variables to pass from the node to the program. Otherwise, it inherits only PATH, HOME, USER, LANG, LC_ALL, TZ and TMPDIR."`
	EnvFiles    []string `yaml:"env_files" path:"variables" read:"use" help:"Environment variables to read from files, as KEY=/path. The files are read each time the program starts."`
	PersonalEnv string   `yaml:"personal_env,omitempty" help:"Environment variable that receives each user's own API key, for an upstream with --personal-key."`
	PassRoots   bool     `yaml:"pass_roots,omitempty" help:"Send clients' roots to the program. Some servers replace the directories in their arguments with the roots, so a user can then open any directory that the sandbox allows. Always on for laptops and mcpraft dev, while they listen only on loopback."`
	MemoryLimit Size     `yaml:"memory_limit" min:"0B" max:"1TiB" help:"Resident memory limit for the program and its child processes. If they exceed it, they are killed and restarted. 0B: no limit. Linux only."`
	Sandbox     Sandbox  `yaml:"sandbox,omitempty" help:"What the program can access. The API cannot loosen this policy."`
}

// Process converts c to a process.Command. [Loaded.Processes] also applies the node's sandbox
// settings.
func (c *Command) Process() process.Command {
	policy, hosts := c.Sandbox.policy()
	if policy.Untrusted = len(c.Packages) > 0; policy.Untrusted {
		policy.Level = confine.Strict
	}
	return process.Command{
		Path: c.Command, Packages: c.Packages, Args: c.Args, Dir: c.Dir, Env: c.Env, Pass: c.PassEnv, EnvFiles: c.EnvFiles, PersonalEnv: c.PersonalEnv,
		PassRoots: c.PassRoots, MemoryLimit: c.MemoryLimit.Bytes(), Sandbox: policy, Hosts: hosts,
	}
}

// Validate reports all errors in c that can be detected without running it.
func (c *Command) Validate() error {
	p := c.Process()
	return errors.Join(p.Validate(), c.Sandbox.validate(p.Sandbox.Level), c.validateRunner())
}

// An UpstreamSecret is one credential and the header that carries it, or an AWS signature.
type UpstreamSecret struct {
	File   string `yaml:"file" path:"secret" read:"use" help:"File with the credential. Must not be readable by other users."`
	Header string `yaml:"header" help:"HTTP header in which to send the credential."`
	Scheme string `yaml:"scheme" help:"Scheme that precedes the credential. Empty: Bearer for the Authorization header, none for other headers."`

	AWS AWSSigning `yaml:"aws" help:"Sign requests with AWS Signature Version 4, instead of sending the credential in a file. Requires region, service and hosts."`
}

// setDefaults is called for each new entry of upstreams.secrets.
func (s *UpstreamSecret) setDefaults() { s.Header = "Authorization" }

func defaultMCP() MCP {
	return MCP{
		RequestTimeout:      Duration(upstream.DefaultTimeout),
		ApprovalHold:        Duration(defaults.ApprovalHold),
		InputTimeout:        Duration(defaults.InputTimeout),
		IdleTimeout:         Duration(frontend.DefaultIdleTimeout),
		MaxRequestSize:      frontend.MaxBody,
		Tasks:               Tasks{PromoteAfter: Duration(defaults.PromoteAfter), TTL: Duration(defaults.TaskRetention), MaxResult: record.MaxTaskResult},
		MaxRequests:         frontend.DefaultRequests,
		StreamsPerPrincipal: frontend.DefaultStreamsPerPrincipal,
		Apps:                Apps{Names: true},
	}
}

// Proxies returns the proxies that are trusted to report a client's address.
func (m *MCP) Proxies() auth.Proxies {
	var proxies auth.Proxies
	for _, s := range m.TrustedProxies {
		if p, err := auth.ParseProxy(s); err == nil { // Load has reported any error
			proxies = append(proxies, p)
		}
	}
	return proxies
}

// UpstreamSecrets returns the configured upstream credentials.
func (c *Config) UpstreamSecrets() map[string]upstream.Secret {
	secrets := make(map[string]upstream.Secret, len(c.Upstreams.Secrets))
	for name, s := range c.Upstreams.Secrets {
		if secrets[name] = (upstream.Secret{File: s.File, Header: s.Header, Scheme: s.Scheme}); s.signs() {
			secrets[name] = upstream.Secret{AWS: s.AWS.config()}
		}
	}
	return secrets
}

func (l *loader) checkGateway() {
	for n, origin := range l.config.MCP.AllowedOrigins {
		if _, err := frontend.ParseOrigin(origin); err != nil && !hasOriginSyntax(origin) {
			l.addProblem(fmt.Sprintf("mcp.allowed_origins[%d]", n), "use the origin of the page, such as https://app.example, https://*.preview.example or chrome-extension://ID", "%v", err)
		}
	}
	for n, proxy := range l.config.MCP.TrustedProxies {
		if _, err := auth.ParseProxy(proxy); err != nil {
			l.addProblem(fmt.Sprintf("mcp.trusted_proxies[%d]", n), "use the addresses of the proxies, such as 10.1.2.3 or 10.1.0.0/16", "%v", err)
		}
	}
	if console := l.config.MCP.ApprovalConsole; console != "" {
		if u, err := url.Parse(console); err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || !strings.HasSuffix(console, "/console/") {
			l.addProblem("mcp.approval_console", "use the address at which approvers open the console, such as https://mcpraft.example.org/console/", "must be an HTTP or HTTPS URL that ends in /console/")
		}
	}
	if namespace := l.config.MCP.RegistryNamespace; namespace != "" {
		if err := record.ValidNamespace(namespace); err != nil {
			l.addProblem("mcp.registry_namespace", "use your reversed domain name, such as org.example", "%v", err)
		}
	}
	l.checkClientAssertions()
	secrets := l.config.UpstreamSecrets()
	for _, name := range slices.Sorted(maps.Keys(secrets)) {
		at, s := "upstreams.secrets."+name, secrets[name]
		if _, named := l.origins[at+".aws"]; s.AWS != nil || named && s.File == "" {
			l.checkSigning(at+".aws", l.config.Upstreams.Secrets[name])
			continue
		}
		if s.File == "" {
			l.missing(at+".file", at, "", "the credential is read from this file")
			continue
		}
		l.checkPath(at+".file", s.File)
		if _, err := upstream.NewSecrets(map[string]upstream.Secret{name: s}); err != nil {
			l.addProblem(at, "", "%v", err)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(l.config.Upstreams.Commands)) {
		at, c := "upstreams.commands."+name, l.config.Upstreams.Commands[name]
		if err := record.ValidCommand(name); err != nil {
			l.addProblem(at, "use a-z, 0-9 and -, at most 63, not starting with -", "%q is not a valid command name", name)
		}
		if err := c.Validate(); err != nil {
			l.addProblem(at, "", "%v", err)
		} else if err := l.config.Listen.checkPorts(c.Process().Sandbox.Ports); err != nil {
			l.addProblem(at, "", "%v", err)
		}
	}
	if file := l.config.Upstreams.CommandFile; file != "" {
		l.checkPath("upstreams.command_file", file)
	}
	if server := l.config.Upstreams.DNSServer; server != "" {
		if address, err := netip.ParseAddrPort(server); err != nil || address.Port() == 0 {
			l.addProblem("upstreams.dns_server", "use an IP address and a port, such as 127.0.0.1:8600", "%q is not a valid address", server)
		}
	}
	l.checkSandboxes()
}

// gateway checks the files of upstream secrets and of commands' variables. A file whose text is invalid
// stops only its upstream, so it does not prevent a start.
func (c *fileChecker) gateway(starting bool) {
	for _, name := range slices.Sorted(maps.Keys(c.Config.Upstreams.Secrets)) {
		s := c.Config.Upstreams.Secrets[name]
		if s.signs() {
			c.signing("upstreams.secrets."+name+".aws", s.AWS)
		} else if err := checkPrivate(s.File); err != nil {
			c.addProblem("upstreams.secrets."+name+".file", err)
		} else if !starting {
			c.text("upstreams.secrets."+name+".file", s.File)
		}
	}
	if starting {
		return
	}
	commands, _ := ReadCommands(c.Config.Upstreams.CommandFile) // the file is optional, and the node reports its errors
	for _, set := range []map[string]Command{c.Config.Upstreams.Commands, commands} {
		for _, name := range slices.Sorted(maps.Keys(set)) {
			for _, pair := range set[name].EnvFiles {
				_, file, _ := strings.Cut(pair, "=")
				c.text("upstreams.commands."+name+".env_files", file)
			}
		}
	}
}

func (l *loader) checkStreamAfter() {
	if delay := l.config.MCP.StreamAfter; delay != 0 && delay.Std() < defaults.StreamAfter {
		l.addProblem("mcp.stream_after", "use 50ms or more, or 0s for a delay that depends on the client", "%v is less than 50ms", delay)
	}
}
