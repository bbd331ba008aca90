package diagnose

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/net/netdial"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/operations/certexpiry"
)

// clusterPublicURL checks the public URL of the selected cluster, if it has one.
func (e *Section) clusterPublicURL(a *cli.App, cmd *cobra.Command) {
	err := a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
		status, _, err := c.Status(ctx, new(adminapi.StatusRequest))
		if err != nil || status.PublicURL == "" {
			return err
		}
		me, _, _ := c.Me(ctx, new(adminapi.MeRequest)) // without it, only the sign-in is not checked
		target, _ := a.Target()                        // the client has used it
		config, err := target.MCPTLS()
		if err == nil {
			checkPublicURL(cmd.Context(), e, a, config, status.PublicURL, me.SignIn)
		}
		return err
	})
	if err != nil {
		e.warn("try again", "cannot check the public URL: %v", err)
	}
}

// checkPublicURL sends the first requests of a client, with a token that the gateway must reject. Its failures are
// warnings, because this machine may lack the clients' route.
func checkPublicURL(ctx context.Context, e *Section, a *cli.App, config *tls.Config, public string, signIn bool) {
	const balancer = "check that the load balancer is running and reaches the nodes' MCP ports, and check its routes, certificate and DNS name"
	transport := &http.Transport{DialContext: netdial.Dialer{}.DialContext, Proxy: http.ProxyFromEnvironment, TLSClientConfig: config}
	if a.Dial != nil {
		transport.DialContext = func(ctx context.Context, _, addr string) (net.Conn, error) { return a.Dial(ctx, addr) }
	}
	defer transport.CloseIdleConnections()
	client := oauth.NewHTTPClient(transport)
	res, reason, err := ping(ctx, client, public, "doctor")
	if err != nil {
		e.warn(balancer, "cannot reach the public URL %s: %v", public, err)
		return
	}
	if res.TLS != nil {
		chain := func() (_, _ []*x509.Certificate, _ error) { return res.TLS.PeerCertificates, nil, nil }
		for _, line := range certexpiry.NewReport(certexpiry.Inspect(certexpiry.Source{Setting: public, Load: chain, Fix: "renew it at the load balancer"}), time.Now()).Problems {
			e.warn("", "%s", line)
		}
	}
	_, withoutToken, _ := ping(ctx, client, public, "") // an error leaves it empty
	switch {
	case res.StatusCode != http.StatusUnauthorized || reason == "":
		e.warn(balancer, "the public URL responds with HTTP %d at %s, and not as the gateway does", res.StatusCode, public+cli.AggregatePath)
	case reason == withoutToken:
		e.warn("make the load balancer forward that header", "the Authorization header does not reach the gateway through %s", public)
	case signIn:
		checkMetadata(ctx, e, client, public)
	default:
		e.OK("clients can connect at %s", public)
	}
}

// ping sends an MCP request, and returns the response with the message of its JSON-RPC error, if any.
func ping(ctx context.Context, client *http.Client, public, token string) (res *http.Response, reason string, err error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, public+cli.AggregatePath, strings.NewReader(`{"jsonrpc":"2.0","id":1,"method":"ping"}`))
	if err != nil {
		return nil, "", err
	}
	r.Header = http.Header{"Content-Type": {"application/json"}, "Accept": {"application/json, text/event-stream"}}
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	if res, err = client.Do(r); err != nil {
		return nil, "", err
	}
	defer res.Body.Close()
	var body struct{ Error struct{ Message string } }
	_ = json.NewDecoder(io.LimitReader(res.Body, 64<<10)).Decode(&body) // another server sends anything
	return res, body.Error.Message, nil
}

func checkMetadata(ctx context.Context, e *Section, client *http.Client, public string) {
	address := oauth.ServerMetadataURLs(public)[0]
	switch server, err := oauth.FetchServer(ctx, client, address); {
	case err != nil:
		e.warn("clients cannot sign in unless that URL reaches the MCP port; check the load balancer's routes and certificate", "cannot read the gateway's metadata: %v", err)
	case server.Issuer != public:
		e.fail("give every node the same auth.public_url and auth.sign_in, and restart them", "%s names the authorization server %s", address, server.Issuer)
	default:
		e.OK("clients can sign in at %s", public)
	}
}
