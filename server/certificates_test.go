package server

import (
	"crypto/x509"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/operations/certexpiry"
)

func TestReadableCertificatesHaveMetrics(t *testing.T) {
	t.Parallel()
	c := testConfig(t, t.TempDir())
	leaf := &x509.Certificate{NotBefore: time.Unix(1000, 0), NotAfter: time.Unix(4000, 0)}
	c.Certificates = []certexpiry.Source{
		{Setting: "listen.mcp.tls", Load: func() (_, _ []*x509.Certificate, _ error) { return []*x509.Certificate{leaf}, nil, nil }},
		{Setting: "cache.redis.cert_file", Load: func() (_, _ []*x509.Certificate, _ error) { return nil, nil, errors.New("no such file") }},
	}
	text := start(t, c).metrics(t)
	for _, want := range []string{
		`mcpraft_tls_certificate_expiry_timestamp_seconds{kind="leaf",setting="listen.mcp.tls"} 4000`,
		`mcpraft_tls_certificate_renewal_timestamp_seconds{kind="leaf",setting="listen.mcp.tls"} 3000`,
	} {
		if !strings.Contains(text, want) {
			t.Errorf("/metrics lacks %s", want)
		}
	}
	if strings.Contains(text, "cache.redis.cert_file") {
		t.Error("an unreadable certificate has an expiry")
	}
}
