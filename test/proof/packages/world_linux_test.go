package packages

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"log"
	"maps"
	"net"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/test/internal/officialregistry"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

// The destinations that do not use port 443.
const (
	intranetHost = "intranet.example.com:8080" // without TLS, because Chromium has its own list of CAs
	postgresHost = "postgres.example.com:5432"
	mongoHost    = "mongo.example.com:27017"
	redisHost    = "redis.example.com:6379"
)

// A world is all that the servers can reach, on either side: the registries, mocks and databases on loopback,
// and files. The mocks have the names of the real services, and certificates from a company's CA.
type world struct {
	routes   map[string]string // the address that serves each HOST:PORT
	postgres string            // the address of PostgreSQL
	caFile   string            // the machine's CAs and the company's CA
	shared   string            // a directory that servers write
	settings string            // a directory that servers read

	fill func(string) string // replaces the placeholders
}

func newWorld(t *testing.T) *world {
	w := &world{routes: make(map[string]string), shared: shortDir(t), settings: shortDir(t)}
	for _, registry := range registries {
		w.routes[registry] = registry
	}
	ca := w.startMocks(t)
	database := w.startDatabases(t)

	trusted, err := os.ReadFile(machineCAs())
	check(t, err)
	w.caFile = shortDir(t) + "/ca-bundle.crt"
	check(t, os.WriteFile(w.caFile, slices.Concat(trusted, []byte("\n"), ca), 0o600))

	kubeconfig := w.settings + "/kubeconfig"
	text := fmt.Sprintf(kubeconfigFormat, base64.StdEncoding.EncodeToString(ca), secret)
	check(t, os.WriteFile(kubeconfig, []byte(text), 0o600))

	check(t, exec.Command(runtimes(t)+"/bin/git", "init", "-q", w.shared+"/repository").Run())
	check(t, os.WriteFile(w.shared+"/repository/draft.txt", []byte(note), 0o600))

	chromium, err := exec.LookPath("chromium")
	check(t, err)
	w.fill = strings.NewReplacer("{shared}", w.shared, "{kubeconfig}", kubeconfig, "{postgres}", database, "{chromium}", chromium).Replace
	return w
}

const kubeconfigFormat = `apiVersion: v1
kind: Config
current-context: ops
contexts: [{name: ops, context: {cluster: ops, user: ada}}]
clusters: [{name: ops, cluster: {server: "https://kubernetes.example.com", certificate-authority-data: %s}}]
users: [{name: ada, user: {token: %s}}]
`

// startMocks starts the web services, and returns their CA as PEM.
func (w *world) startMocks(t *testing.T) []byte {
	plain := httptest.NewServer(newMocks())
	t.Cleanup(plain.Close)
	w.routes[intranetHost] = plain.Listener.Addr().String()

	ca := issue(t, &x509.Certificate{
		Subject:               pkix.Name{CommonName: "Example CA"},
		KeyUsage:              x509.KeyUsageCertSign,
		IsCA:                  true,
		BasicConstraintsValid: true,
	}, nil)
	leaf := issue(t, &x509.Certificate{Subject: pkix.Name{CommonName: "mocks"}, DNSNames: mockedHosts()}, ca)
	secure := httptest.NewUnstartedServer(newMocks())
	secure.EnableHTTP2 = true
	secure.TLS = &tls.Config{Certificates: []tls.Certificate{*leaf}, NextProtos: []string{"h2", "http/1.1"}}
	secure.Config.ErrorLog = log.New(t.Output(), "mocks: ", 0)
	secure.StartTLS()
	t.Cleanup(secure.Close)
	for _, host := range mockedHosts() {
		w.routes[host+":443"] = secure.Listener.Addr().String()
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Leaf.Raw})
}

// issue returns a certificate for one day. If issuer is nil, the certificate is self-signed.
func issue(t *testing.T, template *x509.Certificate, issuer *tls.Certificate) *tls.Certificate {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(t, err)
	if issuer == nil {
		issuer = &tls.Certificate{Leaf: template, PrivateKey: key}
	}
	template.NotBefore = time.Now().Add(-time.Hour)
	template.NotAfter = time.Now().Add(24 * time.Hour)
	der, err := x509.CreateCertificate(rand.Reader, template, issuer.Leaf, key.Public(), issuer.PrivateKey)
	check(t, err)
	leaf, err := x509.ParseCertificate(der)
	check(t, err)
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}
}

// startDatabases starts PostgreSQL, MongoDB and Redis, and returns the URL of PostgreSQL.
func (w *world) startDatabases(t *testing.T) string {
	database, err := url.Parse(officialregistry.StartPostgres(t))
	check(t, err)
	database.User = url.UserPassword(database.User.Username(), secret)
	w.postgres = database.Host
	w.routes[w.postgres] = w.postgres
	w.routes[postgresHost] = w.postgres

	w.routes[mongoHost] = startDatabase(t, os.Getenv("MONGOD"), "--dbpath", ".", "--bind_ip", "127.0.0.1", "--nounixsocket")
	w.routes[redisHost] = startDatabase(t, "redis-server", "--bind", "127.0.0.1", "--save", "")
	return database.String()
}

// startDatabase starts a program that has the flag --port, and returns its address.
func startDatabase(t *testing.T, program string, args ...string) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	address := l.Addr().String()
	check(t, l.Close())
	args = append(args, "--port", procs.PortOf(address))
	process := procs.StartProgram(t, program, t.TempDir(), program, args...)
	t.Cleanup(process.Kill)
	procs.AwaitListener(t, address)
	return address
}

// destinations returns every HOST:PORT that exists.
func (w *world) destinations() []string { return slices.Sorted(maps.Keys(w.routes)) }

// dial connects to one of the destinations.
func (w *world) dial(ctx context.Context, destination string) (net.Conn, error) {
	address, ok := w.routes[destination]
	if !ok {
		return nil, fmt.Errorf("cannot connect to %s: it has no mock", destination)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}

// words returns the command line of a server.
func (w *world) words(s server) []string { return strings.Fields(w.fill(s.line + " " + s.extraArgs)) }

// variables returns the NAME=VALUE pairs of a server.
func (w *world) variables(s server) []string {
	variables := slices.Concat(s.env, s.extraEnv, noTelemetry)
	for i, variable := range variables {
		variables[i] = w.fill(variable)
	}
	return variables
}
