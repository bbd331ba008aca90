package config

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/observability/auditsink"
)

// Audit holds the initial audit log settings of a cluster that this node bootstraps, and this
// node's audit sinks.
type Audit struct {
	Calls     bool     `yaml:"calls" help:"Record requests: calls, sessions, administration, and all rejected or denied requests. false: record only configuration changes."`
	Arguments string   `yaml:"arguments" enum:"names,none,hashed,plain" help:"How call arguments are recorded. hashed: use mcpraft audit hash to search for a known value. plain: record everything except values that look like secrets."`
	KeepFor   Duration `yaml:"keep_for" min:"1h" max:"3650d" help:"How long to retain request events, as long as they fit in keep_bytes."`
	KeepBytes Size     `yaml:"keep_bytes" min:"64MiB" max:"1000TiB" help:"Disk space for the audit events of each node. Another node stores a copy, which uses the same amount of space there."`
	WhenFull  string   `yaml:"when_full" enum:"auto,refuse,drop" help:"Behavior of a node that cannot write audit events. refuse: reject requests; other nodes keep serving. drop: keep serving and count the dropped events. auto: refuse if access.mode is enforce, otherwise drop."`

	Sinks map[string]AuditSink `yaml:"sinks" help:"Additional destinations for audit events: one entry per sink, at most 16, with the same names on every node. Run mcpraft audit sinks to see their progress."`
}

func defaultAudit() Audit {
	return Audit{Calls: true, Arguments: "names", KeepFor: Duration(record.DefaultAuditAge), KeepBytes: record.DefaultAuditBytes, WhenFull: "auto"}
}

// AuditSettings returns the audit settings that seed a new cluster.
func (c *Config) AuditSettings() record.AuditSettings {
	a := &c.Audit
	s := record.AuditSettings{
		Calls: a.Calls, MaxAge: uint64(a.KeepFor.Std() / time.Millisecond), MaxBytes: uint64(a.KeepBytes),
		Drop: a.WhenFull == "drop" || a.WhenFull == "auto" && c.Access.Settings().Mode != record.AccessEnforce,
	}
	if a.Arguments != "names" {
		s.Rules = []record.AuditRule{{Arguments: record.AuditArguments(a.Arguments)}}
	}
	return s
}

// An AuditSink is an external destination that receives each audit event at least once.
type AuditSink struct {
	Type       string `yaml:"type" enum:"file,stdout,syslog,otlp,local,s3" help:"file, stdout: JSON lines. syslog: RFC 5424 over TLS or TCP. otlp: OpenTelemetry logs over HTTP. local, s3: compressed JSON lines, one file per minute, in a directory or a bucket."`
	Required   bool   `yaml:"required" help:"Retain events on the nodes until this sink has received them, regardless of their age, up to the size limit."`
	Path       string `yaml:"path" path:"secret" read:"never" help:"file: absolute path of the file, which can be moved at any time, for example by logrotate; /dev/stdout is the same as type stdout. local: absolute path of a directory."`
	URL        string `yaml:"url" help:"syslog: tls://HOST:PORT, or tcp://HOST:PORT for plain text. otlp: a URL such as https://collector.example.org:4318/v1/logs."`
	CAFile     string `yaml:"ca_file" path:"public" read:"start" help:"syslog, otlp: PEM file with CA certificates to trust instead of the system CAs."`
	CertFile   string `yaml:"cert_file" path:"public" read:"use" help:"syslog, otlp: PEM file with the client certificate of this node."`
	KeyFile    string `yaml:"key_file" path:"secret" read:"use" help:"PEM file with the private key of the client certificate. Must not be readable by other users."`
	HeaderFile string `yaml:"header_file" path:"secret" read:"use" help:"otlp: file with request headers, one per line, such as Authorization: Bearer TOKEN. Reloaded for each request. Must not be readable by other users."`
	S3         S3     `yaml:"s3" help:"s3: bucket settings."`

	Framing          string `yaml:"framing" enum:"counted,lines" help:"syslog: how messages are separated. counted: each starts with its length. lines: each ends with a line feed, as the network() source of syslog-ng expects."`
	EnterpriseNumber int    `yaml:"enterprise_number" min:"1" max:"2147483647" help:"syslog: the IANA Private Enterprise Number in the structured data ID, mcpraft@NUMBER. The default, 32473, is reserved for documentation."`
}

// setDefaults is called for each new entry of audit.sinks.
func (s *AuditSink) setDefaults() {
	s.S3.PathStyle, s.Framing, s.EnterpriseNumber = "auto", "counted", auditsink.DefaultEnterpriseNumber
}

// toStdout reports whether s writes to standard output. Opening standard output by path would fail
// for a socket, or for a pipe that belongs to another user.
func (s *AuditSink) toStdout() bool {
	return s.Type == "stdout" || s.Type == "file" && slices.Contains([]string{"/dev/stdout", "/dev/fd/1", "/proc/self/fd/1"}, filepath.Clean(s.Path))
}

