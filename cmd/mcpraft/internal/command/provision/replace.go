package provision

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"slices"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/bundle"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/raftnode/peer"
)

// The stages of a CA replacement. Nodes at adjacent stages accept each other's certificates. Each stage
// changes one file, so an interrupted run can be repeated.
const (
	stageStart  = "start"  // ca.crt has both CAs
	stageSwitch = "switch" // ca.key belongs to the new CA
	stageFinish = "finish" // ca.crt lacks the old CA
)

var stages = []string{stageStart, stageSwitch, stageFinish}

// The CAs of the latest replacement, without the extensions .crt and .key. They remain after the last
// stage, so that an administrator who has skipped an installation can go back.
const (
	oldCAFile = secretsDir + "ca-replacement/old"
	newCAFile = secretsDir + "ca-replacement/new"
)

func newToken() []byte { return []byte(rand.Text() + rand.Text() + "\n") }

// replaceToken writes a new bootstrap token. It first checks that all bundles can be written, because
// the old token is of use until they are installed.
func (d directory) replaceToken(a *cli.App, c *cluster) error {
	if file := c.config.Auth.BootstrapTokenFile; file != bundle.Dir+"/"+bundle.Token {
		return fault.New(fault.Invalid, "cannot replace the bootstrap token: auth.bootstrap_token_file is %q, which init does not generate", file).
			WithHint("set it to %s/%s in %s", bundle.Dir, bundle.Token, d.path(sharedFile))
	}
	if _, token := d.credentials(); token == "" { // the token is lost, so nothing depends on it
		if err := d.write(secretsDir+bundle.Token, newToken(), private); err != nil {
			return err
		}
	}
	for _, n := range c.nodes {
		if _, err := d.bundleOf(c, n, nil); err != nil {
			return err
		}
	}
	if _, err := d.saveContext(a, c); err != nil { // a moved directory's context is recognized by the old token
		return err
	}
	return d.write(secretsDir+bundle.Token, newToken(), private)
}

// stage returns the stage of the latest CA replacement, or "" if there is none.
func (d directory) stage() string {
	trusted := d.certificates(bundle.CACert)
	isTrusted := func(file string) bool {
		ca := d.certificates(file + ".crt")
		return len(ca) == 1 && slices.ContainsFunc(trusted, ca[0].Equal)
	}
	key, _ := d.read(caKeyFile)
	switch newKey, _ := d.read(newCAFile + ".key"); {
	case !isTrusted(newCAFile):
		return ""
	case !isTrusted(oldCAFile):
		return stageFinish
	case bytes.Equal(key, newKey):
		return stageSwitch
	}
	return stageStart
}

// replaceCA moves to a stage from that stage or an adjacent stage. After the last stage, the first
// stage starts another replacement.
func (d directory) replaceCA(cluster, to string) error {
	current, err := d.loadCA(cluster)
	if err != nil {
		return err
	}
	switch from := d.stage(); {
	case from == to:
		return nil
	case to == stageStart && from != stageSwitch:
		return d.startReplacement(current)
	case from == "" || from == stageStart && to == stageFinish:
		next := stages[slices.Index(stages, from)+1]
		return fault.New(fault.Precondition, "cannot run stage %s of the CA replacement before stage %s", to, next).
			WithHint("run mcpraft init %s --replace-ca %s, and install the bundles", shell.Quote(string(d)), next)
	case to == stageStart:
		return d.copyKey(oldCAFile)
	case from == stageStart:
		return d.copyKey(newCAFile)
	default:
		return d.setTrusted(oldCAFile, to == stageSwitch)
	}
}

func (d directory) startReplacement(current *peer.CA) error {
	next, err := peer.MakeCA(current.Cluster())
	save := func(file string, ca *peer.CA) {
		if err == nil {
			err = cmp.Or(d.write(file+".key", ca.Pair().Key, private), d.write(file+".crt", ca.Pair().Cert, private))
		}
	}
	save(newCAFile, next) // first, which ends the previous replacement
	if save(oldCAFile, current); err != nil {
		return err
	}
	return d.setTrusted(newCAFile, true)
}

func (d directory) copyKey(file string) error {
	if _, err := peer.LoadCA(d.path(file+".crt"), d.path(file+".key")); err != nil {
		return d.unusable(file+".key", err)
	}
	key, err := d.read(file + ".key")
	if err != nil {
		return err
	}
	return d.write(caKeyFile, key, private)
}

// setTrusted adds the CA in file to ca.crt, or removes it. It retains any other CAs.
func (d directory) setTrusted(file string, trust bool) error {
	ca := d.certificates(file + ".crt")
	if len(ca) != 1 {
		return d.unusable(file+".crt", errors.New("it must contain one certificate"))
	}
	trusted := slices.DeleteFunc(d.certificates(bundle.CACert), ca[0].Equal)
	if trust {
		trusted = append(trusted, ca[0])
	}
	return d.write(bundle.CACert, encodePEM(trusted...), public)
}

func encodePEM(certs ...*x509.Certificate) (text []byte) {
	for _, cert := range certs {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw})...)
	}
	return text
}
