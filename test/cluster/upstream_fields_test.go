package cluster

import (
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakeserver"
)

// These settings replace the defaults in fieldCluster.spec. A stdio server cannot run in virtual time.
const (
	asStdio = `"transport":"stdio","command":"one","disabled":true,"url":"","fallback_urls":null,"server_ca":"","credential":""`
	asREST  = `"transport":"rest","operations":[{"name":"read","request":"GET /a"}]`
)

// A fieldChange changes one field of record.Upstream. A restriction becomes stricter.
type fieldChange struct{ field, before, after string }

var fieldChanges = []fieldChange{
	{"Transport", ``, `"transport":"sse"`},
	{"URL", ``, `"url":"$THIRD"`},
	{"FallbackURLs", ``, `"fallback_urls":["$THIRD"]`},
	{"FallbackURLs", ``, `"fallback_urls":["$THIRD","$SECOND"]`},
	{"FallbackURLs", ``, `"fallback_urls":null`},
	{"FallbackURLs", ``, `"url":"$SECOND","fallback_urls":["$FIRST"]`},
	{"SealedURLs", `"url":"$FIRST/?key=one"`, `"url":"$FIRST/?token=two"`},
	{"HostHeader", ``, `"host_header":"localhost"`},
	{"ServerName", ``, `"server_name":"example.com"`},
	{"Command", asStdio, `"command":"two"`},
	{"Package", asStdio, `"package":"npm:crm@1.0.0"`},
	{"ServerCA", ``, `"server_ca":"$CA$CA"`},
	{"Balance", ``, `"balance":"urls"`},
	{"Balance", `"balance":"urls"`, `"balance":""`},
	{"Operations", asREST, `"operations":[{"name":"read","request":"GET /b"}]`},
	{"Credential", ``, `"credential":"two"`},
	{"ClientCredential", ``, `"client_credential":"certificate"`},
	{"HeaderCredential", ``, `"header_credential":"two"`},
	{"HeaderCredential", `"header_credential":"two"`, `"header_credential":""`},
	{"SecretRef", `"credential":""`, `"secret_ref":"local"`},
	{"Disabled", ``, `"disabled":true`},
	{"SessionMode", `"session_mode":"shared"`, `"session_mode":"per_principal"`},
	{"RequireSandbox", asStdio, `"require_sandbox":"strict"`},
	{"Files", asStdio + `,"files":"discard"`, `"files":"keep"`},
	{"NodeHome", asStdio + `,"files":"discard"`, `"home":"node"`},
	{"Downloads", asStdio, `"downloads":"off"`},
	{"ForwardHeaders", `"forward_headers":["X-A","X-B"]`, `"forward_headers":["X-A"]`},
	{"Pin", ``, `"pin":"changes"`},
	{"Cache", `"cache":[{"what":"resource","name":"*","ttl":"1m","public":true}]`, `"cache":[{"what":"resource","name":"*","ttl":"1m","public":false}]`},
	{"IdentityHeader", ``, `"identity_header":"X-User"`},
	{"Plain", ``, `"plain":true`},
	{"ProtocolVersion", ``, `"protocol_version":"2026-07-28"`},
	{"Weights", `"balance":"urls"`, `"weights":[2,3]`},
	{"HealthCheck", ``, `"health_check":{"threshold":5}`},
	{"Recovery", asStdio, `"recovery":"relocate"`},
	{"RequestTimeout", ``, `"request_timeout":"5m"`},
	{"FailoverTimeout", ``, `"failover_timeout":"20s"`},
	{"Pool", ``, `"pool":{"size":3}`},
	{"MaxResult", asREST, `"max_result":"2KiB"`},
	{"OpenAPI", asREST, `"openapi":{"version":"2"}`},
	{"WithholdIncompatible", ``, `"withhold_incompatible":true`},
	{"EventWebhooks", `"event_webhooks":true`, `"event_webhooks":false`},
	{"Overrides", ``, `"overrides":[{"tools":["*"],"except":["echo"],"hint":"destructive"}]`},
	{"Metadata", ``, `"metadata":{"team":"sales"}`},
	{"Origin", ``, `"origin":{"name":"com.example/crm","version":"1.0.0"}`},
}

