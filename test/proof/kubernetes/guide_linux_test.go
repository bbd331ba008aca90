package kubernetes

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// notRun lists the shell blocks of the guide that the test does not run, with the reason.
var notRun = map[string]string{
	"skopeo copy": "the cluster has no registry, so cluster.sh imports the images",
}

// values disable minReadySeconds, because the probes alone must make a rollout safe.
const values = `
image: {repository: registry.example.org/mcpraft}
minReadySeconds: 0
resources: {requests: {cpu: 10m, memory: 64Mi}}
extraVolumes: [{name: backups, persistentVolumeClaim: {claimName: backups}}]
extraVolumeMounts: [{name: backups, mountPath: /backups}]
config:
  backup: {destination: {type: local, path: /backups/mcpraft}}
  upstreams: {commands: {home: {command: /usr/bin/home}}}
stateSecrets: [crm]
replicas: %d
state:
  - {kind: upstream, name: home, spec: {command: home}}
`

// declared is a later change of the state, which refers to a Secret.
const declared = `
  - {kind: credential, name: crm, spec: {kind: header, header: X-Api-Key, value_file: /etc/mcpraft-state/secrets/crm/key}}
  - {kind: upstream, name: crm, spec: {url: "http://search.tools.svc:8080/mcp", credential: crm}}
`

// TestKubernetesGuide runs docs/operations/kubernetes.md. The guide's VERSION is RELEASE of the
// Makefile, built as 0.9.0, and its NEW_VERSION is the working tree, built as 0.9.1.
func TestKubernetesGuide(t *testing.T) {
	inCluster(t, func() {
		s := &stream{reader: newReader(t)}
		for _, part := range []func(){s.install, s.upgrade, s.maintain, s.scale, s.loseQuorum, s.loseAllVolumes, s.restoreEarlierPoint, s.singleNode} {
			part()
		}
		for pattern := range notRun {
			s.block(pattern)
		}
		for block := range s.unread {
			t.Errorf("the test does not run this block of the guide; run it, or list it in notRun:\n%s", block)
		}
		t.Logf("%d calls, %d failed", s.calls.Load(), s.failed.Load())
	})
}

// writeValues writes values.yaml. more continues the list of state documents.
func (s *stream) writeValues(replicas int, more string) {
	check(s.t, os.WriteFile("values.yaml", fmt.Appendf(nil, values+more, replicas), 0o600))
}

// healthy checks that the cluster has that many voters, and serves the upstream from the installation.
func (s *stream) healthy(voters int) {
	s.forwarding(func() {
		s.expect(`mcpraft cluster members -o json | grep -c '"voter": true'`, fmt.Sprint(voters))
		s.await("mcpraft tools call search__find | grep found")
	})
}

func (s *stream) install() {
	s.serveSearch()
	s.run(s.block("create namespace"))
	s.run(s.block("create configmap"))
	s.run(`kubectl label namespace mcp pod-security.kubernetes.io/enforce=restricted
kubectl -n mcp create secret generic crm --from-literal key=sample
kubectl -n mcp create -f - <<END
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: backups}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
END`)

	s.run(s.block("_kubernetes.yaml"))
	s.run(`kubectl -n mcp rollout status statefulset/mcpraft --timeout 5m
kubectl -n mcp delete -f dist/mcpraft_0.9.0_kubernetes.yaml --cascade=foreground
kubectl -n mcp delete pvc -l app.kubernetes.io/name=mcpraft`)

	s.writeValues(3, "")
	s.run(s.block("helm install"))
	s.forwarding(func() {
		out := s.run(s.block("context add"))
		s.token = out[strings.LastIndex(out, "\n")+1:]
		s.await("mcpraft tools call home__look")
		s.expect("mcpraft tools call home__look", "user 65532 writes to /var/cache/mcpraft /tmp")
	})
}

func (s *stream) upgrade() {
	const images = `kubectl -n mcp get pod -o jsonpath='{..containers[0].image}' | grep -o 'v0[0-9.]*' | paste -s -d' '`
	s.during("upgrade", func() {
		s.run(s.block("holdVersion"))
		s.expect(images, "v0.9.1 v0.9.1 v0.9.1")
		s.run(s.block(`^helm upgrade \S+ \S+0.9.0.tgz`))
		s.expect(images, "v0.9.0 v0.9.0 v0.9.0")
		s.run(s.block(`^helm upgrade \S+ \S+0.9.1.tgz -n mcp -f values.yaml --wait`))
		s.expect(images, "v0.9.1 v0.9.1 v0.9.1")
		s.forwarding(func() { s.run("mcpraft cluster version raise --yes") })
	})
}

