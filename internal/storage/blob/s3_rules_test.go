package blob

import (
	"bytes"
	"crypto/fips140"
	"crypto/md5"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// A strictBucket keeps the rules that Amazon documents and most other servers do not: an upload
// does not begin with a condition, and Object Lock wants a checksum with whatever is stored.
type strictBucket struct {
	mu       sync.Mutex
	objects  map[string]bool
	contests int // answers of ConditionalRequestConflict that are left
	sessions []string
}

func (b *strictBucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.sessions = append(b.sessions, r.Header.Get("X-Amz-Security-Token"))
	refuse := func(status int, code string) {
		w.WriteHeader(status)
		fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%s</Message></Error>", code, code)
	}
	var sum [md5.Size]byte
	fips140.WithoutEnforcement(func() { sum = md5.Sum(body) })
	query, condition := r.URL.Query(), r.Header.Get("If-None-Match") != ""
	switch {
	case r.Method == http.MethodPost && query.Has("uploads") && condition:
		refuse(http.StatusNotImplemented, "NotImplemented")
	case r.Method == http.MethodPost && query.Has("uploads"):
		fmt.Fprint(w, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>")
	case r.Method == http.MethodPut && r.Header.Get("Content-Md5") != base64.StdEncoding.EncodeToString(sum[:]):
		refuse(http.StatusBadRequest, "InvalidRequest")
	case r.Method == http.MethodPut && query.Has("uploadId"):
		w.Header().Set("ETag", `"part"`)
	case condition && b.contests > 0:
		b.contests--
		refuse(http.StatusConflict, "ConditionalRequestConflict")
	case condition && b.objects[r.URL.Path]:
		refuse(http.StatusPreconditionFailed, "PreconditionFailed")
	default:
		b.objects[r.URL.Path] = true
		if r.Method == http.MethodPost {
			fmt.Fprint(w, "<CompleteMultipartUploadResult><Bucket>bucket</Bucket></CompleteMultipartUploadResult>")
		}
	}
}

func strict(t *testing.T) (*strictBucket, S3Options) {
	b := &strictBucket{objects: make(map[string]bool)}
	server := httptest.NewServer(b)
	t.Cleanup(server.Close)
	return b, S3Options{Endpoint: server.URL, Bucket: "bucket", AccessKeyFile: saved(t, "key"), SecretKeyFile: saved(t, "a-long-secret")}
}

func saved(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestObjectsAreStoredByTheRulesOfAmazon(t *testing.T) {
	_, o := strict(t)
	s, err := OpenS3(o)
	if err != nil {
		t.Fatal(err)
	}
	for name, size := range map[string]int{"small": 10, "large": partBytes + 1} {
		for _, want := range []fault.Kind{0, fault.Conflict} {
			if err := s.Put(t.Context(), name, bytes.NewReader(make([]byte, size)), IfAbsent); fault.Of(err) != want {
				t.Errorf("%s: %v, want %v", name, err, want)
			}
		}
	}
}

func TestASmallObjectWaitsForAnotherRequestOnItsName(t *testing.T) {
	bucket, o := strict(t)
	s, err := OpenS3(o)
	if err != nil {
		t.Fatal(err)
	}
	bucket.contests = 2
	if err := s.Put(t.Context(), "object", strings.NewReader("x"), IfAbsent); err != nil {
		t.Error(err)
	}
}

func TestTemporaryKeysNeedTheirToken(t *testing.T) {
	bucket, o := strict(t)
	o.AccessKeyFile = saved(t, "ASIAEXAMPLE")
	if _, err := OpenS3(o); fault.Of(err) != fault.Invalid || !strings.Contains(fault.As(err).Hint, "session_token_file") {
		t.Errorf("without: %v", err)
	}
	o.SessionTokenFile = saved(t, "session")
	s, err := OpenS3(o)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Put(t.Context(), "object", strings.NewReader("x"), Replace); err != nil || bucket.sessions[0] != "session" {
		t.Errorf("Put = %v, with token %q", err, bucket.sessions)
	}
}

// noKeys is an environment in which nobody has keys for us.
func noKeys(t *testing.T) {
	for _, name := range []string{
		"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN", "AWS_ENDPOINT_URL_STS",
		"AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "AWS_CONTAINER_CREDENTIALS_FULL_URI", "AWS_CONTAINER_AUTHORIZATION_TOKEN",
		"AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "AWS_EC2_METADATA_SERVICE_ENDPOINT", "AWS_SHARED_CREDENTIALS_FILE", "AWS_CONFIG_FILE", "AWS_PROFILE",
	} {
		t.Setenv(name, "")
	}
	t.Setenv("HOME", t.TempDir())
}

// keyService answers on loopback like the services that give keys to machines, tasks and pods.
func keyService(t *testing.T) string {
	const role = "/latest/meta-data/iam/security-credentials/"
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		expires := time.Now().Add(time.Hour).UTC()
		switch r.URL.Path {
		case "/latest/api/token":
			fmt.Fprint(w, "imds")
		case role:
			fmt.Fprint(w, "backups")
		case role + "backups", "/task":
			_ = json.NewEncoder(w).Encode(map[string]any{"Code": "Success", "AccessKeyId": "ASIAROLE", "SecretAccessKey": "a-long-secret", "Token": r.URL.Path, "Expiration": expires})
		default:
			fmt.Fprintf(w, "<AssumeRoleWithWebIdentityResponse xmlns=\"https://sts.amazonaws.com/doc/2011-06-15/\"><AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>ASIAPOD</AccessKeyId>"+
				"<SecretAccessKey>a-long-secret</SecretAccessKey><SessionToken>%s</SessionToken><Expiration>%s</Expiration></Credentials>"+
				"</AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>", r.FormValue("WebIdentityToken"), expires.Format(time.RFC3339))
		}
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func TestKeysComeFromWhereTheProcessHasThem(t *testing.T) {
	for name, c := range map[string]struct {
		set      func(t *testing.T, o *S3Options, service string)
		sessions string
	}{
		"environment": {func(t *testing.T, _ *S3Options, _ string) {
			t.Setenv("AWS_ACCESS_KEY_ID", "ASIAENV")
			t.Setenv("AWS_SECRET_ACCESS_KEY", "a-long-secret")
			t.Setenv("AWS_SESSION_TOKEN", "of the environment")
		}, "of the environment"},
		"shared file": {func(t *testing.T, _ *S3Options, _ string) {
			t.Setenv("AWS_SHARED_CREDENTIALS_FILE", saved(t, "[default]\naws_access_key_id=ASIAFILE\naws_secret_access_key=a-long-secret\naws_session_token=shared\n"))
		}, "shared"},
		"pod": {func(t *testing.T, _ *S3Options, service string) {
			t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", saved(t, "pod"))
			t.Setenv("AWS_ROLE_ARN", "arn:aws:iam::1:role/backups")
			t.Setenv("AWS_ENDPOINT_URL_STS", service)
		}, "pod"},
		"task": {func(t *testing.T, _ *S3Options, service string) {
			t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", service+"/task")
		}, "/task"},
		"machine": {func(t *testing.T, o *S3Options, service string) {
			t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", service)
			o.InstanceRole = true
		}, "/latest/meta-data/iam/security-credentials/backups"},
	} {
		t.Run(name, func(t *testing.T) {
			noKeys(t)
			bucket, o := strict(t)
			o.AccessKeyFile, o.SecretKeyFile = "", ""
			c.set(t, &o, keyService(t))
			s, err := OpenS3(o)
			if err != nil {
				t.Fatal(err)
			}
			if err := s.Put(t.Context(), "object", strings.NewReader("x"), Replace); err != nil || bucket.sessions[0] != c.sessions {
				t.Errorf("Put = %v, with token %q", err, bucket.sessions)
			}
		})
	}
}

func TestRegionIsThatOfTheEndpoint(t *testing.T) {
	for endpoint, want := range map[string]string{
		"https://s3.eu-central-1.amazonaws.com":           "eu-central-1",
		"https://s3.dualstack.eu-west-1.amazonaws.com":    "eu-west-1",
		"https://s3.amazonaws.com":                        "", // the bucket says
		"https://minio.example:9000":                      defaultRegion,
		"https://s3.cn-north-1.amazonaws.com.cn":          "cn-north-1",
		"https://s3-fips.us-gov-west-1.amazonaws.com:443": "us-gov-west-1",
	} {
		u, err := url.Parse(endpoint)
		if err != nil {
			t.Fatal(err)
		}
		if got := (S3Options{}).region(u); got != want {
			t.Errorf("%s: region %q, want %q", endpoint, got, want)
		}
		if got := (S3Options{Region: "mine"}).region(u); got != "mine" {
			t.Errorf("%s: region %q instead of the given one", endpoint, got)
		}
	}
}

func TestOldNamesOfBucketsAreReachedBehindTheHost(t *testing.T) {
	behind := true
	for _, o := range []S3Options{{Bucket: "My_Backups"}, {Bucket: "My_Backups", PathStyle: &behind}, {Bucket: "my backups", PathStyle: &behind}} {
		if want := o.Bucket == "My_Backups" && o.PathStyle != nil; o.validBucket() != want {
			t.Errorf("%q, path style %v: valid is %v", o.Bucket, o.PathStyle != nil, !want)
		}
	}
}

func TestAShortSecretIsRefusedByNameInFIPSMode(t *testing.T) {
	_, o := strict(t)
	o.SecretKeyFile = saved(t, "123456789")
	if _, err := OpenS3(o); (err != nil && strings.Contains(err.Error(), "FIPS 140")) != fips140.Enforced() {
		t.Errorf("OpenS3 = %v", err)
	}
}
