# See docs/operations/kubernetes.md. Before the first install, create the Secret:
#
#   mcpraft cluster cert secret --name RELEASE --namespace NAMESPACE | kubectl apply -f -

# Number of nodes: 1, 3 or 5. Three nodes tolerate one failure, and five tolerate two.
replicas: 3

# Name of the cluster, its Secret and its Service. Pods are named NAME-0, NAME-1 and so on.
# Defaults to the release name.
fullnameOverride: ""

image:
  repository: ghcr.io/mcpraft/mcpraft
  tag: "" # defaults to the chart's appVersion
  runtimes: false # use TAG-runtimes, which has Node.js, Python, uv and git for stdio servers
  digest: "" # sha256:...; overrides tag and runtimes
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The npm and PyPI packages that administrators can run, such as "npm:@modelcontextprotocol/*" or
# pypi:mcp-server-time. Any pattern selects image.runtimes. See docs/guides/packages.md.
packages: []

# Configuration for every node. Accepts any key in docs/samples/mcpraft.example.yaml except the
# names, addresses and files that the chart sets. A change causes a rolling restart.
# Write "off" and "on" in quotes.
config:
  upstreams:
    allow_private: true # Kubernetes Services have private addresses
  audit:
    keep_bytes: 2GiB # needed twice per volume: for the node's audit events and a copy of another's

# Upstreams, roles, tokens and other objects that the cluster applies; see docs/guides/apply.md.
# A list of documents with kind, name and spec, or a string of YAML documents, as from
# --set-file state=cluster.yaml. false mounts no state directory, and [] mounts an empty one.
# A change from or to false causes a rolling restart, but a change to the documents does not.
# In a list, quote text that Helm would read as a Boolean or a number, such as "no" or "1.10".
state: false
# Existing Secrets that documents can refer to, as value_file: /etc/mcpraft-state/secrets/NAME/KEY.
# A change to this list causes a rolling restart, but a change to the data of a Secret does not.
stateSecrets: []

# Enables SCIM; see docs/guides/scim.md. Maps an entry of config.auth.issuers to an existing Secret
# whose key "token" holds the provider's token, as in {corp: corp-scim}.
# A change to this map causes a rolling restart, but a change to the token does not.
scimSecrets: {}

# Signs users in with a private key instead of a client secret; see docs/reference/helm-chart.md#sign-in.
# Maps an entry of config.auth.issuers to an existing Secret whose key "key" holds the private key.
# A change to this map causes a rolling restart, but a change to the key does not.
loginKeySecrets: {}

# Lets pods call tools with their service account tokens; see docs/guides/workloads.md. Set it to the
# cluster's issuer, such as https://kubernetes.default.svc.cluster.local. It adds config.auth.issuers.pods.
podIssuer: ""

# The volume of each pod. Kubernetes does not allow either value to change after the install.
storage:
  size: 10Gi
  className: "" # defaults to the default StorageClass

# The Service that clients connect to.
service:
  type: ClusterIP
  port: 7440 # for MCP, such as 443 for a LoadBalancer; the pods still listen on 7440
  # Whether the Service also has the admin port. null: true for ClusterIP, and false for the other
  # types unless the installed Service already exposes the port.
  admin: null
  # For NodePort and LoadBalancer. Local preserves client addresses for the firewall and audit log.
  externalTrafficPolicy: ""
  loadBalancerSourceRanges: [] # CIDR ranges that are allowed to connect to a LoadBalancer
  annotations: {}

# A node detects its memory limit and stays below it. stdio servers share the same limit.
resources:
  requests: {cpu: 250m, memory: 512Mi}
  limits: {memory: 2Gi}

# Time that in-flight calls have to finish when a pod stops (shutdown.drain).
drainSeconds: 20
# Extra time between a pod becoming ready and the next restart. Kubernetes ignores it before 1.34.
minReadySeconds: 30
# RollingUpdate restarts the pods one at a time. With OnDelete, a pod changes when you delete it.
updateStrategy: RollingUpdate
# If true, an upgrade holds the cluster version, so that you can downgrade until you run
# "mcpraft cluster version raise". See docs/operations/kubernetes.md#try-an-upgrade.
holdVersion: false
# Whether a pod that has lost the majority stays in the Service. See docs/operations/kubernetes.md#readiness.
readyWithoutMajority: true

# Pods are spread across machines and zones where possible. If true, a pod stays pending rather than
# share a machine with another node. Recommended for production.
oneNodePerMachine: false
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""

# If the platform assigns the user, as OpenShift does, set runAsUser, runAsGroup and fsGroup to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
# An existing ServiceAccount, for example with a role that writes backups to S3. Nodes call the
# Kubernetes API only to read the keys of podIssuer.
serviceAccountName: ""
podLabels: {}
podAnnotations: {}

# Same format as in a pod spec. Secret volumes default to mode 0440, because a node rejects
# world-readable secrets.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
# Containers that run next to the node, and before it. The repair pod has only the init containers.
# A container without a securityContext gets the node's, which has a read-only root file system.
extraContainers: []
extraInitContainers: []

# Use cert-manager to issue and renew the certificates.
# The Secret then needs only the key file and the token.
certManager:
  enabled: false
  # The issuer must sign URI SANs and fill in ca.crt. Anyone who can get certificates from it can
  # impersonate a node. If empty, the chart creates a CA for this cluster only.
  issuerRef: {}
  hosts: [] # host names for the MCP port, in addition to the Service's names

# Resources for the Prometheus Operator and the Grafana sidecar.
monitoring:
  serviceMonitor: false
  tokenSecret: "" # Secret whose key "token" holds a token that is allowed to read metrics
  rules: false # the rules and the dashboard cover all clusters, so enable them in one release only
  dashboard: false
  labels: {} # labels that Prometheus selects on, such as release: kube-prometheus-stack

# Maintenance that requires stopped nodes, such as a restore.
repair:
  stop: false # stop all nodes and retain their volumes
  args: [] # an mcpraft command to run once in the pod NAME-repair, such as [offline, status]
  pod: 0 # number of the pod whose volume the command uses
