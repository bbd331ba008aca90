package e2e

import (
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/packagetest"
)

// setSandbox replaces the network of the runner with further settings.
func (c *packageCluster) setSandbox(settings string) {
	commands, err := os.ReadFile(filepath.Join(c.Dir, "commands.yaml"))
	c.ok(err)
	c.WriteFile("commands.yaml", strings.Replace(string(commands), `network: ["*"]`, settings, 1))
}

const nodeClients = `
const http = require("http"), https = require("https"), http2 = require("http2"), net = require("net");
const [plain, secure, denied] = process.argv.slice(2).map((address) => new URL(address));
const text = async (stream) => (await stream.toArray()).join("");
const get = (module, url, options) => new Promise((resolve, reject) => module.get(url, options, (r) => resolve(text(r))).on("error", reject));
const fetcher = "fetch(" + JSON.stringify(secure) + ").then((r) => r.text()).then((text) => process.stdout.write(text))";
class OwnAgent extends http.Agent { createConnection(options) { return net.connect(options.port, options.host); } }
const clients = {
  fetch: async () => (await fetch(secure)).text(),
  agent: () => get(https, secure, {agent: new https.Agent({keepAlive: true})}),
  subclass: () => get(http, plain, {agent: new OwnAgent()}),
  http2: () => text(http2.connect(secure).request().end()),
  socket: async () => (await text(net.connect(plain.port, plain.hostname).end("GET / HTTP/1.0\r\n\r\n"))).split("\n").pop(),
  proxied: () => get(http, process.env.HTTP_PROXY, {path: plain.href}),
  unproxied: async () => process.env.no_proxy === "*" ? "ok" : "a client such as axios would use the proxy",
  child: async () => String(require("child_process").execFileSync(process.execPath, ["-e", fetcher], {env: {NODE_OPTIONS: "--no-warnings"}})),
  shell: async () => (await require("util").promisify(require("child_process").exec)('test "$no_proxy" != "*" && test "$HTTPS_PROXY" && printf ok')).stdout,
  rename: async () => {
    const fs = require("fs"), temp = require("os").tmpdir() + "/notes", saved = process.env.HOME + "/notes";
    for (const rename of [fs.renameSync, fs.promises.rename, require("util").promisify(fs.rename)]) {
      fs.writeFileSync(temp, "ok");
      await rename(temp, saved);
    }
    fs.writeFileSync(temp, "");
    const open = fs.openSync(temp, "w");
    await fs.promises.rename(temp, saved).catch(() => fs.rmSync(temp));
    fs.writeSync(open, "ok"); // either the rename has failed, or this write reaches the file
    return fs.existsSync(temp) ? "the source remains" : fs.readFileSync(saved, "utf8");
  },
  filter: () => get(http, "http://filtered.test", {lookup: (host, options, done) => done(new Error("ok"))}).catch((e) => e.message),
  denied: () => get(http, denied, {agent: false}).catch((e) => e.message.includes("sandbox.network") ? "ok" : e.message),
  own: () => new Promise((resolve) => {
    const server = http.createServer((q, r) => r.end("ok")).on("error", () => resolve("ok")); // without a namespace
    server.listen(0, "127.0.0.1", () => resolve(fetch("http://127.0.0.1:" + server.address().port).then((r) => r.text())));
  }),
};
async function failures() {
  const failed = [];
  for (const name in clients) {
    const result = await clients[name]().catch((e) => e.message + " " + e.cause);
    if (result !== "ok") failed.push(name + ": " + result);
  }
  return "failed: " + failed;
}
`

const pythonClients = `
import asyncio, contextlib, http.client, pathlib, socket, tempfile, urllib.parse
def failures():
    plain, secure, denied = (urllib.parse.urlsplit(address) for address in sys.argv[1:])
    def get(connection):
        connection.request("GET", "/")
        return connection.getresponse().read().decode()
    async def stream():
        reader, writer = await asyncio.open_connection(secure.hostname, secure.port, ssl=True)
        writer.write(b"GET / HTTP/1.0\r\n\r\n")
        return (await reader.read()).decode().split()[-1]
    def refused(connect):
        try:
            connect()
        except OSError as error:
            return "ok" if "sandbox.network" in str(error) else str(error)
    def save():
        (temp := pathlib.Path(tempfile.gettempdir(), "notes")).write_text("ok")
        saved = temp.replace(pathlib.Path.home() / "notes")
        with temp.open("w") as file, contextlib.suppress(OSError):
            file.write("ok")  # either the rename fails, or this write reaches the file
            temp.replace(saved)
        return saved.read_text()
    results = {
        "rename": save(),
        "http": get(http.client.HTTPConnection(plain.netloc)),
        "https": get(http.client.HTTPSConnection(secure.netloc)),
        "asyncio": asyncio.run(stream()),
        "denied": refused(lambda: socket.create_connection((denied.hostname, denied.port))),
        "name": refused(lambda: socket.create_connection(("unlisted.invalid", 443))),
    }
    return "failed: " + ",".join(f"{name}: {result}" for name, result in results.items() if result != "ok")
`

