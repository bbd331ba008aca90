package rootkey

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/netdial"
)

// Vault is a seal.Wrapper that uses a key in the Transit engine of HashiCorp Vault or a compatible
// server.
type Vault struct {
	Address   string // scheme://host[:port]
	Namespace string // optional
	Mount     string
	Key       string
	Token     func() (string, error) // called for each request, because an agent may renew the token
	CAs       *x509.CertPool         // nil means the system roots
}

// transit is the payload of Transit requests and responses.
type transit struct {
	Plaintext  []byte `json:"plaintext,omitempty"`
	Ciphertext string `json:"ciphertext,omitempty"`
}

// Wrap implements seal.Wrapper.
func (v *Vault) Wrap(ctx context.Context, secret []byte) ([]byte, error) {
	answer, err := v.post(ctx, "encrypt", transit{Plaintext: secret})
	return []byte(answer.Ciphertext), err
}

// Unwrap implements seal.Wrapper.
func (v *Vault) Unwrap(ctx context.Context, wrapped []byte) ([]byte, error) {
	answer, err := v.post(ctx, "decrypt", transit{Ciphertext: string(wrapped)})
	return answer.Plaintext, err
}

func (v *Vault) post(ctx context.Context, op string, q transit) (transit, error) {
	path := v.Mount + "/" + op + "/" + v.Key
	status, body, err := v.exchange(ctx, path, q)
	if err != nil {
		return transit{}, err
	}
	var answer struct {
		Data   transit  `json:"data"`
		Errors []string `json:"errors"`
	}
	malformed := json.Unmarshal(body, &answer)
	if status == http.StatusOK && malformed == nil && len(answer.Data.Plaintext)+len(answer.Data.Ciphertext) > 0 {
		return answer.Data, nil
	}
	said := strings.TrimSuffix(http.StatusText(status)+": "+sanitizeMessage(strings.Join(strings.Fields(strings.Join(answer.Errors, "; ")), " "), q.Plaintext), ": ")
	refused := func(kind fault.Kind) *fault.Error {
		return fault.New(kind, "%s responded to %s with %d %s", v.Address, path, status, said)
	}
	switch {
	case status == http.StatusOK:
		return transit{}, fault.New(fault.Unavailable, "the response from %s to %s is not from a Transit engine", v.Address, path).
			WithHint("check address and mount, and any proxy in between")
	case status == http.StatusForbidden || status == http.StatusUnauthorized:
		// Vault Agent may soon replace an expired token, and retries cause no lockout.
		return transit{}, refused(fault.Unavailable).WithHint("write a valid token to token_file; its policy needs the update capability on %s/encrypt/%s and %s/decrypt/%s", v.Mount, v.Key, v.Mount, v.Key)
	case status >= http.StatusInternalServerError || status == http.StatusTooManyRequests || status == http.StatusPreconditionFailed:
		return transit{}, refused(fault.Unavailable).WithHint("run `vault status` to check whether Vault is sealed or has no leader")
	case status < http.StatusBadRequest:
		return transit{}, refused(fault.Forbidden).WithHint("set address to the active server or its load balancer; redirects are not followed, to protect the token")
	}
	return transit{}, refused(fault.Forbidden).WithHint("run `vault read %s/keys/%s` to check that the key exists and which versions can still decrypt", v.Mount, v.Key)
}

func (v *Vault) exchange(ctx context.Context, path string, q transit) (status int, body []byte, err error) {
	token, err := v.Token()
	if err != nil {
		return 0, nil, fault.New(fault.Unavailable, "cannot read the Vault token: %v", err).
			WithHint("%s", cmp.Or(fault.As(err).Hint, "write a valid token to token_file, or start Vault Agent"))
	}
	if body, err = json.Marshal(q); err != nil {
		return 0, nil, err
	}
	target, err := url.JoinPath(v.Address, "v1", path)
	if err != nil {
		return 0, nil, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, target, bytes.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("X-Vault-Token", token)
	if v.Namespace != "" {
		request.Header.Set("X-Vault-Namespace", v.Namespace)
	}
	// A few requests a day do not need keep-alives. Using the transport directly avoids following
	// redirects.
	transport := &http.Transport{DialContext: netdial.Dialer{}.DialContext, Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: v.CAs, MinVersion: tls.VersionTLS12}}
	response, err := transport.RoundTrip(request)
	if err == nil {
		defer response.Body.Close()
		body, err = io.ReadAll(io.LimitReader(response.Body, MaxAnswer))
	}
	if err != nil {
		return 0, nil, fault.New(fault.Unavailable, "cannot reach %s: %v", v.Address, err).WithHint("check that Vault is running, and check address and ca_file")
	}
	return response.StatusCode, body, nil
}
