package config

import (
	"crypto/fips140"
	"crypto/rsa"
	"crypto/x509"
	"fmt"
	"maps"
	"slices"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/internal/text/shell"
)

// The checks for fips: true reject settings that Go's FIPS mode would accept, or would reject only
// on first use. Short HS256 secrets and short issuer RSA keys are rejected in every mode.

const minFIPSRSABits = 2048

func (l *loader) checkFIPS() {
	if !l.config.FIPS {
		return
	}
	for _, s := range [][2]string{{"encryption.algorithm", l.config.Encryption.Algorithm}, {"backup.encryption.cipher", l.config.Backup.Encryption.Cipher}} {
		if _, given := l.origins[s[0]]; given && s[1] == seal.ChaCha20Poly1305.String() {
			l.addProblem(s[0], "use aes_gcm", "%s is not FIPS 140 approved, but fips is true", s[1])
		}
	}
}

// fips checks that the key files use an approved cipher.
func (c *fileChecker) fips() {
	if !c.Config.FIPS {
		return
	}
	files := c.Config.keyFiles()
	for i, file := range c.Config.Backup.Encryption.KeyFiles {
		files[fmt.Sprintf("backup.encryption.key_files[%d]", i)] = file
	}
	for _, at := range slices.Sorted(maps.Keys(files)) {
		keys, _ := seal.ReadKeyFile(files[at]) // read errors were already reported
		for _, k := range keys {
			if k.Cipher() != seal.AESGCM {
				c.addProblem(at, fault.New(fault.Invalid, "%v in %s uses %v, which is not FIPS 140 approved, but fips is true", k, files[at], k.Cipher()).
					WithHint("before you set fips, add a key with mcpraft keys generate %s --add, restart the nodes, and remove the old key's line once mcpraft keys uses %v lists nothing", shell.Quote(files[at]), k.ID()))
			}
		}
	}
}

// fipsCertificate checks the RSA key size of a TLS profile.
func (c *fileChecker) fipsCertificate(at, file string, leaf *x509.Certificate) {
	if k, ok := leaf.PublicKey.(*rsa.PublicKey); ok && c.Config.FIPS && k.N.BitLen() < minFIPSRSABits {
		c.addProblem(at, fault.New(fault.Invalid, "%s has a %d-bit RSA key, which is not FIPS 140 approved, but fips is true", file, k.N.BitLen()).
			WithHint("use a certificate with an RSA key of at least %d bits, or with an ECDSA key", minFIPSRSABits))
	}
}

// CheckFIPSMode returns an error if the configuration requires FIPS 140 mode and the process is not
// in it.
func (l *Loaded) CheckFIPSMode() error {
	if !l.Config.FIPS || fips140.Enabled() {
		return nil
	}
	return fault.New(fault.Invalid, "fips is true (from %s), but this process is not in FIPS 140 mode", l.Origin("fips")).
		WithHint("use a binary built with make build-fips, or start this binary with GODEBUG=fips140=only")
}