// auditSample follows the empty audit.sinks in the example.
const auditSample = `    # siem:
    #   type: syslog
    #   url: tls://siem.example.org:6514
    # archive:
    #   type: s3
    #   required: true
    #   s3:
    #     endpoint: https://s3.eu-central-1.amazonaws.com
    #     bucket: audit
`

// uses lists the keys that each sink type reads, in addition to type and required.
var uses = map[string][]string{
	"file":   {"path"},
	"syslog": {"url", "ca_file", "cert_file", "key_file", "framing", "enterprise_number"},
	"otlp":   {"url", "ca_file", "cert_file", "key_file", "header_file"},
	"local":  {"path"},
	"s3":     {"s3"},
}

func (l *loader) checkAudit() {
	sinks := l.config.Audit.Sinks
	if len(sinks) > auditsink.MaxSinks {
		l.addProblem("audit.sinks", "", "%d sinks exceed the limit of %d", len(sinks), auditsink.MaxSinks)
	}
	for _, name := range slices.Sorted(maps.Keys(sinks)) {
		at, s := "audit.sinks."+name, sinks[name]
		if record.ValidSinkName(name) != nil {
			l.addProblem(at, "use a-z, 0-9 and _, at most 63, not starting with _", "%q is not a valid sink name", name)
		}
		if s.Type == "" {
			l.missing(at+".type", at, "use file, stdout, syslog, otlp, local or s3", "every sink needs a type")
			continue
		}
		l.checkUnused(at, &s)
		switch s.Type {
		case "stdout":
		case "file", "local":
			l.checkPath(at+".path", s.Path)
		case "s3":
			l.checkBucket(at+".s3", s.S3)
		default:
			l.checkReceiver(at, &s)
		}
	}
}

// checkUnused rejects keys that the sink's type ignores, because the user expects them to have an
// effect.
func (l *loader) checkUnused(at string, s *AuditSink) {
	for key, given := range map[string]bool{
		"path": s.Path != "", "url": s.URL != "", "ca_file": s.CAFile != "", "cert_file": s.CertFile != "", "key_file": s.KeyFile != "",
		"header_file": s.HeaderFile != "", "s3": s.S3.Endpoint+s.S3.Bucket != "",
		"framing": s.Framing == "lines", "enterprise_number": s.EnterpriseNumber != auditsink.DefaultEnterpriseNumber,
	} {
		if given && !slices.Contains(uses[s.Type], key) {
			l.addProblem(at+"."+key, "this sink type accepts "+cmp.Or(strings.Join(uses[s.Type], ", "), "only required"), "cannot be used with type %s", s.Type)
		}
	}
}

// checkReceiver validates a syslog or OTLP sink.
func (l *loader) checkReceiver(at string, s *AuditSink) {
	l.checkOptionalPaths(at, map[string]string{"ca_file": s.CAFile, "cert_file": s.CertFile, "key_file": s.KeyFile, "header_file": s.HeaderFile})
	if (s.CertFile == "") != (s.KeyFile == "") {
		missing, given := "key_file", "cert_file"
		if s.CertFile == "" {
			missing, given = given, missing
		}
		l.missing(at+"."+missing, at+"."+given, "", "a certificate and its key must be set together")
	}
	if s.URL == "" {
		l.missing(at+".url", at, "", "the sink needs the address of the receiver")
		return
	}
	u, err := url.Parse(s.URL)
	switch {
	case s.Type == "syslog" && (err != nil || u.Scheme != "tls" && u.Scheme != "tcp" || !hostPort(u.Host) || strings.Trim(u.Path, "/") != ""):
		l.addProblem(at+".url", "use a URL such as tls://siem.example.org:6514", "%q is not of the form tls://HOST:PORT or tcp://HOST:PORT", redact.URL(s.URL))
	case s.Type == "otlp" && (err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Host == "" || u.User != nil):
		l.addProblem(at+".url", "use a URL such as https://collector.example.org:4318/v1/logs; put credentials in header_file", "%q is not a valid collector URL", redact.URL(s.URL))
	case s.Type == "otlp" && strings.Trim(u.Path, "/") == "":
		l.addProblem(at+".url", "collectors usually accept logs at "+strings.TrimRight(redact.URL(s.URL), "/")+"/v1/logs", "%q has no path", redact.URL(s.URL))
	case (u.Scheme == "tcp" || u.Scheme == "http") && s.CAFile+s.CertFile != "":
		l.addProblem(at+".url", "use tls:// or https://", "%q does not use TLS, but certificates are configured", redact.URL(s.URL))
	}
}

func hostPort(s string) bool {
	host, _, ok := splitAddress(s)
	return ok && host != ""
}