// maintain renews the certificates and changes the state without a restart, and replaces a volume.
func (s *stream) maintain() {
	const pods = `kubectl -n mcp get pod -o jsonpath='{..metadata.uid} {..restartCount}{"\n"}'`
	s.during("maintenance", func() {
		s.forwarding(func() {
			before := s.run(pods)
			s.run(s.block("prometheus"))
			s.run(s.block(`cert secret --namespace mcp \|`))
			s.writeValues(3, declared)
			s.run("helm upgrade mcpraft dist/mcpraft-0.9.1.tgz -n mcp -f values.yaml --hide-notes")
			s.await("mcpraft tools call crm__find | grep found")
			for i := range 3 {
				s.await(fmt.Sprintf(`openssl s_client -connect $(kubectl -n mcp get pod mcpraft-%d -o jsonpath={.status.podIP}):7440 </dev/null | openssl x509 | cmp - pki/mcpraft-%[1]d.crt`, i))
			}
			s.expect(pods, before)

			s.run(s.block("delete pvc data-mcpraft-1"))
		})
		s.healthy(3)
	})
}

func (s *stream) scale() {
	s.during("scaling", func() {
		s.writeValues(5, declared)
		s.run(s.block("--nodes 5"))
		s.healthy(5)
		s.failsSafely(s.block("remove mcpraft-4")) // without a port-forward
		s.writeValues(3, declared)
		s.forwarding(func() { s.run(s.block("remove mcpraft-4")) })
		s.healthy(3)
	})
}

// loseVolumes gives the pods empty volumes, and waits until they run.
func (s *stream) loseVolumes(pods string) {
	s.run(fmt.Sprintf("kubectl -n mcp delete pvc data-mcpraft-%s --wait=false && kubectl -n mcp delete pod mcpraft-%[1]s", pods))
	s.await("kubectl -n mcp wait --for=jsonpath={.status.phase}=Running --timeout 0 pod/mcpraft-" + pods)
}

// withRepair returns the definition of the guide's function, followed by the blocks that match patterns.
func (s *stream) withRepair(patterns ...string) string {
	var text strings.Builder
	text.WriteString(s.block(`repair\(\)`))
	for _, pattern := range patterns {
		text.WriteString(s.block(pattern))
	}
	return text.String()
}

const startNodes = "obsolete-claims"

func (s *stream) loseQuorum() {
	s.during("quorum loss", func() { s.loseVolumes("{0,2}") })
	s.forwarding(func() { s.failsSafely(s.block("delete pvc data-mcpraft-1")) })

	s.run(s.withRepair("force-new-cluster,--dry-run"))
	s.failsSafely(s.block(startNodes))
	// This volume is empty, so the recovery fails. The volume of pod 1 has the only copy of the data.
	s.failsSafely(strings.Replace(s.withRepair("force-new-cluster,--yes", startNodes), "repair 1", "repair 0", 1))
	// The repair pod cannot be scheduled. Only the time limit differs from the guide.
	s.writeValues(3, declared+"nodeSelector: {machine: none}")
	s.failsSafely(strings.Replace(s.withRepair("force-new-cluster,--yes", startNodes), "--timeout 3m", "--timeout 5s", 1))
	s.writeValues(3, declared)

	s.run(s.withRepair("force-new-cluster,--yes", startNodes))
	s.healthy(3)
	s.failsSafely(s.block(startNodes))
}

func (s *stream) loseAllVolumes() {
	s.forwarding(func() { s.await("mcpraft backup run") })
	s.loseVolumes("{0,1,2}")
	s.await("kubectl -n mcp logs mcpraft-0 | grep restore")
	s.run(s.withRepair("--latest", startNodes))
	s.healthy(3)
}

func (s *stream) restoreEarlierPoint() {
	s.forwarding(func() {
		s.await("mcpraft backup run")
		s.run("mcpraft pitr label before-upgrade && mcpraft upstreams rm search")
		s.run("mcpraft pitr flush")
	})
	s.failsSafely(strings.Replace(s.withRepair("--to-label"), "before-upgrade", "misspelled", 1))
	s.failsSafely(strings.Replace(s.withRepair("--to-label"), "before-upgrade", "before-upgrade,--dry-run", 1))
	s.run(s.withRepair("--to-label"))
	s.healthy(3)
}

// singleNode shrinks the cluster to one node, whose volume must not be replaced, and grows it again.
func (s *stream) singleNode() {
	s.writeValues(1, declared)
	s.forwarding(func() {
		s.run(strings.NewReplacer("mcpraft-4", "mcpraft-2", "mcpraft-3", "mcpraft-1").Replace(s.block("remove mcpraft-4")))
	})
	s.forwarding(func() {
		s.failsSafely(strings.ReplaceAll(s.block("delete pvc data-mcpraft-1"), "mcpraft-1", "mcpraft-0"))
	})
	s.during("growth from one node", func() {
		s.writeValues(3, declared)
		s.run(strings.Replace(s.block("--nodes 5"), "--nodes 5", "--nodes 3", 1))
		s.healthy(3)
	})
}
