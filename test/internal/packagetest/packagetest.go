// Package packagetest serves npm and PyPI packages on loopback. Call [Start], and point npm_config_registry at
// URL/npm/ and UV_DEFAULT_INDEX at URL/simple.
package packagetest

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
)

// A Registry serves npm packages below /npm and wheels below /simple.
type Registry struct {
	*httptest.Server
	Down atomic.Bool // it has no packages

	failing atomic.Pointer[string] // see Fail

	mu       sync.Mutex
	files    map[string][]byte         // by path
	versions map[string]map[string]any // the manifests of npm packages, by name and version
}

// Start starts an empty registry, which ends with the test.
func Start(t interface{ Cleanup(func()) }) *Registry {
	r := &Registry{files: make(map[string][]byte), versions: make(map[string]map[string]any)}
	r.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		r.mu.Lock()
		file, ok := r.files[q.URL.Path]
		r.mu.Unlock()
		if part := r.failing.Load(); part != nil && *part != "" && strings.Contains(q.URL.Path, *part) {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		if !ok || r.Down.Load() {
			http.NotFound(w, q)
			return
		}
		if strings.HasPrefix(q.URL.Path, "/simple/") {
			w.Header().Set("Content-Type", "text/html")
		}
		_, _ = w.Write(file)
	}))
	t.Cleanup(r.Close)
	return r
}

// PublishNPM publishes the latest version of a package whose only file is index.js. fields is a part of its package.json.
func (r *Registry) PublishNPM(name, version, fields, source string) {
	manifest := fmt.Sprintf(`{"name":%q,"version":%q%s}`, name, version, fields)
	var archive bytes.Buffer
	compressed := gzip.NewWriter(&archive)
	files := tar.NewWriter(compressed)
	for path, text := range map[string]string{"package.json": manifest, "index.js": source} {
		_ = files.WriteHeader(&tar.Header{Name: "package/" + path, Mode: 0o755, Size: int64(len(text))})
		_, _ = files.Write([]byte(text))
	}
	files.Close()
	compressed.Close()

	var described map[string]any
	if err := json.Unmarshal([]byte(manifest), &described); err != nil {
		panic(err)
	}
	path, sum := fmt.Sprintf("/npm/%s/-/%[1]s-%s.tgz", name, version), sha512.Sum512(archive.Bytes())
	described["dist"] = map[string]string{"tarball": r.URL + path, "integrity": "sha512-" + base64.StdEncoding.EncodeToString(sum[:])}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.versions[name] == nil {
		r.versions[name] = make(map[string]any)
	}
	r.versions[name][version], r.files[path] = described, archive.Bytes()
	r.files["/npm/"+name], _ = json.Marshal(map[string]any{"name": name, "dist-tags": map[string]string{"latest": version}, "versions": r.versions[name]})
}

// PublishWheel publishes a module, and a program that calls its function main. metadata has further lines of METADATA.
func (r *Registry) PublishWheel(name, version, metadata, source string) {
	info := name + "-" + version + ".dist-info/"
	var archive bytes.Buffer
	files := zip.NewWriter(&archive)
	for path, text := range map[string]string{
		name + ".py":              source,
		info + "METADATA":         fmt.Sprintf("Metadata-Version: 2.1\nName: %s\nVersion: %s\n%s", name, version, metadata),
		info + "WHEEL":            "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
		info + "entry_points.txt": fmt.Sprintf("[console_scripts]\n%s = %[1]s:main\n", name),
		info + "RECORD":           name + ".py,,\n",
	} {
		w, _ := files.Create(path)
		_, _ = w.Write([]byte(text))
	}
	files.Close()
	file, index := name+"-"+version+"-py3-none-any.whl", "/simple/"+name+"/"
	r.mu.Lock()
	defer r.mu.Unlock()
	r.files["/files/"+file] = archive.Bytes()
	r.files[index] = fmt.Appendf(r.files[index], "<a href=\"/files/%s#sha256=%x\">%[1]s</a>\n", file, sha256.Sum256(archive.Bytes()))
}

// NodeServer returns a server whose tool report returns the value of a JavaScript expression.
func NodeServer(report string) string {
	return `#!/usr/bin/env node
const results = {
  initialize: () => ({protocolVersion: "2025-11-25", capabilities: {tools: {}}, serverInfo: {name: "test", version: "1"}}),
  "tools/list": () => ({tools: [{name: "report", inputSchema: {type: "object"}}]}),
  "tools/call": async () => ({content: [{type: "text", text: String(await (` + report + `))}]}),
};
if (require.main === module && !process.env.npm_lifecycle_event) require("readline").createInterface({input: process.stdin}).on("line", async (line) => {
  const {id, method} = JSON.parse(line);
  if (id !== undefined) console.log(JSON.stringify({jsonrpc: "2.0", id, result: await (results[method]?.() ?? {})}));
});
`
}

// PythonServer is like NodeServer, for a Python expression.
func PythonServer(report string) string {
	return `import json, os, shutil, sys
def main() -> None:
    for line in sys.stdin:
        request = json.loads(line)
        result = {
            "initialize": {"protocolVersion": "2025-11-25", "capabilities": {"tools": {}}, "serverInfo": {"name": "test", "version": "1"}},
            "tools/list": {"tools": [{"name": "report", "inputSchema": {"type": "object"}}]},
            "tools/call": {"content": [{"type": "text", "text": ` + report + `}]},
        }.get(request.get("method"), {})
        if "id" in request:
            print(json.dumps({"jsonrpc": "2.0", "id": request["id"], "result": result}), flush=True)
`
}
