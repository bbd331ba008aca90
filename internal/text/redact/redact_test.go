package redact

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"log/slog"
	"net/url"
	"slices"
	"strings"
	"testing"
)

// check compares f with cases in which «…» marks each part that must become the mask.
func check(t *testing.T, f func(string) string, cases ...string) {
	t.Helper()
	for _, c := range cases {
		input := strings.NewReplacer("«", "", "»", "").Replace(c)
		want, rest, _ := strings.Cut(c, "«")
		for part := range strings.SplitSeq(rest, "«") {
			if _, after, ok := strings.Cut(part, "»"); ok {
				want += Mask + after
			}
		}
		if got := f(input); got != want {
			t.Errorf("%s\n got %s\nwant %s", input, got, want)
		} else if again := f(got); again != got {
			t.Errorf("%s changes again, to %s", got, again)
		}
	}
}

func TestNamesMatchByWholeWords(t *testing.T) {
	for want, names := range map[bool]string{
		true: `password PGPASSWORD dbPassword passwd pwd db_pass api_key apiKey APIKey X-Api-Key x-goog-key apikey STRIPE_KEY token
			accessToken refresh_tokens client_secret secret_id AWS_SECRET_ACCESS_KEY Authorization Set-Cookie pin otp auth --token`,
		false: `max_tokens maxTokens tokens token_count token_type page_token footprint author secretary tokenizer keyboard key
			sort_key PRIMARY_KEY issue_key password_file secret_name spinner passenger compass code monkey`,
	} {
		for name := range strings.FieldsSeq(names) {
			if IsSecret(name, "value") != want {
				t.Errorf("IsSecret(%q) = %v", name, !want)
			}
		}
	}
	if !IsSecret("key", "k3y0f7h3s3rv3r0123") || IsSecret("key", "reports/2026-summary") {
		t.Error("the value must decide whether key names a secret")
	}
}

func TestURL(t *testing.T) {
	check(t, URL,
		"", "https://mcp.example.com/v1/mcp", "tcp://[::1]:7443",
		"https://id.example/auth/realms/corp/protocol/openid-connect/certs",
		"https://a.example:8443/@acme/crm-europe-2/oauth2/v1beta1/mcp",
		"https://a.example/mcp?api_key=«s3cr3t»&x=«1»&empty=",
		"https://a.example/mcp?«s3cr3t»", "https://a.example?«MWVjNWJhZWUtNWE4YS0=»",
		"https://hooks.example/api/s/«MWVjNWJhZWUtNWE4YS00»/mcp",
		"https://a.example/«0a1b2c3d-1111-4222-8333-444455556666»/sse",
		"https://a.example/key/«abc123»/mcp", "https://a.example/«%73ecret%2Dsecret»",
		"https://«user:pass»@a.example:8443", "postgres://«bob:p/a?s#s»@db/x",
		"tls://siem.example:6514#«frag»",
	)
}

func TestOnlySwitchesAreListed(t *testing.T) {
	got := Switches("https://a.example/?read_only=false&key=1&token=true&team=ops&true&MWVjNWJhZWUtNWE4YS00=1&x=false1#y=on", "", "wss://b.example?ro=1&Debug=Off")
	if want := "read_only=false ro=1 Debug=Off"; strings.Join(got, " ") != want {
		t.Errorf("got %q, want %s", got, want)
	}
}

func TestURIStaysRecognizable(t *testing.T) {
	check(t, URI,
		"crm/file:///reports/0a1b2c3d-1111-4222-8333-444455556666/Q3 final.pdf#L10",
		"vault://secret/prod-db", "mailto:bob@example.com",
		"crm/db://«bob:pw»@host/orders?id=1234567&page=2&pin=«12»&k=«abcdefgh»#access_token=«x»",
		"gw://crm/https://«bob:pw»@host/token/«k3y0f7h3s3rv3r0123»",
	)
}

