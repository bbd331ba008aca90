package awsauth

import (
	"os"
	"strings"
	"sync"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
)

const maxKeyBytes = 4096

// keyFiles is a credentials.Provider that reads credentials from files and reloads them when a file
// changes.
type keyFiles struct {
	access, secret string
	session        string // empty unless the credentials are temporary

	mu   sync.Mutex
	read [3]time.Time // modification times of the files when last read
}

// Retrieve reads the credentials from the files.
func (k *keyFiles) Retrieve() (credentials.Value, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	modified := k.modified()
	access, err := readKey("access_key_file", k.access)
	if err != nil {
		return credentials.Value{}, err
	}
	secret, err := readKey("secret_key_file", k.secret)
	if err != nil {
		return credentials.Value{}, err
	}
	session := ""
	if k.session != "" {
		if session, err = readKey("session_token_file", k.session); err != nil {
			return credentials.Value{}, err
		}
	}
	value := credentials.Value{AccessKeyID: access, SecretAccessKey: secret, SessionToken: session, SignerType: credentials.SignatureV4}
	if err := complete(value); err != nil {
		return credentials.Value{}, err
	}
	k.read = modified
	return value, nil
}

// RetrieveWithCredContext calls Retrieve.
func (k *keyFiles) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return k.Retrieve()
}

// IsExpired reports whether a file has changed since it was read.
func (k *keyFiles) IsExpired() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.read != k.modified()
}

// modified returns the modification times of the files. If Stat fails, the file counts as
// unchanged, so the cached credentials remain in use.
func (k *keyFiles) modified() [3]time.Time {
	times := k.read
	for i, path := range []string{k.access, k.secret, k.session} {
		if info, err := os.Stat(path); err == nil {
			times[i] = info.ModTime()
		}
	}
	return times
}

// readKey reads a single-line key file. Its errors never include the key.
func readKey(field, path string) (string, error) {
	key, err := savedfile.Value(path, maxKeyBytes)
	if err != nil {
		return "", fault.New(fault.Invalid, "%s: %v", field, err)
	}
	if key == "" || strings.ContainsAny(key, " \t\r\n") {
		return "", fault.New(fault.Invalid, "%s: %s must contain a single word on one line", field, path)
	}
	return key, nil
}
