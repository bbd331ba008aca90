package config

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/trace"
)

// traceOptions loads variables, in which "OTLP_" is short for "EXPORTER_OTLP_", without their prefix OTEL_.
func traceOptions(t *testing.T, variables string, set ...string) trace.Options {
	t.Helper()
	var environ []string
	for v := range strings.FieldsSeq(variables) {
		environ = append(environ, "OTEL_"+strings.Replace(v, "OTLP_", "EXPORTER_OTLP_", 1))
	}
	loaded, err := Load(Layers{Environ: environ, Set: set, Hostname: namedHost("node-1")})
	if err != nil {
		t.Fatal(err)
	}
	o, err := loaded.TraceOptions("v1")
	if err != nil {
		t.Fatal(err)
	}
	return o
}

func describeTraces(o *trace.Options) string {
	text := fmt.Sprintf("url=%s sample=%v/%v gzip=%v off=%v/%v %v ", o.URL, o.Sample, o.IgnoreParent, o.Gzip, o.NoTraceContext, o.NoBaggage, o.Resource)
	if o.URL != "" {
		h, _ := o.Headers()
		text += fmt.Sprintf("%v %s ", h, strings.Trim(fmt.Sprintf("%+v", *o.Tuning), "{}"))
	}
	return text
}

func TestOTelVariables(t *testing.T) {
	const on, key = "OTLP_ENDPOINT=http://a.test ", "telemetry.otlp.endpoint=http://key.test"
	for _, c := range []struct{ variables, set, want, warning string }{
		{on + "SDK_DISABLED=TRUE", "", "url= ", ""},
		{"SDK_DISABLED=true", key, "url= ", ""},
		{"TRACES_EXPORTER=none", key, "url= ", ""},
		{"TRACES_SAMPLER=always_off", key, "url= ", ""},
		{on + "SDK_DISABLED=1", "", "url=http://a.test/v1/traces ", "SDK_DISABLED"},
		{"TRACES_EXPORTER=otlp", "", "url=http://localhost:4318/v1/traces ", ""},
		{on + "TRACES_EXPORTER=console,otlp", "", "url=http://a.test/v1/traces ", "console"},
		{on + "OTLP_TRACES_ENDPOINT=http://b.test/spans", "", "url=http://b.test/spans ", ""},
		{on + "OTLP_TRACES_ENDPOINT=", "", "url=http://a.test/v1/traces ", ""},
		{"OTLP_TRACES_ENDPOINT=http://b.test/spans", key, "url=http://key.test/v1/traces ", ""},
		{"OTLP_ENDPOINT=http://me:hunter2@a.test", "", "url= ", "OTLP_ENDPOINT"},
		{"OTLP_ENDPOINT=a.test:4318", "", "url= ", "OTLP_ENDPOINT"},
		{"OTLP_ENDPOINT=a.test:4318 OTLP_INSECURE=true", "", "url=http://a.test:4318/v1/traces ", ""},
		{"OTLP_ENDPOINT=https://a.test OTLP_INSECURE=true", "", "url=https://a.test/v1/traces ", ""},
		{on + "OTLP_PROTOCOL=grpc", "", "url=http://a.test/v1/traces ", `"grpc" is not supported`},
		{on + "OTLP_PROTOCOL=grpc OTLP_TRACES_PROTOCOL=http/protobuf", "", "", ""},
		{on + "OTLP_HEADERS=a=1 OTLP_TRACES_HEADERS=b=x%20y+z==", "", "map[B:[x y+z==]]", ""},
		{on + "OTLP_HEADERS=Authorization:hunter2,a=1,b=hunter2%0A,c=hunter2%", "", "map[A:[1]]", "entry 1, 3, 4"},
		{on + "OTLP_COMPRESSION=GZIP", "", "gzip=true", ""},
		{on + "OTLP_COMPRESSION=gzip OTLP_TRACES_COMPRESSION=none", "", "gzip=false", ""},
		{on + "OTLP_COMPRESSION=zstd", "", "gzip=false", "gzip or none"},
		{on + "OTLP_TIMEOUT=500 OTLP_TRACES_TIMEOUT=5s", "", "RequestTimeout:500ms", "milliseconds"},
		{on + "OTLP_CERTIFICATE=/nonexistent/ca.crt", "", "url=http", "OTLP_CERTIFICATE"},
		{on + "OTLP_CLIENT_KEY=/nonexistent/key", "", "url=http", "set together"},
		{on + "OTLP_CLIENT_CERTIFICATE=/nonexistent/crt OTLP_CLIENT_KEY=/nonexistent/key", "", "url=http", "no client certificate"},
		{on + "TRACES_SAMPLER=always_on TRACES_SAMPLER_ARG=0.1", "", "sample=1/true", ""},
		{on + "TRACES_SAMPLER=traceidratio TRACES_SAMPLER_ARG=1e-3", "", "sample=0.001/true", ""},
		{on + "TRACES_SAMPLER=traceidratio TRACES_SAMPLER_ARG=NaN", "", "sample=1/true", "SAMPLER_ARG"},
		{on + "TRACES_SAMPLER=parentbased_always_on", "", "sample=1/false", ""},
		{on + "TRACES_SAMPLER=parentbased_always_off", "", "v1/traces sample=0/false", ""},
		{on + "TRACES_SAMPLER=ParentBased_TraceIDRatio TRACES_SAMPLER_ARG=0.5", "", "sample=0.5/false", ""},
		{on + "TRACES_SAMPLER_ARG=25%", "", "sample=0.25/false", ""},
		{on + "TRACES_SAMPLER=xray", "", "sample=0.01/false", "xray"},
		{on + "TRACES_SAMPLER=always_on", "telemetry.traces.sample=2%", "sample=0.02/false", ""},
		{"PROPAGATORS=none", "", "off=true/true", ""},
		{"PROPAGATORS=tracecontext,b3", "", "off=false/true", "b3"},
		{"PROPAGATORS=jaeger", "", "off=false/false", "jaeger"},
		{on + "RESOURCE_ATTRIBUTES=service.name=a,x=1%2C2 SERVICE_NAME=b", "", "service.name:b service.namespace:mcpraft service.version:v1 x:1,2", ""},
		{on + "BSP_MAX_QUEUE_SIZE=9 BSP_SCHEDULE_DELAY=0 BSP_EXPORT_TIMEOUT=7", "", "Queue:9 Batch:9 Delay:0s RequestTimeout:10s BatchTimeout:7ms", ""},
		{on + "BSP_MAX_EXPORT_BATCH_SIZE=0", "", "Batch:512", "BATCH_SIZE"},
		{on + "ATTRIBUTE_VALUE_LENGTH_LIMIT=1 ATTRIBUTE_COUNT_LIMIT=2 SPAN_ATTRIBUTE_COUNT_LIMIT=3 SPAN_EVENT_COUNT_LIMIT=4 SPAN_LINK_COUNT_LIMIT=5", "", "ValueLength:1 Attributes:3 Events:4 Links:5 EventAttributes:2", ""},
	} {
		o := traceOptions(t, c.variables, strings.Fields(c.set)...)
		if got := describeTraces(&o); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", c.variables, got, c.want)
		}
		warnings := strings.Join(o.Warnings, "\n")
		if len(o.Warnings) != min(len(c.warning), 1) || !strings.Contains(warnings, c.warning) || strings.Contains(warnings, "hunter2") {
			t.Errorf("%s: the warnings are %q, want %q", c.variables, o.Warnings, c.warning)
		}
	}
}

func TestEveryOTelVariableIsDocumentedAndCanBeEmpty(t *testing.T) {
	page, err := os.ReadFile("../../../docs/operations/tracing.md")
	if err != nil {
		t.Fatal(err)
	}
	const on = "OTLP_ENDPOINT=http://a.test "
	unset := traceOptions(t, on)
	for _, v := range new(otelSettings).variables() {
		for _, name := range v.names {
			if !strings.Contains(string(page), "`"+strings.Replace(name, "OTLP_TRACES_", "OTLP_", 1)+"`") {
				t.Errorf("docs/operations/tracing.md does not list %s", name)
			}
			empty := strings.TrimPrefix(strings.TrimPrefix(name, "OTEL_"), "EXPORTER_") + "= "
			if o := traceOptions(t, empty+on); describeTraces(&o) != describeTraces(&unset) || o.Warnings != nil {
				t.Errorf("an empty %s gives %s %q", name, describeTraces(&o), o.Warnings)
			}
		}
	}
}
