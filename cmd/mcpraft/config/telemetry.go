package config

import (
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"net/http"
	"net/url"
	"strings"

	"github.com/mcpraft/mcpraft/internal/trace"
)

// Telemetry configures tracing. Logs and metrics are configured elsewhere.
type Telemetry struct {
	OTLP   OTLP   `yaml:"otlp" help:"OpenTelemetry collector that receives the traces."`
	Traces Traces `yaml:"traces" help:"Which requests to trace across nodes and into upstreams."`
}

// OTLP configures the OpenTelemetry collector.
type OTLP struct {
	Endpoint    string `yaml:"endpoint" help:"URL of an OTLP/HTTP collector, such as http://127.0.0.1:4318; traces are sent to /v1/traces under it. Empty: use OTEL_EXPORTER_OTLP_ENDPOINT; if that is not set, tracing is disabled. off: disable tracing regardless of the environment."`
	HeadersFile string `yaml:"headers_file" path:"secret" read:"use" help:"File with request headers, one per line, such as Authorization: Bearer TOKEN. Reloaded for each request. Must not be readable by other users. Empty: use OTEL_EXPORTER_OTLP_HEADERS."`
	CAFile      string `yaml:"ca_file" path:"public" read:"start" help:"PEM file with CA certificates to trust instead of the system CAs."`
}

// Traces configures trace sampling.
type Traces struct {
	Sample    Share `yaml:"sample" min:"0%" max:"100%" help:"Fraction of requests to trace, such as 1%. A request that carries a client's trace context follows the client's sampling decision. OTEL_TRACES_SAMPLER_ARG applies if the rate is not set elsewhere."`
	PerSecond int   `yaml:"per_second" min:"1" max:"100000" help:"Maximum number of traces that this node records per second, including traces that clients request."`
}

// A Share is a fraction in millionths, written as in "1%".
type Share int64

const whole Share = 1_000_000

// UnmarshalText parses "1%", "0.5 %" or "0.01".
func (s *Share) UnmarshalText(text []byte) error {
	number, percent := strings.CutSuffix(strings.TrimSpace(string(text)), "%")
	part, ok := new(big.Rat).SetString(strings.TrimSpace(number))
	if !ok || strings.ContainsAny(number, "/eEpPxX_") || len(number) > 20 {
		return fmt.Errorf("invalid sampling rate %q: must be a percentage or a fraction, such as 1%% or 0.01", text)
	}
	part.Mul(part, big.NewRat(int64(whole), 1))
	if percent {
		part.Quo(part, big.NewRat(100, 1))
	}
	if !part.IsInt() || !part.Num().IsInt64() {
		return fmt.Errorf("%q has more than four decimal places as a percentage", text)
	}
	*s = Share(part.Num().Int64())
	return nil
}

func (s Share) String() string {
	text := new(big.Rat).SetFrac64(int64(s), int64(whole/100)).FloatString(4)
	return strings.TrimSuffix(strings.TrimRight(text, "0"), ".") + "%"
}

// Ratio returns s as a number from 0 to 1.
func (s Share) Ratio() float64 { return float64(s) / float64(whole) }

func defaultTelemetry() Telemetry {
	return Telemetry{Traces: Traces{Sample: whole / 100, PerSecond: 100}}
}

// setTelemetry applies the OTEL_* variables to the keys that no layer has set.
func (l *loader) setTelemetry(environ []string) {
	l.otel = make(map[string]string)
	for _, variable := range environ {
		if name, value, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "OTEL_") {
			l.otel[name] = value
		}
	}
	t, env := &l.config.Telemetry, readOTel(l.otel)
	from := func(key, variable string) { l.origins[key] = Origin{Layer: FromEnv, Name: variable} }
	if _, given := l.origins[sampleKey]; !given && env.share != nil {
		t.Traces.Sample = *env.share
		from(sampleKey, env.origins[sampleKey])
	}
	if t.OTLP.HeadersFile == "" && env.headers != nil { // the headers can be secrets, so only their origin is shown
		from(headersKey, env.origins[headersKey])
	}
	if t.OTLP.Endpoint == "" && env.endpoint != "" {
		t.OTLP.Endpoint = env.endpoint
		from(endpointKey, env.origins[endpointKey])
	}
	if collectorURL(t.OTLP.Endpoint) != nil && env.disabledBy != "" {
		t.OTLP.Endpoint = PlainText
		from(endpointKey, env.disabledBy)
	}
}

