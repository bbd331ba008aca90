package administration

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

const (
	issuer       = "https://id.example.org"
	issuerSecret = "a-secret-of-the-issuer-with-enough-characters"
)

// A sequence holds a cluster, and what the oracle knows about it.
type sequence struct {
	t       *testing.T
	random  *rand.Rand
	cluster *clustertest.Cluster
	servers *servers

	files    files  // of the platform team
	team     files  // of the delegate
	rules    string // an earlier output of auth export
	secrets  []secret
	point    *point
	visitors int // users of the step identity

	// offboarded holds, for each offboarded user, the API tokens that the user had created.
	offboarded map[string][]secret

	provisioned map[string]*provisioned // by user
	temps       string                  // the SCIM ID of that group, once it exists

	history   []string
	counts    map[string]int
	violation string // the first; it names no value that varies, so that equal faults group
}

// A secret is an API token. Its creator is a user, or "" for the bootstrap token and for files.
type secret struct{ name, text, creator string }

// A client is a user with the claims of one of the user's programs.
type client struct {
	user, name string
	groups     []string
}

// The IDs are opaque. Alice and Dana are administrators, and Tom is the delegate. Bob's tokens differ.
var (
	alice   = client{"u-81f3", "editor", []string{"platform", "hr"}}
	dana    = client{"u-5c07", "editor", []string{"platform"}}
	tom     = client{"u-e6a2", "editor", []string{"crm"}}
	bob     = client{"u-29d4", "editor", []string{"sales"}}
	clients = []client{alice, tom, bob, {bob.user, "script", []string{"hr"}}}
)

// token returns a new JWT, so that only the user's state can deny it.
func (c client) token(audience string) string { return c.tokenWith(audience, nil) }

// tokenWith is like token, with other claims. The value nil removes a claim.
func (c client) tokenWith(audience string, changes jwt.MapClaims) string {
	now := time.Now()
	claims := jwt.MapClaims{
		"iss": issuer, "aud": audience, "sub": c.user, "client_id": c.name, "groups": c.groups, "scope": "read",
		"email": c.user + "@example.org", "email_verified": true, "iat": now.Unix(), "exp": now.Add(time.Hour).Unix(),
	}
	maps.Copy(claims, changes)
	maps.DeleteFunc(claims, func(_ string, value any) bool { return value == nil })
	text, _ := jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString([]byte(issuerSecret))
	return text
}

func newSequence(t *testing.T, random *rand.Rand, counts map[string]int) *sequence {
	c := clustertest.New(t, "model", 1)
	s := &sequence{t: t, random: random, cluster: c, servers: startServers(t), counts: counts, offboarded: make(map[string][]secret), provisioned: make(map[string]*provisioned)}
	c.WriteFile("scim", scimToken)
	c.WriteFile("issuer", issuerSecret)
	c.WriteFile("key", serverKey)
	c.WriteFile("wrong-key", "another-"+serverKey)
	for _, setting := range []string{
		"issuer=" + issuer, "audience=mcp", "admin_audience=admin", "methods=HS256", "claims.groups=groups", "clock_skew=0s", "secret_file=" + filepath.Join(c.Dir, "issuer"),
		"scim.token_file=" + filepath.Join(c.Dir, "scim"),
	} {
		c.Settings = append(c.Settings, "auth.issuers.corp."+setting)
	}
	if random.IntN(2) == 0 {
		c.Settings = append(c.Settings, "auth.issuers.corp.scim.groups=displayName")
		counts["sequences with scim.groups"]++
	}
	c.Settings = append(c.Settings, "log.level=error")
	c.EnableArchive()
	c.StartAll()
	for _, text := range declaredSecrets {
		s.secrets = append(s.secrets, secret{name: "ci", text: text})
	}
	s.files, s.team = parseFiles(platformFiles), parseFiles(teamFiles)
	s.must(c.Token, "auth", "roles", "put", "team", "--on", "server/crm-*", "--permissions", "upstreams.*,tools.*")
	s.must(c.Token, "auth", "grant", "team", "group:corp#crm")
	s.must(c.Token, "auth", "grant", "admin", "group:corp#platform")
	s.must(c.Token, "apply", "--owner", "files", "-f", s.write(s.files))
	s.must(tom.token("admin"), "apply", "--owner", "team", "-f", s.write(s.team))
	s.rules = s.must(c.Token, "auth", "export")
	s.history = nil
	s.settle()
	return s
}

// settle lets the node list its upstreams, and makes new JWTs later than every revocation.
func (s *sequence) settle() { time.Sleep(1100 * time.Millisecond) }

func (s *sequence) logf(format string, args ...any) {
	s.history = append(s.history, fmt.Sprintf(format, args...))
}

// violate records that the product has broken a rule.
func (s *sequence) violate(rule, format string, args ...any) {
	if s.violation == "" {
		s.violation = rule
		s.logf("VIOLATION: %s: %s", rule, fmt.Sprintf(format, args...))
	}
}

// cli runs a command, which is allowed to fail. It returns the standard output.
func (s *sequence) cli(token, input string, args ...string) (stdout string, code int) {
	var out, notes clustertest.Output
	c := s.cluster
	code = clustertest.Command{
		Home: c.Dir, Args: args, Env: []string{"MCPRAFT_ADDR=" + c.Nodes[0].Admin, "MCPRAFT_TOKEN=" + token},
		Stdin: strings.NewReader(input), Stdout: &out, Stderr: &notes,
	}.Run(s.t.Context(), s.t)
	s.logf("$ mcpraft %s  (exit %d) %.400s", strings.Join(args, " "), code, strings.TrimSpace(notes.String()))
	return out.String(), code
}

func (s *sequence) must(token string, args ...string) string {
	out, code := s.cli(token, "", args...)
	if code != 0 {
		s.t.Fatal(strings.Join(s.history, "\n"))
	}
	return out
}

func (s *sequence) decode(text string, into any) {
	if err := json.Unmarshal([]byte(text), into); err != nil {
		s.t.Fatalf("%v: %s\n%s", err, text, strings.Join(s.history, "\n"))
	}
}

// admin returns the token of an administrator, who may have been offboarded, and that user's ID.
func (s *sequence) admin() (token, user string) {
	if c := pick(s, []client{alice, dana, {}}); c.user != "" {
		return c.token("admin"), c.user
	}
	return s.cluster.Token, ""
}
