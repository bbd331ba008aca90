package packages

import (
	"cmp"
	"encoding/pem"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/savedfile"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
)

// caVariables name a file of CAs for the programs that have their own list, or that would not find the node's.
var caVariables = []string{
	"SSL_CERT_FILE", "NODE_EXTRA_CA_CERTS", "npm_config_cafile", "REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE", "AWS_CA_BUNDLE",
	"GIT_SSL_CAINFO", "GRPC_DEFAULT_SSL_ROOTS_FILE_PATH", "HTTPLIB2_CA_CERTS",
}

// inlinePEM restores the lines of a certificate that an npmrc file has in a string.
var inlinePEM = strings.NewReplacer(`\n`, "\n", `"`, "\n")

// caBundle returns the CAs that the node trusts and those in the extra paths, as PEM. It returns nil if the node's CAs are
// not in files, as on macOS, because the bundle would then replace a program's own list with a part of it.
func caBundle(extra []string) []byte {
	b := bundle{seen: make(map[string]bool)}
	b.add(cmp.Or(os.Getenv("SSL_CERT_FILE"), firstExisting(systemCAFiles)))
	dirs := systemCADirs
	if list := os.Getenv("SSL_CERT_DIR"); list != "" {
		dirs = filepath.SplitList(list)
	}
	for _, dir := range dirs {
		b.add(dir)
	}
	if b.text == nil {
		return nil
	}
	for _, path := range extra {
		b.add(path)
	}
	return b.text
}

// extraCAFiles returns the files and directories of CAs that the variables of the node and of runner name.
func extraCAFiles(runner *process.Command) (paths []string) {
	for _, name := range caVariables {
		if path := os.Getenv(name); path != "" {
			paths = append(paths, path)
		}
	}
	for _, variable := range runner.Env {
		name, value, _ := strings.Cut(variable, "=")
		isName := func(known string) bool { return strings.EqualFold(known, name) }
		if name == "SSL_CERT_DIR" || slices.ContainsFunc(caVariables, isName) {
			paths = append(paths, filepath.SplitList(value)...)
		}
	}
	return paths
}

func firstExisting(paths []string) string {
	for _, path := range paths {
		if _, err := os.Stat(path); err == nil {
			return path
		}
	}
	return ""
}

// A bundle collects certificates without duplicates. It copies nothing else from a file, which can also have a key.
type bundle struct {
	text []byte
	seen map[string]bool
}

// add adds the certificates of a file, or of the files in a directory. Like crypto/x509, it ignores what it cannot read.
func (b *bundle) add(path string) {
	entries, err := os.ReadDir(path)
	if err != nil {
		b.addFile(path)
	}
	for _, entry := range entries {
		b.addFile(filepath.Join(path, entry.Name()))
	}
}

func (b *bundle) addFile(path string) {
	text, _ := savedfile.Read(path, savedfile.MaxPEMBytes)
	text = []byte(inlinePEM.Replace(string(text)))
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" && !b.seen[string(block.Bytes)] {
			b.seen[string(block.Bytes)] = true
			b.text = append(b.text, pem.EncodeToMemory(&pem.Block{Type: block.Type, Bytes: block.Bytes})...)
		}
	}
}
