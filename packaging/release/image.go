package main

import (
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

const (
	imageName = "ghcr.io/mcpraft/mcpraft"
	imageUser = 65532 // the conventional non-root UID of images without a shell
	mediaType = "application/vnd.oci.image."
)

type object = map[string]any

// image writes the image that has only the binary.
func (r *release) image() error {
	return r.writeImage("image.tar", r.version, r.platforms, func(platform, files) ([][]byte, error) { return nil, nil })
}

// writeImage writes one archive for all Linux architectures. It is an OCI layout plus the
// manifest.json that older versions of docker load require. base returns the layers below root, as
// tar files, and removes from root the files that they provide.
func (r *release) writeImage(name, tag string, platforms []platform, base func(p platform, root files) ([][]byte, error)) error {
	layout := files{"oci-layout": {content: []byte(`{"imageLayoutVersion":"1.0.0"}`)}}
	var manifests, forDocker []object
	reference := imageName + ":" + tag
	for _, p := range platforms {
		if p.os != "linux" {
			continue
		}
		root, err := r.imageRoot(p)
		if err != nil {
			return err
		}
		below, err := base(p, root)
		if err != nil {
			return err
		}
		top, err := root.withFolders().tar(r.time)
		if err != nil {
			return err
		}
		var layers []object
		var names, digests []string
		for _, plain := range append(below, top) {
			layer := layout.blob("layer.v1.tar+gzip", gzipped(plain, gzip.DefaultCompression))
			layers, names, digests = append(layers, layer), append(names, blobName(layer)), append(digests, digest(plain))
		}
		config := layout.blob("config.v1+json", encode(r.imageConfig(p, digests)))
		manifest := layout.blob("manifest.v1+json", encode(object{"schemaVersion": 2, "mediaType": mediaType + "manifest.v1+json", "config": config, "layers": layers}))
		manifest["platform"] = object{"os": p.os, "architecture": p.arch}
		tags := []string{reference + "-" + p.arch}
		if len(manifests) == 0 {
			tags = append(tags, reference)
		}
		manifests = append(manifests, manifest)
		forDocker = append(forDocker, object{"Config": blobName(config), "Layers": names, "RepoTags": tags})
	}
	if len(manifests) == 0 {
		return nil
	}
	all := layout.blob("index.v1+json", index(manifests...))
	all["annotations"] = object{"org.opencontainers.image.ref.name": reference, "io.containerd.image.name": reference}
	layout["index.json"], layout["manifest.json"] = file{content: index(all)}, file{content: encode(forDocker)}
	archive, err := layout.withFolders().tar(r.time)
	if err != nil {
		return err
	}
	return r.write(r.name(name), archive)
}

func (r *release) imageRoot(p platform) (files, error) {
	notices, err := r.notices(p)
	root := files{
		"etc/passwd":                        {content: fmt.Appendf(nil, "mcpraft:x:%d:%[1]d::/var/cache/mcpraft:/sbin/nologin\n", imageUser)},
		"etc/group":                         {content: fmt.Appendf(nil, "mcpraft:x:%d:\n", imageUser)},
		"etc/ssl/certs/ca-certificates.crt": {content: authorities()},
		"tmp/":                              {mode: 0o1777},
		"usr/share/doc/mcpraft/NOTICES":     {content: notices},
		"var/cache/mcpraft/":                {mode: 0o770, owner: imageUser},
		"var/lib/mcpraft/":                  {mode: 0o770, owner: imageUser},
	}
	return root, errors.Join(err,
		root.add("usr/bin/mcpraft", r.program(p, "mcpraft"), 0o755),
		root.add("usr/share/doc/mcpraft/LICENSE", filepath.Join(r.source, "LICENSE"), 0),
		root.add("etc/mcpraft/mcpraft.yaml", filepath.Join(r.source, "packaging", "image", "mcpraft.yaml"), 0))
}

// authorities returns Mozilla's root certificates in PEM, at the version in go.mod. It omits roots
// with trust constraints, which a PEM file cannot express.
func authorities() (text []byte) {
	for root := range bundle.Roots() {
		if root.Constraint == nil {
			text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return text
}

// imageConfig returns the image configuration. A test checks that it matches the Dockerfile.
func (r *release) imageConfig(p platform, layers []string) object {
	return object{
		"created": r.time, "os": p.os, "architecture": p.arch,
		"rootfs":  object{"type": "layers", "diff_ids": layers},
		"history": slices.Repeat([]object{{"created": r.time, "created_by": "make dist"}}, len(layers)),
		"config": object{
			"User":         fmt.Sprintf("%d:%[1]d", imageUser),
			"Env":          []string{"PATH=/usr/local/bin:/usr/bin", "HOME=/var/cache/mcpraft", "MCPRAFT_TOKEN_FILE=/var/lib/mcpraft/token"},
			"Volumes":      object{"/var/lib/mcpraft": object{}},
			"ExposedPorts": object{"7440/tcp": object{}, "7441/tcp": object{}, "7442/tcp": object{}},
			"Entrypoint":   []string{"/usr/bin/mcpraft"},
			"Cmd":          []string{"server", "--config", "/etc/mcpraft/mcpraft.yaml"},
			"Labels": object{
				"org.opencontainers.image.source":   "https://" + module,
				"org.opencontainers.image.version":  r.version,
				"org.opencontainers.image.revision": r.commit,
				"org.opencontainers.image.licenses": "Apache-2.0",
			},
		},
	}
}

// blob adds content to an OCI layout and returns its descriptor.
func (f files) blob(kind string, content []byte) object {
	descriptor := object{"mediaType": mediaType + kind, "digest": digest(content), "size": len(content)}
	f[blobName(descriptor)] = file{content: content}
	return descriptor
}

func blobName(descriptor object) string {
	return "blobs/" + strings.Replace(descriptor["digest"].(string), ":", "/", 1)
}

func digest(content []byte) string { return fmt.Sprintf("sha256:%x", sha256.Sum256(content)) }

func index(manifests ...object) []byte {
	return encode(object{"schemaVersion": 2, "mediaType": mediaType + "index.v1+json", "manifests": manifests})
}

// encode returns value as JSON with sorted object keys.
func encode(value any) []byte {
	text, err := json.Marshal(value)
	if err != nil {
		panic(err) // all values are built here and always encode
	}
	return text
}
