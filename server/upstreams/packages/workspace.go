package packages

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

const (
	stepTimeout  = 10 * time.Minute // for each run of npm or uv
	queryTimeout = 10 * time.Second // for the version of a runtime
	outputLines  = 30               // in the error of a trial
	scriptHead   = 512              // bytes that identify a script
)

var (
	// sharedVariable matches the variables of a runner that also reach install scripts and servers.
	sharedVariable = regexp.MustCompile(`^(PATH|SSL_CERT_(FILE|DIR)|NODE_EXTRA_CA_CERTS|(REQUESTS|CURL)_CA_BUNDLE)(=|$)`)

	registryVariable = regexp.MustCompile(`(?i)^(npm_config_(.*:)?registry|UV_(DEFAULT_INDEX|INDEX|INDEX_URL|EXTRA_INDEX_URL|FIND_LINKS))=`)
	registryURL      = regexp.MustCompile(`https?://[^\s,]+`)
	longWord         = regexp.MustCompile(`[A-Za-z0-9]{16}`) // in a registry's path, it can be a token
	publicRegistries = []string{"registry.npmjs.org:443", "pypi.org:443", "files.pythonhosted.org:443"}
)

// withoutDownloadSettings returns runner as a command that has none of its secrets.
func withoutDownloadSettings(runner *process.Command) process.Command {
	shared := func(list []string) []string {
		return slices.DeleteFunc(slices.Clone(list), func(variable string) bool { return !sharedVariable.MatchString(variable) })
	}
	c := *runner
	c.Packages, c.Env, c.Pass, c.EnvFiles = nil, shared(c.Env), shared(c.Pass), nil
	return c
}

// A progress holds the current step of an installation or a trial, and its output.
type progress struct {
	upstream string // alias

	step atomic.Pointer[string]
	log  atomic.Pointer[process.Log]
}

// begin starts a step, and returns its log.
func (p *progress) begin(format string, args ...any) *process.Log {
	log := new(process.Log)
	p.step.Store(new(fmt.Sprintf(format, args...)))
	p.log.Store(log)
	return log
}

func (p *progress) String() string {
	step, log := p.step.Load(), p.log.Load()
	if log == nil {
		return "waiting for other installations"
	}
	return strings.TrimSuffix(*step+": "+log.Newest(), ": ")
}

// output returns the last lines of the current step.
func (p *progress) output() string {
	var text []string
	if log := p.log.Load(); log != nil {
		lines, _ := log.Lines(outputLines)
		for _, line := range lines {
			text = append(text, line.Text)
		}
	}
	return strings.Join(text, "\n")
}

// A workspace is a directory in which a package manager runs.
type workspace struct {
	*os.Root // the package chooses the content, so links must not lead outside

	starter  *process.Runner
	runner   *process.Command
	runtime  runtime
	support  support
	progress *progress
}

// download runs the package manager with the runner's settings for registries.
func (w *workspace) download(ctx context.Context, step string, args ...string) error {
	c := *w.runner
	env, err := c.Environment()
	if err != nil {
		return err
	}
	c.Packages = nil
	c.Registries = slices.Clone(publicRegistries)
	for _, u := range registryURLs(env) {
		c.Registries = append(c.Registries, net.JoinHostPort(strings.ToLower(u.Hostname()), portOf(u)))
	}
	c.Hosts = slices.Concat(c.Hosts, c.Registries)
	c.Sandbox.Network = confine.Proxied
	if netrc, err := filepath.EvalSymlinks(netrcIn(env)); err == nil && filepath.IsAbs(netrc) {
		c.Sandbox.Read = append(slices.Clone(c.Sandbox.Read), netrc)
		c.Env = append(slices.Clone(c.Env), netrcVariable+"="+netrc)
	}
	return w.run(ctx, c, step, args)
}

// registryURLs returns the registries that variables name.
func registryURLs(variables []string) (urls []*url.URL) {
	for _, variable := range matching(variables, registryVariable) {
		for _, address := range registryURL.FindAllString(variable, -1) {
			if u, err := url.Parse(address); err == nil {
				urls = append(urls, u)
			}
		}
	}
	return urls
}

// netrcIn returns the file of passwords that env names, or "".
func netrcIn(env []string) (path string) {
	for _, variable := range env {
		if value, ok := strings.CutPrefix(variable, netrcVariable+"="); ok {
			path = value
		}
	}
	return path
}

func portOf(u *url.URL) string {
	if port := u.Port(); port != "" {
		return port
	}
	return map[string]string{"http": "80", "https": "443"}[u.Scheme]
}

