package config

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/atrest"
	"github.com/mcpraft/mcpraft/internal/storage/rootkey"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/identity/keyring"
)

// AtRest configures encryption of the data directory.
type AtRest struct {
	Mode      string `yaml:"mode" help:"encrypt: encrypt all data on this node; existing data is encrypted in the background. decrypt: convert the data back to plain text. Empty: no encryption; the node does not start with an encrypted data directory."`
	Algorithm string `yaml:"algorithm" enum:"aes_gcm,chacha20_poly1305" help:"Cipher. Use chacha20_poly1305 on processors without AES instructions."`
	KeyLength int    `yaml:"key_length" min:"256" max:"256" help:"Key length in bits."`
	IVLength  int    `yaml:"iv_length" min:"96" max:"96" help:"Initialization vector length in bits."`
}

// Keys configures a node's root keys and the policy for the keys that they protect.
type Keys struct {
	Root         map[string]RootKey `yaml:"root" help:"Root keys, which seal the node's data keys and the cluster's key ring: one entry per key, at most 8, each with one of file, pkcs11, vault and program. Any one root key can unseal everything. Empty: auth.key_file is the only root key."`
	Rotation     int                `yaml:"rotation" min:"1" max:"3650" help:"Number of days after which the key ring and the data keys are rotated."`
	Backup       bool               `yaml:"backup" help:"Require a recovery kit, and raise an alarm when it has not been verified for a year."`
	RecoveryFile string             `yaml:"recovery_file" path:"public" read:"start" help:"Public half of a recovery kit (mcpraft keys kit create FILE). All keys and encrypted backups are also sealed for this kit."`
	HSM          bool               `yaml:"hsm" help:"Reject root keys that can be copied: key files and extractable PKCS#11 keys."`
}

// A RootKey names one root key. Exactly one of its fields must be set.
type RootKey struct {
	File    string      `yaml:"file" path:"secret" read:"start" help:"Key file (mcpraft keys generate FILE)."`
	PKCS11  RootToken   `yaml:"pkcs11" help:"AES key in a PKCS#11 token, used through mcpraft-pkcs11."`
	Vault   RootVault   `yaml:"vault" help:"Key in the Vault Transit secrets engine."`
	Program RootProgram `yaml:"program" help:"Key in another KMS, accessed through an external program."`
}

// A RootToken is a key in a PKCS#11 token.
type RootToken struct {
	Module  string `yaml:"module" path:"public" read:"use" help:"Absolute path of the vendor's PKCS#11 library."`
	Token   string `yaml:"token" help:"Label of the token."`
	Key     string `yaml:"key" help:"Label of the key."`
	PINFile string `yaml:"pin_file" path:"secret" read:"use" help:"File with the user PIN. Must not be readable by other users."`
}

// A RootVault is a key in Vault's Transit engine.
type RootVault struct {
	Address   string `yaml:"address" help:"URL without a path; https, or http on loopback."`
	Namespace string `yaml:"namespace" help:"Namespace. Empty: none."`
	Mount     string `yaml:"mount" help:"Mount path of the Transit engine. Empty: transit."`
	Key       string `yaml:"key" help:"Name of the key."`
	TokenFile string `yaml:"token_file" path:"secret" read:"use" help:"File with the Vault token. Reloaded for each request. Must not be readable by other users."`
	CAFile    string `yaml:"ca_file" path:"public" read:"start" help:"PEM file with CA certificates to trust instead of the system CAs."`
}

// A RootProgram is a key that is used through an external program.
type RootProgram struct {
	Command []string `yaml:"command" path:"public" read:"use" help:"Absolute path of the program, and its arguments."`
	Key     string   `yaml:"key" help:"Name of the key, passed to the program. Must be the same on every node."`
}

const (
	maxRootKeys = 8

	// tokenProgram is the helper binary for PKCS#11 tokens.
	tokenProgram = "mcpraft-pkcs11"

	// OwnKeyFile is the key file that a single node on loopback generates in its data directory.
	OwnKeyFile = "auth.keys"

	hintMoveKey = "move it to another disk or a mounted secret"
)

func defaultAtRest() AtRest {
	return AtRest{Algorithm: seal.AESGCM.String(), KeyLength: 256, IVLength: 96}
}

func defaultKeys() Keys { return Keys{Rotation: int(keyring.DefaultRotation.Hours()) / 24} }

// kinds returns the names of the fields of r that are set.
func (r RootKey) kinds() (given []string) {
	if r.File != "" {
		given = append(given, "file")
	}
	if r.PKCS11 != (RootToken{}) {
		given = append(given, "pkcs11")
	}
	if r.Vault != (RootVault{}) {
		given = append(given, "vault")
	}
	if len(r.Program.Command) > 0 || r.Program.Key != "" {
		given = append(given, "program")
	}
	return given
}

