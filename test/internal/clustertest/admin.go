package clustertest

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// AdminTLS is the setting that makes the admin API use TLS. The clients of a Cluster follow it.
const AdminTLS = "listen.admin.tls=peer"

// requestTimeout lets a wait try again well before Timeout.
const requestTimeout = 5 * time.Second

// Client returns a client with the bootstrap token for the nodes with the given indexes, or for all
// nodes if none are given.
func (c *Cluster) Client(of ...int) *adminapi.Client {
	c.T.Helper()
	return c.ClientWith(adminapi.Config{Token: c.Token, Timeout: requestTimeout}, of...)
}

// ClientWith is like Client, with the token and timeout of config. It tries the nodes in the given order.
func (c *Cluster) ClientWith(config adminapi.Config, of ...int) *adminapi.Client {
	c.T.Helper()
	for _, i := range of {
		config.Addrs = append(config.Addrs, c.Nodes[i].Admin)
	}
	if len(of) == 0 {
		config.Addrs = c.AdminAddrs()
	}
	client := c.newClient(config)
	c.T.Cleanup(client.Close)
	return client
}

// probe returns a client for the harness's own waits. The caller must close it.
func (n *Node) probe() *adminapi.Client {
	return n.cluster.newClient(adminapi.Config{Addrs: []string{n.Admin}, Token: n.cluster.Token, Timeout: requestTimeout})
}

func (c *Cluster) newClient(config adminapi.Config) *adminapi.Client {
	c.T.Helper()
	config.Dial = current.Dial
	if slices.Contains(c.Settings, AdminTLS) {
		config.TLS = &tls.Config{RootCAs: x509.NewCertPool()}
		config.TLS.RootCAs.AppendCertsFromPEM(c.CA.Pair().Cert)
	}
	client, err := adminapi.New(config)
	c.check(err)
	return client
}

// Status returns the status of node i.
func (c *Cluster) Status(i int) adminapi.Status {
	c.T.Helper()
	s, _, err := c.Client(i).Status(c.T.Context(), &adminapi.StatusRequest{})
	c.check(err)
	return s
}

// Register registers a tool, and retries until the outcome is known.
func (c *Cluster) Register(key, location string) {
	c.T.Helper()
	client := c.Client()
	once := adminapi.WriteOptions{IdempotencyKey: rand.Text()}
	Eventually(c.T, "registering "+key, func() bool {
		_, _, err := client.Register(c.T.Context(), &adminapi.RegisterRequest{
			WriteOptions: once, Type: "tool", Key: key, Location: location,
		})
		if err != nil && !Retryable(err) {
			c.T.Fatalf("registering %s: %v", key, err)
		}
		return err == nil
	})
}

// Location returns the location of a tool from a linearizable read at node i.
func (c *Cluster) Location(i int, key string) string {
	c.T.Helper()
	client := c.Client(i)
	var e adminapi.Entry
	Eventually(c.T, "reading "+key+" at "+c.Nodes[i].ID, func() bool {
		var err error
		e, _, err = client.WhereIs(c.T.Context(), &adminapi.WhereIsRequest{Type: "tool", Key: key})
		if err != nil && !Retryable(err) {
			c.T.Fatalf("reading %s: %v", key, err)
		}
		return err == nil
	})
	return e.Location
}

// Retryable reports whether a read, or a write with an Idempotency-Key, can be sent again after err.
func Retryable(err error) bool {
	switch fault.Of(err) {
	case fault.Unreachable, fault.NoLeader, fault.Unavailable, fault.Timeout, fault.OutcomeUnknown, fault.Overloaded, fault.Stale:
		return true
	}
	return false
}

// Entries returns the tools with a prefix from a linearizable read at node i.
func (c *Cluster) Entries(i int, prefix string) (list []adminapi.Entry) {
	c.T.Helper()
	client := c.Client(i)
	r := &adminapi.EntriesRequest{Type: "tool", Prefix: prefix, Limit: adminapi.MaxListLimit}
	r.Consistency = adminapi.Linearizable
	for {
		page, _, err := client.Entries(c.T.Context(), r)
		if err != nil {
			c.T.Fatal(err)
		}
		list = append(list, page.Items...)
		if r.After = page.Next; r.After == "" {
			return list
		}
	}
}