// audit checks the files that sinks read and the directories that they write to.
func (c *fileChecker) audit() {
	for _, name := range slices.Sorted(maps.Keys(c.Config.Audit.Sinks)) {
		at, s := "audit.sinks."+name, c.Config.Audit.Sinks[name]
		for key, file := range map[string]string{
			"key_file": s.KeyFile, "header_file": s.HeaderFile, "s3.secret_key_file": s.S3.SecretKeyFile, "s3.session_token_file": s.S3.SessionTokenFile,
		} {
			if file == "" {
				continue
			}
			if err := checkPrivate(file); err != nil {
				c.addProblem(at+"."+key, err)
			}
		}
		if s.toStdout() {
			continue
		}
		if s.Type == "file" {
			if err := checkFilePath(s.Path); err != nil {
				c.addProblem(at+".path", err)
			}
			continue
		}
		if _, err := s.target("", ""); err != nil {
			c.addProblem(at, err)
		}
	}
}

// checkFilePath returns an error if path is not a valid location for a regular file.
func checkFilePath(path string) error {
	folder := filepath.Dir(path)
	info, err := os.Stat(folder)
	switch {
	case err != nil:
		return fault.New(fault.NotFound, "%v", fileFault(err)).WithHint("create the directory: mkdir -p %s", shell.Quote(folder))
	case !info.IsDir():
		return fault.New(fault.Invalid, "%s is not a directory", folder)
	}
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return fault.New(fault.Invalid, "%s is not a regular file: specify a file, such as %s", path, filepath.Join(path, "audit.jsonl"))
	}
	return nil
}

// SinkOptions returns the options for the configured audit sinks.
func (c *Config) SinkOptions() (list []auditsink.Options, err error) {
	for _, name := range slices.Sorted(maps.Keys(c.Audit.Sinks)) {
		s := c.Audit.Sinks[name]
		target, err := s.target(c.Cluster.Name, c.Node.Name)
		if err != nil {
			return nil, fmt.Errorf("audit.sinks.%s: %w", name, err)
		}
		list = append(list, auditsink.Options{Name: name, Type: s.Type, Required: s.Required, Target: target})
	}
	return list, nil
}

// target returns the sink's target. cluster and node identify the sender.
func (s *AuditSink) target(cluster, node string) (auditsink.Target, error) {
	if s.toStdout() {
		return auditsink.NewStdout(), nil
	}
	switch s.Type {
	case "file":
		return auditsink.NewFile(s.Path), nil
	case "local":
		return auditsink.NewBlob(blob.OpenFolder(s.Path, nil)), nil
	case "s3":
		store, err := blob.OpenS3(s.S3.Options())
		if err != nil {
			return nil, err
		}
		return auditsink.NewBlob(store), nil
	}
	u, err := url.Parse(s.URL)
	if err != nil {
		return nil, err
	}
	secure, err := clientTLS(u.Hostname(), s.CAFile, s.CertFile, s.KeyFile)
	if err != nil {
		return nil, err
	}
	if s.Type == "otlp" {
		return auditsink.NewOTLP(auditsink.OTLPOptions{URL: s.URL, TLS: secure, Headers: func() (http.Header, error) { return headersIn(s.HeaderFile) }, Cluster: cluster, Node: node}), nil
	}
	if u.Scheme == "tcp" {
		secure = nil
	}
	return auditsink.NewSyslog(auditsink.SyslogOptions{
		Address: net.JoinHostPort(u.Hostname(), u.Port()), TLS: secure, Node: node, Lines: s.Framing == "lines", EnterpriseNumber: s.EnterpriseNumber,
	}), nil
}

// clientTLS returns a TLS client configuration for host. The file names are optional.
func clientTLS(host, caFile, certFile, keyFile string) (*tls.Config, error) {
	c := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: host}
	if caFile != "" {
		c.RootCAs = x509.NewCertPool()
		if err := savedfile.Trust(c.RootCAs, caFile); err != nil {
			return nil, fileFault(err)
		}
	}
	if certFile == "" {
		return c, nil
	}
	if _, err := savedfile.KeyPair(certFile, keyFile); err != nil {
		return nil, fileFault(err)
	}
	c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { // reload to pick up renewals
		pair, err := savedfile.KeyPair(certFile, keyFile)
		return &pair, err
	}
	return c, nil
}

// maxHeaderBytes limits the size of a header file.
const maxHeaderBytes = 64 << 10

// headersIn reads one header per line from file. It returns no headers if file is "".
func headersIn(file string) (http.Header, error) {
	h := make(http.Header)
	if file == "" {
		return h, nil
	}
	text, err := savedfile.Value(file, maxHeaderBytes)
	if err != nil {
		return nil, fileFault(err)
	}
	for line := range strings.Lines(text) {
		name, value, ok := strings.Cut(strings.TrimSpace(line), ":")
		if name == "" && !ok {
			continue
		}
		if !ok || strings.ContainsAny(name, " \t") {
			return nil, fault.New(fault.Invalid, "%s contains a line that is not a valid header", file).WithHint("use one header per line, such as Authorization: Bearer TOKEN")
		}
		h.Add(name, strings.TrimSpace(value))
	}
	return h, nil
}