// identity identifies the key in the same way on every node, however the node reaches it. The
// result is part of the key ID, so its format must never change.
func (r RootKey) identity() string {
	switch r.kinds()[0] {
	case "pkcs11":
		return r.PKCS11.Token + "/" + r.PKCS11.Key
	case "vault":
		return strings.TrimPrefix(strings.Trim(r.Vault.Namespace, "/")+"/"+r.Vault.mount()+"/"+r.Vault.Key, "/")
	case "program":
		return r.Program.Key
	}
	return r.File
}

func (v RootVault) mount() string { return cmp.Or(strings.Trim(v.Mount, "/"), "transit") }

// NamesRootKeys reports whether c names any root key. If not, the node generates a key file in its
// data directory.
func (c *Config) NamesRootKeys() bool { return c.Auth.KeyFile != "" || len(c.Keys.Root) > 0 }

// keyFiles returns the paths of file-based root keys, by configuration key.
func (c *Config) keyFiles() map[string]string {
	files := make(map[string]string)
	if c.Auth.KeyFile != "" {
		files["auth.key_file"] = c.Auth.KeyFile
	}
	for name, r := range c.Keys.Root {
		if r.File != "" {
			files["keys.root."+name+".file"] = r.File
		}
	}
	return files
}

// rootSecrets yields the configuration key and path of each file that grants use of a root key.
func (c *Config) rootSecrets() iter.Seq2[string, string] {
	files := c.keyFiles()
	for name, r := range c.Keys.Root {
		files["keys.root."+name+".pkcs11.pin_file"], files["keys.root."+name+".vault.token_file"] = r.PKCS11.PINFile, r.Vault.TokenFile
	}
	return func(yield func(at, file string) bool) {
		for _, at := range slices.Sorted(maps.Keys(files)) {
			if files[at] != "" && !yield(at, files[at]) {
				return
			}
		}
	}
}

func within(file, dir string) bool {
	rel, err := filepath.Rel(dir, file)
	return err == nil && filepath.IsLocal(rel)
}

func (l *loader) checkEncryption() {
	c := &l.config
	switch mode := atrest.Mode(c.Encryption.Mode); {
	case mode != "" && mode != atrest.Encrypt && mode != atrest.Decrypt:
		l.addProblem("encryption.mode", "use encrypt to enable encryption, or decrypt to disable it", "%q is not one of encrypt, decrypt", mode)
	case mode == atrest.Encrypt && !c.NamesRootKeys():
		l.missing("keys.root", "encryption.mode", "set a key file outside the data directory, such as keys: {root: {main: {file: /etc/mcpraft/keys}}}; if the node has run before, move auth.keys there from its data directory",
			"encryption requires a key that is stored separately from the data")
	}
	for at, file := range c.rootSecrets() {
		if within(file, c.Node.DataDir) && c.Encryption.Mode == string(atrest.Encrypt) {
			l.addProblem(at, hintMoveKey, "%s is inside node.data_dir: anyone who obtains the data also obtains its key", file)
		}
		if b := c.Backup; b.Destination.Type == "local" && within(file, b.Destination.Path) && b.Encryption.Cipher != seal.None.String() && len(b.Encryption.KeyFiles) == 0 {
			l.addProblem(at, hintMoveKey, "%s is inside backup.destination.path: anyone who obtains the backups also obtains their key", file)
		}
	}
	for _, at := range slices.Sorted(maps.Keys(c.keyFiles())) {
		if c.Keys.HSM {
			l.addProblem(at, "use pkcs11, vault or program, and a recovery kit for emergencies", "a key file cannot be used with keys.hsm: true, because it can be copied")
		}
	}
}

