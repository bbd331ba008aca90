package e2e

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/packagetest"
)

// reinstall restarts the first node without its installations, as if it had been replaced.
func (c *packageCluster) reinstall() {
	c.Nodes[0].Stop()
	c.ok(os.RemoveAll(filepath.Join(c.DataDirs()[0], "sandbox", "packages")))
	c.Start(0)
}

func TestAnNPMLockOutlastsLaterReleases(t *testing.T) {
	t.Parallel()
	c := newPackageCluster(t, 1, "node", "npm")
	publish := func(version string) {
		for _, name := range []string{"tagged", "aliased"} {
			c.registry.PublishNPM(name, version, "", `module.exports = "`+version+`"`)
		}
		c.registry.PublishNPM("test-notes", version, `,"bin":"index.js","dependencies":{"tagged":"latest","other":"npm:aliased@latest"}`,
			packagetest.NodeServer(`["`+version+`", require("tagged"), require("other")]`))
	}
	publish("1.0.0")
	c.start()
	c.ok(c.put("notes", adminapi.UpstreamSpec{Package: "npm:test-notes"}))
	publish("2.0.0")
	c.reinstall()
	c.awaitReport(0, "notes", "1.0.0,1.0.0,1.0.0")
}

func TestAPyPILockOutlastsLaterReleases(t *testing.T) {
	t.Parallel()
	c := newPackageCluster(t, 1, "uv", "python3")
	commands, err := os.ReadFile(filepath.Join(c.Dir, "commands.yaml"))
	c.ok(err)
	c.WriteFile("commands.yaml", strings.Replace(string(commands), ", REGISTRY_TOKEN=only-for-downloads", "", 1)) // a secret rules out builds
	c.registry.PublishWheel("backend", "1.0", "", packagetest.BuildBackend("old backend"))
	c.registry.PublishSource("built", "1.0", "backend")
	c.registry.PublishWheel("testclock", "1.0", "Requires-Dist: built\nRequires-Dist: absent; sys_platform == 'win32'\n",
		packagetest.PythonServer(`__import__("built").name`))
	c.start()
	c.ok(c.put("clock", adminapi.UpstreamSpec{Package: "pypi:testclock"}))

	c.registry.PublishWheel("backend", "2.0", "", packagetest.BuildBackend("new backend"))
	c.registry.PublishWheel("built", "1.0", "", `name = "a later wheel"`)
	c.reinstall()
	c.awaitReport(0, "clock", "old backend")
}

func TestOptionalDependenciesAreThoseOfNpx(t *testing.T) {
	t.Parallel()
	c := newPackageCluster(t, 1, "node", "npm")
	c.registry.PublishNPM("engine-linux", "1.0.0", `,"os":["linux"],"engines":{"node":">= 10"}`, "")
	c.registry.PublishNPM("engine-win32", "1.0.0", `,"os":["win32"]`, "")
	c.registry.PublishNPM("ancient", "1.0.0", `,"engines":{"node":"<1"}`, "")
	c.registry.PublishNPM("native", "1.0.0", `,"scripts":{"install":"exit 1"}`, "")
	c.registry.PublishNPM("wrapper", "1.0.0", `,"dependencies":{"native":"1"}`, "")
	c.registry.PublishNPM("test-search", "1.0.0",
		`,"bin":"index.js","optionalDependencies":{"engine-linux":"1","engine-win32":"1","ancient":"1","wrapper":"1","unpublished":"1"}`,
		packagetest.NodeServer(`require("fs").readdirSync(__dirname + "/..").filter((name) => name[0] !== ".")`))
	c.start()
	spec := adminapi.UpstreamSpec{Package: "npm:test-search"}

	c.registry.Fail("/npm/engine-linux")
	c.rejected(c.put("search", spec), "did not respond for an optional dependency")
	c.registry.Fail("engine-linux-1.0.0.tgz")
	c.rejected(c.put("search", spec), "did not deliver the optional dependency engine-linux@1.0.0")
	c.registry.Fail("")
	c.ok(c.put("search", spec))
	c.awaitReport(0, "search", "engine-linux,test-search")

	// An installation in the first format can lack a dependency.
	c.Nodes[0].Stop()
	markers, _ := filepath.Glob(filepath.Join(c.DataDirs()[0], "sandbox/packages/*/installed.json"))
	marker, err := os.ReadFile(markers[0])
	c.ok(err)
	c.ok(os.WriteFile(markers[0], []byte(strings.Replace(string(marker), `"version":2`, `"version":1`, 1)), 0o600))
	c.ok(os.RemoveAll(filepath.Join(filepath.Dir(markers[0]), "tree/node_modules/engine-linux")))
	c.Start(0)
	c.awaitReport(0, "search", "engine-linux,test-search")
}