var texts = []string{
	"a basic understanding of max_tokens=5, footprint: small, sort key: name; exit code: 1",
	"invalid token: expired at noon", "secret: open /etc/x: no such file", "authorization: «token abc»", "token: «abcdef»", "if token == other", "secret://prod/db", `{"password": null, "a": 1}`,
	"https://shop.example/orders?city=Lisbon&api_key=«a1»&sig=«b2»#top",
	"Server=db;User Id=app;Password=«two words»;Timeout=5", "Pwd=«{a;b}»;Uid=x",
	"DB_PASSWORD=«a&b;c» ./run --now", "password=«a»&user=bob", `export TOKEN="«a \" b»" && ls`,
	"dbtool --password=«x» dump", "dbtool --api-key «x» --token --verbose", "mysql -u root -p«x» shop",
	`curl -u bob:«x» -H 'Authorization: «Token a b»' -H "X-Api-Key: «y»" https://a.example`,
	`curl -d '{"user":"app","password":"«x»"}'`, `"{\"secret\": \"«x»\", \"a\": 1}"`,
	`sent [{"name": "X-Api-Key", "value": "«x»"}]`, `got {'credentials': «{'a': ['b']}», 'c': 1}`,
	"user: bob\npassword: «two words»\nport: 1", "<password>«a b»</password>", "map[Authorization:«[Bearer x] A:[b]]»",
	"CREATE USER bob IDENTIFIED BY «'x'»;", "ALTER ROLE bob PASSWORD '«x»'", "with key=«k3y0f7h3s3rv3r0123» now",
	"use «Bearer abcdefgh12345» or «Basic Ym9iOnB3ZA==»", "auth=«Bearer x» next", "at postgres://«bob:pw»@db/x",
	"a «sk-abcdefghijklmnop1234» b «eyJhbGciOiJub25lIn0.e30.c2ln» c",
	"a «mcpraft_ci-bot_ABCDEFGHIJKLMNOPQRSTUVW234» b mcpraft_mcp_messages_total",
	"a «-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----» b",
	"next=https%3A%2F%2Fa.example%2F%3Ftoken%3D«x»", "https://hooks.slack.com/services/«T0/B0/x»",
}

func TestText(t *testing.T) { check(t, Text, texts...) }

func TestValue(t *testing.T) {
	for input, want := range map[string]string{
		`{"max_tokens":1e3,"tokens":5,"use_token":true,"body":"{ \"a\": 1 }"}`: "",
		`{"a":{"password":["x"]},"pin":1234}`:                                  `{"a":{"password":"(hidden)"},"pin":"(hidden)"}`,
		`[{"Value":"x","Name":"DB_PASSWORD"},{"name":"Accept","value":"y"}]`:   `[{"Name":"DB_PASSWORD","Value":"(hidden)"},{"name":"Accept","value":"y"}]`,
		`[["Cookie","x"],["tool","--token","x","-u","bob:x","run"]]`:           `[["Cookie","(hidden)"],["tool","--token","(hidden)","-u","bob:HIDDEN","run"]]`,
		`["{\"value\":\"x\",\"key\":\"secret\"}","TOKEN=x","Bearer abcdefgh"]`: `["{\"key\":\"secret\",\"value\":\"(hidden)\"}","TOKEN=HIDDEN","(hidden)"]`,
		`{"https://bob:x@a.example":1}`:                                        `{"https://HIDDEN@a.example":1}`,
	} {
		v, _ := Decode(input)
		v, changed := Value(v)
		if got, _ := json.Marshal(v); changed != (want != "") || changed && string(got) != want {
			t.Errorf("%s\n got %s\nwant %s", input, got, want)
		}
	}
}

func TestAnARNAndAQualifierAreNotSecrets(t *testing.T) {
	const runtime = "https://a.example/runtimes/arn%3Aaws%3Abedrock-agentcore%3Aus-west-2%3A123456789012%3Aruntime%2Fcrm-a1B2c3D4e5/invocations"
	const address = runtime + "?qualifier=DEFAULT"
	if got, want := Listed(address), "https://a.example/runtimes/HIDDEN/invocations?qualifier=HIDDEN#redacted"; got != want {
		t.Errorf("it is listed as %s, but released clients get %s", got, want)
	}
	const name = "arn:aws:bedrock-agentcore:us-west-2:123456789012:runtime/crm-a1B2c3D4e5"
	for input, want := range map[string][2]string{
		address:                 {name + " qualifier=DEFAULT", ""},
		address + "&key=s3cr3t": {name + " qualifier=DEFAULT", "s3cr3t"},
		runtime + "?qualifier=q8Zr2LmX0vTk7PbW4nYc9HsD":   {name, "q8Zr2LmX0vTk7PbW4nYc9HsD"},
		"https://a.example/arn%3Aq8Zr2LmX0vTk7PbW4nYc9Hs": {"", "arn:q8Zr2LmX0vTk7PbW4nYc9Hs"},
	} {
		if got := [2]string{strings.Join(Switches(input), " "), strings.Join(slices.Compact(URLSecrets(input)), " ")}; got != want {
			t.Errorf("the switches and the secrets of %s are %q, want %q", input, got, want)
		}
	}
}

func TestRestoreKeepsASecretWhereItWas(t *testing.T) {
	const stored = "https://a.example/mcp?key=s3cr3t"
	for given, want := range map[string]string{
		Listed(stored):                    stored,
		"https://b.example/mcp?key=other": "https://b.example/mcp?key=other",
		URL(stored):                       "",
		strings.Replace(Listed(stored), "a.example", "b.example", 1): "",
		strings.Replace(Listed(stored), "/mcp", "/other", 1):         "",
	} {
		if got, ok := Restore(given, "https://c.example/", stored); ok != (want != "") || ok && got != want {
			t.Errorf("Restore(%q) = %q, %v", given, got, ok)
		}
	}
}

