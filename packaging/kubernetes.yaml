# A three-node mcpraft cluster without Helm: the chart rendered with its default values.
# See docs/operations/kubernetes.md.
#
#   mcpraft cluster cert secret --namespace NAMESPACE | kubectl apply -f -
#   kubectl apply --namespace NAMESPACE -f kubernetes.yaml
#
# To change the configuration, also rename the ConfigMap here and in the StatefulSet. Existing pods
# then keep the old configuration. Apply a change only while all pods are ready and up to date.
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: "mcpraft-config-633b04b292"
  labels:
    app.kubernetes.io/name: mcpraft
    app.kubernetes.io/instance: "mcpraft"
  annotations:
    argocd.argoproj.io/sync-options: PruneLast=true # Argo CD cannot look up pods
data:
  mcpraft.yaml: |
    audit:
      keep_bytes: 2GiB
    auth:
      bootstrap_token_file: /etc/mcpraft/token
      key_file: /etc/mcpraft/keys
    cluster:
      bootstrap_expect: 3
      join:
      - mcpraft-0.mcpraft-peers:7442
      - mcpraft-1.mcpraft-peers:7442
      - mcpraft-2.mcpraft-peers:7442
      name: mcpraft
    listen:
      admin:
        addr: :7441
        tls: node
      mcp:
        addr: :7440
        tls: node
      peer:
        addr: :7442
        tls: node
    node:
      data_dir: /var/lib/mcpraft/data
    shutdown:
      drain: 20s
    upstreams:
      allow_private: true
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: "mcpraft"
  labels:
    app.kubernetes.io/name: mcpraft
    app.kubernetes.io/instance: "mcpraft"
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: mcpraft
      app.kubernetes.io/instance: "mcpraft"
---
# The Service for clients. It routes to ready pods, and any pod can serve any session.
apiVersion: v1
kind: Service
metadata:
  name: "mcpraft"
  labels:
    app.kubernetes.io/name: mcpraft
    app.kubernetes.io/instance: "mcpraft"
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: mcpraft
    app.kubernetes.io/instance: "mcpraft"
  ports:
    - {name: mcp, port: 7440, targetPort: mcp}
    - {name: admin, port: 7441, targetPort: admin}
---
# A DNS name for each pod, ready or not. Nodes use it to find their peers, and Prometheus uses it to
# scrape unhealthy nodes too.
apiVersion: v1
kind: Service
metadata:
  name: mcpraft-peers
  labels:
    app.kubernetes.io/name: mcpraft
    app.kubernetes.io/instance: "mcpraft"
    app.kubernetes.io/component: peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: mcpraft
    app.kubernetes.io/instance: "mcpraft"
  ports:
    - {name: peer, port: 7442, targetPort: peer}
    - {name: admin, port: 7441, targetPort: admin}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: "mcpraft"
  labels:
    app.kubernetes.io/name: mcpraft
    app.kubernetes.io/instance: "mcpraft"
spec:
  replicas: 3
  serviceName: mcpraft-peers
  podManagementPolicy: Parallel # a node cannot become ready until it reaches its peers
  minReadySeconds: 30
  updateStrategy: # spells out the default, because server-side apply removes only fields that it has set
    type: RollingUpdate
    rollingUpdate: {partition: 0}
  selector:
    matchLabels:
      app.kubernetes.io/name: mcpraft
      app.kubernetes.io/instance: "mcpraft"
  template:
    metadata:
      labels:
        app.kubernetes.io/name: mcpraft
        app.kubernetes.io/instance: "mcpraft"
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false # a Service named mcpraft-a--b would set a variable that a node reads
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 35 # covers preStop, the drain and the handover
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: mcpraft
              app.kubernetes.io/instance: "mcpraft"
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: mcpraft
              app.kubernetes.io/instance: "mcpraft"
      containers:
        - name: mcpraft
          image: ghcr.io/mcpraft/mcpraft:devel
          imagePullPolicy: IfNotPresent
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 250m
              memory: 512Mi
          volumeMounts:
            - {name: data, mountPath: /var/lib/mcpraft}
            - {name: etc, mountPath: /etc/mcpraft, readOnly: true}
            - {name: home, mountPath: /var/cache/mcpraft}
            - {name: tmp, mountPath: /tmp}
          args: [server, --config, /etc/mcpraft/mcpraft.yaml]
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: MCPRAFT_NODE__NAME, value: $(POD)}
            - {name: MCPRAFT_LISTEN__PEER__ADVERTISE, value: "$(POD).mcpraft-peers:7442"}
            - {name: MCPRAFT_LISTEN__ADMIN__ADVERTISE, value: "$(POD).mcpraft-peers.$(NAMESPACE).svc:7441"}
            - {name: MCPRAFT_LISTEN__MCP__ADVERTISE, value: "mcpraft.$(NAMESPACE).svc:7440"}
            - {name: MCPRAFT_TLS__PROFILES__NODE__CERT_FILE, value: /etc/mcpraft/$(POD).crt}
            - {name: MCPRAFT_TLS__PROFILES__NODE__KEY_FILE, value: /etc/mcpraft/$(POD).key}
            - {name: MCPRAFT_TLS__PROFILES__NODE__CA_FILE, value: /etc/mcpraft/ca.crt}
            - {name: MCPRAFT_TOKEN_FILE, value: /etc/mcpraft/token}
          ports:
            - {name: mcp, containerPort: 7440}
            - {name: admin, containerPort: 7441}
            - {name: peer, containerPort: 7442}
          # The startup probe holds up a rollout until the node has caught up, votes, and is reached by
          # every live voter. It allows an hour, because a restart would only repeat that work.
          startupProbe:
            httpGet: {path: "/readyz?voter=true", port: admin, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 1800
          readinessProbe: # decides whether the pod is in the Service
            httpGet: {path: "/readyz", port: admin, scheme: HTTPS}
            periodSeconds: 1
            timeoutSeconds: 2
            failureThreshold: 3
          livenessProbe: # never depends on a leader
            httpGet: {path: /livez, port: admin, scheme: HTTPS}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          lifecycle:
            preStop: # new connections arrive until every machine learns that the pod is terminating
              sleep: {seconds: 5}
      volumes:
        - name: etc
          projected:
            defaultMode: 288 # 0440: the group is fsGroup, and a node rejects world-readable keys
            sources:
              - configMap: {name: mcpraft-config-633b04b292}
              - secret: {name: "mcpraft"}
        - {name: home, emptyDir: {}}
        - {name: tmp, emptyDir: {}}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