func (l *loader) checkKeys() {
	k := l.config.Keys
	if len(k.Root) > 0 && l.config.Auth.KeyFile != "" {
		l.addProblem("auth.key_file", "move it to keys.root, for example main: {file: "+l.config.Auth.KeyFile+"}", "cannot be used with keys.root")
	}
	if len(k.Root) > maxRootKeys {
		l.addProblem("keys.root", "", "%d root keys exceed the limit of %d", len(k.Root), maxRootKeys)
	}
	if k.HSM && !l.config.NamesRootKeys() {
		l.missing("keys.root", "keys.hsm", "configure a key with pkcs11, vault or program", "keys.hsm is true")
	}
	if k.RecoveryFile != "" {
		l.checkPath("keys.recovery_file", k.RecoveryFile)
	} else if k.Backup {
		l.missing("keys.recovery_file", "keys.backup", "create a kit with mcpraft keys kit create FILE, then set this key to FILE.pub", "keys.backup is true")
	}
	seen := make(map[string]string)
	for _, name := range slices.Sorted(maps.Keys(k.Root)) {
		at, r := "keys.root."+name, k.Root[name]
		switch kinds := r.kinds(); len(kinds) {
		case 0:
			l.missing(at+".file", at, "set file, pkcs11, vault or program", "the entry does not specify a key")
		case 1:
			if first, twice := seen[kinds[0]+r.identity()]; twice {
				l.addProblem(at+"."+kinds[0], "remove one entry, or rename the second key in its key store", "%s is already used as root key %s", r.identity(), first)
			}
			seen[kinds[0]+r.identity()] = name
			l.checkRootKey(at+"."+kinds[0], r)
		default:
			l.addProblem(at+"."+kinds[1], "use a separate entry for each key", "cannot be used with %s in the same entry", kinds[0])
		}
	}
}

func (l *loader) checkRootKey(at string, r RootKey) {
	need := func(key, value string) {
		if value == "" {
			l.missing(at+"."+key, at, "", "it is needed to locate the key")
		}
	}
	switch r.kinds()[0] {
	case "file":
		l.checkPath(at, r.File)
	case "pkcs11":
		l.checkPath(at+".module", r.PKCS11.Module)
		need("token", r.PKCS11.Token)
		need("key", r.PKCS11.Key)
		l.checkPath(at+".pin_file", r.PKCS11.PINFile)
	case "vault":
		need("address", r.Vault.Address)
		if err := auth.CheckURL(r.Vault.Address); err != nil && r.Vault.Address != "" {
			l.addProblem(at+".address", "use an https URL such as https://vault.example.org:8200, because keys and the token are sent to this address", "%v", err)
		}
		need("key", r.Vault.Key)
		l.checkPath(at+".token_file", r.Vault.TokenFile)
		if r.Vault.CAFile != "" {
			l.checkPath(at+".ca_file", r.Vault.CAFile)
		}
	case "program":
		l.checkPath(at+".command", cmp.Or(r.Program.Command[:min(1, len(r.Program.Command))]...))
		need("key", r.Program.Key)
	}
}

// keys checks the files named in the keys section. It does not contact any token or server.
func (c *fileChecker) keys(starting bool) {
	for _, name := range slices.Sorted(maps.Keys(c.Config.Keys.Root)) {
		r := c.Config.Keys.Root[name]
		_, err := c.Config.rootKey(name, r)
		if r.File != "" && fault.Of(err) == fault.NotFound {
			err = lostKeyFile(err, r.File)
		}
		if file := r.Vault.TokenFile; err == nil && file != "" && (!starting || !missingOrEmpty(file)) {
			_, err = readSecretFile(file)
		}
		if err != nil {
			c.addProblem("keys.root."+name+"."+r.kinds()[0], err)
		}
	}
	if _, err := c.Config.RecoveryKit(); err != nil {
		c.addProblem("keys.recovery_file", err)
	}
	if c.Config.Encryption.Mode == string(atrest.Encrypt) {
		c.checkKeysInDataDir()
	}
}

func missingOrEmpty(file string) bool {
	text, err := savedfile.Value(file, maxSecretBytes)
	return errors.Is(err, fs.ErrNotExist) || err == nil && text == ""
}

// lostKeyFile adds recovery instructions to the error for a missing root key file.
func lostKeyFile(err error, file string) error {
	return fault.New(fault.NotFound, "%v", err).WithHint("restore the file from your copy. If it is lost, any other root key is sufficient; if no root key is left, "+
		"create a key file with `mcpraft keys generate %s`, as for a new cluster, then run `mcpraft keys recover`, which needs only the recovery kit", shell.Quote(file))
}

// checkKeysInDataDir detects root keys in the data directory that path checks miss: symlinks into
// it, and a node-generated key file that was copied out instead of moved.
func (c *fileChecker) checkKeysInDataDir() {
	dir, err := filepath.EvalSymlinks(c.Config.Node.DataDir)
	if err != nil {
		return // the directory does not exist yet
	}
	generated, _ := fs.Glob(os.DirFS(dir), "previous.*/"+OwnKeyFile) // in data that was moved aside
	generated = append(generated, OwnKeyFile)
	for at, file := range c.Config.rootSecrets() {
		target, _ := filepath.EvalSymlinks(file)
		keys, _ := seal.ReadKeyFile(file) // nil for a PIN or token file
		if within(target, dir) {
			c.addProblem(at, fault.New(fault.Invalid, "%s resolves to a path inside node.data_dir: anyone who obtains the data also obtains its key", file).WithHint(hintMoveKey))
			continue
		}
		for _, name := range generated {
			own := filepath.Join(c.Config.Node.DataDir, name)
			left, _ := seal.LoadRing(own) // usually absent
			if slices.ContainsFunc(keys, func(k seal.Key) bool { return left.Has(k.ID()) }) {
				c.addProblem(at, fault.New(fault.Invalid, "%s still contains this key: anyone who obtains the data also obtains the key", own).WithHint("delete that file; the node reads %s", file))
			}
		}
	}
}

