package record

import (
	"strings"
	"testing"
)

func TestPackageNamesOnlyARegistry(t *testing.T) {
	for text, exact := range map[string]bool{
		"npm:a@1.2.3": true, "npm:@s/a@1.2.3-rc.1": true, "pypi:A_b@2026.1": true,
		"npm:@s/a": false, "npm:a@latest": false, "npm:a@^1.2.3": false, "npm:a@1.2": false, "pypi:a@latest": false, "pypi:a@>=1,<2": false,
	} {
		if n, err := ParsePackage(text); err != nil || n.String() != text || n.IsExact() != exact {
			t.Errorf("%s: got %+v, %v", text, n, err)
		}
	}
	for _, text := range []string{
		"", "a", "oci:a", "npm:", "npm:a@", "npm:-g", "npm:../a", "npm:user/repo", "npm:a@user/repo", "npm:a@npm:b", "npm:a@..", "npm:a@https://x.example/a.tgz",
		"pypi:a[b]", "pypi:a@1\n--index-url=x", "pypi:a @ git+https://x.example", "pypi:@s/a",
	} {
		if n, err := ParsePackage(text); err == nil {
			t.Errorf("%q: got %+v", text, n)
		}
	}
}

func TestPackagePatterns(t *testing.T) {
	patterns := []string{"npm:@s/*", "npm:one", "pypi:MCP_server-*"}
	for text, want := range map[string]bool{
		"npm:@s/a@1.0.0": true, "npm:one": true, "pypi:mcp.server.time": true,
		"npm:@sx/a": false, "npm:one2": false, "pypi:one": false, "pypi:mcp-servers": false,
	} {
		if n, _ := ParsePackage(text); AllowsPackage(patterns, n) != want {
			t.Errorf("%s: want %v", text, want)
		}
	}
	for pattern, valid := range map[string]bool{"npm:*": true, "npm:@s/*": true, "pypi:a": true, "*": false, "npm:a@1.0.0": false, "npm:a@*": false, "npm:*a": false} {
		if err := ValidPackagePattern(pattern); (err == nil) != valid {
			t.Errorf("%s: got %v", pattern, err)
		}
	}
}

func TestInvalidPackages(t *testing.T) {
	for want, change := range map[string]func(*Upstream){
		"env: has an invalid variable NODE_OPTIONS":  func(u *Upstream) { u.Package.Env = map[string]string{"NODE_OPTIONS": "--require x"} },
		"personal_env: has an invalid variable PATH": func(u *Upstream) { u.Package.PersonalEnv = "PATH" },
		"with: must be":               func(u *Upstream) { u.Package.Source.With = []string{"--index-url=https://x.example"} },
		"extras: must be":             func(u *Upstream) { u.Package.Source.Extras = []string{"a] @ https://x.example"} },
		"python: must be":             func(u *Upstream) { u.Package.Source.Python = "/tmp/python" },
		"bin: must be":                func(u *Upstream) { u.Package.Bin = "../sh" },
		"require a package from PyPI": func(u *Upstream) { u.Package.Source = PackageSource{Name: "npm:a@1.0.0", Python: "3.12"} },
		"requires transport stdio":    func(u *Upstream) { u.Transport, u.Command, u.URL = TransportHTTP, "", "https://x.example" },
	} {
		u := Upstream{Alias: "a", Transport: TransportStdio, Command: "packages", Package: &Package{Source: PackageSource{Name: "pypi:a@1"}}}
		change(&u)
		if err := u.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
