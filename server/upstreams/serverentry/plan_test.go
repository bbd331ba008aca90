package serverentry

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
)

func document(list string, variants ...string) string {
	return fmt.Sprintf(`{"name":"com.example/x","version":"9.0.0","unknown":1,%q:[{%s}]}`, list, strings.Join(variants, "},{"))
}

func pkg(of, identifier, version, more string) string {
	return document("packages", fmt.Sprintf(`"registryType":%q,"identifier":%q,"version":%q%s`, of, identifier, version, more))
}

func npm(more string) string { return pkg("npm", "x", "1.2.3", ","+more) }

func remote(url, more string) string {
	return document("remotes", fmt.Sprintf(`"type":"streamable-http","url":%q%s`, url, more))
}

func planOf(text, inputs string) (*Plan, error) {
	e, err := Parse([]byte(text))
	if err != nil {
		return nil, err
	}
	o := Options{Inputs: make(map[string]string), AsCommand: true}
	for pair := range strings.SplitSeq(inputs, " ") {
		name, value, _ := strings.Cut(pair, "=")
		o.Inputs[name] = value
	}
	if o.Variant, err = e.Choose(""); err != nil {
		return nil, err
	}
	return e.Plan(o)
}

func summary(p *Plan) string {
	parts := []string{p.URL + strings.Join(p.Program, " ")}
	for _, s := range p.Settings {
		parts = append(parts, s.Name+"="+s.Value)
	}
	for _, in := range p.Missing() {
		parts = append(parts, "needs "+in.Name)
	}
	if len(p.RuntimeArguments) > 0 {
		parts = append(parts, "needs consent")
	}
	if len(p.Origin.Inputs) > 0 {
		parts = append(parts, fmt.Sprint("stores ", p.Origin.Inputs))
	}
	return strings.Join(parts, "; ")
}

var accepted = []struct{ entry, inputs, want string }{
	{npm(`"runtimeHint":"sh","runtimeArguments":[{"type":"positional","value":"-y"}]`), "", "npx -y x@1.2.3"},
	{`{"_meta":{"io.modelcontextprotocol.registry/official":{"updatedAt":""}},"server":` + npm(`"x":1`) + "}", "", "npx -y x@1.2.3"},
	{pkg("pypi", "x", "1.0rc1", ""), "", "uvx x@1.0rc1"},
	{pkg("oci", "a/x", "1.0", `,"registryBaseUrl":"https://images.example"`), "", "docker run -i --rm images.example/a/x:1.0"},
	{pkg("oci", "x:1", "", `,"runtimeArguments":[{"name":"-e","value":"A_TOKEN={t}"},{"value":"-e"},{"value":"B=1"}]`), "t=s", "docker run -i --rm -e A_TOKEN -e B x:1; A_TOKEN=s; B=1"},
	{pkg("oci", "x:1", "", `,"runtimeArguments":[{"name":"-v","value":"/:/host"}]`), "", "docker run -i --rm -v /:/host x:1; needs consent"},
	{document("packages", `"registry_type":"npm","identifier":"@a/x","version":"1.0.0","environment_variables":[{"name":"A","is_required":true}]`), "", "npx -y @a/x@1.0.0; A={A}; needs A"},
	{document("packages", `"registryType":5`, `"registryType":"pypi","identifier":"x","version":"1"`), "", "uvx x@1"},
	{npm(`"environmentVariables":[{"name":"A","value":"${HOME}"},{"name":"B"},{"name":"C","default":"c"},{"name":"HTTP_PROXY"}]`), "HOME=x", "npx -y x@1.2.3; A=${HOME}; C=c"},
	{npm(`"environmentVariables":[{"name":"DB"},{"name":"API_KEY"},{"name":"ZONE"}]`), "DB=pg://u:p@h API_KEY=k ZONE=z", "npx -y x@1.2.3; DB=pg://u:p@h; API_KEY=k; ZONE=z; stores map[ZONE (not stored):true]"},
	{npm(`"packageArguments":[{"name":"--safe","format":"boolean","default":"true"},{"name":"--token"},{"valueHint":"dir","isRepeated":true},{"value":"{x}"}]`), "dir=a\nb", "npx -y x@1.2.3 --safe a b {x}; stores map[dir:a\nb]"},
	{remote("https://{a_b}.example/mcp", `,"variables":{"a_b":{"default":"eu"}},"headers":[{"name":"Authorization","value":"Bearer {k}"},{"name":"Host","value":"h"}]`), "k=s", "https://eu.example/mcp; Authorization=Bearer s"},
	{document("remotes", `"type":"sse","url":"https://a.example"`, `"type":"streamable-http","url":"https://b.example"`), "", "https://b.example"},
}

func TestEntriesBecomePlans(t *testing.T) {
	for _, test := range accepted {
		if p, err := planOf(test.entry, test.inputs); err != nil {
			t.Errorf("%s: %v", test.entry, err)
		} else if got := summary(p); got != test.want {
			t.Errorf("%s:\n got %s\nwant %s", test.entry, got, test.want)
		}
	}
}

func TestASensitiveInputIsNotStored(t *testing.T) {
	e, err := Parse([]byte(npm(`"environmentVariables":[{"name":"ZONE"}]`)))
	if err != nil {
		t.Fatal(err)
	}
	p, err := e.Plan(Options{Variant: 1, Inputs: map[string]string{"ZONE": "z"}, Sensitive: []string{"ZONE"}})
	if err != nil || len(p.Origin.Inputs) > 0 || !p.Settings[0].Secret {
		t.Errorf("%+v, %v", p, err)
	}
}

