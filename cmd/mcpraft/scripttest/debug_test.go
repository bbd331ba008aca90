package scripttest

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/demo"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/rootcmd"
)

// unpacked are the files of a bundle. What is compressed in it is so no more.
func unpacked(t *testing.T, file string) map[string]string {
	t.Helper()
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	plain := func(data []byte) []byte {
		z, err := gzip.NewReader(bytes.NewReader(data))
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(z)
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	files := make(map[string]string)
	for archive := tar.NewReader(bytes.NewReader(plain(data))); ; {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return files
		}
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(archive)
		if err != nil {
			t.Fatal(err)
		}
		if strings.HasSuffix(h.Name, ".gz") {
			text = plain(text)
		}
		_, name, _ := strings.Cut(h.Name, "/")
		files[name] = string(text)
	}
}

// spellings of a secret that count as the secret.
func spellings(secret string) []string {
	list := []string{secret, url.QueryEscape(secret), url.PathEscape(secret)}
	for skip := range 3 { // whatever stands before it in what was encoded
		if len(secret) < 12 {
			continue
		}
		text := base64.RawStdEncoding.EncodeToString([]byte(secret[skip:]))
		text = text[:len(text)/4*4-4]
		list = append(list, text, strings.NewReplacer("+", "-", "/", "_").Replace(text))
	}
	return list
}

// Secrets are put wherever a cluster can have them, and most of what has one fails, because that is when
// it is talked of. Nobody is called but the two servers of this test.
func TestNoSecretIsInAListingLogOrBundle(t *testing.T) {
	secrets := make(map[string]string)
	secret := func(where string) string {
		secrets[where] = fmt.Sprintf("Zq%02d+Hidden/%s", len(secrets), strings.Repeat(string(rune('A'+len(secrets)%26)), 9))
		return secrets[where]
	}
	inURL := func(where string) string { return url.QueryEscape(secret(where)) }
	broken := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.URL.Path, "cut") {
			panic(http.ErrAbortHandler)
		}
		if strings.Contains(r.URL.Path, "rpc") {
			var request struct{ ID json.RawMessage }
			_ = json.NewDecoder(r.Body).Decode(&request)
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,"error":{"code":-32000,"message":"unknown %s"}}`, request.ID, r.FormValue("k"))
			return
		}
		w.WriteHeader(http.StatusInternalServerError)
		fmt.Fprintf(w, "no: %s %v", r.URL, r.Header) // as servers do that are being debugged
	}))
	defer broken.Close()
	tools := demo.New()
	defer tools.Close()
	workingKey := secret("URL of a server that works")
	works := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("api_key") != workingKey {
			http.Error(w, "wrong key", http.StatusUnauthorized)
			return
		}
		tools.ServeHTTP(w, r)
	}))
	defer works.Close()

	file, addr := clitest.WriteNode(t, false)
	dir := filepath.Dir(file)
	holds := func(name, text string) string {
		t.Helper()
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	t.Setenv("SECRET_OF_NODE", secret("environment of the node"))
	t.Setenv("SECRET_PASSED", secret("variable that a command gets from the node"))
	more := fmt.Sprintf(`
upstreams:
  allow_private: true
  secrets: {filed: {file: %q}}
  commands:
    chatty:
      command: /bin/sh
      args: [-c, 'env >&2; echo "$0" "$1" >&2; exit 1', %q, %q]
      env: [%q]
      pass_env: [SECRET_PASSED]
      env_files: [%q]
audit:
  arguments: plain
  sinks:
    lines: {type: file, path: %q}
    siem: {type: otlp, url: %q, header_file: %q}
    bucket: {type: s3, s3: {endpoint: %q, region: x, bucket: bucket, path_style: "on", access_key_file: %q, secret_key_file: %q, session_token_file: %q}}
backup:
  destination: {type: s3, s3: {endpoint: %q, region: x, bucket: bucket, path_style: "on", access_key_file: %q, secret_key_file: %q}}
telemetry:
  otlp: {endpoint: %q, headers_file: %q}
  traces: {sample: 100%%}
cache:
  redis: {addr: %q, password_file: %q}
