package process

import (
	"os"
	"strings"
	"testing"
)

// Outputs are as the programs write them.
func TestWhyAProgramEndedIsFoundInWhatItWrote(t *testing.T) {
	for name, c := range map[string]struct{ output, want string }{
		"a plain sentence": {"API_KEY is not set, see https://docs.example\n", "API_KEY is not set, see https://docs.example"},
		"npm": {`npm warn exec The following package was not found and will be installed: nope@1.0.0
npm error code E404
npm error 404 Not Found - GET https://registry.example/@nobody%2fnope - Not found
npm error 404
npm error 404  '@nobody/nope@*' is not in this registry.
npm error 404
npm error 404 Note that you can also install from a
npm error 404 tarball, folder, http url, or git folder.
npm error A complete log of this run can be found in: /home/user/.npm/_logs/2026-12-21T03_00_00_000Z-debug-0.log
`, "npm error code E404; Not Found - GET https://registry.example/@nobody%2fnope - Not found; '@nobody/nope@*' is not in this registry."},
		"npm with its help": {`npm error code EUSAGE
npm error
npm error Invalid: lock file's notes@1.0.0 does not satisfy notes@1.0.1
npm error
npm error Options:
` + strings.Repeat("npm error\n", 100) + `npm error   --strict-peer-deps
`, "npm error code EUSAGE; Invalid: lock file's notes@1.0.0 does not satisfy notes@1.0.1; Options: --strict-peer-deps"},
		"a script of npm": {`npm http fetch GET 200 https://registry.example/puppeteer 70ms (cache miss)
npm info run puppeteer@24.43.1 postinstall node_modules/puppeteer node install.mjs
npm info run sharp@0.34.5 install { code: 0, signal: null }
npm info run puppeteer@24.43.1 postinstall { code: 1, signal: null }
npm notice New minor version of npm available! 11.19.1 -> 11.21.3
npm notice
`, "npm info run puppeteer@24.43.1 postinstall { code: 1, signal: null }"},
		"node": {`node:internal/modules/cjs/loader:1228
  throw err;
  ^

Error: Cannot find module '/srv/server.js'
    at Module._resolveFilename (node:internal/modules/cjs/loader:1225:15)
    at Module._load (node:internal/modules/cjs/loader:1051:27) {
  code: 'MODULE_NOT_FOUND',
  requireStack: []
}

Node.js v20.20.2
`, "Error: Cannot find module '/srv/server.js' code: 'MODULE_NOT_FOUND', requireStack: []"},
		"python": {`Traceback (most recent call last):
  File "/srv/server.py", line 3, in <module>
    import fastmcp
ModuleNotFoundError: No module named 'fastmcp'
`, "ModuleNotFoundError: No module named 'fastmcp'"},
		"an exception group": {`  + Exception Group Traceback (most recent call last):
  |   File "/srv/server.py", line 9, in <module>
  |     main()
  | ExceptionGroup: unhandled errors in a TaskGroup (1 sub-exception)
  +-+---------------- 1 ----------------
    | Exception Group Traceback (most recent call last):
    | ExceptionGroup: unhandled errors in a TaskGroup (1 sub-exception)
    +-+---------------- 1 ----------------
      | Traceback (most recent call last):
      |   File "/srv/server.py", line 4, in lifespan
      |     open("/srv/db")
      | PermissionError: [Errno 13] Permission denied: '/srv/db'
      +------------------------------------
`, "PermissionError: [Errno 13] Permission denied: '/srv/db'"},
		"uvx": {`  × No solution found when resolving tool dependencies:
  ╰─▶ Because nope was not found in the package registry and you require nope, we can conclude that your requirements are unsatisfiable.
`, "× No solution found when resolving tool dependencies: ╰─▶ Because nope was not found in the package registry and you require nope, we can conclude that your requirements are unsatisfiable."},
		"docker": {`Unable to find image 'nobody/nope:latest' locally
docker: Error response from daemon: pull access denied for nobody/nope, repository does not exist or may require 'docker login'

Run 'docker run --help' for more information
`, "Unable to find image 'nobody/nope:latest' locally; docker: Error response from daemon: pull access denied for nobody/nope, repository does not exist or may require 'docker login'"},
		"rust":                {"\nthread 'main' panicked at src/main.rs:10:5:\nno token\nnote: run with `RUST_BACKTRACE=1` environment variable to display a backtrace\n", "thread 'main' panicked at src/main.rs:10:5: no token"},
		"a shell":             {"sh: 1: uvx: not found\n", "sh: 1: uvx: not found"},
		"colours and a stamp": {"2026-12-21 03:00:00,123 \x1b[31mERROR\x1b[0m no folder /srv\r\n", "ERROR no folder /srv"},
		"secrets":             {"cannot log in as bob:hunter22 at postgres://bob:pw@db/x with sk-1234567\n", "cannot log in as bob:$PASSWORD at postgres://HIDDEN@db/x with $API_KEY"},
		"nothing":             {"", ""},
	} {
		l := new(Log)
		_, _ = l.Write([]byte("Error: of the process before\n"))
		l.begin([]string{"PATH=/usr/bin", "PASSWORD=hunter22", "API_KEY=sk-1234567", "DEBUG=1", "npm_config_registry=https://registry.example"})
		l.Say("mcpraft: an error of ours")
		_, _ = l.Write([]byte(c.output))
		if got := l.Reason(); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, c.want)
		}
	}
}

