package workload

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/jepsen/cluster"
	"github.com/mcpraft/mcpraft/jepsen/history"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

// loginsAlias is the name of the upstream that requires a login for each user.
const loginsAlias = "logins"

// RegisterLogins starts a provider with rotating refresh tokens and a server that reports whose token
// it received, and registers the server. Both use TLS, because logins require it beyond loopback.
func (u *Upstream) RegisterLogins(ctx context.Context, l *cluster.Cluster) error {
	listener, err := l.Network().Listen(ctx)
	if err != nil {
		return err
	}
	origin := "https://" + listener.Addr().String()
	host, _, _ := net.SplitHostPort(listener.Addr().String())
	certificate, err := l.ServerCertificate(host)
	if err != nil {
		return errors.Join(err, listener.Close())
	}
	u.provider = oauthtest.NewProvider(origin, history.AccessLife)
	u.provider.OnRefresh = func(user, token string) {
		now := u.clock.Now()
		u.out.Add(&history.Operation{Client: "upstream", Workload: Logins, Do: history.Refreshed, Key: user, Value: token, Call: now, Return: now, Ended: now, End: history.OK})
	}
	paths := http.NewServeMux()
	paths.Handle("/", u.provider)
	paths.HandleFunc("/mcp", u.serveAccount)
	u.secure = &http.Server{Handler: paths, ReadHeaderTimeout: 10 * time.Second, TLSConfig: &tls.Config{Certificates: []tls.Certificate{certificate}}}
	u.wg.Go(func() { _ = u.secure.ServeTLS(listener, "", "") })

	r := &adminapi.PutCredentialRequest{Name: loginsAlias}
	r.Kind, r.Login = record.CredentialLogin, &adminapi.LoginSpec{Personal: true, Origins: []string{origin}, Upstream: loginsAlias, ServerURL: origin + "/mcp"}
	if err := putCredential(ctx, l, r); err != nil {
		return err
	}
	return register(ctx, l, loginsAlias, adminapi.UpstreamSpec{Transport: "http", URL: origin + "/mcp", Credential: loginsAlias})
}

// serveAccount responds to a call with the name of the user whose access token it has.
func (u *Upstream) serveAccount(w http.ResponseWriter, r *http.Request) {
	user, _ := u.provider.Verify(strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "))
	switch {
	case user == "":
		http.Error(w, "invalid access token", http.StatusUnauthorized)
	case r.Method != http.MethodPost:
		w.WriteHeader(http.StatusMethodNotAllowed)
	default:
		if in := answerFormality(w, r); in != nil {
			in.Params.Arguments.Key = user
			_, _ = io.WriteString(w, in.marked())
		}
	}
}

// logins connects the client's account, and calls the server through all nodes. It logs in again
// only after the leader has confirmed that the login is lost.
func (c *Client) logins() func(context.Context) {
	connected := false
	call := c.inSession(func(in session) { connected = c.whoami(in) || !c.loginLost() })
	return func(ctx context.Context) {
		if connected {
			call(ctx)
		} else {
			connected = c.login()
		}
	}
}

// login begins a login on one node and finishes it on another. It reports whether it succeeded.
func (c *Client) login() bool {
	o := c.begin(c.node(), history.Login, c.subject)
	ctx, cancel := c.patience()
	defer cancel()
	err := func() error {
		attempt, _, err := c.admin[c.node()].BeginLogin(ctx, &adminapi.BeginLoginRequest{Alias: loginsAlias, Port: 1})
		if err != nil {
			return err
		}
		back, err := c.Upstream.provider.Authorize(attempt.URL, c.subject)
		if err != nil {
			return err
		}
		_, _, err = c.admin[o.Node].Connect(ctx, &adminapi.ConnectRequest{Alias: loginsAlias, Attempt: attempt.Attempt, Response: back.RawQuery})
		return err
	}()
	c.finish(&o, err)
	return err == nil
}

// whoami calls the server, and returns false if the gateway asks for a login.
func (c *Client) whoami(in session) bool {
	o := c.begin(c.node(), history.WhoAmI, c.subject)
	ctx, cancel := c.patience()
	defer cancel()
	m, _, err := c.exchange(ctx, packet{method: http.MethodPost, node: o.Node, session: in.id, token: c.token, body: toolCall(arguments{})}, &o)
	if err == nil {
		err = m.fault()
	}
	needsLogin := err == nil && m.Result.IsError
	if needsLogin {
		err = fault.New(fault.Precondition, "%s", m.text())
	} else {
		o.Result = m.text()
	}
	c.finish(&o, err)
	return !needsLogin
}

// loginLost reports whether a linearizable read shows no usable connection, and records that.
func (c *Client) loginLost() bool {
	o := c.begin(c.node(), history.LoginLost, c.subject)
	ctx, cancel := c.patience()
	defer cancel()
	page, _, err := c.admin[o.Node].Connections(ctx, &adminapi.ConnectionsRequest{
		Consistency: adminapi.Linearizable, Upstream: loginsAlias, User: "token/" + c.subject,
	})
	if err != nil || len(page.Items) > 0 && page.Items[0].State != adminapi.ConnectionNeedsLogin {
		return false
	}
	c.finish(&o, nil)
	return true
}