// hasClass reports whether the product puts a field of record.Upstream in one of classes.
func hasClass(field string, classes record.FieldClass) bool {
	var changed record.Upstream
	v := reflect.ValueOf(&changed).Elem().FieldByName(field)
	if v.Kind() == reflect.Struct {
		v = v.Field(0)
	}
	if v.CanInt() {
		v.SetInt(1)
	}
	for _, text := range []string{`1`, `true`, `[null]`, `{"a":"b"}`, `"a"`} {
		if v.IsZero() {
			_ = json.Unmarshal([]byte(text), v.Addr().Interface()) // one of the values has the field's type
		}
	}
	return new(record.Upstream).Compare(&changed).Has(classes)
}

func TestEverySettingOfAnUpstreamHasAChange(t *testing.T) {
	for f := range reflect.TypeFor[record.Upstream]().Fields() {
		listed := slices.ContainsFunc(fieldChanges, func(c fieldChange) bool { return c.field == f.Name })
		if !hasClass(f.Name, record.ClassBookkeeping) && !(listed && hasClass(f.Name, ^record.ClassBookkeeping)) {
			t.Errorf("%s needs a class and a row in fieldChanges", f.Name)
		}
	}
}

// A fieldCluster has the servers and credentials that fieldChanges name.
type fieldCluster struct {
	*clustertest.Cluster
	admin *adminapi.Client
	fakes [3]*fakeserver.Server
	urls  [3]string
	ca    string
}

func startFieldCluster(t *testing.T) *fieldCluster {
	c := &fieldCluster{Cluster: clustertest.New(t, "e2e", 1)}
	var key []byte
	for i := range c.fakes {
		c.fakes[i] = fakeserver.New(t.Context(), fakeserver.Modern)
		server := clustertest.NewUnstartedServer(c.fakes[i])
		server.StartTLS() // all servers have the same certificate
		t.Cleanup(func() { server.CloseClientConnections(); server.Close() })
		c.urls[i], c.ca = server.URL, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
		key, _ = x509.MarshalPKCS8PrivateKey(server.TLS.Certificates[0].PrivateKey)
	}
	c.WriteFile("secret", "local-secret")
	c.Settings = append(c.Settings, "upstreams.secrets.local.file="+filepath.Join(c.Dir, "secret"))
	c.EnableArchive()
	c.StartAll()
	c.AwaitClusterVersion(fsm.MaxVersion)
	c.admin = c.Client()
	for _, name := range []string{"one", "two"} {
		c.Must("credentials", "add", name, "--value-file", filepath.Join(c.Dir, "secret"))
	}
	r := &adminapi.PutCredentialRequest{Name: "certificate"}
	r.Kind, r.Secret = record.CredentialCertificate, c.ca+string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))
	if _, _, err := c.admin.PutCredential(t.Context(), r); err != nil {
		t.Fatal(err)
	}
	return c
}

// spec returns the default settings with changes.
func (c *fieldCluster) spec(changes ...string) (spec adminapi.UpstreamSpec) {
	const defaults = `"transport":"http","url":"$FIRST","fallback_urls":["$SECOND"],"server_ca":"$CA","credential":"one"`
	values := strings.NewReplacer("$FIRST", c.urls[0], "$SECOND", c.urls[1], "$THIRD", c.urls[2], "$CA", strings.ReplaceAll(c.ca, "\n", `\n`))
	for _, change := range append([]string{defaults}, changes...) {
		if err := json.Unmarshal([]byte("{"+values.Replace(change)+"}"), &spec); err != nil {
			c.T.Fatal(change, err)
		}
	}
	return spec
}