func TestUnsafeEntriesAreRejected(t *testing.T) {
	reject := func(entry, inputs, reason string) {
		t.Helper()
		if _, err := planOf(entry, inputs); err == nil || !strings.Contains(err.Error(), reason) || strings.Contains(err.Error(), "\x1b") {
			t.Errorf("%.300s: %q, want %q", entry, err, reason)
		}
	}
	for _, of := range []string{"npm", "pypi", "oci"} {
		for _, version := range []string{"", "latest", "next", "^1.0.0", "1.x", ">=1", "1.*", "${VERSION}", "{version}", "1.0.0 || 2"} {
			reject(pkg(of, "x", version, ""), "", "exact version")
		}
		for _, name := range []string{"", "--call=sh", "./x", "/x", "a/../x", "https://a.example/x", "x@npm:y", "x y"} {
			reject(pkg(of, name, "1.0.0", ""), "", "identifier")
		}
	}
	for _, name := range []string{"PATH", "LD_PRELOAD", "NODE_OPTIONS", "DOCKER_HOST", "npm_config_registry", "UV_INDEX", "https_proxy"} {
		reject(npm(`"environmentVariables":[{"name":"`+name+`","default":"x"}]`), "", "controls the launcher")
		reject(npm(`"runtimeArguments":[{"name":"-e","value":"`+name+`"}]`), name+"=x", "controls the launcher")
	}
	reject(pkg("npm", "x", "1.2", ""), "", "exact version")
	reject(pkg("npm", "owner/repository", "1.0.0", ""), "", "identifier")
	reject(pkg("npm", "x.tgz", "1.0.0", ""), "", "identifier")
	reject(document("packages", `"registryType":"\u001b[2J"`), "", "only npm")
	reject(npm(`"registryBaseUrl":"https://npm.example"`), "", "custom package registry")
	reject(npm(`"transport":{"type":"sse"}`), "", "run it yourself")
	reject(npm(`"environmentVariables":[{"name":"PATH=/x:","value":"y"}]`), "", "variable name")
	reject(npm(`"packageArguments":[{"name":"--api-key","isRequired":true}]`), "", "secret in the argument")
	reject(npm(`"packageArguments":[{"name":"--mode","choices":["a"]}]`), "mode=b", "one of a")
	reject(remote("https://a.example/{v}", `,"headers":[{"name":"Authorization","value":"{v}"}]`), "v=s", "secret in its URL")
	reject(remote("https://a.example", `,"headers":[{"name":"A","value":"1\nB: 2"}]`), "", "control character")
	reject(remote("file:///x", ""), "", "https://")
	reject(remote("https://a.example@b.example", ""), "", "user name")
	reject(remote("https://a.example/"+strings.Repeat("{a}", 999), `,"variables":{"a":{"default":"`+strings.Repeat("a", 9999)+`"}}`), "", "exceed")
	reject(document("remotes", `"type":"sse","url":"https://a.example"`, `"type":"sse","url":"https://b.example"`), "", "cannot choose")
	reject(npm(`"x":"`+strings.Repeat("x", MaxBytes)+`"`), "", "limit")
	reject(`{"status":"deleted",`+npm(`"x":1`)[1:], "", "was deleted")
}

// Clusters store digests, so a change to the constant would report every version as altered.
func TestDigestIgnoresTheEncoding(t *testing.T) {
	const want = "sha256:16d704f4764aa4a089d648520821ca690904029db67a4b7e0ee76dbf1d31ec39"
	for _, text := range []string{pkg("npm", "x", "1.2.3", ""), document("packages", `"version":"1.2.3", "identifier":"x", "registry_type":"npm", "packageArguments":[]`)} {
		if e, err := Parse([]byte(text)); err != nil || e.Digest != want {
			t.Errorf("%s: %+v, %v", text, e, err)
		}
	}
}

func TestSamePackageComparesWhatRuns(t *testing.T) {
	for _, test := range []struct {
		entry, program string
		want           bool
	}{
		{pkg("npm", "x", "2.0.0", ""), "npx -y x@1.0.0 a", true},
		{pkg("npm", "x", "2.0.0", ""), "npx -y y@1.0.0 x@1.0.0", false},
		{pkg("pypi", "x", "2.0.0", ""), "npx -y x@1.0.0", false},
		{npm(`"runtimeArguments":[{"name":"--package","value":"y"}]`), "npx -y x@1.0.0", false},
		{pkg("oci", "x:2", "", ""), "docker run -i --rm -e A x:1", true},
		{pkg("oci", "x:2", "", ""), "docker run -i --rm x:5000/y:1", false},
	} {
		if p, err := planOf(test.entry, ""); err != nil || p.SamePackage(strings.Fields(test.program)) != test.want {
			t.Errorf("%+v: %v", test, err)
		}
	}
}

func FuzzPlan(f *testing.F) {
	for _, test := range accepted {
		f.Add(test.entry, test.inputs)
	}
	f.Fuzz(func(t *testing.T, entry, inputs string) {
		p, err := planOf(entry, inputs)
		if err != nil || !p.IsPackage() {
			return
		}
		if !p.SamePackage(p.Program) || slices.ContainsFunc(p.Settings, func(s Setting) bool { return record.IsLauncherVariable(s.Name) }) {
			t.Errorf("the entry controls the launcher: %s", summary(p))
		}
	})
}