func TestLogStoresNoSecret(t *testing.T) {
	const key = "k3y0f7h3pr09r4m0123456789"
	l := new(Log)
	l.begin([]string{"PATH=/usr/bin", "SERVICE=" + key}, "--token", "hunter22", "db://bob:tiger99@host")
	_, _ = l.Write([]byte("/usr/bin " + key + "\n" + key[:9] + "\r\n" + key[9:] + "\nhunter22 tiger99 password=x\n"))
	_, _ = l.Write([]byte(strings.Repeat(".", maxLogLine-5) + key + "\n"))
	l.Quote("stdout: ", key[:20]+"…")
	lines, _ := l.Lines(100)
	var got []string
	for _, line := range lines {
		got = append(got, strings.TrimLeft(line.Text, "."))
	}
	want := "/usr/bin $SERVICE|$SERVICE|$SERVICE|$--token HIDDEN password=HIDDEN|$SERVICE|$SERVICE|stdout: $SERVICE…"
	if got := strings.Join(got, "|"); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestTheNewestWordsAreThoseOfTheStateOfADownload(t *testing.T) {
	l := new(Log)
	l.begin(nil)
	_, _ = l.Write([]byte("npm error code E1\nadded 3 packages\nfetching 10%\rfetching 20%"))
	l.Say("")
	if got := l.Newest(); got != "fetching 20%" {
		t.Errorf("got %q", got)
	}
	l.Quote("on its standard output: ", "ready on port 1")
	if got := l.Newest(); got != "ready on port 1" {
		t.Errorf("got %q", got)
	}
	l.Quote("", strings.Repeat("é", maxWords))
	if got := l.Newest(); len(got) > maxWords+len("…") || !strings.HasSuffix(got, "é…") {
		t.Errorf("got %d bytes", len(got))
	}
}

func TestAProgramThatIsAbsentIsNamedWithWhatHasIt(t *testing.T) {
	env := []string{"PATH=/nowhere:relative:/bin"}
	if got, err := find("sh", env); err != nil || got != "/bin/sh" {
		t.Errorf("sh is %q, %v", got, err)
	}
	if _, err := find("bunx", env); err == nil || !strings.HasPrefix(err.Error(), "not found in PATH: bunx; install Bun, https://bun.sh") {
		t.Errorf("%v", err)
	}
	home := t.TempDir()
	if err := os.MkdirAll(home+"/.local/bin", 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(home+"/.local/bin/uvx", nil, 0o700); err != nil { //nolint:gosec // a program
		t.Fatal(err)
	}
	if _, err := find("uvx", append(env, "HOME="+home)); err == nil || !strings.Contains(err.Error(), "it is installed at "+home+"/.local/bin/uvx") {
		t.Errorf("%v", err)
	}
	for command, want := range map[string]Command{
		"working directory": {Path: "sh", Dir: "/nowhere"}, "no such file": {Path: "/nowhere/x"}, "is a directory": {Path: "/bin"},
	} {
		if _, err := NewRunner(Config{}).Start(want, new(Log), nil); err == nil || !strings.Contains(err.Error(), command) {
			t.Errorf("%+v: %v", want, err)
		}
	}
}