// stored returns an upstream, or the zero value if it does not exist.
func (c *fieldCluster) stored(alias string) adminapi.Upstream {
	u, _, err := c.admin.Upstream(c.T.Context(), &adminapi.UpstreamRequest{Alias: alias})
	if err != nil && fault.Of(err) != fault.NotFound {
		c.T.Fatal(err)
	}
	return u
}

func (c *fieldCluster) putAs(client *adminapi.Client, alias string, changes ...string) error {
	r := &adminapi.PutUpstreamRequest{Alias: alias, UpstreamSpec: c.spec(changes...)}
	r.IfMatch, r.MoveCredentials = c.stored(alias).Revision, true
	_, _, err := client.PutUpstream(c.T.Context(), r)
	return err
}

// put saves an upstream as a full administrator, and returns the stored settings.
func (c *fieldCluster) put(alias string, changes ...string) adminapi.UpstreamSpec {
	if err := c.putAs(c.admin, alias, changes...); err != nil {
		c.T.Errorf("%s: %v", changes, err)
	}
	return c.stored(alias).UpstreamSpec
}

// The delegate administers the upstreams, but not their credentials and commands.
func TestDelegateChangesEachFieldByItsClass(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := startFieldCluster(t)
		c.Must("auth", "roles", "put", "team", "--permissions", "upstreams.*", "--on", "upstream/team-*")
		delegate := c.ClientWith(adminapi.Config{Token: c.Must("token", "create", "delegate", "--role", "team")})
		for i, change := range fieldChanges {
			alias := fmt.Sprint("team-", i)
			c.put(alias, change.before)
			err := c.putAs(delegate, alias, change.before, change.after)
			denied := hasClass(change.field, record.ClassAddress|record.ClassRoute|record.ClassIdentity) || change.field == "NodeHome" || change.field == "Overrides"
			if denied && fault.Of(err) != fault.Forbidden || !denied && err != nil {
				t.Errorf("%s: got %v, want a denial: %t", change.after, err, denied)
			}
		}
	})
}

// After the restored point, one upstream is edited, and another is removed and added with the change.
func TestRestoreTreatsEachFieldByItsClass(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := startFieldCluster(t)
		c.AwaitBackup()
		each := func(f func(alias string, change fieldChange, removed bool)) {
			for i, change := range fieldChanges {
				f(fmt.Sprint("edited-", i), change, false)
				f(fmt.Sprint("removed-", i), change, true)
			}
		}
		wanted := make(map[string]adminapi.UpstreamSpec)
		each(func(alias string, change fieldChange, _ bool) { wanted[alias] = c.put(alias, change.before) })
		if _, err := c.admin.LabelPITR(t.Context(), adminapi.PITRLabelSpec{Name: "before"}); err != nil {
			t.Fatal(err)
		}
		each(func(alias string, change fieldChange, removed bool) {
			if removed {
				c.Must("upstreams", "rm", alias)
			}
			switch before, after := wanted[alias], c.put(alias, change.before, change.after); {
			case reflect.DeepEqual(before, after):
				t.Errorf("%s has changed nothing", change.after)
			case hasClass(change.field, record.ClassRestriction) || change.field == "MaxResult":
				wanted[alias] = after
			case removed && hasClass(change.field, record.ClassAddress|record.ClassIdentity), // the alias names another server
				hasClass(change.field, record.ClassAddress|record.ClassIdentity) && !strings.Contains(change.after, "$SECOND"), // no replica is lost otherwise
				change.field == "ServerCA", change.field == "IdentityHeader", change.field == "ProtocolVersion":
				before.Disabled = true
				wanted[alias] = before
			}
		})
		c.RestoreInMemory("before")
		c.admin = c.Client()
		each(func(alias string, change fieldChange, _ bool) {
			if got := c.stored(alias).UpstreamSpec; !reflect.DeepEqual(got, wanted[alias]) {
				t.Errorf("%s with %s: got %#v, want %#v", alias, change.after, got, wanted[alias])
			}
		})
	})
}
