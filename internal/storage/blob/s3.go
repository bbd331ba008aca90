package blob

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/awsauth"
	"github.com/mcpraft/mcpraft/internal/net/netdial"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
)

const (
	defaultRegion = "us-east-1"
	s3Retries     = 4                // attempts that the library makes, with backoff, before it returns an error
	dialTimeout   = 10 * time.Second // applies separately to the dial and the TLS handshake
	stallTimeout  = 2 * time.Minute  // how long a read or write may stall before the connection fails
)

// S3Options specifies a bucket and how to reach it.
type S3Options struct {
	Endpoint string // "https://s3.eu-central-1.amazonaws.com", "http://127.0.0.1:9000"; the scheme is required
	Region   string // if empty: derived from the endpoint or discovered on AWS; elsewhere us-east-1, which most servers accept
	Bucket   string // must exist
	Prefix   string // prefix for all object names, without a trailing "/"; may be empty

	// PathStyle puts the bucket name in the URL path instead of the host name. If nil, the host
	// name is used for AWS and the path for other servers.
	PathStyle *bool

	CAFile string // PEM certificates to trust instead of the system roots; optional

	// AccessKeyFile and SecretKeyFile each contain one line. SessionTokenFile contains the token
	// for temporary credentials. The files are reloaded when they change, so credentials can be
	// rotated without a restart. If they are not set, credentials come from the process environment
	// or, if InstanceRole is set, from the instance metadata service.
	AccessKeyFile, SecretKeyFile, SessionTokenFile string
	InstanceRole                                   bool
}

// A Problem is an error in one field of S3Options. Field is the configuration key.
type Problem struct{ Field, Message, Hint string }

// Validate returns all errors in o that can be detected without network access.
func (o S3Options) Validate() error {
	var errs []error
	for _, p := range o.Problems() {
		errs = append(errs, fault.New(fault.Invalid, "%s: %s", p.Field, p.Message).WithHint("%s", p.Hint))
	}
	return errors.Join(errs...)
}

// Problems returns the errors that Validate reports, as a list.
func (o S3Options) Problems() (found []Problem) {
	add := func(field, hint, format string, args ...any) {
		found = append(found, Problem{field, fmt.Sprintf(format, args...), hint})
	}
	u, err := url.Parse(o.Endpoint)
	switch {
	case err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil:
		add("endpoint", "use a URL such as https://s3.eu-central-1.amazonaws.com", "%q is not of the form https://host:port", o.Endpoint)
	case strings.Trim(u.Path, "/") != "":
		add("endpoint", "remove the path, and set bucket and prefix instead", "%q must not have a path", o.Endpoint)
	case o.Bucket != "" && strings.HasPrefix(u.Host, o.Bucket+".") && s3utils.IsAmazonEndpoint(url.URL{Host: strings.TrimPrefix(u.Host, o.Bucket+".")}):
		add("endpoint", "use https://"+strings.TrimPrefix(u.Host, o.Bucket+"."), "%q must not include the bucket name", o.Endpoint)
	case u.Scheme == "http" && o.CAFile != "":
		add("ca_file", "", "the endpoint %s does not use TLS", o.Endpoint)
	}
	if o.Bucket == "" {
		add("bucket", "", "is missing")
	} else if !o.validBucket() {
		add("bucket", "use 3 to 63 characters from a-z, 0-9, - and ., starting and ending with a letter or digit", "%q is not a valid bucket name", o.Bucket)
	}
	if o.Prefix != "" && ValidName(o.Prefix) != nil {
		add("prefix", "", "%q must consist of segments such as a-b_c.d, separated by /", o.Prefix)
	}
	o.source().Check(add)
	return found
}

func (o S3Options) source() awsauth.Source {
	return awsauth.Source{AccessKeyFile: o.AccessKeyFile, SecretKeyFile: o.SecretKeyFile, SessionTokenFile: o.SessionTokenFile, InstanceRole: o.InstanceRole}
}

// validBucket reports whether the bucket name is valid. Old buckets and buckets on some servers
// have uppercase letters or underscores in their names; they require path-style addressing.
func (o S3Options) validBucket() bool {
	if o.PathStyle != nil && *o.PathStyle {
		return s3utils.CheckValidBucketName(o.Bucket) == nil
	}
	return s3utils.CheckValidBucketNameStrict(o.Bucket) == nil
}

// An S3 is a Store backed by an S3 bucket.
type S3 struct {
	core     minio.Core
	bucket   string
	prefix   string // empty or ends with "/"
	location string
}

// OpenS3 returns the store that o describes. It sends no requests; use Probe to test the store.
func OpenS3(o S3Options) (*S3, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	endpoint, _ := url.Parse(o.Endpoint) // validated
	transport, err := newTransport(o.CAFile)
	if err != nil {
		return nil, err
	}
	keys, err := o.source().Provider("bucket " + o.Bucket)
	if err != nil {
		return nil, err
	}
	lookup := minio.BucketLookupAuto
	if o.PathStyle != nil {
		lookup = minio.BucketLookupDNS
		if *o.PathStyle {
			lookup = minio.BucketLookupPath
		}
	}
	client, err := minio.New(endpoint.Host, &minio.Options{
		Creds:        credentials.New(keys),
		Secure:       endpoint.Scheme == "https",
		Transport:    pageWatcher{transport},
		Region:       o.region(endpoint),
		BucketLookup: lookup,
		MaxRetries:   s3Retries,
	})
	if err != nil {
		return nil, fault.New(fault.Invalid, "S3 destination: %v", err)
	}
	s := &S3{core: minio.Core{Client: client}, bucket: o.Bucket, location: "bucket " + o.Bucket + " at " + endpoint.Host}
	if o.Prefix != "" {
		s.prefix = o.Prefix + "/"
		s.location += ", " + s.prefix
	}
	return s, nil
}