`,
		holds("filed", secret("file of upstreams.secrets")),
		secret("argument of a command"), "--token="+secret("flag of a command"), "API_KEY="+secret("variable of a command"),
		"FROM_FILE="+holds("variable", secret("file with a variable of a command")),
		filepath.Join(dir, "audit.jsonl"),
		broken.URL+"/v1/logs?key="+inURL("URL of a sink"), holds("siem", "Authorization: Bearer "+secret("header of a sink")),
		broken.URL, holds("ak1", secret("access key of a sink")), holds("sk1", secret("secret key of a sink")), holds("st1", secret("session token of a sink")),
		broken.URL, holds("ak2", secret("access key of backups")), holds("sk2", secret("secret key of backups")),
		broken.URL+"/otel/"+inURL("path of a collector"), holds("otel", "X-Api-Key: "+secret("header of a collector")),
		broken.Listener.Addr().String(), holds("redis", secret("password of Redis")))
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	text = bytes.Replace(text, []byte("auth: {"), fmt.Appendf(nil, "auth: {issuers: {corp: {issuer: 'https://id.example', audience: [x], jwks_url: %q}, cut: {issuer: 'https://cut.example', audience: [x], jwks_url: %q}, shared: {issuer: own, audience: [x], secret_file: %q}}, ",
		broken.URL+"/jwks?key="+inURL("URL of a key set"), broken.URL+"/cut?key="+inURL("URL of a key set that breaks off"), holds("hs256", secret("secret of an issuer")+strings.Repeat("x", 20))), 1)
	if err := os.WriteFile(file, append(text, more...), 0o600); err != nil {
		t.Fatal(err)
	}
	// --anew: the destination would be asked for backups of a former cluster, and it is broken.
	defer startServer(t, file, "--anew", "--set", "log.level=debug")()
	secrets["token of the administrator"] = clitest.Token
	if keys, err := os.ReadFile(filepath.Join(dir, "data", "auth.keys")); err != nil {
		t.Error(err)
	} else {
		for i, word := range strings.Fields(string(keys)) {
			if len(word) > 30 {
				secrets[fmt.Sprint("key file of the cluster, word ", i)] = strings.Trim(word, `",`)
			}
		}
	}

	run := func(token string, args ...string) (string, int) {
		a, stdout, stderr := clitest.NewApp()
		a.Getenv = func(name string) string {
			return map[string]string{"MCPRAFT_ADDR": addr, "MCPRAFT_TOKEN": token, "XDG_CONFIG_HOME": dir}[name]
		}
		code := rootcmd.Execute(t.Context(), a, args)
		return stdout.String() + stderr.String(), code
	}
	must := func(args ...string) string {
		t.Helper()
		out, code := run(clitest.Token, args...)
		if code != 0 {
			t.Fatalf("%q: exit %d\n%s", args, code, out)
		}
		return out
	}
	clitest.Eventually(t, "the node is ready", func() bool { _, code := run(clitest.Token, "status"); return code == 0 })
	secrets["API token"] = strings.Fields(must("token", "create", "ci", "-o", "json"))[0]
	for word := range strings.FieldsSeq(must("token", "create", "ci2", "-o", "json")) {
		if strings.Contains(word, "mcpraft_ci2_") {
			secrets["API token"] = strings.Trim(word, `",`)
		}
	}
	must("credentials", "add", "header", "--header", "X-Api-Key", "--value-file", holds("c1", secret("credential with a header")))
	must("credentials", "add", "oauth", "--token-url", broken.URL+"/token?key="+inURL("URL of a token endpoint"), "--client-id", "gateway", "--client-secret-file", holds("c2", secret("OAuth client secret")))
	for name, more := range map[string][]string{
		"demo":     {works.URL + "/?api_key=" + url.QueryEscape(workingKey), works.URL + "/?api_key=" + inURL("fallback URL")},
		"refuses":  {broken.URL + "/mcp?api_key=" + inURL("URL of a server that refuses"), "--credential", "header"},
		"cut":      {broken.URL + "/cut?api_key=" + inURL("URL of a server that breaks off"), "--header", "X-Key: " + secret("header of a server")},
		"in-path":  {broken.URL + "/s/" + inURL("path of a server") + "/mcp", "--credential", "oauth"},
		"echoes":   {broken.URL + "/rpc?k=" + inURL("URL that an error repeats")},
		"has-file": {broken.URL + "/mcp", "--secret", "filed"},
		"chatty":   {"--command", "chatty"},
	} {
		if out, _ := run(clitest.Token, append([]string{"upstreams", "add", name}, more...)...); strings.Contains(out, "usage") {
			t.Errorf("%s: %s", name, out)
		}
	}
	clitest.Eventually(t, "the working server is listed", func() bool { out, _ := run(clitest.Token, "tools", "ls"); return strings.Contains(out, "demo__echo") })

	// Commands that read an upstream and write it back keep its keys, but cannot move them.
	must("upstreams", "disable", "demo")
	must("upstreams", "enable", "demo")
	must("upstreams", "set", "demo", "--request-timeout", "1m", "--meta", "api_key="+secret("metadata of an upstream, in audit events"))
	must("upstreams", "set", "demo", "--unset", "meta")
	if out, code := run(clitest.Token, "upstreams", "set", "demo", "--url", broken.URL+"/?api_key=HIDDEN#redacted"); code == 0 || !strings.Contains(out, "exactly as listed") {
		t.Errorf("a redacted URL with another host: exit %d\n%s", code, out)
	}
	must("credentials", "add", "oauth", "--token-url", broken.URL+"/token?key=HIDDEN#redacted", "--client-id", "gateway", "--client-secret-file", filepath.Join(dir, "c2"),
		"--if-revision", regexp.MustCompile(`"revision": (\d+)`).FindStringSubmatch(must("credentials", "show", "oauth", "-o", "json"))[1])

	must("limits", "put", "each", "--limit", "1000", "--window", "1h", "--per", "tool")
	run(clitest.Token, "resources", "read", "demo", "db://bob:"+inURL("password in a resource URI")+"@host/orders?k="+inURL("query of a resource URI"))
	run(clitest.Token, "tools", "call", "demo__echo", "text=marker\u009b\u202e --password="+secret("command line in an argument"))
	if out, _ := run(clitest.Token, "tools", "call", "demo__echo", "text=token: "+secret("argument of a call")); !strings.Contains(out, secrets["argument of a call"]) {
		t.Errorf("echo: %s", out)
	}
	run(clitest.Token, "tools", "call", "demo__add", "a=pwd="+secret("argument of a call that fails"))
	run(clitest.Token, "tools", "call", "refuses__x", "api_key="+secret("argument of a call that is refused"))
	run(secret("token that nobody knows"), "status")
	for _, target := range []string{"/v1/status?token=" + inURL("parameter that is none"), "/v1/" + inURL("path that is none")} {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+addr+target, http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Authorization", "Bearer "+clitest.Token)
		r.Header.Set("X-Secret", secret("header of a request "+target[:6]))
		if answer, err := http.DefaultClient.Do(r); err != nil {
			t.Error(err)
		} else {
			answer.Body.Close()
		}
	}
	clitest.Eventually(t, "the command was started and has ended", func() bool {
		out, _ := run(clitest.Token, "upstreams", "logs", "chatty")
		return strings.Contains(out, "API_KEY")
	})

	bundle := filepath.Join(t.TempDir(), "all.tar.gz")
	out := must("debug", bundle, "--seconds", "1", "--config", file)
	files := unpacked(t, bundle)
	files["what config show --hide prints"] = must("config", "show", file, "--hide") + must("config", "show", file, "--hide", "--origin")
	clitest.Eventually(t, "the sink has the calls", func() bool {
		text, _ := os.ReadFile(filepath.Join(dir, "audit.jsonl"))
		files["file sink"] = string(text)
		return bytes.Contains(text, []byte("marker"))
	})
	listings := []string{
		"status", "logs -n 1000", "upstreams ls", "upstreams logs chatty", "credentials ls", "credentials show oauth",
		"limits top each", "audit ls --limit 1000", "audit sinks",
	}
	for name := range strings.FieldsSeq(must("upstreams", "ls", "-q")) {
		listings = append(listings, "upstreams show "+name)
	}
	for _, command := range listings {
		for _, format := range cli.Formats {
			out, _ := run(clitest.Token, append(strings.Fields(command), "-o", format)...)
			if files[command+" -o "+format] = out; format == "table" && strings.HasPrefix(out, "error:") {
				t.Errorf("%s: %s", command, out)
			}
		}
	}
	files["audit export"] = must("audit", "export")
	for name, want := range map[string]string{"audit export": `marker\u009b\u202e --password=HIDDEN`, "limits top each -o table": "db://HIDDEN@host/orders?k=HIDDEN"} {
		if !strings.Contains(files[name], want) {
			t.Errorf("%s lacks %s:\n%s", name, want, files[name])
		}
	}
	if out := must("audit", "export", "--text", "api_key=Zq"); out != "" {
		t.Errorf("a search confirms the beginning of a stored key: %s", out)
	}
	if len(secrets) < 30 {
		t.Errorf("only %d secrets", len(secrets))
	}
	for _, want := range []string{"README.txt", "status.txt", "numbers.json", "upstreams.json", "nodes/n1/log.jsonl", "nodes/n1/config.txt", "nodes/n1/cpu.pb.gz", "nodes/n1/heap.pb.gz", "nodes/n1/stacks.txt", "nodes/n1/metrics.txt", "this-machine/doctor.txt"} {
		if files[want] == "" {
			t.Errorf("the bundle has no %s: %s", want, out)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if !strings.HasSuffix(name, ".gz") && strings.ContainsAny(files[name], "\u009b\u202e") {
			t.Errorf("%s has an unescaped control character", name)
		}
		for where, secret := range secrets {
			for _, spelling := range spellings(secret) {
				if at := strings.Index(files[name], spelling); at >= 0 {
					t.Errorf("%s has the %s: …%s…", name, where, files[name][max(0, at-200):min(len(files[name]), at+60)])
					break
				}
			}
		}
	}
}