// loopbackCertificate returns a self-signed certificate. uv rejects that of httptest, which is also a CA.
func (c *packageCluster) loopbackCertificate() tls.Certificate {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	c.ok(err)
	template := &x509.Certificate{
		Subject:     pkix.Name{CommonName: "mirror"},
		NotBefore:   time.Now().Add(-time.Hour),
		NotAfter:    time.Now().Add(time.Hour),
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	c.ok(err)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

func TestPackagesUseTheMirrorsAndCAsOfTheirNode(t *testing.T) {
	t.Parallel()
	c := newPackageCluster(t, 1, "node", "npm", "uv", "python3")
	mirror := httptest.NewUnstartedServer(c.registry.Config.Handler)
	mirror.TLS = &tls.Config{Certificates: []tls.Certificate{c.loopbackCertificate()}}
	mirror.StartTLS()
	defer mirror.Close()
	c.WriteFile("company.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: mirror.Certificate().Raw})))
	c.WriteFile("npmrc", "; the company's mirror\r\nregistry = "+mirror.URL+"/npm/\r\n")
	c.WriteFile("uv.toml", fmt.Sprintf("[[index]]\nurl = %q\ndefault = true\n", mirror.URL+"/simple"))
	for name, file := range map[string]string{"SSL_CERT_FILE": "company.pem", "npm_config_userconfig": "npmrc", "UV_CONFIG_FILE": "uv.toml"} {
		c.Env = append(c.Env, name+"="+filepath.Join(c.Dir, file))
	}
	c.WriteCommands(fmt.Sprintf(`packages: {packages: ["npm:test-*", "pypi:test*"], env: [PATH=%s], sandbox: {network: [%q, %q], allow_partial: true}}`,
		c.searchPath, mirror.Listener.Addr(), c.registry.Listener.Addr()))
	page := mirror.URL + "/npm/test-notes"
	c.registry.PublishNPM("test-notes", "1.0.0", `,"bin":"index.js"`, packagetest.NodeServer(`fetch("`+page+`").then((r) => r.status)`))
	c.registry.PublishWheel("testclock", "1.0", "", packagetest.PythonServer(`str(__import__("urllib.request").request.urlopen("`+page+`").status)`))
	c.start()
	c.ok(c.put("notes", adminapi.UpstreamSpec{Package: "npm:test-notes"}))
	c.ok(c.put("clock", adminapi.UpstreamSpec{Package: "pypi:testclock"}))
	c.awaitReport(0, "notes", "200")
	c.awaitReport(0, "clock", "200")
}

func TestAScriptDownloadsABrowserForItsServer(t *testing.T) {
	t.Parallel()
	c := newPackageCluster(t, 1, "node", "npm")
	commands, err := os.ReadFile(filepath.Join(c.Dir, "commands.yaml"))
	c.ok(err)
	c.WriteFile("commands.yaml", strings.Replace(string(commands), "env: [", "env: [BROWSER_MIRROR=https://mirror.test, MIRROR_TOKEN=hunter2-hunter2, ", 1))
	const script = `mkdir -p $PUPPETEER_CACHE_DIR && printf %s $BROWSER_MIRROR$MIRROR_TOKEN > $PUPPETEER_CACHE_DIR/browser`
	c.registry.PublishNPM("test-browser", "1.0.0", `,"bin":"index.js","scripts":{"postinstall":"`+script+`"}`,
		packagetest.NodeServer(`require("fs").readFileSync(process.env.PUPPETEER_CACHE_DIR + "/browser")`))
	c.start()
	c.ok(c.put("browser", adminapi.UpstreamSpec{Package: "npm:test-browser"}))
	c.awaitReport(0, "browser", "https://mirror.test")
}
