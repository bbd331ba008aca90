package e2e

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math/big"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// These are the addresses in testdata/92388e66.
const (
	sixthReleaseProvider = "127.0.0.1:25700"
	sixthReleaseVendor   = "127.0.0.1:25701"
)

// sixthReleaseServices serves the identity provider, and a vendor's authorization server and MCP servers.
type sixthReleaseServices struct {
	modulus, exponent big.Int     // the provider's private RSA key
	keysDown          atomic.Bool // while true, the provider serves no keys

	mu       sync.Mutex
	call     http.Header // of the latest tool call
	exchange url.Values  // the latest request for an ID-JAG
}

func startSixthReleaseServices(t *testing.T) *sixthReleaseServices {
	t.Helper()
	f := new(sixthReleaseServices)
	var key struct{ N, D string }
	err := json.Unmarshal([]byte(clustertest.ReadRepoFile(t, "test/e2e/testdata/92388e66/etc/issuer-key.json")), &key)
	if err == nil {
		_, err = fmt.Sscanf(key.N+" "+key.D, "%x %x", &f.modulus, &f.exponent)
	}
	if err != nil {
		t.Fatal(err)
	}
	serveStoredAddrs(t, f, sixthReleaseProvider, sixthReleaseVendor)
	return f
}

// token returns a JWT of the issuer corp. Its subject claim is oid, and was uid.
func (f *sixthReleaseServices) token(user string, claims jwt.MapClaims) string {
	now := time.Now()
	all := jwt.MapClaims{
		"iss": "http://" + sixthReleaseProvider, "aud": "gateway", "sub": "sub-" + user, "uid": "old-" + user, "oid": user,
		"iat": now.Unix(), "exp": now.Add(time.Hour).Unix(),
	}
	maps.Copy(all, claims)
	return f.sign("JWT", all)
}

// sign implements RS256, because crypto/rsa needs the primes, which the stored key lacks.
func (f *sixthReleaseServices) sign(typ string, claims jwt.MapClaims) string {
	token := jwt.NewWithClaims(jwt.SigningMethodRS256, claims)
	token.Header["kid"], token.Header["typ"] = "1", typ
	text, _ := token.SigningString() // the claims are plain values
	const size, digestInfo = 256, "\x00\x30\x31\x30\x0d\x06\x09\x60\x86\x48\x01\x65\x03\x04\x02\x01\x05\x00\x04\x20"
	digest := sha256.Sum256([]byte(text))
	padded := slices.Concat([]byte{0, 1}, bytes.Repeat([]byte{0xff}, size-2-len(digestInfo)-len(digest)), []byte(digestInfo), digest[:])
	signature := new(big.Int).Exp(new(big.Int).SetBytes(padded), &f.exponent, &f.modulus)
	return text + "." + token.EncodeSegment(signature.FillBytes(make([]byte, size)))
}

func (f *sixthReleaseServices) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	const metadata = "/.well-known/oauth-protected-resource"
	origin, resource := "http://"+r.Host, strings.TrimPrefix(r.URL.Path, metadata)
	protected := resource == "/ledger/mcp" || resource == "/notes/mcp"
	w.Header().Set("Content-Type", "application/json")
	switch path := r.URL.Path; {
	case protected && path != resource:
		fmt.Fprintf(w, `{"resource":%q,"authorization_servers":[%q],"scopes_supported":["read"]}`, origin+resource, origin)
	case path == "/.well-known/openid-configuration" || path == "/.well-known/oauth-authorization-server":
		fmt.Fprintf(w, `{"issuer":"%s","jwks_uri":"%[1]s/jwks","authorization_endpoint":"%[1]s/authorize","token_endpoint":"%[1]s/token",
			"response_types_supported":["code"],"code_challenge_methods_supported":["S256"],"subject_types_supported":["public"],
			"id_token_signing_alg_values_supported":["RS256"],"token_endpoint_auth_methods_supported":["client_secret_basic"]}`, origin)
	case path == "/jwks" && f.keysDown.Load():
		w.WriteHeader(http.StatusServiceUnavailable)
	case path == "/jwks":
		fmt.Fprintf(w, `{"keys":[{"kty":"RSA","kid":"1","alg":"RS256","use":"sig","e":"AQAB","n":%q}]}`, base64.RawURLEncoding.EncodeToString(f.modulus.Bytes()))
	case path == "/token":
		f.serveToken(w, r)
	case path != resource || !strings.HasSuffix(path, "/mcp"):
		w.WriteHeader(http.StatusNotFound)
	case protected && r.Header.Get("Authorization") != "Bearer token-of-vendor":
		w.Header().Set("WWW-Authenticate", fmt.Sprintf("Bearer resource_metadata=%q", origin+metadata+resource))
		w.WriteHeader(http.StatusUnauthorized)
	default:
		body, _ := io.ReadAll(r.Body) // fails only if the node has stopped
		r.Body = io.NopCloser(bytes.NewReader(body))
		if bytes.Contains(body, []byte(`"tools/call"`)) {
			f.mu.Lock()
			f.call = r.Header.Clone()
			f.mu.Unlock()
		}
		storedUpstream(w, r)
	}
}