// RootKeys returns the root keys and recovery kit named in c. It reads files but does not contact
// any token or server.
func (c *Config) RootKeys() (s rootkey.Set, err error) {
	roots := c.Keys.Root
	if c.Auth.KeyFile != "" {
		roots = map[string]RootKey{"key_file": {File: c.Auth.KeyFile}}
	}
	for _, name := range slices.Sorted(maps.Keys(roots)) {
		e, err := c.rootKey(name, roots[name])
		if err != nil {
			return rootkey.Set{}, err
		}
		s.Entries = append(s.Entries, e)
	}
	s.Kit, err = c.RecoveryKit()
	return s, err
}

func (c *Config) rootKey(name string, r RootKey) (_ rootkey.Entry, err error) {
	var w seal.Wrapper
	switch r.kinds()[0] {
	case "file":
		return rootkey.File(name, r.File)
	case "pkcs11":
		w, err = r.PKCS11.wrapper(c.Keys.HSM)
	case "vault":
		w, err = r.Vault.wrapper()
	case "program":
		if w = (&rootkey.Program{Command: r.Program.Command, Key: r.Program.Key}); !runnable(r.Program.Command[0]) {
			err = fault.New(fault.Invalid, "%s is not an executable that this user can run", r.Program.Command[0]).WithHint("install the program at that path, and make it executable with chmod +x")
		}
	}
	return rootkey.Outside(name, r.kinds()[0], r.identity(), w), err
}

func runnable(path string) bool {
	_, err := exec.LookPath(path)
	return err == nil
}

func (t RootToken) wrapper(unextractable bool) (seal.Wrapper, error) {
	if err := checkPrivate(t.PINFile); err != nil {
		return nil, err
	}
	self, _ := os.Executable() // on error, only PATH is searched
	program, err := exec.LookPath(filepath.Join(filepath.Dir(self), tokenProgram))
	if err != nil {
		program, err = exec.LookPath(tokenProgram)
	}
	if err != nil {
		return nil, fault.New(fault.NotFound, "%s not found in the directory of mcpraft or in PATH", tokenProgram).WithHint("install it in the same directory as mcpraft; packages and archives include it, and make build builds it")
	}
	command := []string{program, "--module", t.Module, "--token", t.Token, "--pin-file", t.PINFile, fmt.Sprint("--unextractable=", unextractable)}
	return &rootkey.Program{Command: command, Key: t.Key}, nil
}

func (v RootVault) wrapper() (seal.Wrapper, error) {
	w := &rootkey.Vault{
		Address: v.Address, Namespace: v.Namespace, Mount: v.mount(), Key: v.Key,
		Token: func() (string, error) { return readSecretFile(v.TokenFile) },
	}
	if v.CAFile == "" {
		return w, nil
	}
	w.CAs = x509.NewCertPool()
	if err := savedfile.Trust(w.CAs, v.CAFile); err != nil {
		return nil, fileFault(err)
	}
	return w, nil
}

// RecoveryKit returns the public half of the configured recovery kit, or nil if none is configured.
func (c *Config) RecoveryKit() (*seal.PublicKit, error) {
	if c.Keys.RecoveryFile == "" {
		return nil, nil
	}
	text, err := ReadKit(c.Keys.RecoveryFile)
	if err != nil {
		return nil, err
	}
	kit, err := seal.ParsePublicKit(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.Keys.RecoveryFile, err)
	}
	return &kit, nil
}

// ReadKit returns the text of either half of a recovery kit. It reads only enough of a larger file
// to show that it is not a kit.
func ReadKit(name string) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, fileFault(err)
	}
	text, err := io.ReadAll(io.LimitReader(f, seal.MaxKitBytes+1))
	if err = errors.Join(err, f.Close()); err != nil {
		return nil, fileFault(err)
	}
	return text, nil
}

// Settings returns the encryption settings for the given root keys. e must have been validated.
func (e AtRest) Settings(roots seal.Ring) atrest.Settings {
	cipher, _ := seal.ParseCipher(e.Algorithm) // Load has validated the algorithm
	return atrest.Settings{Mode: atrest.Mode(e.Mode), Cipher: cipher, Roots: roots}
}
