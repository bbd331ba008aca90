package cluster

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/nodeconf"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/raftnode/peer"
)

// File names in the CA directory, also used as keys in the Secret.
const (
	SecretKeyFile   = "keys"
	SecretTokenFile = "token"
)

// maxPods is the maximum number of replicas that the chart supports.
const maxPods = 5

// Valid Helm release names and Kubernetes namespaces.
var (
	releaseName   = regexp.MustCompile(`^[a-z]([a-z0-9-]{0,48}[a-z0-9])?$`)
	namespaceName = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)
)

// A KubeSecret is a Kubernetes Secret.
type KubeSecret struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	Metadata   struct {
		Name      string `json:"name"`
		Namespace string `json:"namespace"`
	} `json:"metadata"`
	Type string            `json:"type"`
	Data map[string][]byte `json:"data"`
}

// A release is one installation of the Helm chart and the directory from which its Secret is built.
type release struct {
	name, namespace string
	dir             string
	nodes           int
	hosts           []string // extra hosts; nil keeps the hosts of the previous certificates
	validity        config.Duration
}

func newCertSecretCommand(a *cli.App) *cobra.Command {
	r := release{validity: config.Duration(peer.CertValidity)}
	cmd := &cobra.Command{
		Use:   "secret",
		Short: "Print the Kubernetes Secret for the Helm chart",
		Long: `Print the Kubernetes Secret that the Helm chart requires: the CA certificate, a certificate
and key for each pod, the cluster's key file, and the bootstrap token.

The files are stored in --dir, and missing ones are created. Back up this directory: without
the key file, the secrets in a backup cannot be decrypted. ca.key is not in the Secret.

To renew the certificates or add nodes, run the command again with the same directory. The CA,
key file, token, pods and hosts are retained. Nodes load new certificates without a restart.

The Secret's type identifies its key file, and Kubernetes does not allow a type to change. If
kubectl reports "type: field is immutable", the directory belongs to a different cluster, and
nothing was changed.`,
		Example: `  mcpraft cluster cert secret --nodes 3 | kubectl apply -f -
  mcpraft cluster cert secret --name prod --namespace mcp --host mcp.example.org | kubectl apply -f -`,
		RunE: func(*cobra.Command, []string) error {
			if cli.IsTerminal(a.Stdout) {
				return fault.New(fault.Invalid, "cannot print the Secret to a terminal: it contains private keys").
					WithHint("pipe the output to kubectl: add | kubectl apply -f -")
			}
			if err := r.check(); err != nil {
				return err
			}
			secret, err := r.secret(a)
			if err != nil {
				return err
			}
			if a.Flags.Output == cli.FormatTable {
				a.Flags.Output = cli.FormatYAML
			}
			return a.Show(secret, nil)
		},
	}
	cmd.Flags().StringVar(&r.name, "name", config.Default().Cluster.Name, "`NAME` of the Helm release, or its fullnameOverride")
	cmd.Flags().StringVarP(&r.namespace, "namespace", "n", "default", "`NAMESPACE` of the release, which is included in the certificates")
	cmd.Flags().IntVar(&r.nodes, "nodes", 3, "number of replicas in the release: 1, 3 or 5")
	cmd.Flags().StringVar(&r.dir, "dir", "pki", "`DIRECTORY` for the CA, the key file and the token")
	cmd.Flags().StringSliceVar(&r.hosts, "host", nil, "host `NAME` or address that clients use, in addition to the service and localhost (repeatable)")
	cmd.Flags().Var(&r.validity, "validity", "validity period of the certificates, such as 90d")
	_ = cmd.MarkFlagDirname("dir")
	return cmd
}

func (r *release) check() error {
	switch {
	case !releaseName.MatchString(r.name):
		return fault.New(fault.Invalid, "invalid cluster and service name %q", r.name).
			WithHint("use at most 50 characters from a-z, 0-9 and -; start with a letter and do not end with -")
	case !namespaceName.MatchString(r.namespace):
		return fault.New(fault.Invalid, "invalid namespace %q", r.namespace).WithHint("to list namespaces, run kubectl get namespaces")
	case r.nodes != 1 && r.nodes != 3 && r.nodes != maxPods:
		return fault.New(fault.Invalid, "invalid --nodes %d: must be 1, 3 or 5", r.nodes).WithHint("use the release's replica count")
	}
	return nil
}

func (r *release) path(name string) string { return filepath.Join(r.dir, name) }

func (r *release) pod(i int) string { return fmt.Sprintf("%s-%d", r.name, i) }

// hostsOfPod returns the host names that the chart gives pod i, plus those used with kubectl
// port-forward.
func (r *release) hostsOfPod(i int) []string {
	service := r.name + "." + r.namespace
	return []string{
		r.name, service, service + ".svc", service + ".svc.cluster.local",
		r.pod(i) + "." + r.name + "-peers." + r.namespace + ".svc", "localhost", "127.0.0.1",
	}
}