// serveToken issues and redeems ID-JAGs. It refreshes no token, so a node must use the stored ID token.
func (f *sixthReleaseServices) serveToken(w http.ResponseWriter, r *http.Request) {
	switch client, secret, _ := r.BasicAuth(); {
	case secret != "secret-of-"+client:
		w.WriteHeader(http.StatusUnauthorized)
		fmt.Fprint(w, `{"error":"invalid_client"}`)
	case r.PostFormValue("subject_token") != "":
		f.mu.Lock()
		f.exchange = r.PostForm
		f.mu.Unlock()
		grant := f.sign("oauth-id-jag+jwt", jwt.MapClaims{
			"iss": "http://" + sixthReleaseProvider, "aud": r.PostFormValue("audience"), "sub": "sub-alice", "exp": time.Now().Add(time.Hour).Unix(),
		})
		fmt.Fprintf(w, `{"access_token":%q,"token_type":"N_A","expires_in":300,"issued_token_type":"urn:ietf:params:oauth:token-type:id-jag"}`, grant)
	case r.PostFormValue("assertion") != "":
		fmt.Fprint(w, `{"access_token":"token-of-vendor","token_type":"Bearer","expires_in":3600}`)
	default:
		w.WriteHeader(http.StatusServiceUnavailable)
	}
}

// takeCall returns the headers of the latest tool call, or nil if no call has arrived since it was last called.
func (f *sixthReleaseServices) takeCall() http.Header {
	f.mu.Lock()
	defer f.mu.Unlock()
	call := f.call
	f.call = nil
	return call
}

func (f *sixthReleaseServices) latestExchange() url.Values {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.exchange
}

// storedKMSArg makes the test binary the root key program of testdata/92388e66 and testdata/7a8f7885.
const storedKMSArg = "stored-kms"

// runStoredKMS handles one request with the key in a file. A wrapped secret is its HMAC, followed by the
// secret masked with the HMAC of that HMAC.
func runStoredKMS(keyFile string) error {
	key, err := os.ReadFile(keyFile)
	if err != nil {
		return err
	}
	var request struct {
		Op   string
		Data []byte
	}
	if err := json.NewDecoder(os.Stdin).Decode(&request); err != nil {
		return err
	}
	mac := func(data []byte) []byte {
		h := hmac.New(sha256.New, key)
		h.Write(data)
		return h.Sum(nil)
	}
	mask := func(tag, data []byte) []byte {
		masked := make([]byte, sha256.Size)
		return masked[:subtle.XORBytes(masked, mac(tag), data)]
	}
	data, out := request.Data, json.NewEncoder(os.Stdout)
	if request.Op == "wrap" {
		return out.Encode(map[string]any{"data": append(mac(data), mask(mac(data), data)...)})
	}
	if len(data) >= sha256.Size {
		tag := data[:sha256.Size]
		if secret := mask(tag, data[sha256.Size:]); hmac.Equal(mac(secret), tag) {
			return out.Encode(map[string]any{"data": secret})
		}
	}
	return out.Encode(map[string]any{"error": "invalid ciphertext", "retry": "no"})
}
