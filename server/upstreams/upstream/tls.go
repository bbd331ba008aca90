package upstream

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/httpclient"
)

// tlsConfig returns the TLS configuration of the node with the settings of the upstream applied.
func (s *site) tlsConfig() *tls.Config {
	rec := &s.up.rec
	config := httpclient.CloneTLS(s.up.ups.config.TLS)
	if rec.ServerName != "" {
		config.ServerName = rec.ServerName
	}
	if rec.ServerCA != "" {
		config.RootCAs = x509.NewCertPool()
		config.RootCAs.AppendCertsFromPEM([]byte(rec.ServerCA)) // an empty pool trusts no server
	}
	if rec.ClientCredential == "" && (len(config.Certificates) > 0 || config.GetClientCertificate != nil) {
		return config
	}
	config.GetClientCertificate = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		s.certificateRequested.Store(true)
		if rec.ClientCredential == "" {
			return new(tls.Certificate), nil
		}
		return s.up.loadCertificate(request.Context())
	}
	return config
}

// markResponded records that the server has responded.
func (s *site) markResponded() {
	if !s.responded.Load() {
		s.responded.Store(true)
	}
}

// certificateRejection returns an explanation if the server ended the TLS handshake because of the
// client certificate, and otherwise nil.
//
// In TLS 1.3 the client learns of the rejection only after it has written its request, and some
// servers close the connection without an alert. A request that is safe to repeat therefore also
// counts as rejected if the server has asked for a certificate and has never responded.
func (s *site) certificateRejection(err error, repeatable bool) error {
	if _, explained := errors.AsType[*fault.Error](err); explained || !s.certificateRequested.Load() {
		return nil
	}
	op, _ := errors.AsType[*net.OpError](err)
	alert := op != nil && op.Op == "remote error" && containsAny(op.Err.Error(), "certificate", "handshake failure", "access denied")
	timeout, _ := errors.AsType[net.Error](err)
	silent := repeatable && !s.responded.Load() && (op == nil || op.Op != "dial") && (timeout == nil || !timeout.Timeout())
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted || !alert && !silent {
		return nil
	}
	reason := "it requires a client certificate"
	if s.up.rec.ClientCredential != "" {
		reason = "it rejected the client certificate"
	}
	if alert {
		reason += " (" + op.Err.Error() + ")"
	}
	return &connRejectedError{reason, s.up.clientCertificateHint(), callcause.ClientCertificate}
}

func (up *upstream) clientCertificateHint() string {
	return "set a client certificate that the server accepts" + up.setCommand("--client-cert FILE --client-key FILE")
}

func (up *upstream) hostHint() string {
	return "set the Host header that the server expects" + up.setCommand("--host-header localhost:PORT")
}

// untrustedHint returns the next step for a server certificate that failed verification.
func (up *upstream) untrustedHint(err error) string {
	switch verificationCause(err) {
	case callcause.WrongName:
		return "set the name that the certificate is valid for" + up.setCommand("--server-name NAME")
	case callcause.CertificateExpired:
		return "renew the server's certificate, or check the node's clock"
	}
	return "set the CA that signed the certificate" + up.setCommand("--server-ca FILE; SSL_CERT_FILE on a node applies to all upstreams")
}

// withConnectionHint replaces the hint and the cause of f if r rejects the Host header or the client certificate.
func (up *upstream) withConnectionHint(f *fault.Error, r *rejection) *fault.Error {
	says := r.lowerMessage()
	switch {
	case r.status == http.StatusMisdirectedRequest || strings.Contains(says, "invalid host"):
		return f.WithHint("%s", up.hostHint()).WithDetail(callcause.Detail, callcause.HostRejected)
	case r.status == http.StatusBadRequest && strings.Contains(says, "ssl certificate"): // nginx
		f.Message += ": it requires a valid client certificate"
		return f.WithHint("%s", up.clientCertificateHint()).WithDetail(callcause.Detail, callcause.ClientCertificate)
	}
	return f
}
