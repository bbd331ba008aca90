package upstream

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/awsauth"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/callcause"
)

const (
	maxSecretBytes = 16 << 10
	secretCacheTTL = time.Second // how long a secret is cached before its file is checked again
)

// A Secret configures a credential for upstreams: either a file, or AWS signatures.
type Secret struct {
	File   string          // path of the file; surrounding whitespace in its content is ignored
	Header string          // header name; "" means Authorization
	Scheme string          // prefix of the value; "" means "Bearer" for Authorization, otherwise none
	AWS    *awsauth.Config // if not nil, requests are signed, and the other fields are ignored
}

// Secrets holds a node's credentials for upstreams, keyed by the name in a record's SecretRef.
// Files are read on demand and reread when they change. Values never appear in logs or errors.
type Secrets struct {
	byName  map[string]*secret
	signers map[string]*awsauth.Signer
}

// NewSecrets returns the secrets for a node's configuration. It rejects headers that the protocol
// reserves.
func NewSecrets(byName map[string]Secret) (*Secrets, error) {
	s := &Secrets{byName: make(map[string]*secret, len(byName)), signers: make(map[string]*awsauth.Signer)}
	var errs []error
	for name, from := range byName {
		if from.AWS != nil {
			s.signers[name] = awsauth.NewSigner(*from.AWS)
			continue
		}
		if err := from.validate(); err != nil {
			errs = append(errs, fmt.Errorf("secret %q: %w", name, err))
		}
		s.byName[name] = &secret{config: from}
	}
	return s, errors.Join(errs...)
}

func (s Secret) validate() error {
	switch {
	case s.File == "":
		return errors.New("file is missing")
	case !printable(s.Scheme):
		return errors.New("scheme contains characters that are not allowed in a header")
	}
	return ValidHeader(s.Header)
}

// ValidHeader returns an error if the named header cannot carry a credential. An empty name means
// Authorization.
func ValidHeader(header string) error {
	name := http.CanonicalHeaderKey(header)
	switch {
	case !isToken(header) && header != "":
		return fmt.Errorf("invalid header name %q", header)
	case name == "Host":
		return fmt.Errorf("header %q is not a credential: set it with mcpraft upstreams set NAME --host-header HOST", header)
	case strings.HasPrefix(name, "Mcp-") || reserved[name]:
		return fmt.Errorf("header %q is reserved by the protocol", header)
	}
	return nil
}

// reserved lists the headers that frame or route a message.
var reserved = map[string]bool{
	"Content-Length": true, "Content-Type": true, "Transfer-Encoding": true, "Connection": true,
	"Accept": true, "Expect": true, "Te": true, "Trailer": true, "Upgrade": true, "Last-Event-Id": true,
}

func isToken(s string) bool {
	for i := range len(s) {
		c := s[i]
		if c <= ' ' || c >= 0x7f || strings.IndexByte(`"(),/:;<=>?@[\]{}`, c) >= 0 {
			return false
		}
	}
	return s != ""
}

func printable(s string) bool {
	for i := range len(s) {
		if s[i] < ' ' || s[i] >= 0x7f {
			return false
		}
	}
	return true
}

// get returns the named credential, or nil if name is empty.
func (s *Secrets) get(name string) (*credential, error) {
	if name == "" {
		return nil, nil
	}
	var found *secret
	if s != nil {
		found = s.byName[name]
	}
	if found == nil {
		return nil, fault.New(fault.Unavailable, "this node has no upstream secret %q", name).
			WithDetail(callcause.Detail, callcause.CredentialUnusable).
			WithStep(fault.StepConfigure).
			WithHint("add its file to the configuration of every node")
	}
	c, err := found.get(time.Now())
	if err != nil {
		return nil, fault.New(fault.Unavailable, "cannot read upstream secret %q: %w", name, err).
			WithDetail(callcause.Detail, callcause.CredentialUnusable).WithHint("check the node's log for the cause")
	}
	return c, nil
}

