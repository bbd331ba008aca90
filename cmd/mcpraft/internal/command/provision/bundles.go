package provision

import (
	"cmp"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/bundle"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
)

// A writtenBundle describes one node's bundle.
type writtenBundle struct {
	Node    string    `json:"node"`
	Host    string    `json:"host"`
	Bundle  string    `json:"bundle"`
	Expires time.Time `json:"certificate_expires"`
}

func (n node) bundleFile() string { return n.Name + ".tar" }

func (d directory) writeBundles(a *cli.App, c *cluster) (written []writtenBundle, err error) {
	for _, name := range bundle.References(c.root.AppendJSON(nil)) {
		if !bundle.Allows(name) {
			a.Note("%s/%s must exist on every node; bundles include only files named *.secret or *.pem, from %s", bundle.Dir, name, d.path(secretsDir))
		}
	}
	for _, n := range c.nodes {
		content, err := d.bundleOf(c, n, nil)
		if err != nil {
			return nil, err
		}
		if err := d.write(n.bundleFile(), content, private); err != nil {
			return nil, err
		}
		cert := d.certificate(n)
		if cert == nil {
			return nil, d.unusable(n.certFile(), errors.New("it changed while init was running"))
		}
		written = append(written, writtenBundle{n.Name, n.Host, d.path(n.bundleFile()), cert.NotAfter})
	}
	return written, d.removeFormerNodes(c)
}

// checkBundles returns the error that would prevent the bundles of c, once init has written the
// certificates, the given secrets and, if replacesToken is set, the token.
func (d directory) checkBundles(c *cluster, secrets map[string][]byte, replacesToken bool) error {
	placeholder := []byte("pending")
	for _, n := range c.nodes {
		pending := bundle.Files{bundle.NodeCert: placeholder, bundle.NodeKey: placeholder}
		if maps.Copy(pending, secrets); replacesToken {
			pending[bundle.Token] = placeholder
		}
		if _, err := d.bundleOf(c, n, pending); err != nil {
			return err
		}
	}
	return nil
}

// bundleOf returns a bundle with the configuration of n and the files that it names. The format has
// no name for the CA's key or the kit's secret half. Files in pending are not read from d.
func (d directory) bundleOf(c *cluster, n node, pending bundle.Files) ([]byte, error) {
	text, err := c.configOf(n)
	if err != nil {
		return nil, err
	}
	files := bundle.Files{bundle.Config: text}
	sources := map[string]string{bundle.CACert: bundle.CACert, bundle.Kit: bundle.Kit, bundle.NodeCert: n.certFile(), bundle.NodeKey: n.keyFile()}
	for _, name := range bundle.References(text) {
		if content, ok := pending[name]; ok {
			files[name] = content
		} else if bundle.Allows(name) && name != bundle.Config {
			source := cmp.Or(sources[name], secretsDir+name)
			if files[name], err = d.read(source); err != nil {
				return nil, err
			}
			if filepath.Ext(name) != ".secret" && savedfile.Trim(string(files[name])) == "" {
				return nil, d.unusable(source, errors.New("the file is empty"))
			}
		}
	}
	return files.Encode()
}

// removeFormerNodes deletes the bundles and certificates of nodes that are no longer listed.
func (d directory) removeFormerNodes(c *cluster) error {
	entries, err := os.ReadDir(d.path(nodesDir))
	for _, e := range entries {
		if name, ok := strings.CutSuffix(e.Name(), ".crt"); ok && !c.hasNode(name) {
			n := node{Name: name}
			err = errors.Join(err, os.RemoveAll(d.path(n.bundleFile())), os.RemoveAll(d.path(n.keyFile())), os.Remove(d.path(n.certFile())))
		}
	}
	return err
}