func TestURLSecretsOmitsOrdinaryValues(t *testing.T) {
	got := URLSecrets("db://bob:p%40ss@host/MWVjNWJhZWUtNWE4YS00?version=2025-06-18&key=abc")
	slices.Sort(got)
	if want := []string{"MWVjNWJhZWUtNWE4YS00", "abc", "p@ss"}; !slices.Equal(slices.Compact(got), want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAStoredURLHasNoSecretAndIsListedLikeTheOriginal(t *testing.T) {
	for address, want := range map[string]string{
		"https://a.example/mcp?version=2025-06-18":                   "https://a.example/mcp?version=2025-06-18",
		"https://a.example/mcp?key=abc&user=bob&read_only=true":      "https://a.example/mcp?key=HIDDEN&user=HIDDEN&read_only=true#redacted",
		"https://a.example?token=1":                                  "https://a.example?token=HIDDEN#redacted",
		"wss://a.example:8443/s/MWVjNWJhZWUtNWE4YS00/mcp":            "wss://a.example:8443/s/HIDDEN/mcp#redacted",
		"https://a.example/mcp?MWVjNWJhZWUtNWE4YS00&qualifier=Green": "https://a.example/mcp?HIDDEN&qualifier=Green#redacted",
	} {
		got := Stored(address)
		if got != want || Stored(got) != got || Listed(got) != Listed(address) || !slices.Equal(Switches(got), Switches(address)) {
			t.Errorf("%s is stored as %s and listed as %s, with the switches %q", address, got, Listed(got), Switches(got))
		}
	}
}

func TestKnownValuesAreFoundEncodedAndInPieces(t *testing.T) {
	const key = `Zq9+w/Xk"3mT7vB1nR5cY8`
	long := hex.EncodeToString([]byte(strings.Repeat("0123456789abcdefghijklmnopqrstuvwxyz", 9)))
	var v Values
	for name, value := range map[string]string{"A": key, "B": "first-line\nsecond", "C": long, "DIR": "/srv/data/shop", "DB": "db://bob:hunter22@host", "PIN": "4711", "N": "12345"} {
		v.AddVariable(name, value)
	}
	for line, want := range map[string]string{
		"got " + key + ".":               "got $A.",
		"got " + url.QueryEscape(key):    "got $A",
		hex.EncodeToString([]byte(key)):  "$A",
		"wrapped " + key[:5]:             "wrapped $A",
		"  " + key[5:] + " more":         "  $A more",
		"cut " + key[:12] + "…":          "cut $A…",
		"a second, first-line":           "a $B, $B",
		"<" + long[101:141] + ">":        "<$C>",
		"/srv/data/shop /srv/data/other": "$DIR /srv/data/other",
		"hunter22 4711 12345 token=x":    "$DB $PIN 12345 token=HIDDEN",
	} {
		if got := v.Line(line); got != want {
			t.Errorf("%s\n got %s\nwant %s", line, got, want)
		}
	}
	for _, before := range []string{"", "a", "a:"} {
		if got := v.Line(base64.StdEncoding.EncodeToString([]byte(before + key))); len(got) > len("1234$A1234") {
			t.Errorf("base64 after %q: %s", before, got)
		}
	}
}

func TestHandlerRedactsMessagesAndAttributes(t *testing.T) {
	var out bytes.Buffer
	log := slog.New(Handler(slog.NewJSONHandler(&out, nil))).With("url", "https://a.example/?k=s3cr3t")
	log.Info("token=s3cr3t", "err", errors.New("get db://bob:s3cr3t@host: refused"), slog.Group("g", "a", "pwd=s3cr3t"), "n", 7)
	if got := out.String(); strings.Contains(got, "s3cr3t") || !strings.Contains(got, "@host: refused") || !strings.Contains(got, `"n":7`) {
		t.Error(got)
	}
}

func FuzzAnyTextIsAccepted(f *testing.F) {
	for _, text := range texts {
		f.Add(text, "s3cr3t-value")
	}
	f.Fuzz(func(t *testing.T, text, value string) {
		var v Values
		v.AddVariable("A", value)
		v.Line(text + value)
		Value(Message(text))
		URI(text)
		if got, ok := Restore(Listed(Stored(text)), text); !ok || got != text {
			t.Errorf("%q is stored and restored as %q", text, got)
		}
		if got, ok := Restore(Listed(text), text); !ok || got != text {
			t.Errorf("%q is restored as %q", text, got)
		}
	})
}

func BenchmarkText(b *testing.B) {
	text := strings.Repeat("The quick brown fox: it jumps over 13 lazy dogs at https://a.example/x?y=1. ", 50)
	b.SetBytes(int64(len(text)))
	for b.Loop() {
		Text(text)
	}
}