// invalidate makes the next get check the file, because an upstream has rejected the value.
func (s *Secrets) invalidate(name string) {
	if s == nil || s.byName[name] == nil {
		return
	}
	found := s.byName[name]
	found.mu.Lock()
	defer found.mu.Unlock()
	found.checkedAt = time.Time{}
}

type secret struct {
	config Secret

	mu        sync.Mutex
	current   *credential
	checkedAt time.Time // when the file was last checked
	fileInfo  fs.FileInfo

	unreadable atomic.Pointer[unreadableFile] // nil if the latest check succeeded
}

// An unreadableFile describes consecutive failures to read a secret whose previous value is still in use.
type unreadableFile struct {
	first, last time.Time
	err         error
}

// Problems returns an entry for each secret whose file was unreadable at its latest uses. It reads no file.
func (s *Secrets) Problems(node string) (list []adminapi.Problem) {
	for _, name := range slices.Sorted(maps.Keys(s.byName)) {
		if u := s.byName[name].unreadable.Load(); u != nil && u.last.Sub(u.first) > secretCacheTTL && time.Since(u.last) < time.Hour {
			list = append(list, adminapi.Problem{
				Level: adminapi.ProblemWarn, Kind: adminapi.ProblemCluster, Node: node,
				Text:     fmt.Sprintf("%s uses the previous value of upstreams.secrets.%s, and could not start again: %v", node, name, u.err),
				NextStep: "Restore the file. The entry ends at the next request with that secret",
			})
		}
	}
	return list
}

func (s *secret) get(now time.Time) (*credential, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current != nil && now.Sub(s.checkedAt) < secretCacheTTL {
		return s.current, nil
	}
	info, err := os.Stat(s.config.File)
	if err != nil {
		return s.stale(err)
	}
	if s.current == nil || !unchanged(s.fileInfo, info) {
		value, err := readSecret(s.config.File)
		if err != nil {
			return s.stale(err)
		}
		if c := s.config.credential(value); s.current == nil || *c != *s.current {
			s.current = c
		}
	}
	s.fileInfo, s.checkedAt = info, now
	s.unreadable.Store(nil)
	return s.current, nil
}

// stale returns the previous value, if any, instead of err. A file can be missing briefly while it
// is being replaced.
func (s *secret) stale(err error) (*credential, error) {
	if s.current == nil {
		return nil, err
	}
	u := &unreadableFile{time.Now(), time.Now(), err}
	if before := s.unreadable.Load(); before != nil {
		u.first = before.first
	}
	s.unreadable.Store(u)
	return s.current, nil
}

func unchanged(a, b fs.FileInfo) bool {
	return a != nil && os.SameFile(a, b) && a.Size() == b.Size() && a.ModTime().Equal(b.ModTime())
}

func readSecret(name string) (string, error) {
	f, err := os.Open(name)
	if err != nil {
		return "", err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return "", err
	}
	if info.Mode().Perm()&0o007 != 0 {
		return "", fmt.Errorf("%s is accessible to all users of this machine (mode %04o)", name, info.Mode().Perm())
	}
	text, err := savedfile.ReadFrom(f, maxSecretBytes)
	if err != nil {
		return "", fmt.Errorf("%s: %w", name, err)
	}
	value, err := savedfile.ValueOf(string(text))
	switch {
	case err != nil:
		return "", fmt.Errorf("%s: %w", name, err)
	case value == "":
		return "", fmt.Errorf("%s is empty", name)
	case !printable(value):
		return "", fmt.Errorf("%s contains more than one line, or characters that are not allowed in a header", name)
	}
	return value, nil
}

func (s Secret) credential(value string) *credential {
	c := &credential{header: "Authorization", value: value}
	scheme := s.Scheme
	if s.Header != "" {
		c.header = http.CanonicalHeaderKey(s.Header)
	}
	if scheme == "" && c.header == "Authorization" {
		scheme = "Bearer"
	}
	if scheme != "" {
		c.value = scheme + " " + value
	}
	return c
}
