package upstream

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/awsauth"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/httpclient"
)

// signer returns the signer of the named secret, or nil if the secret does not sign requests.
func (s *Secrets) signer(name string) *awsauth.Signer {
	if s == nil {
		return nil
	}
	return s.signers[name]
}

// CheckSecret returns an error if the secret that rec names is an AWS secret on this node, but cannot sign
// the requests of rec. The configuration can change afterward, so each request is checked again.
func (u *Upstreams) CheckSecret(rec *record.Upstream) error {
	signer := u.config.Secrets.signer(rec.SecretRef)
	if signer == nil {
		return nil
	}
	for _, address := range rec.URLs() {
		to, err := url.Parse(address)
		if err != nil || to.Host == "" {
			continue // Validate reports it
		}
		for _, host := range []string{to.Host, cmp.Or(rec.HostHeader, to.Host)} {
			if !signer.Lists(to.Scheme, host) {
				return fault.InvalidField("secret_ref", "secret %q does not sign requests for the host %.255q", rec.SecretRef, host).
					WithStep(fault.StepConfigure).
					WithHint(hostsHint, rec.SecretRef)
			}
		}
	}
	return checkSignable(rec, fault.Invalid)
}

const hostsHint = "correct the URL or the Host header, or add the host to upstreams.secrets.%s.aws.hosts and restart every node"

// checkSignable returns an error of the given kind if the requests of rec cannot carry a signature.
func checkSignable(rec *record.Upstream, kind fault.Kind) error {
	switch {
	case !traitsOf(rec).overHTTP:
		return fault.New(kind, "cannot use secret %q with transport %s: an AWS signature needs an HTTP request for each message", rec.SecretRef, rec.Transport).
			WithHint("use the server's https:// URL, or another --secret")
	case strings.EqualFold(rec.IdentityHeader, "Authorization"):
		return fault.New(kind, "cannot use secret %q with identity_header Authorization: that header carries the AWS signature", rec.SecretRef).
			WithHint("name another header with --identity-header")
	}
	return nil
}

// signingFault returns the error for a request that is not sent because of err.
func (up *upstream) signingFault(err error) error {
	return fault.New(fault.Unavailable, "cannot sign the request to upstream %q: this node has no valid AWS keys for secret %q: %w", up.rec.Alias, up.rec.SecretRef, err).
		WithDetail(callcause.Detail, callcause.CredentialUnusable).WithHint("an administrator can find the cause in the node's log, or with: mcpraft status")
}

// signing returns the Host header of s, and the function that signs its requests, which is nil without a signer.
func (s *site) signing() (host string, _ httpclient.SignFunc) {
	up := s.up
	if up.signer == nil {
		return up.rec.HostHeader, nil
	}
	host = awsauth.HostHeader(s.url.Scheme, cmp.Or(up.rec.HostHeader, s.url.Host))
	return host, func(r httpclient.Request) (_ *httpclient.Request, err error) {
		switch r.URL, r.Header, err = up.signer.Sign(r.Method, r.URL, host, r.Header, r.Body); {
		case errors.Is(err, awsauth.ErrHost): // counts against this URL, so that a fallback takes over
			return nil, &connRejectedError{reason: "its host is not in upstreams.secrets." + up.rec.SecretRef + ".aws.hosts", hint: fmt.Sprintf(hostsHint, up.rec.SecretRef)}
		case err != nil:
			return nil, &httpclient.StoppedError{Err: up.signingFault(err)}
		}
		return &r, nil
	}
}