// collectorURL returns the trace URL for a collector endpoint, or nil if text is not a valid
// endpoint.
func collectorURL(text string) *url.URL {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil {
		return nil
	}
	if !strings.HasSuffix(u.Path, "/v1/traces") {
		u = u.JoinPath("v1/traces")
	}
	return u
}

func (l *loader) checkTelemetry() {
	o := l.config.Telemetry.OTLP
	if o.Endpoint != "" && o.Endpoint != PlainText && collectorURL(o.Endpoint) == nil {
		l.addProblem("telemetry.otlp.endpoint", "use a URL such as http://127.0.0.1:4318; put credentials in headers_file", "%q is not a valid collector URL", o.Endpoint)
	}
	l.checkOptionalPaths("telemetry.otlp", map[string]string{"headers_file": o.HeadersFile, "ca_file": o.CAFile})
}

// telemetry checks the collector's header and CA files.
func (c *fileChecker) telemetry() {
	o := c.Config.Telemetry.OTLP
	if o.HeadersFile != "" {
		if err := checkPrivate(o.HeadersFile); err != nil {
			c.addProblem("telemetry.otlp.headers_file", err)
		} else if _, err := headersIn(o.HeadersFile); err != nil {
			c.addProblem("telemetry.otlp.headers_file", err)
		}
	}
	if _, err := clientTLS("", o.CAFile, "", ""); err != nil {
		c.addProblem("telemetry.otlp.ca_file", err)
	}
}

// TraceOptions returns the options of the tracer, with a warning for each unusable OTEL_* variable.
func (l *Loaded) TraceOptions(version string) (trace.Options, error) {
	t, env := &l.Config.Telemetry, readOTel(l.otel)
	o := trace.Options{NoTraceContext: env.noTraceContext, NoBaggage: env.noBaggage, Warnings: env.warnings}
	to := collectorURL(t.OTLP.Endpoint)
	if to == nil {
		return o, nil
	}
	fromOTel := func(key string) bool {
		origin := l.origins[key]
		return origin.Layer == FromEnv && origin.Name == env.origins[key]
	}
	if o.URL = to.String(); fromOTel(endpointKey) {
		o.URL = env.url
	}
	var err error
	if o.TLS, err = clientTLS(to.Hostname(), t.OTLP.CAFile, "", ""); err != nil {
		return trace.Options{}, fmt.Errorf("%s: %w", caKey, err)
	}
	o.Warnings = append(o.Warnings, env.addCertificates(o.TLS)...)
	o.Headers = func() (http.Header, error) { return headersIn(t.OTLP.HeadersFile) }
	if fromOTel(headersKey) {
		o.Headers = func() (http.Header, error) { return env.headers.Clone(), nil }
	}
	o.Resource = map[string]string{"service.name": "mcpraft", "service.version": version, "service.instance.id": l.Config.Node.Name, "service.namespace": l.Config.Cluster.Name}
	maps.Copy(o.Resource, env.resource)
	o.Sample, o.PerSecond, o.Gzip, o.Tuning = t.Traces.Sample.Ratio(), t.Traces.PerSecond, env.gzip, &env.tuning
	o.IgnoreParent = fromOTel(sampleKey) && env.sampler != nil && env.sampler.ignoreParent
	return o, nil
}

// addCertificates adds the certificates named by the variables to c, and returns a warning for each
// unusable one. It does not replace CAs that c already has.
func (o *otelSettings) addCertificates(c *tls.Config) (warnings []string) {
	if c.RootCAs == nil && o.caFile != "" {
		if with, err := clientTLS("", o.caFile, "", ""); err != nil {
			warnings = append(warnings, fmt.Sprintf("%s: %v; using the system's certificates", o.origins[caKey], err))
		} else {
			c.RootCAs = with.RootCAs
		}
	}
	with, err := clientTLS("", "", o.certFile, o.keyFile)
	if (o.certFile == "") != (o.keyFile == "") {
		err = errors.New("must be set together")
	}
	if err != nil {
		return append(warnings, fmt.Sprintf("OTEL_EXPORTER_OTLP_[TRACES_]CLIENT_CERTIFICATE and _CLIENT_KEY: %v; sending no client certificate", err))
	}
	c.GetClientCertificate = with.GetClientCertificate
	return warnings
}
