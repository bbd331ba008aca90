package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"os/exec"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/oauth2"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

const (
	companyFeatures = "three encrypted nodes, sign-in, personal logins, sessions, roles, a rate limit, the secrets guardrail, audit and usage"

	// Audit and usage are on by default.
	companyConfig = "encryption: {mode: encrypt}\naccess: {mode: enforce}\n"

	settleTimeout = 30 * time.Second // for a change to take effect
	formType      = "application/x-www-form-urlencoded"
)

// A company is a cluster with companyFeatures, its OAuth providers and its users.
type company struct {
	signInBench // its provider has the users' accounts at the upstream "personal"
	providerURL string
	idp         *oauthtest.Provider
	tls         *tls.Config
	admin       *adminapi.Client
	users       []*employee
}

// An employee is a user who has signed in and has connected an account.
type employee struct {
	name  string
	token atomic.Pointer[oauth2.Token] // issued by the gateway
}

// id returns the name of the user in commands.
func (e *employee) id() string { return "corp#" + oauthtest.Subject(e.name) }

// withCompany runs f with a company that has the upstream "native" and no users.
func withCompany(ctx context.Context, o options, certs certificates, upstream string, f func(*company) error) error {
	config, err := certs.clientConfig()
	if err != nil {
		return err
	}
	accounts, accountsWeb := startProvider()
	defer accountsWeb.Close()
	idp, idpWeb := startProvider()
	defer idpWeb.Close()
	idp.SetClient("gateway", benchKey)

	o.signInAt, o.https, o.config = idpWeb.URL, true, o.config+companyConfig
	unset := setEnvironment(certs.environment())
	w, err := startFront(ctx, o, upstream, nodes)
	unset()
	if err != nil {
		return err
	}
	defer w.close()
	w.url = "" // sign-ins are for all endpoints

	client := &http.Client{Transport: &http.Transport{TLSClientConfig: config, MaxIdleConnsPerHost: 8}, Timeout: callTimeout}
	defer client.CloseIdleConnections()
	c := &company{providerURL: accountsWeb.URL, idp: idp, tls: config}
	c.loginBench = &loginBench{way: w, o: o, provider: accounts, client: client}
	if c.admin, err = w.administrator(); err != nil {
		return err
	}
	defer c.admin.Close()
	if err := c.setPolicies(ctx); err != nil {
		return err
	}
	return f(c)
}

func (c *company) setPolicies(ctx context.Context) error {
	if err := c.putGuardrail(ctx, &record.Guardrail{On: []string{"*"}, Detect: []string{"secrets"}, Action: record.ActionRedact}); err != nil {
		return err
	}
	return c.cli(ctx,
		"sources put official --disabled",
		"limits put each --limit 100000000 --window 1m --per user",
		"auth roles put caller --on server/* --except tool/*/erase",
		"auth grant caller issuer:corp",
	)
}

// cli runs commands as the administrator. Arguments cannot contain spaces.
func (c *company) cli(ctx context.Context, commands ...string) error {
	for _, command := range commands {
		args := append(strings.Fields(command), "--addr", strings.Join(c.admins, ","), "--token", benchAdmin)
		if out, err := exec.CommandContext(ctx, c.o.binary, args...).CombinedOutput(); err != nil {
			return fmt.Errorf("cannot run mcpraft %s: %w\n%s", command, err, out)
		}
	}
	return nil
}

// addUsers registers the server at origin as the upstream "personal", and onboards n users.
func (c *company) addUsers(ctx context.Context, origin string, n int) (err error) {
	if err := c.cli(ctx, "upstreams add personal "+origin+"/mcp --login personal --issuer "+c.providerURL); err != nil {
		return err
	}
	if err := c.connectCatalog(ctx); err != nil {
		return fmt.Errorf("cannot connect the account for the catalog: %w", err)
	}
	if c.clientID, err = c.register(ctx, 0); err != nil {
		return err
	}
	c.users = make([]*employee, n)
	return forUsers(ctx, n, 0, func(ctx context.Context, i int) (err error) {
		c.users[i], err = c.onboard(ctx, fmt.Sprint("user-", i))
		return err
	})
}

func (c *company) connectCatalog(ctx context.Context) error {
	attempt, _, err := c.admin.BeginLogin(ctx, &adminapi.BeginLoginRequest{Alias: "personal", LoginOptions: adminapi.LoginOptions{Port: 1, Catalog: true}})
	if err != nil {
		return err
	}
	back, err := c.provider.Authorize(attempt.URL, "catalog")
	if err != nil {
		return err
	}
	spec := adminapi.ConnectSpec{Attempt: attempt.Attempt, Response: back.RawQuery}
	if _, _, err := c.admin.Connect(ctx, &adminapi.ConnectRequest{Alias: "personal", ConnectSpec: spec}); err != nil {
		return err
	}
	return c.cli(ctx, "upstreams refresh personal")
}

// onboard connects a user's account in the portal, and signs the user's MCP client in.
func (c *company) onboard(ctx context.Context, name string) (*employee, error) {
	const path = "/connections/personal"
	browser := c.browser(name)
	_, page, err := c.send(ctx, browser, 0, path, "", "")
	if err == nil {
		_, page, err = c.send(ctx, browser, 0, path, formType, "action=connect&csrf="+stringAfter(page, `name="csrf" value="`))
	}
	if err := expect(page, err, " is connected"); err != nil {
		return nil, fmt.Errorf("cannot connect the account of %s: %w", name, err)
	}
	token, err := c.signIn(ctx, c.idp, name)
	if err != nil {
		return nil, fmt.Errorf("cannot sign %s in: %w", name, err)
	}
	e := &employee{name: name}
	e.token.Store(&token)
	return e, nil
}

// browser returns a client that logs in as user when it is redirected to a provider.
func (c *company) browser(user string) *http.Client {
	const maxRedirects = 10
	jar, _ := cookiejar.New(nil) // never fails
	logIn := func(r *http.Request, via []*http.Request) error {
		if len(via) > maxRedirects {
			return errors.New("too many redirects")
		}
		if r.URL.Path == "/authorize" {
			r.URL.RawQuery += "&" + oauthtest.UserParam + "=" + user
		}
		return nil
	}
	return &http.Client{Jar: jar, Transport: c.client.Transport, Timeout: callTimeout, CheckRedirect: logIn}
}