// secret creates any missing files in the directory, renews the certificates and returns the Secret
// for the pods.
func (r *release) secret(a *cli.App) (*KubeSecret, error) {
	if err := r.loadPrevious(); err != nil {
		return nil, err
	}
	ca, err := r.authority(a)
	if err != nil {
		return nil, err
	}
	keys, err := r.keys(a)
	if err != nil {
		return nil, err
	}
	token, err := r.token(a)
	if err != nil {
		return nil, err
	}
	// The type of a Secret is immutable, so putting the key ID in it prevents applying a different
	// key file over this one. New keys are appended to the file, so the first key is stable.
	s := &KubeSecret{APIVersion: "v1", Kind: "Secret", Type: "mcpraft/key-file-" + keys[0].ID().String()}
	s.Metadata.Name, s.Metadata.Namespace = r.name, r.namespace
	s.Data = map[string][]byte{CACertFile: ca.Pair().Cert, SecretKeyFile: seal.FormatKeys(keys...), SecretTokenFile: []byte(token)}
	for i := range r.nodes {
		pod := r.pod(i)
		pair, err := ca.Issue(pod, append(r.hostsOfPod(i), r.hosts...), r.validity.Std())
		if err != nil {
			return nil, err
		}
		if err := pair.Write(r.path(pod+".crt"), r.path(pod+".key"), true); err != nil {
			return nil, err
		}
		s.Data[pod+".crt"], s.Data[pod+".key"] = pair.Cert, pair.Key
	}
	a.Note("issued certificates for the pods up to %s and the service %s.%s.svc", r.pod(r.nodes-1), r.name, r.namespace)
	return s, nil
}

// loadPrevious restores the pod count and hosts from the previous certificates, so that forgetting
// a flag during renewal does not break a running cluster.
func (r *release) loadPrevious() error {
	former, err := hostsOf(r.path(r.pod(0) + ".crt"))
	if err != nil || len(former) == 0 {
		return err
	}
	own := r.hostsOfPod(0)
	if service := r.name + "." + r.namespace + ".svc"; !slices.Contains(former, service) {
		return fault.New(fault.Conflict, "the certificates in %s are not for %s, but for %s", r.dir, service, strings.Join(former, ", ")).
			WithHint("use the --namespace that the certificates were issued for, or a different --dir for another cluster")
	}
	if r.hosts == nil {
		r.hosts = slices.DeleteFunc(former, func(host string) bool { return slices.Contains(own, host) })
	}
	for i := r.nodes; i < maxPods; i++ {
		if _, err := os.Stat(r.path(r.pod(i) + ".crt")); err == nil {
			r.nodes = i + 1
		}
	}
	return nil
}

func (r *release) authority(a *cli.App) (*peer.CA, error) {
	certFile, keyFile := r.path(CACertFile), r.path(caKeyFile)
	if absent(certFile) {
		ca, err := createCA(r.name, r.dir)
		if err == nil {
			a.Note("created a certificate authority; configure clients to trust %s", certFile)
		}
		return ca, err
	}
	if absent(keyFile) {
		return nil, fault.New(fault.NotFound, "cannot issue certificates: %s is missing", keyFile).
			WithHint("restore the file, or move %s elsewhere to create a new CA, which every client must then trust", certFile)
	}
	ca, err := peer.LoadCA(certFile, keyFile)
	if err == nil && ca.Cluster() != r.name {
		return nil, fault.New(fault.Conflict, "the certificate authority in %s belongs to cluster %s, not %s", r.dir, ca.Cluster(), r.name).
			WithHint("use --name %s, or a different --dir for another cluster", ca.Cluster())
	}
	return ca, err
}

func (r *release) keys(a *cli.App) ([]seal.Key, error) {
	file := r.path(SecretKeyFile)
	if !absent(file) {
		return seal.ReadKeyFile(file)
	}
	if err := r.checkNotIssued(SecretKeyFile); err != nil {
		return nil, err
	}
	key, err := nodeconf.NewKey(file, seal.AESGCM.String(), false)
	if err != nil {
		return nil, err
	}
	a.Note("created key file %s; store a copy in a separate location", file)
	return []seal.Key{key}, nil
}

func (r *release) token(a *cli.App) (string, error) {
	file := r.path(SecretTokenFile)
	if !absent(file) {
		return config.ReadSecret(file)
	}
	if err := r.checkNotIssued(SecretTokenFile); err != nil {
		return "", err
	}
	token := rand.Text() + rand.Text()
	if err := cli.WritePrivate(file, []byte(token+"\n")); err != nil {
		return "", err
	}
	a.Note("created admin token file %s", file)
	return token, nil
}

// checkNotIssued returns an error if a Secret was already built from the directory. A missing file
// must not be regenerated then, because a cluster may depend on the lost one.
func (r *release) checkNotIssued(name string) error {
	if absent(r.path(r.pod(0) + ".crt")) {
		return nil
	}
	return fault.New(fault.NotFound, "%s is missing, but a Secret was already created from this directory", r.path(name)).
		WithHint("restore it from the Secret: (umask 077; kubectl -n %s get secret %s -o 'jsonpath={.data.%s}' | base64 -d > %s)", r.namespace, r.name, name, shell.Quote(r.path(name)))
}

func absent(file string) bool {
	_, err := os.Stat(file)
	return errors.Is(err, fs.ErrNotExist)
}
