package config

import (
	"crypto/x509"
	"fmt"
	"reflect"
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/savedfile"
	"github.com/mcpraft/mcpraft/server/operations/certexpiry"
)

// Certificates returns a source for each listener with TLS, and for each other cert_file and ca_file. It
// reads the CA files now, as a starting node does. The other files are read by each Load.
func (l *Loaded) Certificates() (sources []certexpiry.Source) {
	c := &l.Config
	eachSetting("", reflect.ValueOf(*c), func(key string, f field, v reflect.Value) {
		switch {
		case v.Kind() != reflect.String || v.Len() == 0 || strings.HasPrefix(key, "tls.profiles."):
		case f.key == "tls":
			if _, ok := c.TLS.Profiles[v.String()]; ok {
				sources = append(sources, c.ProfileCertificate(key, v.String()))
			}
		case f.key == "cert_file":
			sources = append(sources, presented(key, v.String(), ""))
		case f.key == "private_key_file":
			sources = append(sources, keyCertificate(key, v.String()))
		case f.key == "ca_file", f.key == "jwks_ca_file":
			sources = append(sources, trusted(key, v.String()))
		}
	})
	if env := readOTel(l.otel); collectorURL(c.Telemetry.OTLP.Endpoint) != nil {
		// TraceOptions warns about the files that are unusable, and the node then does not use them.
		if _, err := clientTLS("", "", env.certFile, env.keyFile); err == nil && env.certFile != "" {
			sources = append(sources, presented("OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE", env.certFile, ""))
		}
		if _, err := savedfile.Certificates(env.caFile); err == nil && c.Telemetry.OTLP.CAFile == "" {
			sources = append(sources, trusted("OTEL_EXPORTER_OTLP_CERTIFICATE", env.caFile))
		}
	}
	return sources
}

// ProfileCertificate returns the source for a setting that names a TLS profile.
func (c *Config) ProfileCertificate(setting, profile string) certexpiry.Source {
	p := c.TLS.Profiles[profile]
	s := presented(setting, p.CertFile, p.CAFile)
	if peer, ok := c.TLS.Profiles[c.Listen.Peer.TLS]; ok && peer.CertFile == p.CertFile {
		s.Fix = fmt.Sprintf("on the machine that has the CA, run `mcpraft init DIRECTORY --renew` or `mcpraft cluster cert issue %s --dir DIRECTORY --replace`, and install the result", c.Node.Name)
		s.FixIssuer = "replace that CA and the certificates of all nodes; see docs/operations/monitoring.md#certificates"
	}
	return s
}

func presented(setting, certFile, caFile string) certexpiry.Source {
	return certexpiry.Source{
		Setting: setting,
		Fix:     fmt.Sprintf("get a new certificate from its issuer, and replace %s and its key; no restart is needed", certFile),
		Load: func() (chain, cas []*x509.Certificate, err error) {
			cas, _ = savedfile.Certificates(caFile) // optional
			chain, err = savedfile.Certificates(certFile)
			return chain, cas, err
		},
		FixIssuer: fmt.Sprintf("get a current chain from the issuer, and replace %s; no restart is needed", certFile),
	}
}

func trusted(setting, caFile string) certexpiry.Source {
	list, err := savedfile.Certificates(caFile)
	return certexpiry.Source{
		Setting: setting,
		Fix:     fmt.Sprintf("add the server's new CA to %s, and restart the node", caFile),
		Load:    func() (_, _ []*x509.Certificate, _ error) { return nil, list, err },
	}
}
