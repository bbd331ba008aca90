package openapi

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/rest"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

func convert(ctx context.Context, text string, options Options) (*Result, error) {
	d, err := Parse(ctx, []byte(text))
	if err != nil {
		return nil, err
	}
	return d.Convert(options)
}

func report(r *Result, err error) string {
	if err != nil {
		return fmt.Sprintf("error: %v (%s)\n", err, fault.As(err).Hint)
	}
	var b strings.Builder
	fmt.Fprintf(&b, "base %q, schemes %v, warnings %q\n", r.BaseURL, r.Schemes, r.Warnings)
	for _, tool := range r.Tools {
		encoded, _ := strictjson.Marshal(tool.Operation)
		fmt.Fprintln(&b, strings.Join(append([]string{string(encoded)}, tool.Warnings...), "\n  warning: "))
	}
	for _, s := range r.Skipped {
		fmt.Fprintf(&b, "skipped %s: %s\n", s.Request, s.Reason)
	}
	return b.String()
}

// A convert command without input uses the previous description. update replaces the previous result.
func TestConvert(t *testing.T) {
	var description string
	var last *Result
	datadriven.RunTest(t, "testdata/convert", func(t *testing.T, d *datadriven.TestData) string {
		if d.Input != "" {
			description = d.Input
		}
		var o Options
		for key, list := range map[string]*[]string{"tag": &o.Tags, "method": &o.Methods, "only": &o.Only, "except": &o.Except, "key": &o.Reserved.Query} {
			d.MaybeScanArgs(t, key, list)
		}
		if set, ok := d.Arg("set"); ok {
			o.Set = map[string]string{set.Vals[0]: set.Vals[1]}
		}
		d.MaybeScanArgs(t, "url", &o.BaseURL)
		if slashes, ok := d.Arg("slashes"); ok {
			o.Slashes = map[string]rest.SlashMode{slashes.Vals[0]: rest.SlashMode(slashes.Vals[1])}
		}
		o.Authorized = d.HasArg("authorized")
		if o.Stored = d.HasArg("update"); o.Stored {
			o.Previous, o.Excluded = last.Operations(), last.Excluded
		}
		r, err := convert(t.Context(), description, o)
		last = cmp.Or(r, last)
		return report(r, err)
	})
}

// withBody returns a description whose only operation has a body with the schema at reference.
func withBody(reference string) string {
	return `openapi: 3.1.0
paths: {/a: {post: {requestBody: {content: {application/json: {schema: {$ref: "` + reference + `"}}}}}}}
`
}

// lines repeats a format whose arguments are a number and its successor.
func lines(count int, format string) string {
	var b strings.Builder
	for i := range count {
		fmt.Fprintf(&b, format+"\n", i, i+1)
	}
	return b.String()
}

func TestExponentialReferencesAreSimplified(t *testing.T) {
	properties := strings.ReplaceAll("a: R, b: R, c: R, d: R, e: R, f: R", "R", `{$ref: "#/s%[2]d"}`)
	r, err := convert(t.Context(), withBody("#/s0")+lines(50, "s%[1]d: {type: object, properties: {"+properties+"}}"), Options{})
	if got := report(r, err); !strings.Contains(got, "values below level 3") || len(r.Tools[0].Operation.Arguments["body"].Schema) > maxSchemaBytes {
		t.Error(got)
	}
}

func TestLimits(t *testing.T) {
	for _, c := range [][2]string{
		{withBody("#/a60") + "a0: &a0 [1]\n" + lines(60, "a%[2]d: &a%[2]d [*a%[1]d, *a%[1]d]"), "aliases"},
		{"a0: &a0 {k: 1}\n" + lines(60, "a%[2]d: &a%[2]d {<<: [*a%[1]d, *a%[1]d]}") + "<<: *a60\n" + withBody("#/a60"), "aliases"},
		{"&a {<<: *a, openapi: 3.0.0}", "aliases"},
		{withBody("#/a/b") + `a: {$ref: "#/a/b"}`, "cannot follow"},
		{strings.Repeat(`{"a":`, 1e5) + "1" + strings.Repeat("}", 1e5), "not valid JSON or YAML"},
		{"openapi: 3.0.0\npaths:\n" + lines(3, "  /%d/%d: {get: {}}"), "3 operations are selected"},
		{strings.Repeat("a", MaxBytes+1), "64 MiB"},
		{"openapi: 3.0.0\npaths:\n" + lines(41, "  /%d/%d: {get: {tags: [a]}}"), "the tags are a (41)"},
	} {
		if got := report(convert(t.Context(), c[0], Options{MaxTools: 2})); !strings.Contains(got, c[1]) {
			t.Errorf("%.60q: got %.300s, want %q", c[0], got, c[1])
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	if _, err := convert(ctx, withBody("#/paths"), Options{}); fault.Of(err) != fault.TooLarge {
		t.Errorf("after the deadline: %v", err)
	}
}

func TestConvertIsolated(t *testing.T) {
	text := withBody("#/s") + "s: {type: integer}"
	want, _ := convert(t.Context(), text, Options{})
	if got, err := ConvertIsolated(t.Context(), []byte(text), Options{}); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %s", report(got, err))
	}
	for text, want := range map[string]string{
		withBody("testdata/convert"):            "only if the CLI reads",
		strings.Repeat(" ", MaxIsolatedBytes+1): "at most 4 MiB",
	} {
		if got := report(ConvertIsolated(t.Context(), []byte(text), Options{})); !strings.Contains(got, want) {
			t.Errorf("got %s, want %q", got, want)
		}
	}
}

func FuzzConvertYieldsValidOperations(f *testing.F) {
	f.Add(withBody("#/s") + `s: {allOf: [{$ref: "#/s"}], nullable: true, properties: {"@a": &a {enum: [1]}, b: {<<: *a}}}`)
	f.Add(`{"swagger":"2.0","paths":{"/{a}?b":{"put":{"parameters":[{"in":"formData","name":"c","type":"array"}]}}}}`)
	f.Fuzz(func(t *testing.T, text string) {
		r, err := convert(t.Context(), text, Options{})
		if err != nil {
			return
		}
		if err := rest.Validate(r.Operations(), rest.Reserved{}); err != nil {
			t.Error(err)
		}
		if _, err := json.Marshal(r); err != nil {
			t.Error(err)
		}
	})
}
