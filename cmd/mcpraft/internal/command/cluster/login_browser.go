package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"golang.org/x/oauth2"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/netdial"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// signInWait is how long login waits for the browser.
const signInWait = 10 * time.Minute

// findSignIn returns the URL at which users of c's cluster sign in, or "" if it has none, and the admin
// address that responded. It returns an error if the token would go to any other server. If the
// cluster cannot confirm the other addresses of c, it removes them.
func findSignIn(ctx context.Context, c *cli.SavedContext) (server, admin string, err error) {
	target := cli.Target{Addresses: c.Addresses, CAFile: c.CAFile}
	config, err := target.TLS()
	if err != nil {
		return "", "", err
	}
	transport := &http.Transport{DialContext: netdial.Dialer{}.DialContext, TLSClientConfig: config, Proxy: http.ProxyFromEnvironment}
	defer transport.CloseIdleConnections()
	for _, addr := range c.Addresses {
		admin = target.URL(addr)
		var name string
		if server, name, err = oauth.IssuerAt(ctx, oauth.NewHTTPClient(transport), admin+adminapi.ResourceMetadataPath); err != nil {
			continue
		}
		if server == "" {
			return "", admin, nil
		}
		known, err := c.CheckAdminURLs(ctx, server, cli.Map(c.Addresses, target.URL))
		if err == nil && !known && name == "mcpraft" { // only the MCP port names its resource
			err = fault.New(fault.Invalid, "cannot log in at %s: it is the MCP port", admin).WithHint("use --addr with the address of the admin API, whose default port is 7441")
		}
		if err == nil && !known { // the consent page checks only this address
			c.Addresses = []string{addr}
		}
		return server, admin, err
	}
	return "", "", fault.New(fault.Unreachable, "cannot log in: %v", err).WithHint("check --addr, and add --ca-file if the cluster has a private CA")
}

// signIn obtains tokens for c in a browser.
func signIn(ctx context.Context, a *cli.App, c *cli.SavedContext, server, admin string, noBrowser bool) error {
	callback, err := a.ListenForCallback("You are logged in.")
	if err != nil {
		return err
	}
	defer callback.Close()
	state, verifier := oauth2.GenerateVerifier(), oauth2.GenerateVerifier()
	flow := oauth2.Config{ClientID: oauth.CLIClientID, RedirectURL: fmt.Sprintf("http://127.0.0.1:%d/callback", callback.Port()), Endpoint: oauth2.Endpoint{AuthURL: server + "/authorize"}}
	// The consent page checks the admin address, because that server has chosen where the user signs in.
	address := flow.AuthCodeURL(state, oauth2.S256ChallengeOption(verifier), oauth2.SetAuthURLParam("admin_api", admin))
	waiting, cancel := context.WithTimeout(ctx, signInWait)
	defer cancel()
	err = callback.Await(waiting, a, cli.Browse{Subject: admin, URL: address, PrintOnly: noBrowser}, func(query string) error {
		response, _ := url.ParseQuery(query) // Code reports what is missing
		code, err := oauth.Callback{State: state, Issuer: server, NamesIssuer: true}.Code(response)
		if _, denied := errors.AsType[*oauth.DeniedError](err); denied {
			return fault.New(fault.Unauthenticated, "cannot log in: the sign-in was canceled or denied in the browser")
		}
		if err == nil {
			err = c.RequestToken(ctx, server, oauth.CodeGrant(code, verifier, flow.RedirectURL))
		}
		if oauth.GrantRejected(err) {
			return fault.New(fault.Unauthenticated, "cannot log in: the code has expired or was already used").WithHint("log in again; paste the last URL within a minute")
		}
		if err != nil {
			return fault.New(fault.Unreachable, "cannot log in at %s: %v", server, oauth.Reason(err)).WithHint("try again; add --ca-file if that address has a private CA")
		}
		return nil
	})
	if errors.Is(err, cli.ErrNoCallback) {
		err = fault.New(fault.Timeout, "the sign-in did not finish within %v", signInWait).WithHint("log in again, and open the new URL")
	}
	return err
}