func TestPackagesReachTheirHostsWithAnyClient(t *testing.T) {
	t.Parallel()
	c := newPackageCluster(t, 1, "node", "npm", "uv", "python3")
	ok := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "ok") })
	plain, secure, denied := httptest.NewServer(ok), httptest.NewUnstartedServer(ok), httptest.NewServer(ok)
	secure.EnableHTTP2 = true
	secure.StartTLS()
	for _, server := range []*httptest.Server{plain, secure, denied} {
		t.Cleanup(server.Close)
	}
	c.WriteFile("ca.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secure.Certificate().Raw})))
	c.Env = append(c.Env, "SSL_CERT_FILE="+filepath.Join(c.Dir, "ca.pem"))
	named := strings.Replace(plain.URL, "127.0.0.1", "localhost", 1)
	c.setSandbox(fmt.Sprintf("network: [%q, %q]", strings.TrimPrefix(named, "http://"), secure.Listener.Addr()))
	c.registry.PublishNPM("test-clients", "1.0.0", `,"bin":"index.js"`, packagetest.NodeServer("failures()")+nodeClients)
	c.registry.PublishWheel("testclients", "1.0", "", strings.Replace(packagetest.PythonServer("failures() if request.get('method') == 'tools/call' else ''"), "\n", pythonClients, 1))
	c.start()

	for alias, name := range map[string]string{"node": "npm:test-clients", "python": "pypi:testclients"} {
		c.ok(c.put(alias, adminapi.UpstreamSpec{Package: name, Args: []string{named, secure.URL, denied.URL}}))
		c.awaitReport(0, alias, "failed: ")
		clustertest.Eventually(t, "the log names the denied host", func() bool {
			return strings.Contains(c.Must("upstreams", "logs", alias), "denied a connection to "+denied.Listener.Addr().String())
		})
	}
}

func TestATrialAdvisesOnlyWhatItsRunnerAccepts(t *testing.T) {
	t.Parallel()
	c := newPackageCluster(t, 1, "node", "npm")
	if confine.Detect().ABI < 4 {
		t.Skip("sandbox.ports needs Landlock ABI 4")
	}
	granted, docs, keys := t.TempDir(), t.TempDir(), t.TempDir()
	c.setSandbox(fmt.Sprintf(`network: ["*"], ports: [5432], read: [%s]`, granted))
	for name, start := range map[string]string{
		"test-files":  "",
		"test-logs":   `require("fs").mkdirSync(__dirname + "/logs")`,
		"test-listen": `require("net").createServer().listen(0, "127.0.0.1")`,
	} {
		c.registry.PublishNPM(name, "1.0.0", `,"bin":"index.js"`, packagetest.NodeServer("1")+start)
	}
	c.start()

	lacks := func(output string, texts ...string) {
		t.Helper()
		for _, text := range texts {
			if strings.Contains(output, text) {
				t.Errorf("the output has %q:\n%s", text, output)
			}
		}
	}
	line := fmt.Sprintf("upstreams add files --env KEYS=%s -- npx -y test-files %s --docs=%s ${HOME}/notes /api/v1 %s", keys, granted, docs, c.DataDirs()[0])
	output := c.Says(0, line,
		"warning: upstream files: the sandbox denies "+docs+"; add it to the runner's sandbox.read",
		"the sandbox denies the path in the variable KEYS", "no setting can grant it")
	lacks(output, keys, "denies "+granted, "/api/v1")

	plan, err := c.apply(fmt.Sprintf(`upstream declared {"package":"npm:test-files@1.0.0","args":[%q]}`, docs))
	if err != nil || !strings.Contains(strings.Join(plan.Warnings, "\n"), "the sandbox denies "+docs) {
		t.Errorf("apply has the warnings %q: %v", plan.Warnings, err)
	}

	err = c.put("logs", adminapi.UpstreamSpec{Package: "npm:test-logs"})
	c.rejected(err, "cannot write into its installation", "fixed command")
	lacks(err.Error(), "sandbox.write")
	err = c.put("listen", adminapi.UpstreamSpec{Package: "npm:test-listen"})
	c.rejected(err, "use a runner without sandbox.ports")
	lacks(err.Error(), "list the host")
}
