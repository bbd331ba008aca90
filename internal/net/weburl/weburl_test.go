package weburl

import "testing"

func TestParseOriginNormalizesLikeABrowser(t *testing.T) {
	for written, want := range map[string]string{
		"https://app.example:443":       "https://app.example",
		"http://app.example:080":        "http://app.example",
		"http://app.example:443":        "http://app.example:443",
		"https://app.example:":          "https://app.example",
		"HTTPS://App.Example/":          "https://app.example",
		"https://app.example.":          "https://app.example.",
		"https://my_app.example":        "https://my_app.example",
		"https://BÜCHER.example":        "https://xn--bcher-kva.example",
		"https://faß.example":           "https://xn--fa-hia.example",
		"https://*.bücher.example:443":  "https://*.xn--bcher-kva.example",
		"http://*.localhost:3000":       "http://*.localhost:3000",
		"http://10.0.0.1:80":            "http://10.0.0.1",
		"http://[2001:DB8:0:0::01]:80":  "http://[2001:db8::1]",
		"http://[::ffff:10.0.0.1]:8080": "http://[::ffff:a00:1]:8080",
		"chrome-extension://abcdefgh/":  "chrome-extension://abcdefgh",
		"safari-web-extension://AB-12":  "safari-web-extension://ab-12",
		"app://1234":                    "app://1234",
	} {
		if got, err := ParseOrigin(written); err != nil || got.String() != want {
			t.Errorf("ParseOrigin(%q) = %q, %v; want %q", written, got, err, want)
		}
	}
}

func TestParseOriginRejectsOriginsThatCannotMatch(t *testing.T) {
	for _, written := range []string{
		"", "*", "null", "app.example", "localhost:3000", "*.app.example", "https://", "https://:443", "file://", "file://host",
		"wss://app.example", "https://app.example/path", "https://app.example//", "https://app.example/*", "https://app.example?",
		"https://app.example#", "https://me@app.example", "https://app.example:0", "https://app.example:65536", "http://localhost:*",
		"https://*", "https://*.com", "https://pr-*.app.example", "https://a.*.example", "https://*.*.app.example", "https://*.0.0.1",
		"moz-extension://*", "https://.app.example", "https://a..example", "https://a.example,b.example", " https://app.example",
		"http://127.1", "http://010.0.0.1", "http://0x7f000001", "http://256.0.0.1", "http://[fe80::1%25eth0]", "http://::1",
	} {
		if got, err := ParseOrigin(written); err == nil {
			t.Errorf("ParseOrigin(%q) = %q, want an error", written, got)
		}
	}
}

func TestPatternMatchesOnlySubdomains(t *testing.T) {
	pattern := Origin{Scheme: "https", Host: "*.preview.example"}
	for page, want := range map[string]bool{
		"https://pr-7.preview.example":         true,
		"https://a.b.preview.example":          true,
		"https://preview.example":              false,
		"https://mypreview.example":            false,
		"https://a.preview.example.other.test": false,
		"http://a.preview.example":             false,
		"https://a.preview.example:8443":       false,
		"https://*.preview.example":            false,
	} {
		if o, err := ParseOrigin(page); err != nil || pattern.Matches(o) != want {
			t.Errorf("%s: error %v, want a match: %v", page, err, want)
		}
	}
}

func TestParsePublic(t *testing.T) {
	for written, want := range map[string]string{
		"https://Tools.example:443/":        "https://tools.example",
		"https://tools.example/Gateway/":    "https://tools.example/Gateway",
		"http://[::1]:8080/a/b@c:7440":      "http://[::1]:8080/a/b@c:7440",
		"https://tools.example/mcp":         "https://tools.example/mcp",
		"https://tools.example/servers":     "https://tools.example/servers",
		"https://tools.example/servers/a":   "",
		"https://tools.example/.well-known": "",
		"https://tools.example//a":          "",
		"https://tools.example/a/../b":      "",
		"https://tools.example/a%2Fb":       "",
		"https://tools.example/a?b":         "",
		`https://tools.example/a"`:          "",
		"https://me:pw@tools.example/a":     "",
		"https://*.tools.example":           "",
		"app://tools.example":               "",
		"tools.example/gateway":             "",
	} {
		if got, err := ParsePublic(written); (err != nil) != (want == "") || err == nil && got.String() != want {
			t.Errorf("ParsePublic(%q) = %q, %v; want %q", written, got, err, want)
		}
	}
}

func TestBelowComparesOriginsAndWholeSegments(t *testing.T) {
	for address, want := range map[string]string{
		"https://tools.example/gateway":         "",
		"https://tools.example/gateway/mcp":     "/mcp",
		"https://tools.example:443/gateway/mcp": "/mcp",
		"https://tools.example/gateway2/mcp":    "no",
		"https://tools.example/mcp":             "no",
		"https://tools.example:444/gateway":     "no",
		"https://tools.example.test/gateway":    "no",
		"http://tools.example/gateway":          "no",
		"/gateway/mcp":                          "no",
	} {
		if got, ok := Below("https://tools.example/gateway", address); ok != (want != "no") || ok && got != want {
			t.Errorf("Below(%q) = %q, %v; want %q", address, got, ok, want)
		}
	}
	if _, ok := Below("", "/mcp"); ok {
		t.Error("an address is below an empty URL")
	}
}

func FuzzParseOriginIsIdempotent(f *testing.F) {
	for _, s := range []string{"https://*.Bücher.example:443/", "http://[::ffff:1.2.3.4]:80", "app://x"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		if o, err := ParseOrigin(s); err == nil {
			if again, err := ParseOrigin(o.String()); err != nil || again != o {
				t.Errorf("%q is %q, and then %q, %v", s, o, again, err)
			}
		}
	})
}
