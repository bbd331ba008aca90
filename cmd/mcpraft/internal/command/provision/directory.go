package provision

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"reflect"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/bundle"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/raftnode/peer"
)

// Paths in a directory. The CA's certificate and the kit's public half are at its top.
const (
	sharedFile = cli.SharedFile
	ignoreFile = ".gitignore"
	secretsDir = "secrets/"
	nodesDir   = secretsDir + "nodes/"
	caKeyFile  = secretsDir + "ca.key"
	kitFile    = secretsDir + "recovery.kit"
)

const ignored = "# Written by mcpraft init. Bundles contain the root key.\n/secrets/\n*.tar\n.*.tar.*\n*.secret\n"

const public, private os.FileMode = 0o644, 0o600

// A directory holds the files of one cluster on the operator's workstation.
type directory string

func (d directory) path(name string) string { return filepath.Join(string(d), name) }

func (d directory) has(name string) bool {
	_, err := os.Lstat(d.path(name))
	return err == nil
}

func (d directory) read(name string) ([]byte, error) {
	content, err := savedfile.Read(d.path(name), bundle.MaxFileBytes)
	if err != nil {
		return nil, d.unusable(name, err)
	}
	return content, nil
}

func (d directory) unusable(name string, err error) error {
	return fault.New(fault.Invalid, "cannot read %s: %v", name, err).
		WithHint("put the cluster's file at %s, for example from your vault; init does not generate it again", d.path(name))
}

func (d directory) write(name string, content []byte, mode os.FileMode) error {
	err := durable.MkdirAll(durable.OS, filepath.Dir(d.path(name)), 0o700)
	if err == nil {
		err = cli.WritePrivate(d.path(name), content)
	}
	if err != nil {
		return fault.New(fault.Invalid, "cannot write %s: %v", d.path(name), err).WithHint("use a directory that you can write to")
	}
	return os.Chmod(d.path(name), mode)
}

// create validates the settings, and then writes the secrets and shared.yaml. It writes shared.yaml
// last: secrets are generated only while that file is missing, so an interrupted run resumes, and a
// checkout without its secrets never gets new ones.
func (d directory) create(ctx context.Context, a *cli.App, s *settings, scimIssuer string) error {
	name, err := d.checkNew()
	if err != nil {
		return err
	}
	text, err := s.render(name)
	if err != nil {
		return err
	}
	if _, err := parseCluster(text); err != nil {
		return err
	}
	if scimIssuer != "" && (scimIssuer != firstIssuer || s.Issuer == "") {
		return fault.New(fault.Invalid, "invalid --scim %.80q: a new cluster needs --issuer, which gets the name %s", scimIssuer, firstIssuer).
			WithHint("use --issuer URL --scim %s", firstIssuer)
	}
	secrets, err := s.readSecrets(a)
	if err != nil {
		return err
	}
	if _, _, err := d.findContext(a, name); err != nil {
		return err
	}
	if s.Backup == "" {
		return fault.New(fault.Invalid, "cannot create a cluster without --backup").
			WithHint("give s3://BUCKET, or a directory that all nodes mount, as in --backup /mnt/backups; to run without backups, add --backup none")
	}
	if s.askPrivate && a.Ask(ctx, "Do any of your MCP servers have private addresses, such as 10.0.0.5?") {
		s.AllowPrivate = true
		text, err = s.render(name)
	}
	if err := errors.Join(err, ctx.Err()); err != nil {
		return err
	}
	if err := d.write(ignoreFile, []byte(ignored), public); err != nil {
		return err
	}
	for name, secret := range secrets {
		if err := d.write(secretsDir+name, secret, private); err != nil {
			return err
		}
	}
	if err := d.generateSecrets(name); err != nil {
		return err
	}
	return d.write(sharedFile, text, public)
}

// checkNew returns the name of a new cluster, unless d has files that init would overwrite.
func (d directory) checkNew() (string, error) {
	abs, err := filepath.Abs(string(d))
	if err != nil {
		return "", err
	}
	name := filepath.Base(abs)
	if record.ValidNode(name) != nil {
		return "", fault.New(fault.Invalid, "invalid cluster name %q: must consist of a-z, 0-9 and -", name).WithHint("name the directory after the cluster, as in mcpraft init prod")
	}
	if own, _ := d.read(ignoreFile); string(own) == ignored {
		return name, nil
	}
	for _, file := range append([]string{ignoreFile, secretsDir, bundle.CACert, bundle.Kit}, proxyFiles...) {
		if d.has(file) {
			return "", fault.New(fault.Conflict, "cannot create a cluster in %s: %s already exists", d, file).WithHint("name a new directory")
		}
	}
	return name, nil
}

// generateSecrets creates the secrets that do not exist. The public half of a pair is written last and
// shows that the pair exists, because the secret half may be in a vault.
func (d directory) generateSecrets(cluster string) error {
	ca, caErr := peer.MakeCA(cluster)
	key, keyErr := seal.NewKey()
	kit, kitErr := seal.NewKit()
	if err := errors.Join(caErr, keyErr, kitErr); err != nil {
		return err
	}
	kitText, err := kit.Format("")
	writeUnless := func(existing, name string, content []byte, mode os.FileMode) {
		if err == nil && !d.has(existing) {
			err = d.write(name, content, mode)
		}
	}
	writeUnless(bundle.CACert, caKeyFile, ca.Pair().Key, private)
	writeUnless(bundle.CACert, bundle.CACert, ca.Pair().Cert, public)
	writeUnless(bundle.Kit, kitFile, kitText, private)
	writeUnless(bundle.Kit, bundle.Kit, kit.Public().Format(), public)
	writeUnless(secretsDir+bundle.Keys, secretsDir+bundle.Keys, seal.FormatKeys(key), private)
	writeUnless(secretsDir+bundle.Token, secretsDir+bundle.Token, newToken(), private)
	return err
}

// checkRepeated accepts the flags of the first run only if they describe the existing files.
func (d directory) checkRepeated(a *cli.App, c *cluster, s *settings) error {
	cli.SetIf(&s.AllowPrivate, c.config.Upstreams.AllowPrivate, s.askPrivate)
	text, _ := s.render(c.config.Cluster.Name) // invalid flags also differ
	want, err := s.readSecrets(a)
	if err != nil {
		return err
	}
	differs := func(name string) error {
		return fault.New(fault.Conflict, "cannot apply the flags: %s already exists with other contents", d.path(name)).
			WithHint("edit that file, and run: mcpraft init %s", shell.Quote(string(d)))
	}
	first, err := parseCluster(text)
	if err == nil && c.scimFile(firstIssuer) != "" { // --scim edits the rendered text, in the first run or in a later run
		first, err = first.withSCIM(firstIssuer)
	}
	if err == nil { // so does --packages
		first, err = first.withPackages(c.config.Upstreams.Commands[runnerName].Packages)
	}
	if err != nil || !reflect.DeepEqual(first.config, c.config) { // another release can have written other text
		return differs(sharedFile)
	}
	for name, secret := range want {
		if stored, err := d.read(secretsDir + name); err == nil && !bytes.Equal(stored, secret) {
			return differs(secretsDir + name)
		}
	}
	return nil
}
