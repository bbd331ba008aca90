package savedfile

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// MaxPEMBytes is the maximum size of a certificate file. System bundles are a few hundred
// kilobytes.
const MaxPEMBytes = 4 << 20

// hiddenBoundary matches a boundary that does not start its line. Decoders silently skip such a block.
var hiddenBoundary = regexp.MustCompile(`(?m)(^[\t\p{Zs}\p{Cf}]+|\r)-----(BEGIN|END) `)

// PEM returns the text of a PEM file.
func PEM(path string, limit int64) ([]byte, error) {
	return ReadWith(path, limit, func(data []byte) ([]byte, error) {
		if len(data) > 1 && data[0] == 0x30 && data[1] >= 0x80 {
			return nil, errors.New("the file is DER instead of PEM; to convert a certificate, run: openssl x509 -inform DER -in FILE -out NEW")
		}
		text, err := Decode(data)
		if at := hiddenBoundary.FindIndex(text); at != nil {
			return nil, errorAfter(string(text[:at[1]]), "the PEM boundary is indented, or follows an invisible character or a CR line ending; remove what precedes the dashes")
		}
		return text, err
	})
}

// PairText returns the contents of a PEM certificate file and a PEM private key file, which may be
// the same file. The error names the file that is invalid.
func PairText(certFile, keyFile string) (cert, key []byte, err error) {
	if cert, err = PEM(certFile, MaxPEMBytes); err != nil {
		return nil, nil, err
	}
	if _, err := certificates(cert); err != nil {
		return nil, nil, fmt.Errorf("%s %w", certFile, err)
	}
	if key, err = PEM(keyFile, MaxPEMBytes); err != nil {
		return nil, nil, err
	}
	if err := checkHasKey(key); err != nil {
		return nil, nil, fmt.Errorf("%s %w", keyFile, err)
	}
	return cert, key, nil
}

// KeyPair loads a certificate and its private key from the files that [PairText] reads.
func KeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, key, err := PairText(certFile, keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return pair, fmt.Errorf("%s and %s are not a matching certificate and key: %s", certFile, keyFile, strings.TrimPrefix(err.Error(), "tls: "))
	}
	return pair, nil
}

// Trust adds the certificates in a PEM file to pool.
func Trust(pool *x509.CertPool, path string) error {
	list, err := Certificates(path)
	for _, cert := range list {
		pool.AddCert(cert)
	}
	return err
}

// Certificates returns the certificates in a PEM file.
func Certificates(path string) ([]*x509.Certificate, error) {
	text, err := PEM(path, MaxPEMBytes)
	if err != nil {
		return nil, err
	}
	list, err := certificates(text)
	if err != nil {
		return nil, fmt.Errorf("%s %w", path, err)
	}
	return list, nil
}

// certificates parses the certificates in text. It skips invalid certificates as long as one is
// valid, because system bundles contain some that Go rejects.
func certificates(text []byte) (list []*x509.Certificate, err error) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		cert, bad := x509.ParseCertificate(block.Bytes)
		if bad != nil {
			err = fmt.Errorf("contains an invalid certificate: %w", bad)
			continue
		}
		list = append(list, cert)
	}
	if len(list) > 0 {
		return list, nil
	}
	if err == nil {
		err = fmt.Errorf("contains no PEM certificate%s", describeContents(text))
	}
	return nil, err
}

func checkHasKey(text []byte) error {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		switch {
		case !strings.HasSuffix(block.Type, "PRIVATE KEY"):
		case block.Type == "ENCRYPTED PRIVATE KEY" || strings.Contains(block.Headers["Proc-Type"], "ENCRYPTED"):
			return fmt.Errorf("contains a password-protected key; to remove the password, run: openssl pkey -in FILE -out NEW")
		default:
			return nil
		}
	}
	return fmt.Errorf("contains no PEM private key%s", describeContents(text))
}

// describeContents returns an error message suffix that describes what the file contains instead,
// if that is recognizable.
func describeContents(text []byte) string {
	block, _ := pem.Decode(text)
	switch {
	case len(bytes.TrimSpace(text)) == 0:
		return ": it is empty"
	case block != nil:
		return ", but a " + block.Type
	}
	return ""
}