// hasSecrets reports whether a download receives a password or a token, so that it must run no code of the package.
func (w *workspace) hasSecrets() bool {
	env, _ := w.runner.Environment() // on error, the download does not start
	hasPassword := func(variable string) bool {
		return strings.Contains(variable, "://") && strings.ContainsAny(variable, "@?")
	}
	hasToken := func(u *url.URL) bool {
		return longWord.MatchString(u.Path) || slices.ContainsFunc(strings.Split(u.Path, "/"), redact.LooksRandom)
	}
	if slices.ContainsFunc(env, hasPassword) || slices.ContainsFunc(registryURLs(env), hasToken) {
		return true
	}
	return len(w.runner.Secrets()) > 0 || netrcIn(env) != ""
}

// run runs the package manager as c, in a temporary home and with write access to nothing but the workspace.
func (w *workspace) run(ctx context.Context, c process.Command, step string, args []string) error {
	isHome := func(variable string) bool { return variable == "HOME" || strings.HasPrefix(variable, "HOME=") }
	c.Path = w.runtime.manager
	c.Args = args
	c.Dir = w.Name()
	c.MemoryLimit = 0
	c.Env = slices.DeleteFunc(slices.Clone(c.Env), isHome)
	c.Pass = slices.DeleteFunc(slices.Clone(c.Pass), isHome)
	c.Sandbox.Home = ""
	c.Sandbox.Write = nil
	c.Sandbox.Ports = nil
	c.Sandbox.Installation = confine.Installation{Dir: w.Name(), Writable: true, Runtimes: []string{w.runtime.manager, w.runtime.Path}}
	w.support.addTo(&c)
	log := w.progress.begin("%s", step)
	p, err := w.start(c, log)
	if err != nil {
		return fmt.Errorf("%s failed: %w", step, err)
	}
	defer p.Close()
	ctx, cancel := context.WithTimeoutCause(ctx, stepTimeout, fmt.Errorf("it did not finish within %v", stepTimeout))
	defer cancel()
	defer context.AfterFunc(ctx, func() { p.Kill(context.Cause(ctx).Error()) })()
	p.CloseInput() // a script that prompts must not wait
	_, _ = io.Copy(log, p)
	<-p.Done()
	if p.Succeeded() {
		return nil
	}
	if e := p.Eviction(); e != nil {
		return fmt.Errorf("%s failed: %w", step, e)
	}
	if ctx.Err() != nil {
		return fmt.Errorf("%s failed: %w", step, context.Cause(ctx))
	}
	if !p.Exited() { // a signal says nothing about the package
		return fmt.Errorf("%s failed: %s", step, p.How())
	}
	return &exitError{step: step, how: p.How()}
}

// An exitError reports that npm or uv has ended with an error status.
type exitError struct{ step, how string }

func (e *exitError) Error() string { return e.step + " failed: " + e.how }

// registryError marks err as a failure of the registry, after which the same request can succeed.
func registryError(err error) error {
	return fault.New(fault.Unavailable, "%v", err).WithHint("try again; if a mirror withholds that package, add the package to the mirror")
}

// start starts c as a tenant of the node.
func (w *workspace) start(c process.Command, log *process.Log) (*process.Process, error) {
	reservation, err := w.starter.Reserve(process.Tenant{Upstream: w.progress.upstream, Installation: true})
	if err != nil {
		return nil, err
	}
	defer reservation.End()
	p, err := w.starter.Start(c, log, nil)
	if err != nil {
		return nil, err
	}
	reservation.Attach(p)
	return p, nil
}

// read returns up to limit bytes of a regular file.
func (w *workspace) read(name string, limit int64) ([]byte, error) {
	f, err := w.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return nil, errors.Join(err, fmt.Errorf("%.80q is not a regular file", name))
	}
	return io.ReadAll(io.LimitReader(f, limit))
}

// query runs one of the node's own programs, which needs no sandbox, and returns the lines of its output.
func query(ctx context.Context, runner *process.Command, path string, args ...string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	c := withoutDownloadSettings(runner)
	cmd := exec.CommandContext(ctx, path, args...)
	cmd.Env, _ = c.Environment() // it names no file
	cmd.Dir = "/"
	cmd.WaitDelay = time.Second
	out, err := cmd.Output()
	if err == nil {
		return strings.Split(strings.TrimSpace(string(out)), "\n"), nil
	}
	if ctx.Err() != nil {
		return nil, fault.New(fault.Unavailable, "%s did not respond in time; the node may be busy", filepath.Base(path))
	}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%w: %.200s", err, strings.Join(strings.Fields(string(exit.Stderr)), " "))
	}
	return nil, fault.New(fault.Unsupported, "%s failed: %v", filepath.Base(path), err)
}
