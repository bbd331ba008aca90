// Package webhook posts JSON to another service, and signs it as the Standard Webhooks
// specification describes. Call [Sign], and then [Post].
package webhook

import (
	"bytes"
	"context"
	"crypto/fips140"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// SecretPrefix starts a secret that holds its key in base64.
const SecretPrefix = "whsec_"

// minFIPSKey is the length in bytes of the shortest HMAC key that FIPS 140 allows.
const minFIPSKey = 14

// Key returns the signing key in secret. A secret without SecretPrefix is the key itself.
func Key(secret string) (key []byte, err error) {
	key = []byte(secret)
	if encoded, ok := strings.CutPrefix(secret, SecretPrefix); ok {
		if key, err = base64.RawStdEncoding.DecodeString(strings.TrimRight(encoded, "=\r\n")); err != nil {
			return nil, errors.New("invalid signing secret: must be base64 after " + SecretPrefix)
		}
	}
	if secret != "" && len(key) < minFIPSKey && fips140.Enforced() { // the FIPS module would panic
		return nil, fmt.Errorf("invalid signing secret: must have at least %d bytes in FIPS 140 mode", minFIPSKey)
	}
	return key, nil
}

// Sign returns the headers that authenticate body. If secret is empty, the headers have no signature.
func Sign(secret, id string, at time.Time, body []byte) (http.Header, error) {
	timestamp := strconv.FormatInt(at.Unix(), 10)
	header := http.Header{"Webhook-Id": {id}, "Webhook-Timestamp": {timestamp}}
	if secret == "" {
		return header, nil
	}
	key, err := Key(secret)
	if err != nil {
		return nil, err
	}
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(id + "." + timestamp + "."))
	mac.Write(body)
	header.Set("Webhook-Signature", "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	return header, nil
}

// A StatusError is a response whose status is not 2xx.
type StatusError struct {
	Status int
	Header http.Header
}

func (e *StatusError) Error() string {
	return fmt.Sprintf("the service responded with HTTP status %d", e.Status)
}

// Rejected reports whether err means that a working service does not accept this one message.
func Rejected(err error) bool {
	e, ok := errors.AsType[*StatusError](err)
	return ok && (e.Status == http.StatusBadRequest || e.Status == http.StatusRequestEntityTooLarge || e.Status == http.StatusUnprocessableEntity)
}

// ErrTooLarge is the error for a 2xx response whose body exceeds the limit.
var ErrTooLarge = errors.New("the response is too large")

// maxAttempts is more than 2, because a concurrent request can pass its connection to a retry.
const maxAttempts = 4

// A Credential returns the header that a stored credential holds.
type Credential func(ctx context.Context, name string) (header, value string, err error)

// Post sends body and returns the response body, which must have at most limit bytes. It follows no
// redirects. Errors contain neither body nor the URL, which can hold a secret.
//
// A service can close an idle connection just as a request arrives (RFC 9112, section 9.5). Post then
// repeats the request on a new connection, so the service can receive body more than once.
func Post(ctx context.Context, transport http.RoundTripper, address string, header http.Header, body []byte, limit int64) ([]byte, error) {
	client := &http.Client{Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	header.Set("Content-Type", "application/json")
	header.Set("User-Agent", "mcpraft")
	for attempt := 1; ; attempt++ {
		var reused atomic.Bool
		traced := httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(c httptrace.GotConnInfo) { reused.Store(c.Reused) }})
		data, err := post(traced, client, address, header, body, limit)
		failed, noResponse := errors.AsType[*url.Error](err)
		if !noResponse {
			return data, err
		}
		if !reused.Load() || ctx.Err() != nil || attempt == maxAttempts {
			return nil, failed.Err
		}
		client.CloseIdleConnections() // they have been idle for longer
	}
}

func post(ctx context.Context, client *http.Client, address string, header http.Header, body []byte, limit int64) ([]byte, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, address, bytes.NewReader(body))
	if err != nil {
		return nil, errors.New("the URL is not valid")
	}
	r.Header = header
	response, err := client.Do(r)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode/100 != 2 {
		return nil, &StatusError{response.StatusCode, response.Header}
	}
	data, err := io.ReadAll(io.LimitReader(response.Body, limit+1))
	if int64(len(data)) > limit {
		return nil, fmt.Errorf("%w: it exceeds %d bytes", ErrTooLarge, limit)
	}
	return data, err
}
