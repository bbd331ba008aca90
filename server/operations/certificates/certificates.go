// Package certificates reports when the certificates of a node and of its upstreams expire. Call
// [NewMonitor] and then [Monitor.Run].
package certificates

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/operations/certexpiry"
	"github.com/mcpraft/mcpraft/server/upstreams/credential"
)

const (
	certificateInterval = time.Minute
	storedReadTimeout   = 2 * time.Second
)

var (
	descExpiry = prometheus.NewDesc("mcpraft_tls_certificate_expiry_timestamp_seconds",
		"When a certificate expires that this node serves, presents or trusts. The kind is leaf, issuer or ca.", []string{"setting", "kind"}, nil)
	descRenewal = prometheus.NewDesc("mcpraft_tls_certificate_renewal_timestamp_seconds",
		"When a certificate starts to need attention: 30 days before it expires, or at the last third of a shorter lifetime.", []string{"setting", "kind"}, nil)
)

// A Monitor reports the expiry of the node's certificate files, and of the stored certificates
// of enabled upstreams.
type Monitor struct {
	node        *raftnode.Node
	files       []certexpiry.Source
	credentials *credential.Credentials

	alarm sync.Mutex // orders the updates of the alarm

	current atomic.Bool // stored reflects the replica
	mu      sync.Mutex
	stored  map[string][]certexpiry.Certificate // by upstream
}

// NewMonitor returns a Monitor, which is also a prometheus.Collector.
func NewMonitor(node *raftnode.Node, files []certexpiry.Source, credentials *credential.Credentials) *Monitor {
	m := &Monitor{node: node, files: files, credentials: credentials}
	node.Watch(func(changes []fsm.Change) {
		if slices.ContainsFunc(changes, func(c fsm.Change) bool {
			return c.Kind == fsm.ChangedUpstream || c.Kind == fsm.ChangedCredential || c.Kind == fsm.ChangedAll
		}) {
			m.current.Store(false)
		}
	})
	return m
}

// Run checks the files periodically until ctx is done.
func (m *Monitor) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		m.CheckFiles(ctx)
		_ = wait.Sleep(ctx, certificateInterval)
	}
	return nil
}

// CheckFiles updates the alarm, through which the log also learns of the problems.
func (m *Monitor) CheckFiles(context.Context) certexpiry.Report {
	m.alarm.Lock()
	defer m.alarm.Unlock()
	list, now := certexpiry.Inspect(m.files...), m.node.Now()
	others := slices.DeleteFunc(slices.Clone(list), func(c certexpiry.Certificate) bool { // AlarmCertificate covers it
		return c.Kind == certexpiry.Leaf && c.Setting == "listen.peer.tls"
	})
	if problems := certexpiry.NewReport(others, now).Problems; len(problems) > 0 {
		m.node.Raise(raftnode.AlarmTLS, strings.Join(problems, "; "))
	} else {
		m.node.Clear(raftnode.AlarmTLS)
	}
	return certexpiry.NewReport(list, now)
}

// OfUpstreams returns the stored certificates by upstream. The caller must not modify the result.
func (m *Monitor) OfUpstreams(ctx context.Context) (map[string][]certexpiry.Certificate, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.current.Swap(true) {
		return m.stored, nil
	}
	stored, err := m.readStored(ctx)
	if m.stored = stored; err != nil {
		m.current.Store(false)
	}
	return stored, err
}

func (m *Monitor) readStored(ctx context.Context) (map[string][]certexpiry.Certificate, error) {
	ctx, cancel := context.WithTimeout(ctx, storedReadTimeout)
	defer cancel()
	view, _, err := m.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	stored := make(map[string][]certexpiry.Certificate)
	for u, err := range view.Upstreams(0, "") {
		if err != nil {
			return nil, err
		}
		var sources []certexpiry.Source
		if u.ServerCA != "" {
			sources = append(sources, certexpiry.Source{
				Setting: "upstreams." + u.Alias + ".server_ca",
				Fix:     fmt.Sprintf("run: mcpraft upstreams set %s --server-ca FILE", u.Alias),
				Load:    func() (_, _ []*x509.Certificate, _ error) { return nil, parsePEM(u.ServerCA), nil },
			})
		}
		if c, err := view.Credential(0, u.ClientCredential); err == nil && c.CertificateExpires != 0 { // otherwise the upstream is failing
			sources = append(sources, certexpiry.Source{
				Setting: "upstreams." + u.Alias + ".client_credential",
				Fix:     fmt.Sprintf("run: mcpraft upstreams set %s --client-cert FILE --client-key FILE", u.Alias),
				Load: func() (_, _ []*x509.Certificate, _ error) {
					pair, err := m.credentials.Certificate(ctx, c.Name)
					if err != nil {
						m.current.Store(false) // the keys can become available
						return nil, nil, err
					}
					return certexpiry.Chain(pair.Certificate), parsePEM(u.ServerCA), nil
				},
			})
		}
		if c, err := view.Credential(0, u.Credential); err == nil && c.AuthMethod != "" && c.CertificateExpires != 0 {
			leaf := &x509.Certificate{NotAfter: c.CertificateExpires.Time()} // the rest is sealed with the key
			sources = append(sources, certexpiry.Source{
				Setting: "upstreams." + u.Alias + ".credential",
				Fix:     fmt.Sprintf("register a new certificate at the provider, and repeat mcpraft credentials add %s with --if-revision", c.Name),
				Load:    func() (_, _ []*x509.Certificate, _ error) { return []*x509.Certificate{leaf}, nil, nil },
			})
		}
		if sources != nil && !u.Disabled {
			stored[u.Alias] = certexpiry.Inspect(sources...)
		}
	}
	return stored, nil
}

func parsePEM(text string) []*x509.Certificate {
	var der [][]byte
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		der = append(der, block.Bytes)
	}
	return certexpiry.Chain(der)
}

// Describe sends nothing, which makes the collector unchecked. Its descriptions are fixed.
func (m *Monitor) Describe(chan<- *prometheus.Desc) {}

// Collect omits the certificates that it cannot read. The status reports those.
func (m *Monitor) Collect(out chan<- prometheus.Metric) {
	list := certexpiry.Inspect(m.files...)
	stored, _ := m.OfUpstreams(context.Background())
	for _, more := range stored {
		list = append(list, more...)
	}
	for _, c := range list {
		if c.Err == nil {
			out <- prometheus.MustNewConstMetric(descExpiry, prometheus.GaugeValue, float64(c.NotAfter.Unix()), c.Setting, c.Kind)
			out <- prometheus.MustNewConstMetric(descRenewal, prometheus.GaugeValue, float64(c.RenewAt().Unix()), c.Setting, c.Kind)
		}
	}
}
