// Package bundle reads, writes and installs the archive that holds one node's configuration,
// certificates and secrets (docs/format/bundle.md). Call Files.Encode to create a bundle, and Install
// on the node.
package bundle

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// Dir is the directory in which a node has the files of its bundle.
const Dir = "/etc/mcpraft"

// Names of the files in a bundle.
const (
	Config   = "mcpraft.yaml"
	CACert   = "ca.crt"
	NodeCert = "node.crt"
	NodeKey  = "node.key"
	Keys     = "keys"
	Token    = "token"
	Kit      = "recovery.pub"
)

// MaxFileBytes limits each file in a bundle.
const MaxFileBytes = 1 << 20

const (
	maxFiles     = 64
	maxBytes     = (maxFiles + 2) * MaxFileBytes // including the manifest and the tar headers
	manifestName = "mcpraft-bundle"
	versionLine  = "mcpraft bundle 1\n"
)

var (
	extraName = regexp.MustCompile(`^[A-Za-z0-9][\w.-]{0,62}\.(secret|pem)$`)
	reference = regexp.MustCompile(Dir + `/[\w./-]+`)
)

// Files holds the contents of a bundle by name.
type Files map[string][]byte

// LoginKey is the name that init gives the private key for sign-in. A node reads it on each use.
const LoginKey = "corp.login.pem"

// Allows reports whether a bundle can contain a file with the given name.
func Allows(name string) bool {
	return slices.Contains([]string{Config, CACert, NodeCert, NodeKey, Keys, Token, Kit}, name) || extraName.MatchString(name)
}

// References returns the paths below Dir that a configuration mentions, relative to Dir.
func References(config []byte) (names []string) {
	for _, path := range reference.FindAll(config, -1) {
		names = append(names, strings.TrimPrefix(string(path), Dir+"/"))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (f Files) names() []string { return slices.Sorted(maps.Keys(f)) }

func (f Files) manifest() []byte {
	text := []byte(versionLine)
	for _, name := range f.names() {
		text = append(text, f.manifestLine(name)...)
	}
	return text
}

func (f Files) manifestLine(name string) string {
	return fmt.Sprintf("%x  %s\n", sha256.Sum256(f[name]), name)
}

// Encode returns the bundle. The same files always produce the same bytes.
func (f Files) Encode() ([]byte, error) {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	add := func(name string, content []byte) error {
		if err := w.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: int64(len(content)), Format: tar.FormatUSTAR}); err != nil {
			return err
		}
		_, err := w.Write(content)
		return err
	}
	err := add(manifestName, f.manifest())
	for _, name := range f.names() {
		err = errors.Join(err, add(name, f[name]))
	}
	if err = errors.Join(err, w.Close()); err == nil {
		_, err = decode(bytes.NewReader(out.Bytes())) // applies the reader's limits
	}
	if err != nil {
		return nil, fault.New(fault.Invalid, "cannot create a bundle: %v", err)
	}
	return out.Bytes(), nil
}

// Decode reads a bundle and verifies that it is complete.
func Decode(r io.Reader) (Files, error) {
	files, err := decode(r)
	if err != nil && fault.Of(err) != fault.Unsupported {
		return nil, fault.New(fault.Invalid, "invalid bundle: %v", err).
			WithHint("run mcpraft init DIRECTORY again, and pass DIRECTORY/NODE.tar unchanged; do not use ssh -t, which alters standard input")
	}
	return files, err
}

func decode(r io.Reader) (Files, error) {
	archive := tar.NewReader(io.LimitReader(r, maxBytes))
	name, manifest, err := readEntry(archive)
	switch {
	case err != nil || name != manifestName:
		return nil, errors.New("must be a tar archive that starts with the file " + manifestName)
	case !bytes.HasPrefix(manifest, []byte(versionLine)):
		version, _, _ := bytes.Cut(manifest, []byte("\n"))
		return nil, fault.New(fault.Unsupported, "cannot read the bundle: unknown format %.40q", version).
			WithHint("install the release of mcpraft that created the bundle")
	}
	files := make(Files)
	for {
		name, content, err := readEntry(archive)
		switch {
		case errors.Is(err, io.EOF):
			if files[Config] == nil || !bytes.Equal(manifest, files.manifest()) {
				return nil, errors.New("a file is missing or was changed")
			}
			return files, nil
		case err != nil:
			return nil, err
		case !Allows(name) || files[name] != nil:
			return nil, fmt.Errorf("unexpected file %.100q", name)
		case len(files) == maxFiles:
			return nil, fmt.Errorf("must have at most %d files", maxFiles)
		}
		files[name] = content
	}
}

func readEntry(archive *tar.Reader) (name string, content []byte, err error) {
	h, err := archive.Next()
	if err != nil {
		return "", nil, err
	}
	if h.Typeflag != tar.TypeReg || h.Size > MaxFileBytes {
		return "", nil, fmt.Errorf("%.100q must be a regular file of at most 1 MiB", h.Name)
	}
	content, err = io.ReadAll(archive)
	return h.Name, content, err
}