// region returns the region for signing requests. If it returns "", the library asks AWS for the
// bucket's location.
func (o S3Options) region(endpoint *url.URL) string {
	if o.Region != "" || s3utils.IsAmazonEndpoint(*endpoint) {
		return cmp.Or(o.Region, s3utils.GetRegionFromURL(*endpoint))
	}
	return defaultRegion
}

// newTransport returns an HTTP transport that uses only the proxies set in the environment and
// never blocks indefinitely on a dead connection.
func newTransport(caFile string) (*http.Transport, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if caFile != "" {
		config.RootCAs = x509.NewCertPool()
		if err := savedfile.Trust(config.RootCAs, caFile); err != nil {
			return nil, fault.New(fault.Invalid, "ca_file: %v", err)
		}
	}
	dialer := netdial.Dialer{Timeout: dialTimeout}
	return &http.Transport{
		Proxy: http.ProxyFromEnvironment,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dialer.DialContext(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return &stallConn{Conn: conn}, nil
		},
		TLSClientConfig:     config,
		TLSHandshakeTimeout: dialTimeout,
		MaxIdleConnsPerHost: 16,
		IdleConnTimeout:     stallTimeout,
		DisableCompression:  true, // read exactly the stored bytes
	}, nil
}

// A stallConn fails a read or write that blocks for stallTimeout.
type stallConn struct{ net.Conn }

func (c *stallConn) Read(p []byte) (int, error) {
	if err := c.SetReadDeadline(time.Now().Add(stallTimeout)); err != nil {
		return 0, err
	}
	return c.Conn.Read(p)
}

func (c *stallConn) Write(p []byte) (int, error) {
	if err := c.SetWriteDeadline(time.Now().Add(stallTimeout)); err != nil {
		return 0, err
	}
	return c.Conn.Write(p)
}

// String returns the bucket, endpoint and prefix.
func (s *S3) String() string { return s.location }

// Get implements Store.
func (s *S3) Get(ctx context.Context, name string, r Range) (io.ReadCloser, error) {
	if err := ValidName(name); err != nil {
		return nil, err
	}
	var o minio.GetObjectOptions
	if r != (Range{}) {
		last := int64(0) // to the end
		if r.Length > 0 {
			last = r.Offset + r.Length - 1
		}
		if err := setRange(&o, r.Offset, last); err != nil {
			return nil, err
		}
	}
	body, _, _, err := s.core.GetObject(ctx, s.bucket, s.prefix+name, o)
	if minio.ToErrorResponse(err).StatusCode == http.StatusRequestedRangeNotSatisfiable {
		return io.NopCloser(strings.NewReader("")), nil // the range starts past the end
	}
	if err != nil {
		return nil, s.fault(ctx, name, err)
	}
	return &s3Body{ctx: ctx, s: s, name: name, body: body}, nil
}

// setRange requests the bytes from first through last. If last is 0 and first is not, the range
// extends to the end of the object.
func setRange(o *minio.GetObjectOptions, first, last int64) error {
	if first == 0 && last == 0 { // the library would treat this as the whole object
		o.Set("Range", "bytes=0-0")
		return nil
	}
	if err := o.SetRange(first, last); err != nil {
		return fault.New(fault.Invalid, "range from %d to %d: %v", first, last, err)
	}
	return nil
}

// An s3Body converts read errors to fault errors.
type s3Body struct {
	ctx  context.Context
	s    *S3
	name string
	body io.ReadCloser
}

func (b *s3Body) Read(p []byte) (int, error) {
	n, err := b.body.Read(p)
	if err != nil && err != io.EOF {
		err = b.s.fault(b.ctx, b.name, err)
	}
	return n, err
}

func (b *s3Body) Close() error { return b.body.Close() }

// Stat implements Store.
func (s *S3) Stat(ctx context.Context, name string) (Info, error) {
	if err := ValidName(name); err != nil {
		return Info{}, err
	}
	info, err := s.core.Client.StatObject(ctx, s.bucket, s.prefix+name, minio.StatObjectOptions{})
	if err != nil {
		return Info{}, s.fault(ctx, name, err)
	}
	return Info{Name: name, Size: info.Size, Modified: info.LastModified}, nil
}

// Delete implements Store.
func (s *S3) Delete(ctx context.Context, name string) error {
	if err := ValidName(name); err != nil {
		return err
	}
	err := s.fault(ctx, name, s.core.Client.RemoveObject(ctx, s.bucket, s.prefix+name, minio.RemoveObjectOptions{}))
	if fault.Of(err) == fault.NotFound {
		return nil
	}
	return err
}
