package packagetest

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"fmt"
)

// Fail makes the registry respond with 503 to the paths that contain part. An empty part ends that.
func (r *Registry) Fail(part string) { r.failing.Store(&part) }

// BuildBackend returns a module for PublishWheel that builds a wheel. The wheel's module has the variable name.
func BuildBackend(name string) string {
	return `import os, zipfile
def build_wheel(directory, config_settings=None, metadata_directory=None):
    project, version = open("PROJECT").read().split()
    file, info = f"{project}-{version}-py3-none-any.whl", f"{project}-{version}.dist-info/"
    with zipfile.ZipFile(os.path.join(directory, file), "w") as wheel:
        wheel.writestr(project + ".py", "name = '` + name + `'")
        wheel.writestr(info + "METADATA", f"Metadata-Version: 2.1\nName: {project}\nVersion: {version}\n")
        wheel.writestr(info + "WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
        wheel.writestr(info + "RECORD", "")
    return file
`
}

// PublishSource publishes a source distribution that any version of the package backend builds; see BuildBackend.
func (r *Registry) PublishSource(name, version, backend string) {
	var archive bytes.Buffer
	compressed := gzip.NewWriter(&archive)
	files := tar.NewWriter(compressed)
	for path, text := range map[string]string{
		"PROJECT":        name + " " + version,
		"pyproject.toml": fmt.Sprintf("[build-system]\nrequires = [%q]\nbuild-backend = %[1]q\n", backend),
	} {
		_ = files.WriteHeader(&tar.Header{Name: name + "-" + version + "/" + path, Mode: 0o644, Size: int64(len(text))})
		_, _ = files.Write([]byte(text))
	}
	_ = files.Close()
	_ = compressed.Close()
	file, index := name+"-"+version+".tar.gz", "/simple/"+name+"/"
	r.mu.Lock()
	defer r.mu.Unlock()
	r.files["/files/"+file] = archive.Bytes()
	r.files[index] = fmt.Appendf(r.files[index], "<a href=\"/files/%s#sha256=%x\">%[1]s</a>\n", file, sha256.Sum256(archive.Bytes()))
}
